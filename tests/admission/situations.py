"""The situations in which recoveries meet. A history counts those that have happened, whatever its cards were."""

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum

from tests.admission.model import Change, Gate, Model


class Situation(StrEnum):
    PRACTICE = "a practice copy"
    ABANDONED = "an abandoned restore"
    REVERT_ACROSS = "a revert across a recovery"
    BREAK_IN = "a break-in"
    LATE_REJOIN = "a late rejoin"
    PAST_RECOVERY = "a restore past another recovery"
    DELETED_USER = "a restore to a time when a user was deleted"


def find_in_restore(
    model: Model, point: int, recoveries: Sequence[int], users: Mapping[str, set[str]]
) -> Iterator[Situation]:
    """The situations of a restore to this point. `users` has each user's gates, by the gate that the user exists."""
    if any(recovery >= point for recovery in recoveries):
        yield Situation.PAST_RECOVERY
    at_point = model.gates_at(point)
    deleted = [exists for exists in users if at_point.get(exists) is Gate.SHUT]
    if any(_is_restored_and_revoked(model.changes[point:], exists, users[exists]) for exists in deleted):
        yield Situation.DELETED_USER


def _is_restored_and_revoked(changes: Sequence[Change], exists: str, gates: set[str]) -> bool:
    is_restored = False
    for change in changes:
        if is_restored and change.caller and any(change.gates.get(gate) is Gate.SHUT for gate in gates):
            return True
        is_restored |= change.gates.get(exists) is Gate.OPEN
    return False


def has_gone_on(model: Model, point: int) -> bool:
    """Whether a caller has changed who gets in since this point."""
    return any(change.caller and change.gates for change in model.changes[point:])
