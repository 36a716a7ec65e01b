"""Handshakes cost time of the loop that votes: strangers get little of it."""

import asyncio
from collections.abc import Callable

from cluster.raft.unknown_host_limiter import UnknownHostLimiter
from tests.node.endpoints import MEMBERS, Endpoint, end, start, until

__all__ = ["start"]


def test_strangers_share_a_rate_and_a_member_s_machine_needs_none() -> None:
    hosts = UnknownHostLimiter(at_once=3, a_second=2.0)
    assert [hosts.admits("a", 0.0) for _ in range(5)] == [True, True, True, False, False]
    assert [hosts.admits("b", 1.0) for _ in range(3)] == [True, True, False]
    hosts.add("a")
    assert all(hosts.admits("a", 1.0) for _ in range(100))
    assert [hosts.admits("b", 1_000.0) for _ in range(4)] == [True, True, True, False], "no more than at once"


async def test_a_flood_of_handshakes_takes_little_time_and_members_get_through(start: Callable[..., None]) -> None:
    """Also where nobody has seen the other yet: a machine that this one dials is known."""
    one, two = Endpoint(MEMBERS[0], unauthenticated_max=4, unknown_hosts_a_second=0.001), Endpoint(MEMBERS[1])
    start(one)
    start(two)
    strangers = [await asyncio.open_connection(*one.address) for _ in range(20)]
    await until(lambda: len(one.logged("peer_refused")) > 0)
    assert "too many connections from unknown hosts" in one.logged("peer_refused")[0]["reason"]
    two.links.set_peers({one.member_id: one.address})
    one.links.set_peers({two.member_id: two.address})
    await until(lambda: two.states == [("connected", one.member_id)])
    for _, writer in strangers:
        await end(writer)
