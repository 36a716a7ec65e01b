"""Mutants for the site's revisions, secrets and machines, in the state and in the service."""

from cluster.node.consensus import versions as rises
from cluster.node.restore import restored_node
from cluster.services.core import gate
from cluster.services.core.state_gateway import StateGateway
from cluster.services.problems import unread_file
from cluster.services.site import agents, stated_options, stored_file
from cluster.services.site import site as site_service
from cluster.state.clients import certificates, leases
from cluster.state.core import parts
from cluster.state.core.names import CertificateIdentity
from cluster.state.members import versions
from cluster.state.site import applications, contents, lost_facts, machines, revisions
from cluster.state.site.records import MACHINES, NEEDS, Secret
from datastore.files import RealFiles
from tests.mutants.credentials import editing
from tests.mutants.directory import _of
from tests.mutants.mutant import Mutant, Scenario, Simulation, Test
from tests.raft.remedies import nothing, replacing
from tools.site import changes, unfinished_upgrade
from watchword import paths, toml_files

KEPT = "no change to the site is lost"
LIMITED = "the site has limits"
SECRET = "a secret is used only for its purpose"
OWN = "a machine gets only what its services need"
ENDED = "a machine's certificates end at once"
STATED = "a new RADIUS table says who checks the password"
_STATED = "site/test_stated_options.py::test_"
_STORED = "without `password` was stored"
TURNS = "machines take a change in turns"


def _state(name, guards, patch, test, complaint):
    """The test runs in this process, since a pytest process for each of these mutants would take minutes."""

    def run():
        from tests.state import test_site

        function = getattr(test_site, f"test_{test}")
        function(*[test_site.new_site()][: function.__code__.co_argcount])

    run.__name__, run.__module__ = f"test_{test}", "state/test_site"
    return Mutant(name, guards, patch, Scenario(run), complaint)


def _state_process(name, guards, patch, test, complaint):
    return Mutant(name, guards, patch, Test(f"tests/state/test_site.py::test_{test}"), complaint)


def _service(name, guards, patch, test, complaint):
    return Mutant(name, guards, patch, Test(f"tests/services/test_site.py::test_{test}"), complaint)


def _never(function, condition):
    return editing(function, condition, "False")


_any_revision = _never(revisions.activate_site, "command.replaces != revision - 1")
_SIZE = "a_content_has_at_most_one_mebibyte"
_COUNTS = "parts_secrets_and_machines_are_counted"
_DELETED = "unused_parts_and_old_values_are_deleted"
_BOUND = "a_stored_password_is_not_sent_to_another_server"
_NEEDS = "a_service_gets_no_other_role_and_no_secret_without_a_use"
_OWN = "a_machine_gets_only_the_secrets_and_roles_of_its_services"
_RETURNS = "an_ended_identity_never_returns_even_if_the_time_stands_still"
_NODE = "a_node_adds_only_its_own_machine"

SITE = (
    _state("replace_any_revision", KEPT, _any_revision, "the_second_of_two_operators_is_told", "site_changed"),
    Mutant("simulate_any_revision", KEPT, _any_revision, Simulation(site=True), "ActivateSite was answered OK"),
    _state(
        "replace_any_secret",
        KEPT,
        _never(revisions.set_secret, "command.replaces != before.version"),
        "the_second_of_two_values_for_a_secret_is_refused",
        "secret_changed",
    ),
    _state(
        "delete_uploads_of_others",
        KEPT,
        editing(contents.tidy, " and transaction.read_packed(UPLOADS, digest) is None", ""),
        "the_second_of_two_operators_is_told",
        "in progress was deleted",
    ),
    _state(
        "activate_without_parts",
        KEPT,
        _never(parts.content_of, "None in found"),
        "a_revision_needs_its_parts_and_its_secrets",
        "part_missing",
    ),
    _state(
        "remove_a_used_secret",
        KEPT,
        _never(revisions.remove_secret, "command.name in services_using(transaction)"),
        _DELETED,
        "secret_in_use",
    ),
    _state(
        "keep_all_revisions",
        LIMITED,
        replacing(revisions, "REVISIONS_KEPT", 99),
        "the_last_twenty_revisions_are_kept",
        "another history",
    ),
    _state("store_any_part", LIMITED, replacing(contents, "PART_BYTES_MAX", 1 << 30), _SIZE, "PART_BYTES_MAX"),
    _state("store_any_content", LIMITED, replacing(parts, "CONTENT_BYTES_MAX", 1 << 30), _SIZE, r"activate\(content\)"),
    _state("join_any_number_of_parts", LIMITED, replacing(parts, "PARTS_OF_CONTENT_MAX", 99), _SIZE, "many"),
    _state(
        "store_any_amount",
        LIMITED,
        replacing(contents, "STORED_BYTES_MAX", 1 << 30),
        "all_contents_have_at_most_32_mebibytes",
        "site_full",
    ),
    _state_process(
        "count_no_parts", LIMITED, _never(contents._is_overfull, "len(digests) > PARTS_MAX"), _COUNTS, "E .*site_full"
    ),
    _state_process(
        "count_no_secrets",
        LIMITED,
        _never(revisions.set_secret, "transaction.count(SECRETS) > SECRETS_MAX"),
        _COUNTS,
        "E .*secrets_max",
    ),
    _state_process("count_no_machines", LIMITED, replacing(machines, "MACHINES_MAX", 99), _COUNTS, "E .*machines_max"),
    _state("keep_unused_parts", SECRET, replacing(contents, "tidy", nothing), _DELETED, "an old value is kept"),
    _state("keep_each_previous_value", SECRET, replacing(revisions, "GENERATED", ""), _DELETED, "an old value is kept"),
    _state(
        "use_a_secret_for_anything",
        SECRET,
        replacing(Secret, "is_free", lambda *_: True),
        _BOUND,
        "secret_has_other_use",
    ),
    _state(
        "keep_a_secret_fresh",
        SECRET,
        editing(Secret.is_free, "now_ms < self.set_ms + FRESH_MS", "True"),
        _BOUND,
        "an hour after",
    ),
    _state(
        "use_a_fresh_secret_twice",
        SECRET,
        editing(revisions.bind_secrets, "is_fresh=False", "is_fresh=True"),
        _BOUND,
        "secret_has_other_use",
    ),
    _state(
        "announce_no_rotation",
        SECRET,
        _never(revisions.set_secret, "is_other and command.name in services_using(transaction)"),
        "only_a_new_value_of_a_used_secret_is_a_change_for_agents",
        "miss a rotated",
    ),
    _state_process(
        "read_a_secret_without_a_use",
        SECRET,
        _never(revisions._write_needs, "not secrets <= wanted.uses.keys()"),
        _NEEDS,
        "'accepted' == 'needs'",
    ),
    _state_process(
        "give_a_service_any_role",
        OWN,
        _never(revisions._write_needs, "not roles <= most"),
        _NEEDS,
        "'accepted' == 'needs'",
    ),
    _state(
        "believe_the_services_of_a_certificate",
        OWN,
        editing(machines.roles_of, "set(machine.services)", "set(services_at(7))"),
        _OWN,
        "roles of another service",
    ),
    _state(
        "issue_for_any_service",
        OWN,
        editing(machines.issue_to_machine, "services_of(transaction, name)", "services_at(7)"),
        _OWN,
        r"IssueToMachine\(asked",
    ),
    _state(
        "let_a_node_add_any_machine", OWN, _never(machines.add_machine, "member.name != command.name"), _NODE, '"other"'
    ),
    _state(
        "let_a_node_choose_services",
        OWN,
        editing(machines.add_machine, " or command.services:", ":"),
        _NODE,
        '"radius"',
    ),
    _state(
        "accept_any_enrollment",
        ENDED,
        editing(machines.machine_of, " and str(machine.enrolled_ms) == enrolled", ""),
        _RETURNS,
        "an earlier certificate works",
    ),
    _state(
        "repeat_an_enrollment",
        ENDED,
        editing(machines.enroll, "head.enrolled_ms + 1", "before.enrolled_ms + 1"),
        _RETURNS,
        "an earlier certificate works",
    ),
    _state(
        "cache_the_roles_of_machines",
        ENDED,
        replacing(MACHINES, "unpacked", False),
        "roles_end_with_the_machine_or_the_service",
        r"working\(\)",
    ),
    _state(
        "cache_the_roles_of_services",
        ENDED,
        replacing(NEEDS, "unpacked", False),
        "a_service_that_leaves_the_site_loses_its_roles_if_nothing_else_changes",
        "left the site",
    ),
    _state(
        "give_the_turn_to_anyone",
        TURNS,
        _never(leases._check_role, "context.command_version >= features.AGENTS"),
        "only_agents_get_the_turn_and_no_other_lease",
        "lease_role",
    ),
    _state(
        "hold_every_change",
        TURNS,
        editing(machines.find_holding_machine, " and report.changed_ms == changed_ms", ""),
        "a_failed_change_holds_the_other_machines_until_the_next_change",
        "an old failure",
    ),
    _state(
        "run_syslog_everywhere", TURNS, replacing(machines, "SINGLY", ""), "one_machine_runs_syslog", "two forwarders"
    ),
    _service(
        "deliver_all_secrets",
        OWN,
        editing(machines.secrets_of, "services_of(reads, name)", "services_at(7)"),
        "an_agent_gets_no_secret_of_another_service",
        "AssertionError: other secrets",
    ),
    _service(
        "renew_a_machine_as_a_client",
        OWN,
        _never(certificates.renew_client, "client is None"),
        "an_agent_gets_no_role_of_another_service",
        "'INTERNAL.*' == 'NOT_THIS_MACHINE'",
    ),
    _service(
        "let_a_node_call_anything",
        OWN,
        editing(gate.Gate._authorize, " and method in FOR_NODES", ""),
        "a_nodes_certificate_adds_its_own_machine_and_can_call_nothing_else",
        "AssertionError: other methods",
    ),
    _service(
        "sign_another_key_without_an_event",
        OWN,
        editing(agents.AgentCalls.IssueCertificate, ", sha256(key).digest()", ""),
        "each_certificate_has_its_own_event",
        "'accepted' == 'REQUEST_ID_REUSED'",
    ),
    _service(
        "answer_a_removed_machine",
        ENDED,
        editing(StateGateway.read_latest_state, "caller.authorize()", "pass"),
        "a_node_that_learns_of_a_removal_during_a_read_does_not_answer",
        "'accepted' == 'CERTIFICATE_REVOKED'",
    ),
    _service(
        "tell_servers_apart",
        KEPT,
        replacing(CertificateIdentity, "client", CertificateIdentity.uri),
        "servers_of_one_service_are_one_client",
        "'accepted' == 'REQUEST_ID_REUSED'",
    ),
    _service(
        "deliver_in_one_message",
        LIMITED,
        replacing(agents, "PAGE_BYTES", 1 << 30),
        "a_large_delivery_comes_in_pages",
        "larger than max|too large",
    ),
    _service(
        "log_each_report",
        LIMITED,
        editing(agents.AgentCalls.ReportMachine, "if report !=", "if True or report !="),
        "following_and_an_unchanged_report_cost_no_log_entry",
        "AssertionError: an idle agent",
    ),
    _service(
        "accept_any_report",
        LIMITED,
        replacing(agents, "REPORT_BYTES_MAX", 1 << 30),
        "wrong_fields_are_refused_without_a_log_entry",
        "DID NOT RAISE",
    ),
    _service(
        "propose_any_part",
        LIMITED,
        replacing(site_service, "PART_BYTES_MAX", 1 << 30),
        "wrong_fields_are_refused_without_a_log_entry",
        "AssertionError: a wrong field was proposed",
    ),
    _state(
        "take_an_index_that_older_nodes_refuse",
        KEPT,
        editing(revisions._decode_needs, "context.command_version < features.GUARDED_SITE", "False"),
        "version_seven_refuses_an_index_that_older_nodes_cannot_read",
        "replicas would differ",
    ),
    *_of(
        STATED,
        f"{_STATED}the_command_refuses_a_new_table_also_while_the_version_is_held",
        ("apply_a_table_without_password", changes.check_new_options, "if must_state and", "if False and", _STORED),
    ),
    *_of(
        STATED,
        f"{_STATED}a_node_refuses_a_new_table_from_any_command_once_the_upgrade_is_complete",
        (
            "store_a_table_without_password",
            site_service._check_stated_options,
            "if omission and",
            "if False and",
            _STORED,
        ),
    ),
    *_of(
        STATED,
        f"{_STATED}a_table_of_the_previous_release_can_be_edited_and_brought_back",
        (
            "delete_a_tables_password",
            stated_options.find_omission,
            "(before) if stated.option not in options",
            "(before)",
            _STORED,
        ),
    ),
    *_of(
        STATED,
        f"{_STATED}the_console_states_the_mode_and_can_edit_that_table_again",
        ("write_a_table_without_password", applications._table, 'application.kind == "radius"', "False", _STORED),
    ),
)

READ = "a site file that can't be read is never an empty one"
_READ = "site/test_unreadable_files.py::test_"
SEEN = "a file that can't be seen is never missing"
_SEEN = "tools/test_unreadable_paths.py::test_"
_UNREAD = "a machine can't read"
_LET_IN = "outside the permitted groups"
_RETURN = f"{_READ}the_facts_of_a_file_that_was_taken_for_empty_return"

# fmt: off
SITE += (
    *_of(READ, f"{_READ}a_node_refuses_a_file_that_it_cannot_read",
         ("store_an_unreadable_file", site_service._packed_facts,
          'problem = f"must be exact TOML, but {error}"', 'return b""', _UNREAD)),
    *_of(READ, f"{_READ}a_node_takes_toml_1_1_only_after_the_upgrade",
         ("store_toml_1_1_in_an_upgrade", stored_file.check_read_by_all,
          "upgrades.oldest_in_use(reads) is None", "True", _UNREAD)),
    *_of(READ, f"{_READ}the_command_sends_no_toml_1_1_to_a_node_of_the_previous_release",
         ("send_toml_1_1_in_an_upgrade", unfinished_upgrade.check_read_by_all,
          "check_toml_1_0(file)", "pass", _UNREAD)),
    *_of(READ, f"{_READ}a_backslash_before_an_e_is_explained",
         ("take_the_escape_e", toml_files.toml_of, "found.what == ESCAPE_E", "False", "DID NOT RAISE")),
    *_of(READ, f"{_RETURN}[rise]",
         ("rise_without_lost_groups", rises.find_due_version_rise, "may_lack_facts(state, version)", "False", _LET_IN),
         ("let_lost_groups_wait", lost_facts.restore_lost,
          "Permission(groups, groups)", "Permission(groups)", _LET_IN)),
    *_of(READ, f"{_RETURN}[restore]",
         ("restore_without_lost_groups", restored_node.begin_incarnation,
          "find_lost_facts(recovered.state)", "None", _LET_IN)),
    *_of(READ, f"{_READ}the_rise_brings_back_no_groups_of_a_file_that_was_replaced_meanwhile",
         ("rise_with_outdated_groups", versions.raise_version,
          "command.revision != revisions.head_of(transaction).revision", "False", "groups have returned")),
    *_of(READ, f"{_READ}status_names_dropped_groups_until_the_file_is_stored_again",
         ("hide_lost_groups", unread_file.find_problems, "lost and lost.permitted", "False", "open door")),
    *_of(SEEN, f"{_SEEN}a_machine_whose_node_cannot_be_seen_is_not_free",
         ("take_an_error_for_no_file", paths._read_mode, "FileNotFoundError, NotADirectoryError", "OSError",
          "DID NOT RAISE")),
    *_of(SEEN, f"{_SEEN}a_restore_names_a_folder_that_may_hide_former_nodes",
         ("take_an_error_for_an_empty_folder", paths.list_matching, "FileNotFoundError, NotADirectoryError", "OSError",
          "may be overlooked")),
    *_of(SEEN, f"{_SEEN}a_data_file_that_may_not_be_seen_is_not_missing",
         ("take_an_error_for_no_data_file", RealFiles.exists, "FileNotFoundError, NotADirectoryError", "OSError",
          "DID NOT RAISE")),
)
# fmt: on
