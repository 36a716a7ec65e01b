"""The decisions of failover and fencing. They are pure, so that nodes, commands and the simulation share them."""

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.raft.fence_notice import IncarnationRank, Notice, fences
from cluster.state.apply import State
from cluster.state.core.store import SINGLE
from cluster.state.members import failovers
from cluster.state.members.membership import members_of
from cluster.state.members.records import FAILOVER

RIVALS_KEPT: Final = 8
IGNORED_KEPT: Final = 256


class Fence(msgspec.Struct, frozen=True):
    """`peers`: the peer addresses of this node's other members, to which it passes the notice on.

    A member that the node has only in entries that it has not applied since its start is not among them.
    """

    notice: Notice
    peers: tuple[str, ...]


class Takeover(NamedTuple):
    """The least number of a failover's incarnation, and the peer addresses that it fences besides its own members."""

    incarnation: int
    further_peers: tuple[str, ...]


def notice_of(state: State, now_ms: int, rivals: Iterable[Notice] = ()) -> tuple[Notice, list[str]] | None:
    """The notice that a node with this state sends, and the peer addresses that get it.

    `rivals`: the latest notices that have not fenced the node. They are answered, because the other side may have
    failed over, too, on a machine that this side has never known.
    """
    if (failover := failovers.announced_failover(state, now_ms)) is None:
        return None
    identity = state.identity
    first = failover.first
    notice = Notice(
        identity.incarnation_counter,
        identity.incarnation_id,
        failover.at_ms,
        first.name,
        first.client_address,
        first.peer_address,
        failovers.is_from_restore(state),
    )
    answered = (each.peer_address for each in rivals if each.incarnation_id != identity.incarnation_id)
    return notice, list(dict.fromkeys((*failovers.list_replaced_peers(state, failover.peers), *answered)))


def list_announcements(state: State, now_ms: int, rivals: Iterable[Notice] = ()) -> list[tuple[Notice, list[str]]]:
    """The notice of this incarnation, and that of an earlier restore whose former nodes a failover has not fenced."""
    own = notice_of(state, now_ms, rivals)
    if own is None:
        return []
    restore = failovers.find_restore(state)
    if restore is None or own[0].is_restore:
        return [own]
    earlier = replace(
        own[0], counter=restore.counter, incarnation_id=restore.incarnation_id, at_ms=restore.at_ms, is_restore=True
    )
    return [own, (earlier, failovers.list_replaced_peers(state, restore.peers))]


def fence_for(
    notice: Notice, state: State, member_id: str, lifted: Collection[str], *, was_paused: bool = False
) -> Fence | None:
    """The fence that an authenticated notice puts on the member with this state; None if it goes on serving.

    `was_paused`: the member did not serve at the notice's time. A restore fences only such members, since anyone may
    practice one beside the live site. A failover fences any restore with the same number.
    """
    if notice.is_restore and not was_paused:
        return None
    failover = state.read(FAILOVER, SINGLE)
    if failovers.is_from_restore(state) and not notice.is_restore:
        failover = None
    identity = state.identity
    standing = IncarnationRank(identity.incarnation_counter, failover.at_ms if failover else 0, identity.incarnation_id)
    if not fences(notice, standing, lifted):
        return None
    return Fence(notice, tuple(each.peer_address for key, each in members_of(state).items() if key != member_id))


def with_ignored(ignored: Mapping[str, int], notice: Notice) -> dict[str, int]:
    """Add the notice's incarnation to the latest ones that a node ignores: their numbers by their IDs."""
    return dict([*ignored.items(), (notice.incarnation_id, notice.counter)][-IGNORED_KEPT:])


def plan_takeover(
    fence: Fence | None, lifted: Mapping[str, int], counters: Iterable[int] = (), peers: Iterable[str] = ()
) -> Takeover:
    """Plan a failover, which outranks every incarnation that its node has heard of.

    `counters` and `peers` come from the nodes that can be reached.
    """
    known = [*counters, *lifted.values(), fence.notice.counter if fence else 0]
    fencing_peers = [fence.notice.peer_address] if fence and not fence.notice.is_restore else []
    return Takeover(max(known) + 1, (*fencing_peers, *peers))
