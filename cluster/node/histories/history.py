"""A history: the log of one incarnation, as far as some files show it. It is pure.

The copies may hold several: each restore and failover begins a new one, a copy of the site may have written beside the
real one, and reverted nodes continue their incarnation in another way.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cluster.node.backup.log_positions import ConsistentPoints, LogFile, LogPoint
from cluster.state.core.digest import hash_to_show
from cluster.state.members.records import Origin
from datastore.header import incarnation_name


@dataclass(frozen=True, slots=True, eq=False)
class History:
    """The files that continue each other. The times are those of the log, or else those in the names of backups.

    - `cluster_id` is empty if no header can be read.
    - `origins` are the restores and failovers that have led to it, by the counter of the incarnation that each began.
    - `branch` tells two histories of one incarnation apart.
    - `needs_key`: the files were sealed under another key.
    - `is_reverted`: its nodes were reverted to snapshots, and have found that the site had gone on after these.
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
    is_reverted: bool = False

    @property
    def incarnation(self) -> str:
        return incarnation_name(self.counter, self.prefix)

    @property
    def name(self) -> str:
        return f"{self.incarnation}-{self.branch}" if self.branch else self.incarnation

    @property
    def origin(self) -> Origin | None:
        """The restore or failover that began it, if any file shows that."""
        return self.origins.get(self.counter)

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
        origins = (origin for origin in self.origins.values() if name_parent(origin) == earlier.incarnation)
        return next(origins, None)


def name_parent(origin: Origin) -> str:
    """The name of the incarnation that this restore or failover has continued."""
    return incarnation_name(origin.from_counter, origin.from_incarnation)


def histories_of(incarnation: History, pieces: Sequence[LogFile]) -> list[History]:
    """Divide the authentic files of an incarnation into histories, the one that was written last first.

    Files from before two histories parted belong to both. `incarnation` has what is known without these files.
    """
    ordered = sorted(pieces, key=lambda each: (each.end.stamp_ms or 0, each.end.index), reverse=True)
    origin = incarnation.origin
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
