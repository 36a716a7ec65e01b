"""The one summary of a site's health and recovery. It is pure.

`watchword status`, the console and the metrics only format it, and alerts are sent for its problems. None of them
judges a status by itself.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from itertools import pairwise

from watchword.problems import Answers, current_statuses, needs_attention
from watchword.v1.cluster_pb2 import GetStatusResponse, RestorablePeriod
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.problems_pb2 import SEVERITY_CRITICAL, SEVERITY_NOTICE, SiteProblem
from watchword.v1.site_pb2 import Drill, ListMachinesResponse


class Verdict(IntEnum):
    """The numbers are the exit codes of `watchword status --check`."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


@dataclass(frozen=True, slots=True)
class Period:
    """The times that a backup folder can restore. Those before `earlier_kit_before_ms` need the keys of their time."""

    directory: str
    from_ms: int
    until_ms: int
    gaps: tuple[tuple[int, int], ...]
    earlier_kit_before_ms: int | None


@dataclass(frozen=True, slots=True)
class Recovery:
    """What could be recovered. Times are Unix times in milliseconds, and None stands for "none is known".

    - `has_folder`: a node makes scheduled backups.
    - `at_risk_ms`: the changes of this long would be lost together with all machines.
    - `period` is that of the shared folder, or else of the one that reaches back furthest.
    - `last_backup_ms` is of the backup folders. A backup elsewhere counts only if there are none.
    """

    has_folder: bool
    at_risk_ms: int | None
    period: Period | None
    last_backup_ms: int | None
    last_drill: Drill | None
    last_offsite_drill: Drill | None


@dataclass(frozen=True, slots=True)
class Health:
    verdict: Verdict
    problems: Sequence[SiteProblem]
    recovery: Recovery


def health_of(answers: Answers, problems: Sequence[SiteProblem], site: ListMachinesResponse) -> Health:
    """The arguments are the results of the client's `get_statuses`, `list_problems` and `list_machines`."""
    return Health(verdict_of(answers, problems), problems, recovery_of([*current_statuses(answers).values()], site))


def verdict_of(answers: Answers, problems: Sequence[SiteProblem]) -> Verdict:
    if any(each.outage for each in problems):
        return Verdict.CRITICAL
    best = next(iter(current_statuses(answers).values()), GetStatusResponse())
    has_no_reserve = len(best.peers) >= 2 and best.HasField("failure_tolerance") and not best.failure_tolerance
    return Verdict.WARNING if has_no_reserve or any(map(needs_attention, problems)) else Verdict.OK


def recovery_of(statuses: Sequence[GetStatusResponse], site: ListMachinesResponse) -> Recovery:
    archives = [each.node.archive for each in statuses if each.node.HasField("archive")]
    points = (each.surviving_recovery_point_ms for each in archives if each.HasField("surviving_recovery_point_ms"))
    seen = [each for each in archives if each.folder == "shared"] or archives
    periods = filter(None, (period_of(each.restorable) for each in seen))
    return Recovery(
        has_folder=bool(archives),
        at_risk_ms=min(points, default=None),
        period=min(periods, key=lambda each: (each.from_ms, -each.until_ms), default=None),
        last_backup_ms=max(
            _backup_times(statuses) if archives else (it.last_backup.made_ms for it in statuses), default=0
        )
        or None,
        last_drill=site.last_drill if site.last_drill.at_ms else None,
        last_offsite_drill=site.last_offsite_drill if site.last_offsite_drill.at_ms else None,
    )


def _backup_times(statuses: Iterable[GetStatusResponse]) -> Iterable[int]:
    return (it.wall_ms - it.node.archive.backup_age_ms for it in statuses if it.node.archive.HasField("backup_age_ms"))


def period_of(found: RestorablePeriod) -> Period | None:
    if not (parts := found.parts):
        return None
    gaps = tuple((before.until_ms, after.from_ms) for before, after in pairwise(parts))
    return Period(found.directory, parts[0].from_ms, parts[-1].until_ms, gaps, found.earlier_kit_before_ms or None)


def for_dashboard(found: Iterable[SiteProblem]) -> list[OverviewProblem]:
    """Return the problems that are not acknowledged, in the console's form."""
    return [
        OverviewProblem(
            name=each.name,
            urgent=each.severity == SEVERITY_CRITICAL,
            notice=each.severity == SEVERITY_NOTICE,
            since_ms=each.since_ms,
            until_ms=each.until_ms,
            subject=each.subject or each.machine,
            count=each.count,
            text=each.cause or each.text.removeprefix(f"{each.machine}: "),
            run=each.run,
            consequence=bool(each.caused_by),
        )
        for each in found
        if not each.acknowledged
    ]
