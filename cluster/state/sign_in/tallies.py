"""Counts the sign-ins of each hour by reason, method and application, for the console's overview.

The sign-ins of a log entry are counted in memory, and added to the records at its end. All nodes have the same numbers,
even after a restart.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any, Final, NamedTuple, Protocol

from msgspec.structs import asdict

from cluster.state.challenges.records import HELPDESK_APPLICATION, HOUR_MS
from cluster.state.core import features
from cluster.state.core.context import Reads
from cluster.state.core.results import ACCEPTANCES, BYPASS, Event, Reason, StepEvent
from cluster.state.core.store import Store, Table, Transaction
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.proofs import proof_of
from cluster.state.sign_in.records import TALLIES

HOURS_KEPT: Final = 35 * 24
# Above this number of records, further applications of the hour are counted together, without a name.
TALLIES_MAX: Final = 200_000
RECENT_HOURS: Final = 48  # these two are the limits before features.MONTH_OF_TALLIES
RECENT_TALLIES_MAX: Final = 20_000
FORGOTTEN_MAX: Final = 64  # with each log entry
_HOUR_BYTES: Final = 4
# A code that was typed instead ends a call as CANCELLED, and is counted itself.
_UNCOUNTED: Final = frozenset({Reason.NONE, Reason.CANCELLED})
FINISHED: Final = "sign_in_accepted"
_STEPS: Final = frozenset({"verify", "exempted", "challenge_refused", "challenge_ended"})
KINDS: Final = _STEPS | {FINISHED}


type SignInCounts = Counter[tuple[Reason, Proof, str]]  # by reason, proof and application


class Tally(NamedTuple):
    hour_ms: int
    reason: Reason
    proof: Proof  # NONE for rejections
    application: str
    number: int


class OrderedReads(Reads, Protocol):
    """The state, which has the keys of large tables in order."""

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]: ...


def method_of(reads: Reads, kind: str, token_id: str) -> Proof:
    """Return the method of an accepted sign-in. An exemption has none, unless it is a bypass."""
    return Proof.NONE if kind == "exempted" and token_id != BYPASS else proof_of(reads, token_id)


def as_step(event: Event) -> Event:
    """Mark an acceptance as one that is not counted, because FinishSignIn has yet to decide its sign-in."""
    return StepEvent(**asdict(event)) if event.kind in _STEPS and event.reason in ACCEPTANCES else event


def is_sign_in(event: Event) -> bool:
    """Whether the event decides a sign-in, and is not merely a step of one."""
    return event.kind in KINDS and event.reason not in _UNCOUNTED and not isinstance(event, StepEvent)


def is_test(kind: str, application: str, *, has_user: bool) -> bool:
    """Whether an event ends a call, text message or approval that only verified a phone number or a caller."""
    return kind == "challenge_ended" and (not has_user or application == HELPDESK_APPLICATION)


def count_sign_ins(counts: SignInCounts, reads: Reads, events: Sequence[Event], version: int) -> None:
    """Count the sign-ins among the events of one command."""
    for event in events:
        if is_sign_in(event) and (event.user_id or version >= features.MONTH_OF_TALLIES):
            is_uncounted = is_test(event.kind, event.application, has_user=bool(event.user_id))
            if is_uncounted and version >= features.UNCOUNTED_TESTS:
                continue
            if event.reason not in ACCEPTANCES:
                proof = Proof.NONE
            elif version >= features.MONTH_OF_TALLIES:
                proof = method_of(reads, event.kind, event.token_id)
            else:
                proof = proof_of(reads, event.token_id)
            counts[event.reason, proof, event.application] += 1


def key_of(at_ms: int, reason: Reason, proof: Proof, application: str) -> bytes:
    return (at_ms // HOUR_MS).to_bytes(_HOUR_BYTES, "big") + bytes((reason, proof)) + application.encode()


def commit_counts(store: Store, counts: SignInCounts, now_ms: int, version: int) -> None:
    """Add the counts of a log entry to the records."""
    transaction = Transaction(store)
    records_max = TALLIES_MAX if version >= features.MONTH_OF_TALLIES else RECENT_TALLIES_MAX
    write_counts(transaction, counts, now_ms, records_max)
    store.commit(transaction.writes)


def write_counts(transaction: Transaction, counts: SignInCounts, now_ms: int, records_max: int = TALLIES_MAX) -> None:
    """Add counts to the records.

    A handler calls this for sign-ins that `count_sign_ins` doesn't find among its events.
    """
    for (reason, proof, application), number in counts.items():
        key = key_of(now_ms, reason, proof, application)
        before = transaction.read(TALLIES, key)
        if before is None and transaction.count(TALLIES) >= records_max:
            key = key_of(now_ms, reason, proof, "")
            before = transaction.read(TALLIES, key)
        transaction.write(TALLIES, key, (before or 0) + number)


def counted_since_ms(reads: OrderedReads, now_ms: int) -> int:
    """Return the time from which an hour without a record had no sign-ins. An older release may have dropped others."""
    recent_ms = hours_kept(now_ms, RECENT_HOURS)[0]
    oldest = next(reads.keys_from(TALLIES, b""), None)
    return recent_ms if oldest is None else min(recent_ms, int.from_bytes(oldest[:_HOUR_BYTES], "big") * HOUR_MS)


def hours_kept(now_ms: int, hours: int = HOURS_KEPT) -> range:
    """The beginnings of the last hours, oldest first."""
    present = now_ms // HOUR_MS * HOUR_MS
    return range(present - (hours - 1) * HOUR_MS, present + 1, HOUR_MS)


def list_for_hour(reads: OrderedReads, hour_ms: int) -> Iterator[Tally]:
    """Yield the counts of the hour that begins at `hour_ms`."""
    begin = (hour_ms // HOUR_MS).to_bytes(_HOUR_BYTES, "big")
    for key in takewhile(lambda each: each.startswith(begin), reads.keys_from(TALLIES, begin)):
        reason, proof = key[_HOUR_BYTES : _HOUR_BYTES + 2]
        application = key[_HOUR_BYTES + 2 :].decode()
        yield Tally(hour_ms, Reason(reason), Proof(proof), application, reads.read(TALLIES, key) or 0)


def forget_old_hours(store: Store, now_ms: int, version: int) -> None:
    """Delete the counts of former hours, up to FORGOTTEN_MAX at a time. Called with each log entry."""
    hours = HOURS_KEPT if version >= features.MONTH_OF_TALLIES else RECENT_HOURS
    oldest = (now_ms // HOUR_MS - hours).to_bytes(_HOUR_BYTES, "big")
    order = store.sorted_keys(TALLIES)
    if order and order[0] < oldest:
        store.commit({(TALLIES.name, key): None for key in order[:FORGOTTEN_MAX] if key < oldest})
