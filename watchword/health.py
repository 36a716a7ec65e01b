"""The one summary of a site's health and recovery. It is pure.

`watchword status`, the console and the metrics only format it, and alerts are sent for its problems. None of them
judges a status by itself.
"""

from collections.abc import Iterable, Sequence
from copy import copy
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from itertools import pairwise
from typing import Final

from watchword.problems import NODE_AWAY, UNKNOWN, Answers, current_statuses, needs_attention
from watchword.v1.cluster_pb2 import (
    NODE_ROLE_LEADER,
    NODE_ROLE_UNREACHABLE,
    GetStatusResponse,
    NodeStatus,
    RestorablePeriod,
)
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.problems_pb2 import SEVERITY_CRITICAL, SEVERITY_NOTICE, SiteProblem
from watchword.v1.site_pb2 import Drill, ListMachinesResponse

# A problem concerns recovery if its name, or the service that it is about, has one of these words.
_OF_RECOVERY: Final = frozenset(
    {"archive", "backup", "backups", "drill", "kit", "offsite", "pruning", "recipients", "share"}
)


class Verdict(IntEnum):
    """The numbers are the exit codes of `watchword status --check`."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


class Readiness(Enum):
    """The answer to "Could we recover?". The first one that applies counts."""

    NO_BACKUP = auto()  # no restorable period is known, and no other copy
    NO_SURVIVOR = auto()  # the backups may be lost together with the machines
    DOUBTFUL = auto()  # a problem of recovery needs attention, or the last drill has not passed
    UNTESTED = auto()
    READY = auto()


@dataclass(frozen=True, slots=True)
class Period:
    """The times that a backup folder can restore. Those before `earlier_kit_before_ms` need the keys of their time."""

    directory: str
    from_ms: int
    until_ms: int
    gaps: tuple[tuple[int, int], ...]
    earlier_kit_before_ms: int | None

    @property
    def parts(self) -> list[tuple[int, int]]:
        """The times between the gaps, including both ends."""
        edges = [self.from_ms, *(edge_ms for gap in self.gaps for edge_ms in gap), self.until_ms]
        return list(zip(edges[::2], edges[1::2], strict=True))


@dataclass(frozen=True, slots=True)
class Recovery:
    """What could be recovered. Times are Unix times in milliseconds, and None stands for "none is known".

    - `has_folder`: a node makes scheduled backups.
    - `at_risk_ms`: the changes of this long would be lost together with all machines.
    - `period` is that of the shared folder, or else of the one that reaches back furthest.
    - `last_backup_ms` is of the backup folders. A backup elsewhere counts only if there are none.
    - `backups_ms` are the intact full backups in the folder of `period`.
    - `requested_ms`: when an operator last asked for a scheduled backup. `is_request_open`: it is not yet written.
    """

    has_folder: bool
    at_risk_ms: int | None
    period: Period | None
    last_backup_ms: int | None
    last_drill: Drill | None
    last_offsite_drill: Drill | None
    backups_ms: Sequence[int]
    requested_ms: int | None
    is_request_open: bool


@dataclass(frozen=True, slots=True)
class Health:
    verdict: Verdict
    problems: Sequence[SiteProblem]
    recovery: Recovery
    nodes: Sequence[NodeStatus]

    @property
    def nodes_online(self) -> int:
        return sum(each.role != NODE_ROLE_UNREACHABLE for each in self.nodes)

    @property
    def recovery_problems(self) -> list[SiteProblem]:
        return [*filter(_concerns_recovery, self.problems)]

    @property
    def readiness(self) -> Readiness:
        recovery = self.recovery
        if recovery.at_risk_ms is None:
            return Readiness.NO_SURVIVOR if recovery.period else Readiness.NO_BACKUP
        drills = [*filter(None, (recovery.last_drill, recovery.last_offsite_drill))]
        has_failed = bool(drills and drills[0].failed_step)  # an acknowledgment doesn't make it pass
        if has_failed or not recovery.period or any(map(needs_attention, self.recovery_problems)):
            return Readiness.DOUBTFUL
        return Readiness.READY if drills else Readiness.UNTESTED


def _concerns_recovery(problem: SiteProblem) -> bool:
    words = [problem.subject] if problem.name.startswith("service_") else problem.name.split("_")
    return problem.name in {UNKNOWN, "second_copy"} or not _OF_RECOVERY.isdisjoint(words)


def health_of(answers: Answers, problems: Sequence[SiteProblem], site: ListMachinesResponse) -> Health:
    """The arguments are the results of the client's `get_statuses`, `list_problems` and `list_machines`."""
    statuses = [*current_statuses(answers).values()]
    return Health(verdict_of(answers, problems), problems, recovery_of(statuses, site), _nodes_of(statuses, problems))


def _nodes_of(statuses: Sequence[GetStatusResponse], problems: Sequence[SiteProblem]) -> list[NodeStatus]:
    """Each node by its own status, or else as the best informed node sees it."""
    if not statuses:
        return []
    best = statuses[0]
    self_reported = {status.node.id: status.node for status in statuses}
    nodes = [copy(self_reported.get(node.id, node)) for node in (best.node, *best.peers)]
    for node in nodes:
        if any((problem.name, problem.machine) == (NODE_AWAY, node.id) for problem in problems):
            node.role = NODE_ROLE_UNREACHABLE
            node.ClearField("lag")
        elif best.node.role == NODE_ROLE_LEADER and node.HasField("applied_index"):
            node.lag = max(node.lag, best.node.commit_index - node.applied_index)  # it may not know that it is behind
    return sorted(nodes, key=lambda each: each.id)


def verdict_of(answers: Answers, problems: Sequence[SiteProblem]) -> Verdict:
    if any(problem.outage for problem in problems):
        return Verdict.CRITICAL
    best = next(iter(current_statuses(answers).values()), GetStatusResponse())
    has_no_reserve = len(best.peers) >= 2 and best.HasField("failure_tolerance") and not best.failure_tolerance
    return Verdict.WARNING if has_no_reserve or any(map(needs_attention, problems)) else Verdict.OK


def recovery_of(statuses: Sequence[GetStatusResponse], site: ListMachinesResponse) -> Recovery:
    archives = [status.node.archive for status in statuses if status.node.HasField("archive")]
    points_ms = [each.surviving_recovery_point_ms for each in archives if each.HasField("surviving_recovery_point_ms")]
    preferred_archives = [archive for archive in archives if archive.folder == "shared"] or archives
    periods = [archive.restorable for archive in preferred_archives if archive.restorable.parts]
    longest = min(
        periods, key=lambda period: (period.parts[0].from_ms, -period.parts[-1].until_ms), default=RestorablePeriod()
    )
    requests = [(archive.requested_ms, archive.requested_index) for archive in archives]
    requested_ms, requested_index = max(requests, default=(0, 0))
    is_request_written = any(archive.backup_index >= requested_index for archive in preferred_archives)
    return Recovery(
        has_folder=bool(archives),
        at_risk_ms=min(points_ms, default=None),
        period=period_of(longest),
        last_backup_ms=_find_last_backup_ms(statuses, has_folder=bool(archives)),
        last_drill=site.last_drill if site.last_drill.at_ms else None,
        last_offsite_drill=site.last_offsite_drill if site.last_offsite_drill.at_ms else None,
        backups_ms=longest.backups_ms,
        requested_ms=requested_ms or None,
        is_request_open=bool(requested_index) and not is_request_written,
    )


def _find_last_backup_ms(statuses: Iterable[GetStatusResponse], *, has_folder: bool) -> int | None:
    """Return the time of the newest backup in any backup folder or, if there is no folder, anywhere."""
    times_ms = []
    for status in statuses:
        if not has_folder:
            times_ms.append(status.last_backup.made_ms)
        elif status.node.archive.HasField("backup_age_ms"):
            times_ms.append(status.wall_ms - status.node.archive.backup_age_ms)
    return max(times_ms, default=0) or None


def period_of(found: RestorablePeriod) -> Period | None:
    if not (parts := found.parts):
        return None
    gaps = tuple((before.until_ms, after.from_ms) for before, after in pairwise(parts))
    return Period(found.directory, parts[0].from_ms, parts[-1].until_ms, gaps, found.earlier_kit_before_ms or None)


def for_dashboard(found: Iterable[SiteProblem]) -> list[OverviewProblem]:
    """Return the problems that are not acknowledged, in the console's form."""
    return [
        OverviewProblem(
            name=problem.name,
            urgent=problem.severity == SEVERITY_CRITICAL,
            notice=problem.severity == SEVERITY_NOTICE,
            since_ms=problem.since_ms,
            until_ms=problem.until_ms,
            subject=problem.subject or problem.machine,
            count=problem.count,
            text=problem.cause or problem.text.removeprefix(f"{problem.machine}: "),
            run=problem.run,
            consequence=bool(problem.caused_by),
        )
        for problem in found
        if not problem.acknowledged
    ]
