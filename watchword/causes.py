"""Which problems of the site explain which others. It is pure."""

from collections.abc import Mapping
from typing import Final

from watchword.v1.problems_pb2 import SEVERITY_NOTICE, SiteProblem


def _on_same_machine(*names: str) -> tuple[str, ...]:
    """Return the patterns for the IDs of these problems on the same machine as their cause."""
    return tuple(f"{name}@{{machine}}" for name in names)


_SERVICE: Final = _on_same_machine("service_failed:backups")  # the agent repeats there what its node has reported
_LATE: Final = (*_SERVICE, *_on_same_machine("archive_behind", "archive_lags", "backup_overdue"))
_FOLDER: Final = (
    *_LATE,
    *_on_same_machine("backup_failing", "pruning_failing", "service_failed:offsite"),
    "backups_not_shared",
)
_UNUSABLE: Final = (*_FOLDER, *_on_same_machine("share_unwritable", "backup_hanging"))
# The consequences of each cause: their IDs, or a name for all problems that have it. A cause stands before its
# consequences, so no problems can hide each other.
CONSEQUENCES: Final[Mapping[str, tuple[str, ...]]] = {
    "no_quorum": ("problems_unknown", "connector_away", "mail_waits"),
    "no_node_serves": ("connector_away", "mail_waits"),
    "front_end_down": ("service_unassigned:{subject}",),
    "disk_full": _on_same_machine("node_away", "change_failed"),
    "node_fenced": (*_SERVICE, *_on_same_machine("service_failed:offsite")),
    "node_stopped": _on_same_machine("node_away", "older_copy"),
    "node_waiting": _on_same_machine("node_away"),
    **dict.fromkeys(("older_copy", "address_unreachable"), _on_same_machine("node_away")),
    "node_away": (*_SERVICE, *_on_same_machine("machine_silent", "service_failed:offsite", "records_not_compared")),
    "disk_nearly_full": _on_same_machine("events_failing", "disk_filling"),
    "share_unmounted": (*_UNUSABLE, *_on_same_machine("archive_failing", "archive_hanging")),
    "archive_hanging": (*_UNUSABLE, *_on_same_machine("archive_failing")),
    "archive_failing": _UNUSABLE,
    "share_unwritable": (*_FOLDER, *_on_same_machine("backup_hanging")),
    "archive_ahead": (*_LATE, "backup_overdue", "no_backup", "offsite_overdue", "drill_failed"),
    **dict.fromkeys(("backup_hanging", "backup_failing"), (*_SERVICE, *_on_same_machine("backup_overdue"))),
    "archive_behind": (*_SERVICE, *_on_same_machine("archive_lags")),
    **dict.fromkeys(
        ("archive_damaged", "archive_doubted", "backup_overdue", "pruning_failing", "configuration_refused"), _SERVICE
    ),
    **dict.fromkeys(("service_failed", "service_slow"), ("connector_away:{subject}",)),
}
_ORDER: Final = {name: position for position, name in enumerate(CONSEQUENCES)}


def mark_consequences(problems: Mapping[str, SiteProblem]) -> None:
    """Set `caused_by` in the problems, which are given by ID. A cause becomes as severe as its worst consequence.

    A notice or an acknowledged problem hides nothing, since it is not reported itself.
    """
    causes: dict[str, str] = {}
    for key, problem in sorted(problems.items(), key=lambda item: (_ORDER.get(item[1].name, len(_ORDER)), item[0])):
        problem.caused_by = causes.get(key) or causes.get(problem.name, "")
        if problem.caused_by:
            problems[problem.caused_by].severity = max(problems[problem.caused_by].severity, problem.severity)
        if problem.severity != SEVERITY_NOTICE and not problem.acknowledged:
            for pattern in CONSEQUENCES.get(problem.name, ()):
                causes.setdefault(
                    pattern.format(machine=problem.machine, subject=problem.subject), problem.caused_by or key
                )
