"""Mutants for rules that continue, and for the report of exemptions."""

from cluster.services.rules import exemption_causes, exemptions
from cluster.services.staff import exemption_report
from cluster.state.rules import combining, deciding, devices, enforcement, revisions
from cluster.state.rules.records import CombinedRule
from frontends.console import rule_texts
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

ADDS = "a rule that continues takes no limit of another rule away"
ALIKE = "rules without the option decide as they did"
REPORT = "the report of exemptions names every way in"
FORM = "the console saves a rule as it is shown"


def _row(name, guards, function, old, new, test):
    module, _, name_of_test = test.partition(":")
    caught_by = Test(f"tests/{module}.py::test_{name_of_test}")
    complaint = rf"{module}\.py:\d+: in \w+\n +assert "  # an assertion of that file has failed
    return Mutant(f"continuing_{name}", guards, editing(function, old, new), caught_by, complaint)


_OF = "rules/test_continuing:"
_NOTHING_NEW = "rules/test_continuing_properties:adding_a_rule_that_only_lists_methods_admits_nothing_new[150]"
_MANUAL = "rules/test_continuing_properties:rules_that_continue_decide_as_the_manual_says"
_RELEASES = "state/test_released_logs:random_rules_and_groups_decide_as_in_each_release[0.5.0]"
_REPORT = "rules/test_exemption_report:"
_AGREES = f"{_REPORT}the_report_agrees_with_real_sign_ins[3]"
_Examination = exemptions._Examination

# fmt: off
MUTANTS = (
    _row("ends_the_evaluation", ADDS, deciding.decide, "certain & ~index.continuing", "certain", _NOTHING_NEW),
    _row("lifts_a_denial", ADDS, combining.combine_matches, "last.action is Action.DENY", "False", _NOTHING_NEW),
    _row("first_methods", ADDS, combining.combine_matches, "intersection(*limits)", "intersection(*limits[:1])",
         _NOTHING_NEW),
    _row("any_method_without_a_common_one", ADDS, combining.combine_matches, "action=Action.DENY, ", "", _MANUAL),
    _row("last_result", ADDS, combining._sources, "stating[: end + 1]", "stating[-2:-1] or stating", _MANUAL),
    _row("possible_match_grants", ADDS, combining._sources, " if each.is_certain", "",
         f"{_OF}a_rule_that_only_may_match_restricts_but_grants_nothing"),
    _row("overridden_skip_still_skips", ADDS, combining._overridden, "action=Action.REQUIRE", "action=rule.action",
         f"{_OF}an_overridden_skip_that_only_may_match_still_restricts"),
    _row("remembered_at_entra", ADDS, combining.combine_matches, "remembering_of(_sources(written, REMEMBER))",
         "parts[0]",
         f"{_OF}only_the_rule_that_remembers_can_extend_that_to_entra_id"),
    _row("link_despite_passkeys", ADDS, CombinedRule.is_passkeys_only.fget, "any(", "all(",
         f"{_OF}a_rule_for_passkeys_still_offers_no_setup_link"),
    _row("one_limit_on_passkeys", ADDS, enforcement.counts_for, "in rule.parts", "in rule.parts[:1]", _NOTHING_NEW),
    _row("one_limit_on_recovery_codes", ADDS, devices.counts, "list_component_rules(rule))",
         "list_component_rules(rule)[:1])",
         f"{_OF}each_rule_keeps_its_limits_on_what_users_have_added"),
    _row("application_forgotten", ADDS, enforcement._narrow_rule, "_narrow_rule(each, access) or each", "each",
         _NOTHING_NEW),
    _row("new_fields_in_old_lists", ALIKE, revisions.fields_of, "if rule.continues", "if before == 'continues'",
         _RELEASES),
    _row("report_ignores_permitted_groups", REPORT, _Examination._verdict, "self._limit & ~facts.groups", "False",
         f"{_REPORT}permitted_groups_and_disabled_users_reduce_the_count"),
    _row("report_ignores_networks", REPORT, _Examination._situations, "filter(any, ", "filter(lambda _: False, ",
         _AGREES),
    _row("report_ignores_other_hours", REPORT, _Examination._situations, "in schedules", "in ()",
         f"{_REPORT}a_row_has_the_rule_with_its_condition_and_its_end"),
    _row("report_ignores_unknown_members", REPORT, _Examination._memberships, "unknown & bits", "0",
         f"{_REPORT}an_unknown_membership_counts_as_exempt"),
    _row("report_ignores_codes_alone", REPORT, exemption_causes._takes_a_code_alone, "bool(is_alone", "bool(False",
         f"{_REPORT}the_options_of_applications_are_reported"),
    _row("report_hides_a_short_count", REPORT, exemption_report.uses_in, "page.older_ms if before else 0", "0",
         f"{_REPORT}uses_that_could_not_all_be_counted_are_called_incomplete"),
    _row("form_splits_names", FORM, rule_texts.rule_of, r'r"[\r\n]+"', r'r"\s+"',
         "console/test_rule_pages:the_form_keeps_names_with_spaces"),
    _row("form_drops_stated_defaults", FORM, rule_texts._results_of, "if continues", "if False",
         "console/test_rule_pages:the_form_saves_each_rule_as_it_was"),
)
