"""Mutants for local groups and the setup checklist."""

from cluster.services.rules import group_checks
from cluster.services.staff import groups
from cluster.state.rules import group_uses, revisions
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.rules.memberships import with_sources
from cluster.state.users import local_groups
from connectors.directory import group_entries, reading, rule_groups, run
from frontends.console import checklist_steps
from tests.mutants.directory import _of

_STATE, _REFUSED = "state/test_local_groups.py::test_", "it was not refused"
_UNKNOWN = "unknown counts as completed"
_BOUND, _ENTRIES = "state/test_group_identities.py::test_", "connectors/directory/test_group_entries.py::test_"
_IDENTITY, _NAMESAKE, _CHANGED = "a name stands for one group", "a namesake", "upgrade changed a decision"

# fmt: off
MUTANTS = (
    *_of("a membership changes as asked, or is refused", f"{_STATE}wrong_names_and_too_many_groups_are_refused",
         ("groups-list-as-name", local_groups.is_name, '";" not in name', "True", _REFUSED),
         ("groups-typo", local_groups.set_membership, "and not command.member", "and False", _REFUSED),
         ("groups-unlimited", local_groups._add_group, "> FURTHER_GROUPS_BYTES_MAX", "< 0", _REFUSED)),
    *_of("a directory decides its groups", f"{_STATE}a_directory_still_takes_away_the_groups_that_it_gave",
         ("groups-managed", local_groups._remove_group, "details.source and", "False and", _REFUSED)),
    *_of("unknown members are not counted",
         "console/test_groups.py::test_groups_of_one_name_stay_apart_and_an_unread_one_is_not_empty",
         ("groups-unread", groups._summary, "known.is_read(group)", "True", "miscounted"),
         ("groups-possibly", with_sources, "not name.startswith(POSSIBLY)", "True", "miscounted")),
    *_of(_IDENTITY, f"{_BOUND}a_bare_name_is_bound_to_the_only_group_that_has_it",
         ("groups-bound-again", group_uses._bind_name, "bound.sources or ", "", _NAMESAKE)),
    *_of(_IDENTITY, f"{_BOUND}a_name_that_exists_nowhere_goes_to_the_first_group_that_gets_it",
         ("groups-local-unseen", group_uses._follow_uses, " or _is_in_unbound_local_group(",
          " or False and _is_in_unbound_local_group(",
          _NAMESAKE)),
    *_of(_IDENTITY, f"{_BOUND}a_name_that_turns_out_to_be_ambiguous_grants_nothing",
         ("groups-ambiguous", KnownGroups.membership, "self.names[group].is_ambiguous", "False", _NAMESAKE),
         ("groups-no-wait", revisions.awaited_groups, "known.is_ambiguous(reads, group)", "False", "did not wait")),
    *_of(_IDENTITY, f"{_BOUND}an_inherited_name_keeps_its_groups_and_a_namesake_gets_only_its_restrictions",
         ("groups-namesake-grants", KnownGroups.membership, "followed not in meant", "False", _NAMESAKE),
         ("groups-not-inherited", group_uses.inherited_names, "inherited=True", "inherited=False", _NAMESAKE)),
    *_of(_IDENTITY, f"{_ENTRIES}a_group_survives_a_rename_and_a_namesake_and_is_gone_after_two_runs",
         ("groups-by-name", group_entries.entry_of, "if bound.is_released or", "if True or", _NAMESAKE),
         ("groups-never-gone", run.Run.run, "await count_misses(", "print(", "deleted group grants"),
         ("groups-gone-at-once", rule_groups.count_misses, "each.misses + 1", "2", "one run was enough")),
    *_of("a failed run changes no group", f"{_ENTRIES}failed_runs_change_nothing_and_a_migration_binds_anew",
         ("groups-failed-run", run.Run.run, "full = full or bool(missing)",
          "await count_misses(self._client, self._lease, missing)", "failed run has counted")),
    *_of(_IDENTITY,
         f"{_BOUND}a_group_that_is_gone_grants_nothing_and_still_restricts_and_protects",
         ("groups-gone-grants", KnownGroups._membership_in, "if self.is_gone(group) else", "if False else",
          "group grants"),
         ("groups-gone-claim", KnownGroups._membership_in, "purpose is Purpose.CLAIM", "False",
          "deleted group grants")),
    *_of("an upgrade keeps nobody out",
         f"{_BOUND}a_group_that_was_missing_at_the_upgrade_keeps_its_members_until_tightening",
         ("groups-gone-at-upgrade", KnownGroups.is_gone, "bound.id or", "True or", _CHANGED)),
    *_of("other domains' members count", f"{_BOUND}members_from_another_domain_count_after_tightening",
         ("groups-foreign-early", KnownGroups._as_foreigner, "self.is_strict and", "", _CHANGED),
         ("groups-foreign-unresolved", KnownGroups._as_foreigner, "=is_unresolved", "=False", "member was missed"),
         ("groups-foreign-unlisted", KnownGroups._as_foreigner, "and bound.foreign", "", "joined another one's group")),
    *_of("other domains' members count", f"{_BOUND}unresolved_members_from_other_domains_are_possible_members",
         ("groups-foreign-unknown", KnownGroups._membership_in, "account.directory in self.list", "None in self.list",
          "member escaped"),
         ("groups-foreign-third", KnownGroups.list_possible_foreigners, " or leading_on - {lease}", "", "escaped"),
         ("groups-foreign-many", KnownGroups.list_possible_foreigners, "if is_incomplete or", "if", "escaped")),
    *_of("other domains' members count", f"{_ENTRIES}members_from_another_forest_are_matched_by_their_sids",
         ("groups-foreign-nested", reading.ActiveDirectory.foreign_members, "groups += ", "_ = ", "member was missed")),
    *_of(_IDENTITY, f"{_ENTRIES}all_names_are_listed_and_only_changed_parts_are_stored",
         ("groups-two-accepted", group_checks.check_groups, "known.is_strict", "False", "two groups was accepted")),
    *_of("a step needs an answer",
         "console/test_checklist.py::test_a_missing_answer_is_unknown_and_does_not_reopen_the_setup",
         ("checklist-no-answer", checklist_steps._step, "State.UNKNOWN", "State.DONE", _UNKNOWN)),
)
