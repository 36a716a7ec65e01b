"""Chooses the history that a restore brings back, from a folder or from off-site copies. It is pure.

The highest number does not tell which one was in use, so `choose_histories` chooses only if the times or a recorded
answer leave no doubt. `line.py` says how the histories are related.
"""

import math
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import LogPoint
from cluster.node.histories.history import History
from cluster.node.histories.line import is_rival, trace_line
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.members.records import Origin

LISTED_MAX: Final = 10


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
    remaining = [each for each in _drop_others(histories) if _had_begun_by(each, at_ms)]
    live = None  # the history whose origins say from which earlier ones it descends
    if choice.incarnation:
        chosen = find_named_history(histories, choice)
        if _had_begun_by(chosen, at_ms):
            live = chosen
            yield chosen, None
        if at_ms is None:
            return
        earlier = (each for each in trace_line(chosen, histories) if each.counter < chosen.counter)
        remaining = [each for each in earlier if _had_begun_by(each, at_ms)]
    while remaining:
        ancestors = [history for history in remaining if live and live.origin_after(history)]
        chosen = choose_newest(ancestors or remaining)
        yield chosen, (live.origin_after(chosen) if live else None)
        if at_ms is None:
            return
        if live is None or not live.origins:
            live = chosen
        remaining = [history for history in remaining if history.incarnation != chosen.incarnation]


def _drop_others(histories: Sequence[History]) -> Sequence[History]:
    """Leave out those that are not on the site's line, if there is no doubt where that ends."""
    try:
        return trace_line(choose_newest(histories), histories)
    except Undecided:
        return histories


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


def choose_newest(histories: Sequence[History]) -> History:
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
