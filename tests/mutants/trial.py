"""Mutants for the limits of a trial restore."""

from agent import floating, plans
from agent.machine.host import Host
from agent.trial import launching, machine
from cluster.node.restore import checks
from cluster.services.members import trials as services
from cluster.state.members import trials
from connectors.ldap import Session
from frontends.ldap_proxy import requests
from frontends.radius.upstream import _may_change_password
from frontends.site import haproxy
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

_RAISES = "DID NOT RAISE"
_FLOATING = "limits", "a_trial_holds_no_floating_address_even_after_a_failed_change", r"addresses: \(IPv4Address"
_UNCHANGED = "limits", "nobody_is_forwarded_and_no_password_is_changed"
_ERASED = "mark", "the_machine_is_free_again_only_when_the_trial_is_erased"

# The name, the function with the text to replace, and the test's file, name and complaint.
_ROWS = (
    (
        ("runs_connectors", trials.runnable, "is_live or each in IN_TRIAL", "True"),
        ("mark", "a_trials_agent_gets_only_the_front_ends_and_their_secrets", "a connector runs"),
    ),
    (
        ("starts_anything", launching.confine_plan, "if plan.command not in COMMANDS or not", "if False and not"),
        ("limits", "only_front_ends_start_and_each_with_its_limits", "KeyError: .options"),
    ),
    (("forwards", launching.confine_plan, "name not in LEFT_OUT", "True"), (*_UNCHANGED, "diff: ForwardOptions")),
    (
        ("keeps_long_timeout", launching.confine_plan, "SHORT_REQUEST_S_MAX)", "120)"),
        (*_UNCHANGED, "timeout_s: at most 30"),
    ),
    (
        ("offers_changes", launching.confine_plan, '["change_passwords"] = False', ".copy()"),
        (*_UNCHANGED, "extra item: .radius"),
    ),
    (
        ("changes_a_password", Session.swap_value, "if is_trial()", "if False"),
        ("limits", "no_change_is_sent_to_a_directory", "ConnectionResetError"),
    ),
    (
        (
            "proxies_a_change",
            requests.restrict_for_rehearsal,
            "Operation.COMPARE}",
            "Operation.COMPARE, Operation.MODIFY}",
        ),
        ("limits", "the_ldap_proxy_passes_on_no_password_change", "Action.PASS_ON"),
    ),
    (
        ("relays_a_change", _may_change_password, "return ", "return False  # "),
        ("limits", "an_upstream_server_gets_nothing_that_could_change_a_password", "NoDecision"),
    ),
    (("floats", floating.share_of, ' or delivery.HasField("trial")', ""), _FLOATING),
    (("ends_with_a_failed_change", plans.fallback, ", trial=trial", ""), _FLOATING),
    (
        ("answers_everyone", haproxy._limits, "only_from is not None", "False"),
        ("limits", "haproxy_refuses_others_first_and_has_only_local_servers", "reject unless"),
    ),
    (
        ("grows", services.refuse_in_trial, "type(command) in _REFUSED", "False"),
        ("mark", "a_trial_takes_no_node_and_makes_no_backup", _RAISES),
    ),
    (
        ("is_restored", checks.check_restore, "check_not_trial(recovered.state)", "return"),
        ("mark", "a_trials_data_begins_no_other_cluster", _RAISES),
    ),
    (("is_continued_as_live", Host.check_not_trial, "if self.is_trial", "if False"), (*_ERASED, "runs a rehearsal")),
    (("leaves_keys", machine.erase, "_overwrite(key)", "pass"), (*_ERASED, "a key stays on the disk")),
)

MUTANTS = tuple(
    Mutant(
        f"trial_{name}",
        "a trial affects nothing",
        editing(*edit),
        Test(f"tests/trial/test_{file}.py::test_{test}"),
        complaint,
    )
    for (name, *edit), (file, test, complaint) in _ROWS
)
