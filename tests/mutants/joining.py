"""Mutants for join codes, the operators of nodes, and containers that find their cluster."""

from cluster.node import line_server
from cluster.state import apply, restored_state
from cluster.state.clients import certificates
from cluster.state.members import join_codes, joining
from cluster.state.site import machines
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.container import admitting, layout, peers
from tools.nodes import join_codes as code_tool
from tools.nodes import joining as new_nodes

CODE = "a join code admits only what it states"
SECRET = "a join code's secret goes only to its cluster"
ROOT = "a node's operator ends with the node"
ONCE = "a cluster is founded exactly once"
LISTED = "containers admit only their listed peers"
KEYS = "a copy of a node's directory has no key that opens it"

_NEW = "tools/test_new_nodes"
_DEFAULT_PLACE = 'write_kek := write_kek or directory.with_name("kek.key")'
_STATE, _TOOL, _CONTAINER = "state/test_join_codes", "tools/test_join_codes", "tools/test_container"
_FOUNDS = "only_the_first_peer_founds_and_only_if_all_are_empty_and_there_are_no_backups"
_SAME_SECRET = "peers_answer_only_with_the_same_secret_and_key"
_IMPOSTOR = "the_secret_is_sent_only_to_a_node_of_the_codes_cluster"

# The name, the promise, the function with the text to replace, and the test's file, name and complaint.
_ROWS = (
    (
        ("admit_any_number", CODE, join_codes.redeem_join_code, "len(others) >= code.machines", "False"),
        (_STATE, "a_code_admits_its_number_of_machines", "too many was admitted"),
    ),
    (
        ("accept_an_expired_code", CODE, join_codes.redeem_join_code, "code.expires_ms <= context.now_ms", "False"),
        (_STATE, "a_code_and_its_invitation_expire_after_an_hour", "an expired code was accepted"),
    ),
    (
        ("take_a_machines_name", CODE, machines.is_taken, "not machine.is_restored or ", ""),
        (_STATE, "a_code_takes_no_existing_name", "a name was taken over"),
    ),
    (
        ("join_under_another_name", CODE, joining._join_by_code, "name != invitation.name", "False"),
        (_STATE, "a_node_gets_the_name_and_the_services_of_its_code", "under another name"),
    ),
    (
        ("replace_a_running_machine", CODE, join_codes._enroll_machine, "if has_started or ", "if "),
        (_STATE, "a_machine_that_has_started_cannot_be_replaced_with_its_code", "a running machine was replaced"),
    ),
    (
        (
            "restore_join_codes",
            CODE,
            restored_state._StateConverter._choose_conversions,
            "_list_tables(Restore.EMPTIED),",
            "{*_list_tables(Restore.EMPTIED)} - {'join_codes'},",
        ),
        (_STATE, "after_a_restore_a_machine_inherits_the_services_of_its_name", "a code outlived a restore"),
    ),
    (
        ("keep_a_removed_nodes_operator", ROOT, certificates.revoke_node_operator, "not client.revoked_ms", "False"),
        (_STATE, "a_nodes_operator_is_revoked_when_the_node_is_removed", "outlived its node"),
    ),
    (
        ("cache_a_removed_nodes_operator", ROOT, apply.State.configure, "self._refresh_caches()", "pass"),
        (_STATE, "a_nodes_operator_is_revoked_when_the_node_is_removed", "outlived its node"),
    ),
    (
        ("trust_any_root", SECRET, code_tool._checked_root, "_hash_of(root) != root_hash", "False"),
        (_TOOL, _IMPOSTOR, "the secret was sent"),
    ),
    (
        ("send_a_code_unverified", SECRET, code_tool._ask, ", trusted_pem=root", ""),
        (_TOOL, _IMPOSTOR, "the secret was sent"),
    ),
    (
        ("send_a_code_to_a_web_server", SECRET, code_tool._ask, "node_of_certificate(certificate) is None", "False"),
        (_TOOL, _IMPOSTOR, "the secret was sent"),
    ),
    (
        ("accept_any_connections", SECRET, line_server.LineServer._accept, "not has_room or ", ""),
        (_TOOL, "the_port_limits_the_connections_of_a_host", "TimeoutError"),
    ),
    (
        ("found_beside_a_silent_peer", ONCE, peers.next_step, "peer not in answers or", "peer in answers and"),
        (_CONTAINER, _FOUNDS, "a wrong decision to found"),
    ),
    (
        ("found_on_any_peer", ONCE, peers.next_step, "own != peers[0]", "False"),
        (_CONTAINER, _FOUNDS, "a wrong decision to found"),
    ),
    (
        ("found_beside_backups", ONCE, peers.next_step, "if may_have_backups else", "if False else"),
        (_CONTAINER, _FOUNDS, "a wrong decision to found"),
    ),
    (
        ("found_without_the_backup_volume", ONCE, layout.may_have_backups, "bool(errors)", "False"),
        (_CONTAINER, "any_file_or_a_missing_volume_may_be_a_backup", "a missing volume counts as empty"),
    ),
    (
        ("admit_an_unlisted_peer", LISTED, admitting.listed_peer, "str(each) == question.peer and ", ""),
        (_CONTAINER, "only_another_listed_peer_is_admitted", "DID NOT RAISE"),
    ),
    (
        ("replace_a_running_member", LISTED, admitting.member_to_replace, "!= NODE_ROLE_UNREACHABLE", "is None"),
        (_CONTAINER, "only_a_silent_member_is_replaced", "DID NOT RAISE"),
    ),
    (
        ("choose_a_place_for_the_key", KEYS, new_nodes.choose_kek_file, "write_kek is not None", _DEFAULT_PLACE),
        (_NEW, "the_key_needs_a_place_outside_of_the_node", "no place was required"),
    ),
    (
        ("write_the_key_into_the_node", KEYS, new_nodes._check_outside, "if place", "if False and place"),
        (_NEW, "the_key_needs_a_place_outside_of_the_node", "no place was required"),
    ),
    (
        ("take_any_key_directory", KEYS, new_nodes.init_command, "if not (", "if False and not ("),
        (_NEW, "the_other_keys_need_an_existing_directory_outside_of_the_node", "the directory was taken"),
    ),
    (
        ("admit_without_the_key", LISTED, peers.peer_context, "derive(kek.key)", 'derive(b"key")'),
        (_CONTAINER, _SAME_SECRET, "assert 'another secret' in"),
    ),
    (
        ("admit_without_a_certificate", LISTED, peers.peer_context, "pem=trusted", 'pem=b"" if is_server else trusted'),
        (_CONTAINER, _SAME_SECRET, "DID NOT RAISE"),
    ),
)

JOINING = tuple(
    Mutant(name, guards, editing(*edit), Test(f"tests/{file}.py::test_{test}"), complaint)
    for (name, guards, *edit), (file, test, complaint) in _ROWS
)
