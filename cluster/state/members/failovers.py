"""What the state says about the failover or the real restore that began its incarnation. No command writes that."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.core.context import Reads
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.members.membership import members_of
from cluster.state.members.origins import key_of
from cluster.state.members.records import FAILOVER, ORIGINS, AnnouncedRestore, Failover, Member

# By then the certificates of the replaced nodes have expired.
ANNOUNCED_MS: Final = 400 * 24 * 3600 * 1000
PEERS_MAX: Final = 64


class Fencing(NamedTuple):
    """The peer addresses that a recovery fences besides those in its state, and those that it must leave alone."""

    is_failover: bool
    further_peers: Sequence[str] = ()
    spared_peers: Sequence[str] = ()


def new_failover(before: Reads, last_ms: int, first: Member, fencing: Fencing, now_ms: int) -> Failover:
    """The record for a failover or a restore from the state `before`. It also fences what earlier ones have replaced.

    A failover's notice is obeyed without a condition. So the nodes that a restore separates from it, which may be the
    live site beside a practice copy, only keep getting the notice of that restore.
    """
    earlier = before.read(FAILOVER, SINGLE)
    members = members_of(before).values()
    identity = before.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    restore = find_restore(before)
    peers = [*fencing.further_peers, *(each.peer_address for each in members), *list_fenced_peers(before)]
    if restore is not None and not fencing.is_failover:
        peers += restore.peers
    fenced = tuple(each for each in dict.fromkeys(peers) if each not in fencing.spared_peers)[:PEERS_MAX]
    separated = tuple(each for each in restore.peers if each not in fenced) if restore else ()
    kept_restore = replace(restore, peers=separated) if restore and separated and fencing.is_failover else None
    names = tuple(sorted({*(each.name for each in members), *(earlier.names if earlier else ())}))[:PEERS_MAX]
    return Failover(now_ms, last_ms, identity.incarnation_id, first, names, fenced, kept_restore)


def list_fenced_peers(reads: Reads) -> tuple[str, ...]:
    """The peer addresses that this incarnation fences without a condition."""
    failover = reads.read(FAILOVER, SINGLE)
    return () if failover is None or is_from_restore(reads) else failover.peers


def find_restore(reads: Reads) -> AnnouncedRestore | None:
    """The restore whose notice this incarnation sends: its own, or one that only failovers have followed."""
    failover = reads.read(FAILOVER, SINGLE)
    if failover is None:
        return None
    if not is_from_restore(reads):
        return failover.restore
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    return AnnouncedRestore(identity.incarnation_counter, identity.incarnation_id, failover.at_ms, failover.peers)


def is_from_restore(reads: Reads) -> bool:
    """Whether a restore began this incarnation. If so, its record is that of a restore."""
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    origin = reads.read(ORIGINS, key_of(identity.incarnation_counter))
    return origin is not None and not origin.is_failover


def announced_failover(reads: Reads, now_ms: int) -> Failover | None:
    """The failover whose notice the nodes send."""
    failover = reads.read(FAILOVER, SINGLE)
    return failover if failover is not None and now_ms < failover.at_ms + ANNOUNCED_MS else None


def list_replaced_peers(reads: Reads, peers: Sequence[str]) -> list[str]:
    """Those of these peer addresses whose nodes have not joined the new cluster."""
    present = {each.peer_address for each in members_of(reads).values()}
    return [each for each in peers if each not in present]


def may_rejoin(reads: Reads, name: str) -> bool:
    """Whether the node of this machine was replaced. Its agent may have followed the new cluster since."""
    failover = reads.read(FAILOVER, SINGLE)
    return failover is not None and name in failover.names
