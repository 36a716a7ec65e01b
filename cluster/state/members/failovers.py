"""What the state says about the failover or the real restore that began its incarnation. No command writes that."""

from collections.abc import Sequence
from typing import Final

from cluster.state.core.context import Reads
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.members.membership import members_of
from cluster.state.members.origins import key_of
from cluster.state.members.records import FAILOVER, ORIGINS, Failover, Member

# By then the certificates of the replaced nodes have expired.
ANNOUNCED_MS: Final = 400 * 24 * 3600 * 1000
PEERS_MAX: Final = 64


def new_failover(before: Reads, last_ms: int, first: Member, further_peers: Sequence[str], now_ms: int) -> Failover:
    """The record for a failover from the state `before`. It also fences what an earlier failover has replaced."""
    earlier = before.read(FAILOVER, SINGLE)
    members = members_of(before).values()
    identity = before.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    peers = (*further_peers, *(each.peer_address for each in members), *(earlier.peers if earlier else ()))
    names = tuple(sorted({*(each.name for each in members), *(earlier.names if earlier else ())}))[:PEERS_MAX]
    return Failover(now_ms, last_ms, identity.incarnation_id, first, names, tuple(dict.fromkeys(peers))[:PEERS_MAX])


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


def list_replaced_peers(reads: Reads, failover: Failover) -> list[str]:
    """The peer addresses of the replaced nodes that have not joined the new cluster."""
    present = {each.peer_address for each in members_of(reads).values()}
    return [each for each in failover.peers if each not in present]


def may_rejoin(reads: Reads, name: str) -> bool:
    """Whether the node of this machine was replaced. Its agent may have followed the new cluster since."""
    failover = reads.read(FAILOVER, SINGLE)
    return failover is not None and name in failover.names
