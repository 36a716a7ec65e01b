"""Chooses the history that a restore brings back, from a folder or from off-site copies. It is pure.

A history is the log of one incarnation. The copies may hold several: each restore and failover begins a new one, a copy
of the site may have written beside the real one, and reverted nodes continue their incarnation in another way. The
highest number does not tell which one was in use, so `choose_histories` chooses only if the times leave no doubt.
"""

import math
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import ConsistentPoints, LogFile, LogPoint
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.core.digest import hash_to_show
from cluster.state.members.records import Origin
from datastore.header import incarnation_name

LISTED_MAX: Final = 10


@dataclass(frozen=True, slots=True, eq=False)
class History:
    """The files that continue each other. The times are those of the log, or else those in the names of backups.

    - `cluster_id` is empty if no header can be read.
    - `origins` are the restores and failovers that have led to it, by the counter of the incarnation that each began.
    - `branch` tells two histories of one incarnation apart.
    - `needs_key`: the files were sealed under another key.
    """

    cluster_id: str
    counter: int
    prefix: str
    began_ms: int | None = None
    written_ms: int | None = None
    origins: Mapping[int, Origin] = field(default_factory=dict)
    pieces: tuple[LogFile, ...] = ()
    line: ConsistentPoints = field(default_factory=ConsistentPoints)
    branch: str = ""
    needs_key: bool = False

    @property
    def incarnation(self) -> str:
        return incarnation_name(self.counter, self.prefix)

    @property
    def name(self) -> str:
        return f"{self.incarnation}-{self.branch}" if self.branch else self.incarnation

    @property
    def last_index(self) -> int:
        return max((each.end.index for each in self.pieces), default=0)

    def admits(self, piece: LogFile) -> bool:
        """Whether a file can belong to this history. A file that was written after its end belongs to another one."""
        is_within = (piece.end.stamp_ms or 0) <= (self.written_ms or 0)
        return not self.branch or (is_within and all(map(self.line.admits, piece.points)))

    def passes_through(self, point: LogPoint) -> bool:
        """Whether the point can be one of this history."""
        return point.index <= self.last_index and self.line.admits(point)

    def origin_after(self, earlier: History) -> Origin | None:
        """The restore or failover by which this history, or one before it, took over from `earlier`."""
        origins = (origin for origin in self.origins.values() if _name_predecessor(origin) == earlier.incarnation)
        return next(origins, None)


def _name_predecessor(origin: Origin) -> str:
    """The name of the incarnation that this restore or failover has continued."""
    return incarnation_name(origin.from_counter, origin.from_incarnation)


def histories_of(incarnation: History, pieces: Sequence[LogFile]) -> list[History]:
    """Divide the authentic files of an incarnation into histories, the one that was written last first.

    Files from before two histories parted belong to both. `incarnation` has what is known without these files.
    """
    ordered = sorted(pieces, key=lambda each: (each.end.stamp_ms or 0, each.end.index), reverse=True)
    origin = incarnation.origins.get(incarnation.counter)
    if origin is not None:
        began_ms: int | None = origin.at_ms
    else:
        began_ms = _find_earliest_ms(incarnation, pieces)
    histories: list[History] = []
    placed: set[str] = set()
    for place, last in enumerate(ordered):
        if last.path in placed:
            continue
        # The latest file that no history has yet ends a new one. All earlier files that agree with it join it.
        line = ConsistentPoints()
        joined = []
        for piece in ordered[place:]:
            if line.add(piece):
                joined.append(piece)
                placed.add(piece.path)
        known_times_ms = [last.end.stamp_ms] if histories else [last.end.stamp_ms, incarnation.written_ms]
        written_ms = max(filter(None, known_times_ms), default=None)
        histories.append(
            replace(incarnation, began_ms=began_ms, written_ms=written_ms, pieces=tuple(joined), line=line)
        )
    if len(histories) > 1:
        return [replace(history, branch=_name_branch(history)) for history in histories]
    return histories or [incarnation]


def _find_earliest_ms(incarnation: History, pieces: Sequence[LogFile]) -> int | None:
    """The earliest time in these files, or in the names of the incarnation's other files."""
    times_ms = [incarnation.began_ms] if incarnation.began_ms else []
    for piece in pieces:
        times_ms += [point.stamp_ms for point in piece.points if point.stamp_ms is not None]
    return min(times_ms, default=None)


def _name_branch(history: History) -> str:
    """Six hex digits that tell a history from the others of its incarnation, derived from its last digest."""
    last_digest = history.pieces[0].end.digest or b""
    return hash_to_show(last_digest)[:3].hex()


@dataclass(frozen=True, slots=True)
class HistorySelector:
    """What the caller knows about the history that it wants.

    - `incarnation` is the `name` of a history, or that of its incarnation.
    - `cluster_id` is that of the recovery kit. Without it, the key selects the cluster.
    - `is_running`: the incarnation runs now, so its history is the one that was written last.
    - `through` is a point of the history.
    - `now_ms` is the present, after which nothing can have been written.
    """

    incarnation: str = ""
    cluster_id: str = ""
    is_running: bool = False
    through: LogPoint | None = None
    now_ms: int | None = None


NO_CHOICE: Final = HistorySelector()


def find_last_by_name(files: Iterable[tuple[int, int]], choice: HistorySelector) -> tuple[int, int] | None:
    """The index and the date of the last file in the log, by the files' names.

    Stored by 0.7.0: one node's wrong clock could put any date into a name. So the latest date proves nothing.
    """
    until_ms = math.inf if choice.now_ms is None else choice.now_ms + CLOCK_DIFFERENCE_MS_MAX
    return max(((index, at_ms) for index, at_ms in files if at_ms <= until_ms), default=None)


class Undecided(Exception):
    """The operator must choose the history. The message lists the candidates."""

    def __init__(self, why: str, candidates: Sequence[History], *, needs_key: bool = False) -> None:
        self.needs_key = needs_key
        ordered = sorted(candidates, key=lambda each: each.written_ms or 0, reverse=True)
        more = ", and others" if len(ordered) > LISTED_MAX else ""
        listed = ", ".join(map(_describe_history, ordered[:LISTED_MAX])) + more
        advice = "use the key or kit of the newest one, or else add" if needs_key else "add"
        super().__init__(f"{why}: {listed}; {advice} --from-incarnation ID with the one that was in use")


def _describe_history(history: History) -> str:
    details = []
    if history.began_ms is not None and history.written_ms is not None:
        details.append(f"written from {format_time(history.began_ms)} to {format_time(history.written_ms)}")
    if history.needs_key:
        details.append("needs another key")
    elif history.pieces:
        details.append(f"up to entry {history.last_index}")
    return f"{history.name} ({', '.join(details) or 'no file can be read'})"


def format_time(at_ms: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at_ms // 1000))


def select_cluster_histories(histories: Sequence[History], choice: HistorySelector) -> list[History]:
    """Leave out other clusters. Files without a readable header may belong to any cluster, so they stay.

    Raises Undecided if the key opens several clusters.
    """
    present = {each.cluster_id for each in histories} - {""}
    opened = {each.cluster_id for each in histories if each.pieces}
    named = {each.cluster_id for each in histories if choice.incarnation in {each.name, each.incarnation}}
    # The first of these that is not empty decides.
    clusters = (present & {choice.cluster_id}) or (present & named) or opened
    if len(clusters) > 1:
        why = f"the key opens the backups of {len(clusters)} clusters, with these incarnations"
        raise Undecided(why, [each for each in histories if each.pieces])
    return [each for each in histories if each.cluster_id in {"", *(clusters or present)}]


def choose_histories(
    histories: Sequence[History], choice: HistorySelector, until: Until = EVERYTHING
) -> Iterator[tuple[History, Origin | None]]:
    """Yield the history of one cluster that was in use last, or at the target time. Raises Undecided.

    For a time, the caller may go on if that history has no backup that is old enough. It then gets the one from which
    that was restored, with the origin at which it must stop. A target index refers to the history in use last.
    """
    at_ms = until.stamp_ms if until.index is None else None
    remaining = [each for each in histories if _had_begun_by(each, at_ms)]
    live = None  # the history whose origins say from which earlier ones it descends
    if choice.incarnation:
        chosen = find_named_history(histories, choice)
        if _had_begun_by(chosen, at_ms):
            live = chosen
            yield chosen, None
        if at_ms is None:
            return
        remaining = [history for history in remaining if history.counter < chosen.counter]
    while remaining:
        ancestors = [history for history in remaining if live and live.origin_after(history)]
        chosen = _choose_newest(ancestors or remaining)
        yield chosen, (live.origin_after(chosen) if live else None)
        if at_ms is None:
            return
        if live is None or not live.origins:
            live = chosen
        remaining = [history for history in remaining if history.incarnation != chosen.incarnation]


def limit_to_origin(until: Until, origin: Origin | None) -> Until:
    """The target, limited to the entry from which a later incarnation has gone on."""
    return until if origin is None else replace(until, index=origin.index)


def _had_begun_by(history: History, at_ms: int | None) -> bool:
    """Whether the history had begun by this time. Without a time, every history counts."""
    return at_ms is None or (history.began_ms is not None and history.began_ms <= at_ms)


def find_named_history(histories: Sequence[History], choice: HistorySelector) -> History:
    """The history that the choice names. Raises Undecided."""
    candidates = [each for each in histories if choice.incarnation in {each.name, each.incarnation}]
    if choice.through is not None:
        candidates = [each for each in candidates if each.passes_through(choice.through)]
    if not candidates:
        raise Undecided(f"there are no copies of {choice.incarnation}, but of these incarnations", histories)
    if len(candidates) > 1 and not choice.is_running and choice.through is None:
        raise _make_fork_error(candidates)
    return max(candidates, key=lambda each: each.written_ms or 0)


def _choose_newest(histories: Sequence[History]) -> History:
    """The history that began last. Raises Undecided unless all others had ended by then."""
    # A restore with an earlier clock begins before the history that it continues.
    last_ones = [history for history in histories if not _is_continued(history, histories)] or histories
    newest = max(last_ones, key=lambda each: (each.began_ms or 0, each.counter, each.written_ms or 0))
    undated = [each for each in histories if each.written_ms is None and each.counter > newest.counter]
    newest = max(undated, key=lambda each: each.counter, default=newest)
    if newest.needs_key and any(each.pieces for each in histories):
        raise Undecided("the key does not open the newest incarnation", histories, needs_key=True)
    branches = [history for history in histories if history.incarnation == newest.incarnation]
    if len(branches) > 1:
        raise _make_fork_error(branches)
    rivals = [other for other in histories if other is not newest and is_rival(other, newest)]
    if newest.pieces and rivals:
        raise Undecided("it is not clear which incarnation was in use, since these ran side by side", [newest, *rivals])
    return newest


def _is_continued(history: History, histories: Sequence[History]) -> bool:
    """Whether one of the histories has taken over from this one."""
    return any(other.origin_after(history) for other in histories)


def _make_fork_error(branches: Sequence[History]) -> Undecided:
    return Undecided(f"incarnation {branches[0].counter} has {len(branches)} different histories", branches)


def is_rival(other: History, newest: History) -> bool:
    """Whether `other` may have been in use although `newest` began later."""
    if other.written_ms is None or newest.began_ms is None or newest.written_ms is None:
        return other.counter >= newest.counter
    origin = newest.origin_after(other)
    if other.written_ms <= max(newest.began_ms, origin.last_ms if origin else 0):
        return False
    return other.written_ms > newest.written_ms or not _is_replaced(other, newest)


def _is_replaced(other: History, newest: History) -> bool:
    """Whether a failover has fenced `other`, whose nodes go on writing until they learn of it.

    A failover fences the incarnation that it takes over from, and the earlier failovers from that incarnation.
    """
    fenced = {_name_predecessor(each) for each in newest.origins.values() if each.is_failover}
    origin = other.origins.get(other.counter)
    is_undone = (
        origin is not None
        and origin.is_failover
        and _name_predecessor(origin) in fenced
        and not newest.origin_after(other)
    )
    return other.incarnation in fenced or is_undone
