"""Real connections between two and three nodes on loopback, and what strangers can do to them."""

import asyncio
import contextlib
import socket
import ssl
import struct
from collections.abc import Callable

import pytest

from cluster.raft.handshake import Introduction
from cluster.raft.links import PeerAddress
from tests.node.credentials import TestCluster
from tests.node.endpoints import CLUSTER, MEMBERS, Endpoint, end, pair, start, until

__all__ = ["start"]  # fixtures

DAY_MS = 86_400_000


async def test_three_nodes_send_frames_each_way_in_order(start: Callable[..., None]) -> None:
    nodes = [Endpoint(member) for member in MEMBERS]
    start(*nodes)
    await until(lambda: all(len(n.states) == 2 for n in nodes))
    frames = [b"x" * size for size in (1, 70_000, 5, 1_000_000, 3)]
    for node in nodes:
        for other in nodes:
            for frame in frames:
                node.links.send(other.member_id, frame)
    await until(lambda: all(len(n.received) == 10 for n in nodes))
    for node in nodes:
        for other in nodes:
            if other is not node:
                assert [f for m, f in node.received if m == other.member_id] == frames


async def test_a_node_that_comes_back_is_connected_again(start: Callable[..., None]) -> None:
    one, two = Endpoint(MEMBERS[0]), Endpoint(MEMBERS[1])
    start(one, two)
    await until(lambda: len(one.states) == 1)
    await two.links.close()
    await until(lambda: one.states[-1] == ("disconnected", two.member_id))
    again = Endpoint(MEMBERS[1])
    again.socket.close()
    again.socket = socket.create_server(two.address)
    again.socket.setblocking(False)
    again.start()
    again.links.set_peers({one.member_id: one.address})
    await until(lambda: one.states[-1] == ("connected", two.member_id))
    again.links.send(one.member_id, b"back")
    one.links.send(two.member_id, b"hello")
    await until(lambda: again.received == [(one.member_id, b"hello")])
    await again.links.close()


@pytest.mark.parametrize("turns", range(6))  # of the loop
async def test_who_connects_while_links_close_is_closed_too(turns: int, start: Callable[..., None]) -> None:
    start(endpoint := Endpoint(MEMBERS[0]))
    with socket.create_connection(endpoint.address):
        for _ in range(turns):
            await asyncio.sleep(0)
        await endpoint.links.close()


async def test_sending_to_nobody_is_dropped(start: Callable[..., None]) -> None:
    one = Endpoint(MEMBERS[0])
    start(one)
    one.links.send(MEMBERS[1], b"lost")
    assert one.received == []


async def refused(start: Callable[..., None], one: Endpoint, two: Endpoint, words: str) -> None:
    """Both ways refused, said in the log of `one`, and said once although `two` goes on trying."""
    start(one, two)
    await until(lambda: any(words in line["reason"] for line in one.logged("peer_refused")))
    await asyncio.sleep(0.5)
    said = [line["reason"] for line in one.logged("peer_refused") if words in line["reason"]]
    assert len(said) <= 2, "once for the accepted side, once for the dialled side"
    assert one.states == []
    assert two.states == []
    assert one.received == []


async def test_a_peer_of_another_cluster_is_refused(start: Callable[..., None]) -> None:
    """The same authority, another cluster's id: as a copied certificate authority would give."""
    one, two = pair()
    foreign = TestCluster("d" * 32, CLUSTER.root, CLUSTER.issuing)
    two.cluster, two.credential = foreign, foreign.node(two.member_id)
    await refused(start, one, two, "another cluster")


async def test_a_peer_of_another_authority_is_refused(start: Callable[..., None]) -> None:
    one, two = pair()
    two.cluster = TestCluster.make("c" * 32)
    two.credential = two.cluster.node(two.member_id)
    start(one, two)
    await until(lambda: any("certificate" in line["reason"] for line in one.logged("peer_refused")))
    assert one.states == []


async def test_a_peer_of_an_older_incarnation_is_refused(start: Callable[..., None]) -> None:
    one, two = pair()
    one.incarnation = (2, "f" * 32)
    await refused(start, one, two, "a node left over from before a restore must join again")


async def test_a_peer_under_anothers_name_is_refused(start: Callable[..., None]) -> None:
    one, two = pair(credential=CLUSTER.node(MEMBERS[2]))
    await refused(start, one, two, "its certificate says " + MEMBERS[2])


async def test_an_unknown_member_is_refused(start: Callable[..., None]) -> None:
    one, two = Endpoint(MEMBERS[0]), Endpoint(MEMBERS[1])
    start(one)
    start(two)
    two.links.set_peers({one.member_id: one.address})
    await until(lambda: any("not a member" in line["reason"] for line in two.logged("peer_refused")))
    assert any("not a member" in line["reason"] for line in one.logged("peer_refused"))
    assert two.states == []


async def test_an_expired_certificate_is_refused_by_name(start: Callable[..., None]) -> None:
    one, two = pair()
    two.credential = CLUSTER.node(MEMBERS[1], now_ms=1_600_000_000_000)
    start(one, two)
    await until(lambda: any("certificate has expired" in line["reason"] for line in one.logged("peer_refused")))
    await until(lambda: any("see the peer's log" in line["reason"] for line in two.logged("peer_refused")))
    assert one.states == []
    assert two.states == []


async def test_a_client_certificate_is_no_peer(start: Callable[..., None]) -> None:
    from cluster.node.certificates.x509 import client_identity, issue_client
    from cluster.node.clock import system_wall_ms

    one, two = pair()
    two.credential = issue_client(CLUSTER.issuing, client_identity(CLUSTER.cluster_id, "op"), system_wall_ms())
    start(one, two)
    await until(lambda: any("not a node's" in line["reason"] for line in one.logged("peer_refused")))
    assert one.states == []


async def dial(one: Endpoint, member: str = MEMBERS[1]) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    _, client_tls = CLUSTER.contexts(CLUSTER.node(member))
    return await asyncio.open_connection(*one.address, ssl=client_tls)


@pytest.mark.parametrize(
    "garbage",
    [
        struct.pack(">I", 0xFFFFFFFF) + b"x",
        struct.pack(">I", 0),
        struct.pack(">I", 5) + b"\xc1\xc1\xc1\xc1\xc1",
        struct.pack(">I", 1000) + b"\xdd\xff\xff\xff\xff" + b"\x00" * 995,
        b"GET / HTTP/1.1\r\n\r\n",
    ],
    ids=["huge", "empty", "not-msgpack", "deep", "http"],
)
async def test_garbage_for_an_introduction_ends_the_connection(start: Callable[..., None], garbage: bytes) -> None:
    one, two = pair()
    start(one, two)
    reader, writer = await dial(one)
    writer.write(garbage)
    async with asyncio.timeout(5):
        answer = await reader.read()
    assert CLUSTER.cluster_id.encode() not in answer, "a stranger is told nothing of the cluster"
    await end(writer)
    assert one.received == []


async def test_a_frame_beyond_the_limit_ends_the_connection(start: Callable[..., None]) -> None:
    one, two = Endpoint(MEMBERS[0], frame_bytes_max=100), Endpoint(MEMBERS[1])
    start(one, two)
    await until(lambda: two.states == [("connected", one.member_id)])
    two.links.send(one.member_id, b"x" * 101)
    await until(lambda: ("disconnected", one.member_id) in two.states)
    assert one.received == []
    assert any("a frame of 101 bytes" in line["reason"] for line in one.logged("peer_refused"))


async def test_strangers_who_say_nothing_are_bounded_and_don_t_keep_peers_out(start: Callable[..., None]) -> None:
    one, two = Endpoint(MEMBERS[0], unauthenticated_max=8), Endpoint(MEMBERS[1])
    start(one)
    silent = [await asyncio.open_connection(*one.address) for _ in range(40)]
    start(two)
    one.links.set_peers({two.member_id: two.address})
    two.links.set_peers({one.member_id: one.address})
    await until(lambda: two.states == [("connected", one.member_id)])
    assert len(one.links._greeting) <= 8
    await until(lambda: len(one.links._greeting) == 0)  # the rest meet the handshake's time limit
    for _, writer in silent:
        await end(writer)


async def test_one_byte_at_a_time_meets_the_time_limit(start: Callable[..., None]) -> None:
    one = Endpoint(MEMBERS[0], handshake_timeout_s=0.5)
    start(one)
    reader, writer = await dial(one)

    async def trickle() -> None:
        for byte in struct.pack(">I", 1000) + b"x" * 1000:
            writer.write(bytes([byte]))
            await asyncio.sleep(0.05)

    task = asyncio.create_task(trickle())
    with contextlib.suppress(ConnectionResetError):  # a byte was on its way
        async with asyncio.timeout(20):
            while await reader.read(100):
                pass
    task.cancel()
    await end(writer)
    assert len(one.links._greeting) == 0


async def test_a_peer_that_does_not_read_is_dropped_not_waited_for(start: Callable[..., None]) -> None:
    one = Endpoint(MEMBERS[0], send_bytes_max=1 << 20)
    start(one)
    server_tls, _ = CLUSTER.contexts(CLUSTER.node(MEMBERS[1]))
    from cluster.raft.framing import encode_frame
    from cluster.raft.handshake import encode_introduction

    ended = asyncio.Event()

    async def never_reads(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(encode_frame(encode_introduction(Introduction(CLUSTER.cluster_id, 1, "e" * 32, MEMBERS[1]))))
        await ended.wait()
        writer.close()

    server = await asyncio.start_server(never_reads, "127.0.0.1", 0, ssl=server_tls, limit=1)
    one.links.set_peers({MEMBERS[1]: PeerAddress(*server.sockets[0].getsockname()[:2])})
    await until(lambda: one.states == [("connected", MEMBERS[1])])
    for _ in range(2_000):
        one.links.send(MEMBERS[1], b"x" * 65_536)
        await asyncio.sleep(0)
        if len(one.states) > 1:
            break
    assert one.states[1] == ("disconnected", MEMBERS[1])
    assert one.logged("peer_too_slow")
    ended.set()
    await one.links.close()
    server.close()
    await server.wait_closed()
    await asyncio.sleep(0.05)


async def test_tls_1_2_is_refused(start: Callable[..., None]) -> None:
    one = Endpoint(MEMBERS[0])
    start(one)
    _, client_tls = CLUSTER.contexts(CLUSTER.node(MEMBERS[1]))
    client_tls.minimum_version = ssl.TLSVersion.TLSv1_2
    client_tls.maximum_version = ssl.TLSVersion.TLSv1_2
    with pytest.raises((ssl.SSLError, ConnectionError)):
        await asyncio.open_connection(*one.address, ssl=client_tls)


async def test_a_removed_peer_is_disconnected(start: Callable[..., None]) -> None:
    one, two = pair()
    start(one, two)
    await until(lambda: len(one.states) == 1 and len(two.states) == 1)
    one.removed.add(two.member_id)
    one.links.set_peers({})
    await until(lambda: ("disconnected", two.member_id) in one.states)
    two.links.send(one.member_id, b"still here?")
    await until(lambda: ("disconnected", one.member_id) in two.states)
    assert one.received == []


async def test_a_peer_whose_frames_are_refused_is_dialled_ever_later_and_named(start: Callable[..., None]) -> None:
    """Also where both refuse each other: that the other dials is no reason to dial at once."""
    nodes = [Endpoint(member, retry_soon_s=0.05, retry_late_s=0.5, refusing_s=0.2) for member in MEMBERS[:2]]
    start(*nodes)
    loop = asyncio.get_running_loop()
    begun, other = loop.time(), {nodes[0]: nodes[1], nodes[1]: nodes[0]}

    def refuse_all() -> bool:
        for node in nodes:
            node.links.send(other[node].member_id, b"of another incarnation")
            if node.received:
                node.received.clear()
                node.links.refuse(other[node].member_id, "another incarnation")
        return all(node.links.list_refused_peers() for node in nodes) and loop.time() - begun > 2.0

    await until(refuse_all)
    for node in nodes:
        assert node.links.list_refused_peers() == {other[node].member_id: "another incarnation"}
        # At first at once, then at 0.25 s or later.
        assert len([state for state, _ in node.states if state == "connected"]) <= 16
        node.removed.add(other[node].member_id)
        node.links.set_peers({})
        assert node.links.list_refused_peers() == {}


async def test_one_refused_frame_is_no_problem(start: Callable[..., None]) -> None:
    one, two = Endpoint(MEMBERS[0]), Endpoint(MEMBERS[1])
    start(one, two)
    await until(lambda: bool(one.states and two.states))
    one.links.refuse(two.member_id, "not a member")
    assert one.links.list_refused_peers() == {}
    await until(lambda: len(two.states) >= 3)


async def test_a_peer_is_gone_when_it_ends_and_not_when_its_certificate_changes(start: Callable[..., None]) -> None:
    one, two = pair()
    start(one, two)
    await until(lambda: bool(one.states and two.states))
    two.links.renew(*CLUSTER.contexts(CLUSTER.node(two.member_id)), distrusted=True)
    await until(lambda: [state for state, _ in one.states] == ["connected", "disconnected", "connected"])
    assert one.gone == []
    await two.links.close()
    await until(lambda: two.member_id in one.gone)


async def test_a_peer_is_dialed_again_after_an_unexpected_error(start: Callable[..., None], monkeypatch) -> None:
    one, two = pair()
    start(one, two)
    with monkeypatch.context() as patch:
        patch.setattr(one.links, "_connect", None)
        await until(one.links._dialling[two.member_id].done)
    one.links.set_peers({two.member_id: two.address})
    await until(lambda: one.links.is_connected(two.member_id))
    assert [line["reason"] for line in one.logged("peer_unreachable")] == ["TypeError"]


async def test_a_reset_right_after_the_tls_handshake_does_not_end_the_dialing(start, monkeypatch) -> None:
    (one, two), loop = pair(), asyncio.get_running_loop()
    connect, reset = loop.create_connection, set()

    async def reset_the_first(factory, *address, **options):
        transport, connection = await connect(factory, *address, **options)
        if address not in reset:
            reset.add(address)
            transport.abort()
            await connection.closed
        return transport, connection

    monkeypatch.setattr(loop, "create_connection", reset_the_first)
    start(one, two)
    dialing = one.links._dialling[two.member_id]
    await until(lambda: dialing.done() or one.links.is_connected(two.member_id))
    assert not dialing.done(), dialing.exception()
