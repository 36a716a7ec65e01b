"""Continues an older source with the proven later entries of its history that other places have."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from cluster.node.errors import DataRefusedError
from cluster.node.restore.history_replay import HistoryReplay
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.apply import State
from cluster.state.core.errors import DamagedState
from cluster.state.core.request_memory import CLIENTS, REQUESTS
from cluster.state.core.store import REQUEST_KEY, SINGLE


class Continuation(NamedTuple):
    """The furthest state. `damage` says why the entries after it can't be restored; it is empty if there are none."""

    recovered: RecoveredState
    damage: str = ""


def has_same_secret(restored: State, later: State) -> bool:
    """Whether a later state was made by somebody who could read the restored one, and not only seal a file."""
    return later.read_packed(REQUEST_KEY, SINGLE) == restored.read_packed(REQUEST_KEY, SINGLE)


def check_records(state: State) -> None:
    """Raises DamagedState unless the records belong together. Loading a backup checks that, but a replay doesn't."""
    state.copy(replaced=(REQUESTS, CLIENTS))


def continue_source(recovered: RecoveredState, replay: HistoryReplay) -> Continuation:
    """Apply all that the replay's keys can read. Data that turns out to be of another history changes nothing."""
    assert recovered.copy is not None, "every source has one"
    try:
        last = replay.replay_to_end(replace(recovered.copy, state=recovered.state.copy()), lambda _state: None)
        if last is None or replay.has_diverged or not has_same_secret(recovered.state, last.state):
            return Continuation(recovered)
        check_records(last.state)
    except DamagedState:
        return Continuation(recovered, "its entries make the records contradict each other")

    reached = last.state.position.index
    newest = max(part.last_index for part in replay.parts)
    damage = ""
    if reached < newest and not replay.lacks_key:  # data under another key is not proven
        damage = replay.problems[-1].reason if replay.problems else f"entry {reached + 1} is missing"
    if replay.has_advanced:
        recovered = replace(
            recovered,
            state=last.state,
            copy=last,
            newest_index=max(reached, newest),
            newest_stamp_ms=None,
            has_next_entry=False,
            continued_from=tuple(dict.fromkeys((*recovered.continued_from, *map(str, replay.used_places)))),
        )
    return Continuation(recovered, damage)


def make_damage_error(continuation: Continuation) -> DataRefusedError:
    recovered = continuation.recovered
    reached = recovered.state.position.index
    advice = "add --only-this-source"
    if recovered.continued_from:
        advice = f"restore from {recovered.continued_from[-1]} with --index {reached}"
    return DataRefusedError(
        f"the later data is damaged ({continuation.damage}), and the last entry that can be restored is {reached};"
        f" replace the files with good copies, or {advice}"
    )


def make_contradiction_error(source: Path, failed_index: int, is_good: Callable[[int], bool]) -> DataRefusedError:
    """The error for entries that lead to an invalid state. `is_good` reads the source up to an entry, and checks it."""
    good = 0
    while failed_index - good > 1:
        middle = (good + failed_index) // 2
        if is_good(middle):
            good = middle
        else:
            failed_index = middle
    return DataRefusedError(
        f"{source}: entry {failed_index} makes the records contradict each other, so the last entry that can be"
        f" restored is {good}; add --index {good}, and report this defect"
    )
