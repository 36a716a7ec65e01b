"""The restores and failovers that have led to this state. They happen outside the log, so their events come later."""

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Event
from cluster.state.core.store import Transaction
from cluster.state.members.membership import members_of
from cluster.state.members.records import ORIGINS, Origin, Reached
from cluster.state.migrations import MIGRATED

_COUNTER_BYTES: Final = 8
AWAITED_MS: Final = 30 * 86_400_000  # so that a site that stays smaller is not warned forever


class TakenLine(NamedTuple):
    """What a recovery has decided. These fields of its `Origin` record that for all later ones."""

    reached: tuple[Reached, ...] = ()
    others: tuple[str, ...] = ()
    undone_callers: tuple[str, ...] = ()


def key_of(counter: int) -> bytes:
    return counter.to_bytes(_COUNTER_BYTES, "big")


def origins_of(reads: Reads) -> dict[int, Origin]:
    """By the counter of the incarnation that each began, in order. Releases before 0.5.0 recorded none."""
    return {int.from_bytes(key, "big"): each for key in reads.keys(ORIGINS) if (each := reads.read(ORIGINS, key))}


def old_side_until_ms(origin: Origin, now_ms: int) -> int:
    """Until when the replaced cluster may have recorded events; 0 if it still may.

    Nothing tells us when it stopped. It is taken to run until its nodes have joined, or others have in their place.
    """
    if not origin.nodes:
        return origin.joined_ms
    return 0 if now_ms < origin.at_ms + AWAITED_MS else max(origin.joined_ms, origin.at_ms + AWAITED_MS)


def with_node(origin: Origin, node: str, members: int, now_ms: int) -> Origin:
    """Note that `node` runs in the new cluster, which has so many members."""
    if node in origin.awaited:
        origin = replace(origin, awaited=tuple(each for each in origin.awaited if each != node), joined_ms=now_ms)
    if 0 < origin.nodes <= members:
        origin = replace(origin, nodes=0, joined_ms=old_side_until_ms(origin, now_ms) or now_ms)
    return replace(origin, is_announced=True, migrated=())


def announce(transaction: Transaction, node: str, context: Context) -> tuple[Event, ...]:
    """Note a node's report about itself, which each new node makes. Returns the events that are still due."""
    events = []
    for counter, origin in origins_of(transaction).items():
        if (changed := with_node(origin, node, len(members_of(transaction)), context.now_ms)) != origin:
            transaction.write(ORIGINS, key_of(counter), changed)
        if not origin.is_announced:
            age_s = max(0, origin.at_ms - origin.last_ms) // 1000
            subject = f"incarnation {counter} on {node}, with data that was {age_s} s old"
            events.append(
                context.change_event("cluster_failed_over" if origin.is_failover else "cluster_restored", subject)
            )
            events += [context.change_event(MIGRATED, change) for change in origin.migrated]
    return tuple(events)
