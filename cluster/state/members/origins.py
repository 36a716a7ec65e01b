"""The restores and failovers that have led to this state. They happen outside the log, so their events come later."""

from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Event
from cluster.state.core.store import Transaction
from cluster.state.members.records import ORIGINS, Origin

_COUNTER_BYTES: Final = 8


def key_of(counter: int) -> bytes:
    return counter.to_bytes(_COUNTER_BYTES, "big")


def origins_of(reads: Reads) -> dict[int, Origin]:
    """By the counter of the incarnation that each began, in order. Releases before 0.5.0 recorded none."""
    return {int.from_bytes(key, "big"): each for key in reads.keys(ORIGINS) if (each := reads.read(ORIGINS, key))}


def announce(transaction: Transaction, node: str, context: Context) -> tuple[Event, ...]:
    """Return the events that are still due. A restored node's first report about itself calls this."""
    events = []
    for counter, origin in origins_of(transaction).items():
        if not origin.is_announced:
            transaction.write(ORIGINS, key_of(counter), replace(origin, is_announced=True))
            age_s = max(0, origin.at_ms - origin.last_ms) // 1000
            subject = f"incarnation {counter} on {node}, with data that was {age_s} s old"
            events.append(context.change("cluster_failed_over" if origin.is_failover else "cluster_restored", subject))
    return tuple(events)
