"""Decides whether a run needs an operator's approval to disable or remove users, or their phone numbers. Pure.

An approval covers a specific set of users, and stays valid if the run is interrupted and repeated. Users who leave the
directory later are not covered. The set is stored as a Bloom filter, since 10,000 ids would not fit.
"""

import hashlib
from collections.abc import Collection
from itertools import chain
from typing import NamedTuple

from msgspec import Struct

FILTER_BYTES_MAX = 16 * 1024
BITS_EACH = 16  # with 8 hashes, the false positive rate is one in 1,500
HASHES = 8
RUN_CHARACTERS = 12


class Waiting(Struct, frozen=True):
    """A run that waits for approval, because it would take more from users than allowed."""

    run: str  # the id for `directory approve`
    departures: int  # the number of users who would lose something
    people: bytes
    full: bool = False  # found by a full comparison, so only another full comparison finds these users again

    def covers(self, person: str) -> bool:
        """Whether this user is in the set. False positives are rare, but possible."""
        return all(self.people[place // 8] >> place % 8 & 1 for place in _places(person, len(self.people)))


class Losses(NamedTuple):
    """What a run takes from users. Each kind has the limit for itself.

    `departing` has the entries' ids of the users who are disabled or removed, and `phones` an id for each number.
    """

    departing: Collection[str]
    phones: Collection[str] = ()

    @property
    def kinds(self) -> tuple[list[str], list[str]]:
        """The two kinds as the filter stores them. An approval of one must not cover the other for the same user."""
        return list(self.departing), [f"phone of {entry}" for entry in self.phones]


def _places(person: str, size: int) -> list[int]:
    digest = hashlib.sha256(person.encode()).digest()
    return [int.from_bytes(digest[4 * each : 4 * each + 4]) % (8 * size) for each in range(HASHES)]


def new_waiting(losses: Losses, now_ms: int, *, full: bool = False) -> Waiting:
    """Create a run that waits for approval. `now_ms` makes its id unique, even if the same users have left before."""
    people = set(chain(*losses.kinds))
    size = min(FILTER_BYTES_MAX, max(8, len(people) * BITS_EACH // 8))
    bits = bytearray(size)
    for person in people:
        for place in _places(person, size):
            bits[place // 8] |= 1 << place % 8
    run = hashlib.sha256(now_ms.to_bytes(8) + bits).hexdigest()[:RUN_CHARACTERS]
    return Waiting(run, len({*losses.departing, *losses.phones}), bytes(bits), full)


def required_approval(
    losses: Losses, allowed: int, waiting: Waiting | None, approved: str, now_ms: int, *, full: bool = False
) -> Waiting | None:
    """Return the approval that this run must wait for, or None if it may continue.

    `waiting` is the last run, if it waited. `approved` is the id of the run that an operator approved.
    """
    known = waiting if waiting is not None and waiting.run == approved else None
    if all(sum(known is None or not known.covers(loss) for loss in kind) <= allowed for kind in losses.kinds):
        return None
    if waiting is not None and known is None and all(map(waiting.covers, chain(*losses.kinds))):
        return waiting  # no additional users, so the id that the operator has seen stays valid
    return new_waiting(losses, now_ms, full=full)


def departures_allowed(limit: int | str, known: int) -> int:
    """Compute how many users may leave without approval. `limit` is a number, or a percentage such as "2%"."""
    return known * int(limit.removesuffix("%")) // 100 if isinstance(limit, str) else limit
