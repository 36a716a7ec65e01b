"""Mutants for the replacement of the certificate authority."""

from cluster.node.certificates import replacement
from cluster.state.clients import authority
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.authority import replacing

OUT = "a thief with the old issuing key is locked out"
SERVES = "the cluster serves while its authority is replaced"

_STEPS = "state/test_authority.py::test_each_step_waits_for_every_node"
_LAST = "state/test_authority.py::test_the_last_step_ends_join_codes_invitations_and_clients_without_a_new_certificate"
_HOLDER = "authority/test_holders.py::test_"
_SWITCHES = f"{_HOLDER}a_holder_switches_in_its_step_and_then_drops_the_old_root"
_SENT = f"{_HOLDER}the_key_is_sent_only_when_each_node_says_itself_that_the_old_root_is_gone"
_run = replacing._Run

# The name, the promise, the function with the text to replace, and the test with its complaint.
_ROWS = (
    (
        ("step_without_a_node", SERVES, authority.step_authority, "each.step < before.step", "False"),
        (_STEPS, "a node is left behind"),
    ),
    (
        ("switch_without_a_certificate", SERVES, authority.step_authority, "each.chains or", "True or"),
        (_STEPS, "a node without a certificate"),
    ),
    (
        ("certify_before_nodes_trust", SERVES, authority.certify_holder, "each.step < Step.TRUST", "False"),
        (_STEPS, "that a node would refuse"),
    ),
    (
        (
            "switch_nodes_before_clients",
            SERVES,
            replacement.plan_certificate_files,
            "status.step >= SWITCH or not is_node",
            "True",
        ),
        (_SWITCHES, "in the wrong step"),
    ),
    (
        (
            "install_another_keys_certificate",
            SERVES,
            replacement._find_new_chain,
            "== parse_certificate(chain).public_key()",
            "",
        ),
        (f"{_HOLDER}a_certificate_for_another_key_or_of_another_root_is_not_installed", "an unusable certificate"),
    ),
    (
        ("keep_join_codes_for_the_new_ca", OUT, authority._finish, "JOIN_CODES, INVITATIONS", "INVITATIONS,"),
        (_LAST, "a thief's join code"),
    ),
    (
        ("keep_the_old_root", OUT, replacement.plan_certificate_files, "return HeldCertificates(root, chains)", "pass"),
        (_SWITCHES, "the wrong roots"),
    ),
    (
        (
            "follow_an_outdated_replacement",
            OUT,
            replacement.plan_certificate_files,
            "not _trusts_replaced(status, held)",
            "False",
        ),
        (f"{_HOLDER}an_outdated_status_brings_no_root_back", "trusted again"),
    ),
    (
        ("sign_any_identity", OUT, replacing.sign_certificates, "path != holder.holder and", "False and"),
        (f"{_HOLDER}a_request_gets_only_certificates_of_its_own_identity", "another identity"),
    ),
    (
        (
            "confirm_requests_with_yes",
            OUT,
            _run._confirms,
            "in self._confirmed:",
            "in self._confirmed or self._asked.yes:",
        ),
        (f"{_HOLDER}only_its_own_fingerprint_confirms_a_request", "a forged request"),
    ),
    (
        ("believe_replicated_reports", OUT, _run._hand_over, "each.holder not in retired or ", ""),
        (_SENT, "sent too early"),
    ),
    (
        ("send_the_key_under_the_old_root", OUT, _run._hand_over, ", ca=self._root", ""),
        (_SENT, "a thief could answer"),
    ),
)
MUTANTS = tuple(
    Mutant(name, guards, editing(*edit), Test(f"tests/{test}"), complaint)
    for (name, guards, *edit), (test, complaint) in _ROWS
)
