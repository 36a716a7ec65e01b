"""Mutants for local groups and the setup checklist."""

from cluster.services.staff import groups
from cluster.state.rules.memberships import with_sources
from cluster.state.users import local_groups
from frontends.console import checklist_steps
from tests.mutants.directory import _of

_STATE, _REFUSED = "state/test_local_groups.py::test_", "it was not refused"
_UNKNOWN = "unknown counts as completed"

# fmt: off
MUTANTS = (
    *_of("a membership changes as asked, or is refused", f"{_STATE}wrong_names_and_too_many_groups_are_refused",
         ("groups-list-as-name", local_groups.is_name, '";" not in name', "True", _REFUSED),
         ("groups-typo", local_groups.set_membership, "and not command.member", "and False", _REFUSED),
         ("groups-unlimited", local_groups._added, "> FURTHER_GROUPS_BYTES_MAX", "< 0", _REFUSED)),
    *_of("a directory decides its groups", f"{_STATE}a_directory_still_takes_away_the_groups_that_it_gave",
         ("groups-managed", local_groups._removed, "details.source and", "False and", _REFUSED)),
    *_of("unknown members are not counted",
         "console/test_groups.py::test_groups_of_one_name_stay_apart_and_an_unread_one_is_not_empty",
         ("groups-unread", groups._summary, "report.is_known", "True", "miscounted"),
         ("groups-possibly", with_sources, "not name.startswith(POSSIBLY)", "True", "miscounted")),
    *_of("a step needs evidence", "console/test_checklist.py::test_a_missing_or_outdated_answer_is_unknown",
         ("checklist-old-test", checklist_steps._results, "< changed_ms", "< 0", _UNKNOWN),
         ("checklist-no-quorum", checklist_steps._progress, "status.quorum", "True", _UNKNOWN),
         ("checklist-no-list", checklist_steps._progress, "facts.problems is None", "False", _UNKNOWN)),
)
