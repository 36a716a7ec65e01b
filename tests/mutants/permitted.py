"""Mutants for permitted groups, and for the review of a change."""

from cluster.services.rules import comparing, population, restrictions
from cluster.services.site import permitted_groups
from cluster.state.browsers import finishing
from cluster.state.challenges import challenge_ends
from cluster.state.rules import enforcement, permitted, unknown_applications
from cluster.state.site import applications, permitted_option
from tests.mutants.directory import _of
from tools.site import reviews

ONLY = "only members of the permitted groups enter"
WAITS = "a change of permitted groups locks nobody out"
REVIEW = "a review shows the real differences"
_RULES, _REVIEW = "rules/test_permitted_groups.py::test_", "rules/test_review.py::test_"
_UNKNOWN, _ESCAPED = "rules/test_unknown_applications.py::test_", "has escaped the restriction"
_CONSOLE = "console/test_permitted_groups.py::test_"
_OUTSIDER, _WRONG = "an outsider got in", "the review differs"
RESTRICTS, _RESTRICTIONS = "a restriction restricts, or is refused", "rules/test_restrictions.py::test_"
_ACCEPTED = "DID NOT RAISE.*InvalidArgument"

# fmt: off
MUTANTS = (
    *_of(ONLY, f"{_RULES}no_list_of_rules_admits_a_user_outside_the_groups",
         ("permitted-after-rules", enforcement.verdict_at, "unknown or ", "unknown or not verdict.rule and ",
          _OUTSIDER),
         ("permitted-possibly", permitted.exclusion_of, "best is Membership.YES", "best", _OUTSIDER)),
    *_of(ONLY, f"{_RULES}a_refusal_counts_no_failure_uses_up_no_code_and_is_in_the_history",
         ("permitted-needs-rules", enforcement.verdict_for, " and not permitted.were_used(reads)", "", _OUTSIDER)),
    *_of(ONLY, f"{_RULES}a_phone_that_rings_admits_nobody_who_was_excluded_meanwhile",
         ("permitted-ringing", challenge_ends.verdict_of, " or permitted.were_used(reads)", "", _OUTSIDER)),
    *_of(ONLY, f"{_RULES}a_server_that_still_runs_a_renamed_or_removed_application_admits_nobody",
         ("permitted-forgotten", permitted.were_used, "reads.read_packed(PERMISSIONS, SINGLE) is not None",
          "bool(permissions_by_application(reads))", "DID NOT RAISE.*NotAllowed")),
    *_of(ONLY, f"{_RULES}the_command_and_the_cluster_both_refuse",
         ("permitted-fails-open", permitted_option._check_groups, "options.get(option) == value", "False",
          "DID NOT RAISE.*SiteError")),
    *_of(ONLY, f"{_RULES}the_end_of_a_sign_in_on_a_page_is_decided_again",
         ("permitted-unexplained", finishing._check_second_factor, "enforcement.refusal(rule) is Reason.NOT_PERMITTED",
          "False", "no_longer_valid")),
    *_of(ONLY, f"{_UNKNOWN}nothing_is_accepted_without_a_known_application",
         ("unknown-application", enforcement.verdict_at, "unknown or permitted", "permitted", _ESCAPED),
         ("unknown-beside-groups", unknown_applications.is_site_restricted, "if permission.active", "if False",
          _ESCAPED),
         ("unknown-beside-rules", unknown_applications.has_restriction, "& ~index.reporting", "& 0", _ESCAPED)),
    *_of(ONLY, f"{_UNKNOWN}a_script_must_confirm_that_front_ends_are_rejected",
         ("unknown-unconfirmed", reviews.rejects_front_ends, '"front_ends_rejected"', '""', "nobody was asked")),
    *_of(RESTRICTS, f"{_RESTRICTIONS}a_new_restriction_of_an_unknown_name_is_refused[methods-group]",
         ("restriction-of-unknown-group", restrictions._check_users_and_groups, "group in missing_groups", "False",
          _ACCEPTED)),
    *_of(RESTRICTS, f"{_RESTRICTIONS}a_new_restriction_of_an_unknown_name_is_refused[deny-user]",
         ("restriction-of-unknown-user", restrictions._check_users_and_groups, "is None and", "is None and False and",
          _ACCEPTED)),
    *_of(RESTRICTS, f"{_RESTRICTIONS}a_new_restriction_of_an_unknown_name_is_refused[plain-application]",
         ("restriction-of-unknown-application", restrictions.check_new_entries, "not in seen", "in ()", _ACCEPTED),
         ("restriction-without-results", restrictions.list_restricting, "not _grants(rule) or ", "", _ACCEPTED)),
    *_of(RESTRICTS, f"{_RESTRICTIONS}an_application_is_known_from_the_site_file_a_stored_rule_or_a_recent_sign_in",
         ("restriction-of-display-name", restrictions.check_new_entries, "seen -=", "_ =", _ACCEPTED)),
    *_of(RESTRICTS, f"{_RESTRICTIONS}a_file_with_a_renamed_users_former_name_is_refused",
         ("restriction-of-former-name", restrictions._list_stored_entries, "current.startswith(DELETED)", "True",
          _ACCEPTED)),
    *_of(WAITS, f"{_RULES}a_change_waits_until_its_groups_are_read_and_an_outage_changes_nothing",
         ("permitted-at-once", permitted.store, "if is_new or", "if True or", "only an existing application waits"),
         ("permitted-new-waits", permitted.store, "if is_new or", "if", "only an existing application waits"),
         ("permitted-all-awaited", permitted.awaited_groups, " if each not in present", "", "needs no connector")),
    *_of(ONLY, f"{_CONSOLE}groups_are_reviewed_saved_kept_by_other_changes_and_reverted",
         ("permitted-dropped", applications.change_application, "permitted.permission_of(transaction, name).written",
          "()",
          "KeyError: 'permitted_groups'")),
    *_of(ONLY, f"{_CONSOLE}the_option_is_found_in_the_file_or_the_change_is_refused",
         ("permitted-misplaced", permitted_groups.place_in, "== wanted", "", "DID NOT RAISE.*CallError")),
    *_of(REVIEW, f"{_REVIEW}the_gains_and_losses_equal_the_real_differences",
         ("review-no-networks", comparing.Comparison._situations, "one and one.has_address", "False", _WRONG),
         ("review-no-groups", comparing.Comparison._verdict, "side.limit(self._name) & ~user.groups", "False", _WRONG),
         ("review-first-only", population.Side.bits, "users & groups & self._final", "users & groups", _WRONG),
         ("review-disabled", population._number_devices, " or not user.enabled", "", _WRONG)),
    *_of(REVIEW, f"{_REVIEW}a_denial_that_an_earlier_rule_overrules_is_noticed",
         ("review-overruled", population.sides_of, "watched=new & ", "watched=0 & ", "not enough values")),
)
