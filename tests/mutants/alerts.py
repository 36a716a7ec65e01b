"""Mutants for alerts, urgent email and the support bundle."""

from cluster.state.clients import leases
from cluster.state.mail import lockouts, outbox
from connectors.alerts import messages
from connectors.alerts.collecting import Collector
from connectors.alerts.running import Alerter
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.support import redaction

GUARDS = "administrators and users hear of trouble, without floods or leaks"
_ALERTER, _MAIL = "connectors/alerts/test_alerter.py::test_", "state/test_urgent_mail.py::test_"
_FLOOD = f"{_ALERTER}a_thousand_lockouts_a_minute_keep_the_cap_and_delay_nothing_else"
_UNKNOWN = f"{_ALERTER}an_unknown_or_acknowledged_problem_gets_no_all_clear"
_NOTICE = f"{_MAIL}a_lockout_after_a_correct_password_is_told_once_a_day"
_TEXT = "connectors/alerts/test_delivery.py::test_a_name_with_markup_and_line_breaks_stays_text"
_BUNDLE = "tools/test_support_bundle.py::test_without_a_cluster_it_has_the_agents_site_file_and_names_what_is_missing"

# fmt: off
MUTANTS = tuple(
    Mutant(f"alerts-{name}", GUARDS, editing(function, old, new), Test(f"tests/{test}"), complaint)
    for name, function, old, new, test, complaint in (
        ("no-cap", Collector.find_due_batch, "used[each] < share", "True", _FLOOD, "more than the cap"),
        ("one-share", Collector.find_due_batch, "used[each] < share", "used.total() < 8", _FLOOD,
         "lockouts delayed a problem"),
        ("incomplete", Collector.see_problems, "problems.is_complete", "True", _UNKNOWN, "a false all-clear"),
        ("quorum", Alerter.check, "has_quorum and lease is None", "lease is None",
         f"{_ALERTER}without_a_quorum_the_last_machine_sends_and_later_gives_the_all_clear", "silence"),
        ("heartbeat", Alerter.check, "not problems.current", "True",
         f"{_ALERTER}a_heartbeat_without_a_channel_stops_at_any_problem", "a heartbeat during a problem"),
        ("lines", messages._one_line, "each.isprintable()", "True", _TEXT, "a name added lines"),
        ("markup", messages._inert, " + _FULL_WIDTH", "", _TEXT, "markup"),
        ("lease", leases._check_role, "(name == ALERTS) is not (Role.ALERTS in context.roles)", "False",
         f"{_MAIL}only_the_alerts_connector_gets_its_lease_and_it_gets_no_other", "a wrong lease"),
        ("daily", lockouts.notify_of_lock, " + PAUSE_MS", "", _NOTICE, "a stranger sent email again"),
        ("order", outbox.next_in_line, "(*_URGENT, MAILS)", "(MAILS,)",
         f"{_MAIL}codes_and_then_notices_go_before_a_rollout", "urgent email waited"),
        ("bundle", redaction.redact, "in secrets for", "in () for", _BUNDLE, "a secret is in the bundle"),
    )
)
