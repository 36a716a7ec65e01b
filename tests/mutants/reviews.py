"""Mutants for the review of two states, its confirmations, and its lists."""

from cluster.services.rules import comparing, dry_run, group_calls, loosening, overlaps, population, reviewing
from cluster.state.rules import reviewed_groups
from frontends.console.applications import ApplicationPages
from tests.mutants.directory import _of
from tests.mutants.permitted import REVIEW
from tools.site import commands, reviews

ASKS = "nobody gains through a change that was not confirmed"
_RULES, _SITE = "rules/test_review.py::test_", "rules/test_site_review.py::test_"
_MISSED, _UNASKED, _UNNAMED = "was overlooked", "made without a question", "a rule is not named"

# fmt: off
MUTANTS = (
    *_of(REVIEW, f"{_RULES}the_gains_and_losses_equal_the_real_differences",
         ("review-no-weaker", comparing.Comparison._terms_of, "allowed & offered", "allowed - allowed",
          "the review differs")),
    *_of(REVIEW, f"{_RULES}a_lifted_requirement_for_passkeys_is_noticed",
         ("review-continuing-ends", population.Side.__init__, " or rule.continues", "", "weaker_methods")),
    *_of(REVIEW, f"{_RULES}a_gain_is_not_hidden_by_another_unread_group",
         ("review-all-or-none", comparing.Comparison._list_possible_facts, ", *single", "", _MISSED)),
    *_of(REVIEW, f"{_RULES}an_earlier_rule_that_takes_users_from_a_new_one_is_named",
         ("review-only-denials", population.sides_of, "watched=new & ", "watched=new & index.denying & ", _UNNAMED)),
    *_of(REVIEW, f"{_RULES}a_later_exemption_that_reaches_a_new_rule_is_named",
         ("review-no-later-rule", overlaps.Overlaps._find_result_overlaps, "other > place and", "False and", _UNNAMED)),
    *_of(REVIEW, f"{_SITE}the_options_of_both_sides_count",
         ("review-old-options", dry_run._application, "side.applications.get", "other.applications.get", _MISSED),
         ("review-no-options", loosening.list_loosened_options, "if not after", "if True", _MISSED)),
    *_of(REVIEW, f"{_SITE}exempt_networks_count_as_at_the_gateway",
         ("review-trusted-only", comparing.Comparison._situations, "one.exempt_networks", "False", _MISSED)),
    *_of(REVIEW, f"{_RULES}a_gateways_options_admit_more_where_a_rule_stops_matching",
         ("review-users-only", comparing.Comparison._strangers, "return kinds", "return set()", _MISSED)),
    *_of(REVIEW, f"{_SITE}a_name_that_stands_for_another_group_is_a_change",
         ("review-same-bindings", dry_run._select_applications, " and old.known is new.known", "", _MISSED)),
    *_of(REVIEW, f"{_SITE}rules_and_permitted_groups_are_reviewed_together",
         ("review-no-interim", reviewing.Reviews.answer, "if after is not state and", "if False and",
          "not enough values")),
    *_of(REVIEW, f"{_SITE}the_lists_are_written_in_full",
         ("review-one-page", reviewing._page, "if keys[size:]", "if False", "the list is incomplete")),
    *_of(REVIEW, "connectors/directory/test_reviewed_groups.py::test_a_new_group_is_read_first_and_dropped_later",
         ("review-group-unread", group_calls.wanted_groups_response, "add_to_groups_in_use(state, now_ms,",
          "add_to_groups_in_use(state, 1 << 62,",
          "the group was not read"),
         ("review-group-stays", reviewed_groups.current, " if now_ms < each.until_ms", "", "is still followed")),
    *_of(ASKS, f"{_SITE}a_terminal_is_asked_before_a_gain_or_a_removal",
         ("review-gain-unasked", reviews.risks, "gains(checked)", "False", _UNASKED),
         ("review-removal-unasked", reviews.risks, "bool(checked.review.removed_applications)", "False", _UNASKED)),
    *_of(ASKS, f"{_SITE}an_empty_file_needs_yes",
         ("review-empty-file", commands._refuse_empty, "if before and", "if False and", _UNASKED)),
    *_of(ASKS, "console/test_reviews.py::test_a_change_to_an_application_is_confirmed_if_somebody_gains",
         ("review-application-unasked", ApplicationPages._review, "if options == stored or", "if True or", _UNASKED)),
)
