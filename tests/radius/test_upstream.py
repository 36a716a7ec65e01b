"""Password checks by upstream RADIUS servers: a real FreeRADIUS, servers that are down, and forged answers."""

import asyncio
import hashlib
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path
from socket import AF_INET, SOCK_DGRAM, socket
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from frontends.addresses import Address
from frontends.errors import NoDecision
from frontends.names import spelt
from frontends.radius import packets
from frontends.radius.answers import Accepted, Challenged
from frontends.radius.configuration import UpstreamServers
from frontends.radius.first_factor import Authenticated, UpstreamChallenge
from frontends.radius.options import UpstreamOptions
from frontends.radius.typed import Typed
from frontends.radius.upstream import Upstream
from tests.radius.upstreams import KEY, SlowUpstream, upstream
from tests.support.radius.asking import (
    ACCEPT,
    CHALLENGE,
    REJECT,
    REPLY_MESSAGE,
    STATE,
    Gateway,
    access_request,
    free_udp_ports,
)
from tests.support.radius.freeradius import ANSWER, CLASSES, PASSWORD, FreeRadius
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, access_requests, client, configured, serving

FILTER_ID, CLASS, PROMPT = 11, 25, 76


@pytest.fixture(scope="module")
def free(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FreeRadius]:
    started = FreeRadius(tmp_path_factory.mktemp("freeradius"), [1])
    yield started
    started.close()


async def test_upstream_attributes_survive_the_challenge(tmp_path: Path, free: FreeRadius) -> None:
    """The first of the two upstream servers is down."""
    text = client('password = "radius"') + upstream(free.passwords + 1, free.passwords)
    async with serving(tmp_path, text, FakeCluster(codes={"755224"})) as running:
        with Gateway() as gateway:
            assert (await gateway.sign_in(running.port, "alice", "wrong")).code == REJECT
            asked = await gateway.sign_in(running.port, "alice", PASSWORD)
            assert (asked.code, asked.get(CLASS)) == (CHALLENGE, None)
            answer = await gateway.sign_in(running.port, "alice", "755224", asked[STATE][0])
    assert (answer.code, answer[FILTER_ID], answer[CLASS]) == (ACCEPT, [b"from upstream"], [b"\x01\x02"])
    assert answer.get(18) is None, "a message for the person came too late"


async def test_only_listed_upstream_attributes_and_configured_ones_first(tmp_path: Path, free: FreeRadius) -> None:
    text = client('password = "radius"', 'attributes = { Filter-Id = "ours" }') + upstream(
        free.passwords, attributes='["Filter-Id"]'
    )
    async with serving(tmp_path, text, FakeCluster(codes={"755224"})) as running:
        with Gateway() as gateway:
            asked = await gateway.sign_in(running.port, "alice", PASSWORD)
            answer = await gateway.sign_in(running.port, "alice", "755224", asked[STATE][0])
    assert (answer[FILTER_ID], answer.get(CLASS)) == ([b"ours"], None)
    assert running.log.getvalue().count("upstream_attribute_replaced") == 1


async def test_large_upstream_attributes_while_the_cluster_is_unavailable(tmp_path: Path, free: FreeRadius) -> None:
    """A person who is accepted without the cluster gets all attributes. Nobody gets a part of them."""
    cluster = FakeCluster(codes={"755224"})
    text = client('password = "radius"', 'on_unavailable = "accept"') + upstream(free.passwords)
    async with serving(tmp_path, text, cluster) as running:
        with Gateway() as gateway:
            asked = await gateway.sign_in(running.port, "well-known", PASSWORD)
            cluster.fails = UNAVAILABLE
            packet = access_request("well-known", "755224", state=asked[STATE][0])
            half = access_request("questioned", PASSWORD)
            for number, unanswered in enumerate((packet, half), 1):
                await gateway.send(unanswered.RequestPacket(), running.port)
                while running.log.getvalue().count("not_answered") < number:
                    await gateway.pause()
            without = await gateway.sign_in(running.port, "well-known", PASSWORD)
            cluster.fails = None
            answer = await gateway.ask(packet, running.port)
    assert (asked.code, without.code, answer.code) == (CHALLENGE, ACCEPT, ACCEPT)
    assert without[CLASS] == answer[CLASS] == [b"\x01\x02", *CLASSES]


async def test_an_upstream_challenge_comes_before_the_code(tmp_path: Path, free: FreeRadius) -> None:
    """The upstream server's State is stored like attributes, whatever its length."""
    cluster = FakeCluster(codes={"755224"})
    text = client('password = "radius"') + upstream(free.passwords + 1, free.passwords)
    async with serving(tmp_path, text, cluster) as first, serving(tmp_path, text, cluster) as second:
        with Gateway() as gateway:
            asked = await gateway.sign_in(first.port, "questioned", PASSWORD)
            assert asked.code == CHALLENGE
            assert asked[REPLY_MESSAGE] == [b"A question of its own.", b"The answer?"]
            assert asked[PROMPT] == [bytes(4)]
            state = asked[STATE][0]
            for wrong in ("another answer", "755224", PASSWORD):
                assert (await gateway.sign_in(second.port, "questioned", wrong, state)).code == REJECT
            assert cluster.asked == [], "a code is not even looked at"
            answered = await gateway.sign_in(second.port, "questioned", ANSWER, state)
            assert (answered.code, answered[REPLY_MESSAGE]) == (CHALLENGE, [b"Code from your authenticator:"])
            assert (await gateway.sign_in(first.port, "questioned", ANSWER, answered[STATE][0])).code == REJECT
            accepted = await gateway.sign_in(first.port, "questioned", "755224", answered[STATE][0])
    assert (accepted.code, accepted[CLASS]) == (ACCEPT, [b"\x01\x02"])


async def test_a_response_goes_only_to_the_server_that_sent_the_challenge() -> None:
    """Another upstream server may not know the State, and would reject the response."""
    with socket(AF_INET, SOCK_DGRAM) as other, socket(AF_INET, SOCK_DGRAM) as asking:
        for port, each in enumerate((other, asking), free_udp_ports()):
            each.bind(("127.0.0.1", port))
            each.setblocking(False)
        servers = tuple(Address(ip_address("127.0.0.1"), each.getsockname()[1]) for each in (other, asking))
        options = UpstreamOptions(servers=("-",), secret="file:-", timeout_s=0.1)
        request = packets.read(access_request("alice", "x", state=b"ours").RequestPacket(), KEY)
        challenge = UpstreamChallenge(str(servers[1]), ((STATE, b"its own"),))
        typed = Typed("Müßig".encode("latin-1"))
        with pytest.raises(NoDecision):
            await Upstream(options, UpstreamServers(servers, KEY)).check("alice", typed, request, challenge)
        told = packets.read(asking.recv(packets.PACKET_BYTES_MAX), KEY)
        assert [value for kind, value in told.attributes if kind == STATE] == [b"its own"]
        assert told.password() == typed.raw, "the upstream server knows the encoding"
        with pytest.raises(BlockingIOError):
            other.recv(1)


async def test_too_many_attributes_are_rejected_before_a_code_is_used(tmp_path: Path, free: FreeRadius) -> None:
    ours = f"attributes = {{ Filter-Id = {['x' * 240] * 6} }}"
    text = client('password = "radius"', ours) + upstream(free.passwords)
    async with serving(tmp_path, text) as running:
        with Gateway() as gateway:
            assert (await gateway.sign_in(running.port, "well-known", PASSWORD)).code == REJECT
            assert (await gateway.sign_in(running.port, "alice", PASSWORD)).code == CHALLENGE
    assert "too_many_attributes" in running.log.getvalue()


class Forger(asyncio.DatagramProtocol):
    """Sends Access-Accepts with a valid MD5 and without Message-Authenticator, like a BlastRADIUS attacker."""

    def __init__(self, planted: bytes = b"") -> None:
        self._planted = planted

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        head = bytes([ACCEPT, data[1]]) + (20 + len(self._planted)).to_bytes(2, "big")
        proof = hashlib.md5(head + data[4:20] + self._planted + KEY).digest()
        self._transport.sendto(head + proof + self._planted, addr)  # type: ignore[attr-defined]


@pytest.mark.parametrize(("required", "planted"), [(True, b""), (False, bytes([33, 9]) + b"planted")])
async def test_an_acceptance_with_only_an_md5_is_ignored(required: bool, planted: bytes) -> None:
    """Even if no Message-Authenticator is required, an answer with a Proxy-State that was not sent is ignored."""
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: Forger(planted), local_addr=("127.0.0.1", 0))
    try:
        port = transport.get_extra_info("sockname")[1]
        options = UpstreamOptions(
            servers=("-",), secret="file:-", require_message_authenticator=required, timeout_s=0.1
        )
        asked = Upstream(options, UpstreamServers((Address(ip_address("127.0.0.1"), port),), KEY))
        request = packets.read(access_request("alice", "x").RequestPacket(), KEY)
        with pytest.raises(NoDecision, match="no valid authenticator"):
            await asked.check("alice", Typed(b"x"), request)
    finally:
        transport.close()


async def test_only_two_options_accept_without_a_second_factor(tmp_path: Path, free: FreeRadius) -> None:
    """While the cluster is unavailable, and for people who are not its users. Both need a correct password, and are
    logged."""
    unknown, open_ = "require_user_match = false", 'on_unavailable = "accept"'
    cluster = FakeCluster(users={"alice"})
    text = client('password = "radius"', unknown, open_) + upstream(free.passwords)
    async with serving(tmp_path, text, cluster) as running:
        with Gateway() as gateway:

            async def with_any_code() -> int:
                """FreeRADIUS accepts any spelling, and returns the person's name."""
                asked = await gateway.sign_in(running.port, "ALICE", PASSWORD)
                assert asked.code == CHALLENGE
                return (await gateway.sign_in(running.port, "ALICE", "any", asked[STATE][0])).code

            assert (await gateway.sign_in(running.port, "guest", "wrong")).code == REJECT
            assert (await gateway.sign_in(running.port, "guest", PASSWORD)).code == ACCEPT
            assert await with_any_code() == REJECT
            assert cluster.asked[-1][0] == "alice"
            assert '"because": "unavailable"' not in running.log.getvalue()
            cluster.fails = UNAVAILABLE
            assert await with_any_code() == ACCEPT
            assert (await gateway.sign_in(running.port, "alice", "wrong")).code == REJECT
    assert '"because": "unknown_user"' in running.log.getvalue()
    assert '"because": "unavailable"' in running.log.getvalue()


async def test_a_slow_upstream_server_does_not_make_the_cluster_unavailable(tmp_path: Path) -> None:
    """Otherwise a slow password check, with no time left for the code, would be enough to sign in."""
    options = 'password = "radius"', 'on_unavailable = "accept"', "timeout_s = 0.2", 'code_in_password = "end"'
    configuration = configured(tmp_path, client(*options) + upstream(1))
    late = SlowUpstream(Authenticated(attributes=((CLASS, b"x" * 250),)), after_s=0.18)
    sign_in = access_requests(FakeCluster(fails=UNAVAILABLE), KEY, configuration.options, {"radius": late})
    for typed in ("x", "x755224"):
        request = packets.read(access_request("alice", typed).RequestPacket(), KEY)
        with pytest.raises(NoDecision):
            await sign_in.answer(request, configuration.clients[0], typed)


async def test_a_silent_upstream_server_is_named_in_the_users_history(tmp_path: Path) -> None:
    configuration, cluster = configured(tmp_path, client('password = "radius"') + upstream(1)), FakeCluster()
    silent = SimpleNamespace(check=AsyncMock(side_effect=NoDecision))
    request = packets.read(access_request("alice", "x").RequestPacket(), KEY)
    sign_in = access_requests(cluster, KEY, configuration.options, {"radius": silent})
    with pytest.raises(NoDecision):
        await sign_in.answer(request, configuration.clients[0], "id")
    await sign_in._shared.refusals.flush()
    assert [(each.user_id, each.cause) for each in cluster.refused_sign_ins] == [("alice", "no_upstream_server")]


async def test_a_hanging_cluster_is_unavailable_for_both_calls(tmp_path: Path) -> None:
    """The first call asks if the person is a user, the second one stores the upstream server's attributes."""
    options = 'password = "radius"', 'on_unavailable = "accept"', "require_user_match = false", "timeout_s = 1"
    configuration = configured(tmp_path, client(*options) + upstream(1))
    known = SlowUpstream(Authenticated("alice", ((CLASS, b"x" * 250),)))
    cluster = FakeCluster(hangs=True)
    sign_in = access_requests(cluster, KEY, configuration.options, {"radius": known})
    request = packets.read(access_request("alice", "x").RequestPacket(), KEY)
    assert isinstance(await sign_in.answer(request, configuration.clients[0], "id"), Accepted)


async def test_a_user_without_an_upstream_name_is_asked_for_a_code(tmp_path: Path) -> None:
    """Otherwise a person could avoid the code with another spelling of the name."""
    configuration = configured(tmp_path, client('password = "radius"', "require_user_match = false") + upstream(1))
    sign_in = access_requests(FakeCluster(), KEY, configuration.options, {"radius": SlowUpstream(Authenticated())})
    request = packets.read(access_request("alicé", "x").RequestPacket(), KEY)
    assert isinstance(await sign_in.answer(request, configuration.clients[0], "id"), Challenged)


def test_a_name_that_is_not_utf_8_is_empty() -> None:
    """The cluster has no user "m\ufffdller", and people who are not its users may be accepted without a code."""
    assert [spelt(name) for name in ("müller".encode(), "müller".encode("latin-1"))] == ["müller", ""]
