"""Requests that only the organisation's own RADIUS server can check, with a real FreeRADIUS in its place."""

import asyncio
import hashlib
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from pyrad.packet import AuthPacket

from factors.ms_chap import response_of
from frontends.radius.answers import Accepted
from frontends.radius.configuration import UpstreamServers
from frontends.radius.disconnects import record_before_accepting
from frontends.radius.eap import MS_CHAP
from frontends.radius.first_factor import Authenticated, Refused
from frontends.radius.options import UpstreamOptions
from frontends.radius.packets import Request, read
from frontends.radius.relay import Relay
from frontends.radius.typed import Typed
from frontends.radius.upstream import Upstream
from tests.radius.eap import connects, eap_request
from tests.radius.ms_chap import hidden_request, microsofts_answer
from tests.radius.nps import PASSWORD, Nps
from tests.radius.phones import CALL, DENIED, PRESSED, RINGS
from tests.radius.upstreams import upstream
from tests.support.radius.asking import ACCEPT, REJECT, REPLY_MESSAGE, SECRET, Gateway, access_request
from tests.support.radius.in_process import FakeCluster, client, configured, serving

FILTER_ID, CHAP_PASSWORD, PEAP = 11, 3, 25
RELAYS = client('password = "relay"', 'phones = "hold"', "timeout_s = 60")


@pytest.fixture(scope="module")
def nps(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nps]:
    started = Nps(tmp_path_factory.mktemp("nps"))
    yield started
    started.close()


def without_password(user: str) -> AuthPacket:
    """As RD Gateway sends it."""
    packet = access_request(user, "")
    del packet[2]
    return packet


def by_chap(password: str) -> AuthPacket:
    """The request's authenticator is the challenge."""
    packet = without_password("alice")
    packet[CHAP_PASSWORD] = [b"\1" + hashlib.md5(b"\1" + password.encode() + packet.authenticator).digest()]
    return packet


async def test_a_call_after_the_other_servers_acceptance(tmp_path: Path, nps: Nps) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED, PRESSED, DENIED])
    async with serving(tmp_path, RELAYS + upstream(nps.port), cluster) as running:
        with Gateway() as gateway:
            for packet in (without_password("alice"), by_chap(PASSWORD)):
                answer = await gateway.ask(packet, running.port)
                assert (answer.code, answer[FILTER_ID]) == (ACCEPT, [b"from NPS"])
            assert (await gateway.ask(without_password("alice"), running.port)).code == REJECT, "the person hung up"


async def test_no_phone_rings_after_the_other_servers_rejection(tmp_path: Path, nps: Nps) -> None:
    cluster = FakeCluster(challenges={CALL: RINGS})
    async with serving(tmp_path, RELAYS + upstream(nps.port), cluster) as running:
        with Gateway() as gateway:
            for packet in (without_password("stranger"), by_chap("wrong")):
                answer = await gateway.ask(packet, running.port)
                assert (answer.code, answer[REPLY_MESSAGE]) == (REJECT, [b"by NPS"])
    assert not cluster.begun


async def test_eap_passes_through(tmp_path: Path, nps: Nps) -> None:
    """The device checks the other server's proof, and the gateway gets its keys."""
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED, DENIED])
    async with serving(tmp_path, RELAYS + upstream(nps.port), cluster) as running:
        assert await asyncio.to_thread(connects, tmp_path, running.port, "MSCHAPV2", PASSWORD)
        assert not await asyncio.to_thread(connects, tmp_path, running.port, "MSCHAPV2", PASSWORD), "hung up"
        assert not await asyncio.to_thread(connects, tmp_path, running.port, "MSCHAPV2", "wrong")
    assert len(cluster.begun) == 2


async def test_ms_chap_passes_through(tmp_path: Path, nps: Nps) -> None:
    """Its keys and proof are the other server's."""
    cluster = FakeCluster(challenges={CALL: RINGS}, ends=[PRESSED])
    challenge, own = bytes(range(16)), bytes(range(16, 32))
    joined = hashlib.sha1(own + challenge + b"alice").digest()[:8]
    async with serving(tmp_path, RELAYS + upstream(nps.port), cluster) as running:
        packet = hidden_request("alice", response_of(PASSWORD, joined), challenge, own)
        code, found = await microsofts_answer(packet, running.port)
        assert (code, found[26][:3], len(found[16])) == (ACCEPT, b"\x07S=", 34)
        code, found = await microsofts_answer(hidden_request("alice", bytes(24)), running.port)
        assert (code, found[2][:6]) == (REJECT, b"\x07E=691")


def of(kind: int, data: bytes) -> Request:
    return read(eap_request(kind, data).RequestPacket(), SECRET.encode())


async def test_the_phone_is_that_of_the_user_who_was_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise somebody who knows alice's password could answer with the own phone."""
    servers = UpstreamServers((), SECRET.encode())
    relay, named = Relay(UpstreamOptions(("127.0.0.1:1",), "file:secret"), servers), Authenticated("alice")
    found = [Authenticated(), named, Authenticated(), Authenticated()]

    async def check(*_: object) -> Authenticated:
        return found.pop(0)

    monkeypatch.setattr(Upstream, "check", check)
    response = b"\x02\x07\0\x3b\x31" + bytes(49)
    assert await relay.check("alice", Typed(b""), of(PEAP, b"")) == Refused("eap_hides_name")
    assert await relay.check("alice", Typed(b""), of(PEAP, b"")) == Authenticated("alice", ((1, b"alice"),))
    assert await relay.check("alice", Typed(b""), of(MS_CHAP, response + b"Alice")) == Authenticated()
    assert await relay.check("alice", Typed(b""), of(MS_CHAP, response + b"bob")) == Refused("eap_other_name")


@pytest.mark.parametrize(("kind", "names"), [(PEAP, [b"inner"]), (MS_CHAP, [b"alice", b"inner"])])
async def test_the_outer_name_of_a_tunnel_is_not_recorded_for_disconnects(
    tmp_path: Path, kind: int, names: list[bytes]
) -> None:
    cluster, (gateway,) = AsyncMock(), configured(tmp_path, client()).clients
    await record_before_accepting(cluster, Accepted(((1, b"inner"),), user="user"), of(kind, b""), gateway)
    assert [each.args[2] for each in cluster.record_signed_in.call_args_list] == names
