"""Decides which nodes a failover fences. It is pure.

Its notice is obeyed without a condition. That is right for the nodes of its own incarnation, and for those that
failovers have separated from it. But anyone may practice a restore beside the live site, so the nodes that a restore
separates from it are fenced only if the operator confirms that.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from cluster.node.histories.fence_rules import Fence
from cluster.state.apply import State
from cluster.state.members import failovers
from cluster.state.members.membership import members_of
from cluster.state.members.origins import origins_of
from watchword.v1.cluster_pb2 import GetStatusResponse


class FencedNodes(NamedTuple):
    """Peer addresses. The `separated` ones need the operator's confirmation."""

    peers: tuple[str, ...]
    separated: tuple[str, ...]

    def with_separated(self) -> FencedNodes:
        return FencedNodes((*self.peers, *self.separated), ())


def list_fenced_nodes(
    own: State, source: State, fence: Fence | None, statuses: Sequence[GetStatusResponse], own_address: str
) -> FencedNodes:
    """`own` is the node's state, and `source` the one that the failover goes on from. `statuses` are other nodes'."""
    peers = _list_peers(own)
    separated = []
    if _list_restores(own) == _list_restores(source):
        peers += _list_peers(source)
    else:
        separated += _list_peers(source)
    for restore in filter(None, map(failovers.find_restore, (own, source))):
        separated += restore.peers

    notice = fence.notice if fence else None
    restored = [notice.peer_address] if notice and notice.is_restore else []
    for status in statuses:
        addresses = [node.peer_address for node in (status.node, *status.peers) if node.peer_address]
        if notice and status.incarnation.id == notice.incarnation_id:
            (restored if notice.is_restore else peers).extend(addresses)
        elif status.incarnation.id == own.identity.incarnation_id:
            peers += addresses
        else:
            separated += addresses

    # A restored node may have taken the address of a former one.
    fenced = _without(peers, restored)
    return FencedNodes(fenced, _without([*restored, *separated], [*fenced, own_address]))


def _list_peers(state: State) -> list[str]:
    return [*(member.peer_address for member in members_of(state).values()), *failovers.list_fenced_peers(state)]


def _list_restores(state: State) -> set[tuple[int, int]]:
    return {(counter, origin.at_ms) for counter, origin in origins_of(state).items() if not origin.is_failover}


def _without(addresses: Iterable[str], left_out: Sequence[str]) -> tuple[str, ...]:
    return tuple(each for each in dict.fromkeys(addresses) if each not in left_out)
