"""Says how two histories of a cluster are related. It is pure, and no other code has a rule of its own for that.

A site has one *line* of histories: those that were the site, one after the other. For example:

    incarnation 1    Monday ------------- Wednesday ------------- Friday
    incarnation 2                            `-- a practice copy
    incarnation 3                                                   `-- a first attempt
    incarnation 4       `---------------------------------------------------------------- the second attempt

The line is 1, 3, 4. Incarnation 2 is not on it, because 1 went on after 2 had begun. Incarnation 3 is, although 4
doesn't descend from it. Dates decide only where no recovery has recorded what it has taken for the line.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto

from cluster.node.backup.log_positions import LogPoint
from cluster.node.histories.history import History, name_parent
from cluster.node.storage.replay import Until
from cluster.state.members.foreign_entries import ForeignEntry
from cluster.state.members.other_uses import OtherUse
from cluster.state.members.records import Origin, Reached


class Relation(Enum):
    """What a history is to one that is known to be on the site's line."""

    PAST = auto()  # the line has passed through it
    AHEAD = auto()  # the site went on in it
    OTHER = auto()  # a practice copy, an abandoned restore, or the losing side of a failover or a revert


def relate(history: History, own: History, histories: Sequence[History] = ()) -> Relation:
    """How `history` is related to `own`, which is the site's up to its last entry. `histories` are all known ones."""
    line = trace_line(own, [*histories, history])
    if history not in line:
        return Relation.OTHER
    return Relation.AHEAD if line.index(history) > line.index(own) else Relation.PAST


def trace_line(own: History, histories: Sequence[History]) -> list[History]:
    """The line through `own`, oldest first. Where nothing tells which branch of an incarnation is on it, it has all."""
    given = dict.fromkeys([own, *histories])
    known = sorted([*given, *_list_ancestors_without_files([*given])], key=lambda each: _rank(each, own))
    verdicts = {history: _find_verdict(history, own) for history in known}
    line: list[History] = []
    for place, history in enumerate(known):
        is_on_line = verdicts[history]
        if is_on_line is None:
            certain = next((each for each in known[place + 1 :] if verdicts[each]), None)
            is_on_line = _continues(history, line, known[:place]) and not (certain and is_rival(history, certain))
        if is_on_line:
            line.append(history)
    return [history for history in line if history in given]


def _rank(history: History, own: History) -> tuple[int, int, bool]:
    """Sort by incarnation number, since clocks may be wrong, and histories with one number by their start."""
    is_own_incarnation = history.incarnation == own.incarnation
    return history.counter, (own if is_own_incarnation else history).began_ms or 0, history is not own


def _list_ancestors_without_files(histories: Sequence[History]) -> Iterator[History]:
    """The incarnations whose files are gone, as far as the origins of their descendants show them."""
    seen = {history.incarnation for history in histories}
    for history in histories:
        for origin in history.origins.values():
            if name_parent(origin) not in seen:
                seen.add(name_parent(origin))
                counter = origin.from_counter
                origins = {number: each for number, each in history.origins.items() if number <= counter}
                began_ms = origins[counter].at_ms if counter in origins else 0
                prefix = name_parent(origin).partition("-")[2]
                yield History(history.cluster_id, counter, prefix, began_ms, origin.last_ms, origins)


def _find_verdict(history: History, own: History) -> bool | None:
    """Whether a history is on the line, if a record says so. The latest recovery that has met it decides."""
    if history is own:
        return True
    if history.incarnation == own.incarnation:
        return own.is_reverted
    for _, origin in sorted(own.origins.items(), reverse=True):
        points = [point_of(each) for each in origin.reached if each.incarnation == history.incarnation]
        if points:
            return any(map(history.line.admits, points))
        if history.incarnation in origin.others:
            return False
    return True if own.origin_after(history) else None


def _continues(history: History, line: Sequence[History], earlier: Sequence[History]) -> bool:
    """Whether the site went on in `history`, after the `line` so far. `earlier` also has those that are not on it."""
    if history.origin is not None:
        parents = [each for each in earlier if each.incarnation == name_parent(history.origin)]
        if parents and not any(parent in line for parent in parents):
            return False
    last = next((each for each in reversed(line) if each.incarnation != history.incarnation), None)
    if last is None or history.began_ms is None or last.written_ms is None:
        return True
    # Its recovery has read that far, so clocks that were wrong don't make those entries look later.
    read_ms = max((each.stamp_ms for each in _list_reached(history, last)), default=0)
    return last.written_ms <= read_ms or not is_rival(last, history)


def is_rival(other: History, newest: History) -> bool:
    """Whether `other` may have been in use although `newest` began later."""
    if other.written_ms is None or newest.began_ms is None or newest.written_ms is None:
        return other.counter >= newest.counter
    origin = newest.origin_after(other)
    if other.written_ms <= max(newest.began_ms, origin.last_ms if origin else 0):
        return False
    return other.written_ms > newest.written_ms or not _is_replaced(other, newest)


def _is_replaced(other: History, newest: History) -> bool:
    """Whether `other` was given up, although its nodes go on writing until they learn of that.

    A failover fences the incarnation that it takes over from, and the earlier failovers from that incarnation.
    """
    if any(other.incarnation in each.others for each in newest.origins.values()):
        return True
    fenced = {name_parent(each) for each in newest.origins.values() if each.is_failover}
    origin = other.origin
    is_undone = (
        origin is not None and origin.is_failover and name_parent(origin) in fenced and not newest.origin_after(other)
    )
    return other.incarnation in fenced or is_undone


# Where a history leaves the line


def find_end_on_line(history: History, following: History) -> Until:
    """How far a history was the site's, if the line goes on in `following`. What it has written since is *other*."""
    origin = following.origin
    if origin is None or following.incarnation == history.incarnation:
        return Until()
    read_ms = (each.stamp_ms for each in _list_reached(following, history))
    return Until(stamp_ms=max(origin.at_ms, origin.last_ms, *read_ms))


def find_last_read(former: History, own: History) -> Until:
    """The last entry of a former node's history that a recovery on the way to `own` has taken over or read."""
    read = [each for each in _list_reached(own, former) if former.line.admits(point_of(each))]
    if read:
        return Until(index=max(each.index for each in read))
    origin = own.origin_after(former)
    if origin is None:
        return Until(index=former.origin.index if former.origin else 0)
    # Stored by 0.11.0: a recovery that has not recorded how far it read may have undone all that came before it.
    may_have_undone = not origin.reached and (origin.has_undone_callers or not origin.is_failover)
    return Until(stamp_ms=max(origin.at_ms, origin.last_ms) if may_have_undone else origin.last_ms)


def has_read(origin: Origin, incarnation: str, stamp_ms: int) -> bool:
    """Whether a recovery has seen what an incarnation on its line had at this time."""
    if origin.reached:
        return any(each.incarnation == incarnation and stamp_ms <= each.stamp_ms for each in origin.reached)
    # Stored by 0.11.0: if it has undone a caller, it has read the later data.
    return origin.has_undone_callers or (incarnation == name_parent(origin) and stamp_ms <= origin.last_ms)


def _list_reached(later: History, earlier: History) -> list[Reached]:
    return [
        each for origin in later.origins.values() for each in origin.reached if each.incarnation == earlier.incarnation
    ]


def as_reverted(history: History, foreign: ForeignEntry | None) -> History:
    """The history of nodes that have recorded this entry. After a revert, it was the site's up to the snapshots."""
    if foreign is None or not foreign.is_revert:
        return history
    return replace(history, written_ms=foreign.parted_ms, is_reverted=True)


def as_replaced(history: History, successor: OtherUse | None) -> History:
    """Return `history` as ending when its `successor` began. Its nodes wrote the later entries during a hold."""
    if successor is None or history.written_ms is None or successor.began_ms <= (history.began_ms or 0):
        return history
    return replace(history, written_ms=min(history.written_ms, successor.began_ms))


def point_of(entry: ForeignEntry | Reached) -> LogPoint:
    return LogPoint(entry.index, entry.term, entry.stamp_ms or None, entry.digest)
