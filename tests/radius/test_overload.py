"""What gateways get from a server that has more requests than places."""

import asyncio
import socket
import time
from ipaddress import ip_address
from math import inf
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from frontends.addresses import Address
from frontends.errors import NoDecision
from frontends.password.results import RightPassword
from frontends.radius import packets
from frontends.radius.eap import GTC, IDENTITY
from frontends.radius.first_factor import Authenticated, UpstreamChallenge
from frontends.radius.running import sign_in_of
from frontends.radius.sockets import Sender, listen
from frontends.radius.upstream import Upstream
from frontends.sign_in import admission, gateways
from frontends.sign_in.admission import Arrival
from frontends.sign_in.gateways import Outage
from tests.radius.eap import eap_request
from tests.radius.upstreams import KEY, SlowUpstream, upstream
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway, access_request, proven
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, access_requests, client, configured, serving
from tests.support.sign_in.crowding import occupied
from watchword.access import Requirement

CODE, FAILED_OPEN = "755224", "overload let a user in"


@pytest.fixture(autouse=True)
def one_place(monkeypatch):
    monkeypatch.setattr(admission, "PLACES", 1)


@pytest.mark.parametrize("choice", ["silent", "reject", "accept"])
async def test_a_packet_that_has_waited_in_the_socket_starts_no_work(tmp_path, monkeypatch, choice):
    checked, answers = [], []
    monkeypatch.setattr(Upstream, "check", lambda *given: checked.append(given) or asyncio.sleep(0, Authenticated()))
    monkeypatch.setattr(Sender, "answer", lambda _, data: answers.append(data[0]))
    options = client('password = "radius"', f'on_unavailable = "{choice}"') + upstream(1)
    async with serving(tmp_path, options) as running:
        data = access_request("alice", "password").RequestPacket()
        running.server.receive(data, Sender(None, ("127.0.0.1", 1), waited_s=4.5))
        await asyncio.wait(running.server._tasks)
        assert (checked, answers) == ([], [REJECT] * (choice == "reject")), "work was begun, or the answer is wrong"
        running.server.receive(data, Sender(None, ("127.0.0.1", 1)))
        await asyncio.wait(running.server._tasks)
        assert answers[-1] == CHALLENGE, "the retransmission was not served"


async def test_the_socket_says_how_long_a_packet_has_waited():
    received = asyncio.Queue()
    listening = listen(lambda _, sender: received.put_nowait(sender.waited_s), Address(ip_address("127.0.0.1"), 0))
    with socket.socket(type=socket.SOCK_DGRAM) as sending:
        async with asyncio.timeout(20):
            waited_s = 0.0
            while waited_s < 0.05:  # the kernel turns timestamps on in the background
                began_s = time.time()
                sending.sendto(b"-", ("127.0.0.1", listening.port))
                time.sleep(0.06)  # noqa: ASYNC251 - a busy server
                waited_s = await received.get()
    listening.close()
    assert waited_s <= time.time() - began_s + 0.001


async def test_a_code_passes_new_sign_ins_and_a_made_up_state_does_not(tmp_path):
    async with serving(tmp_path, client('password = "ignored"'), FakeCluster(codes={CODE})) as running:
        with Gateway() as gateway, Gateway() as other:
            prompt, forged = await gateway.sign_in(running.port, "alice", "-"), access_request("bob", CODE, state=b"x")
            async with occupied(running.server._sign_in.admission, "vpn"):
                await other.send(forged.RequestPacket(), running.port)
                assert (await gateway.sign_in(running.port, "alice", CODE, prompt[STATE][0])).code == ACCEPT
                assert running.server.load().used_ratios["waiting"] > 0, "a made-up State went first"
            assert proven(forged, await other.receive()).code == REJECT


async def test_the_first_rounds_of_eap_earn_no_priority(tmp_path):
    configuration = configured(tmp_path, client('password = "radius"') + upstream(1))
    handler, vpn = sign_in_of(configuration, FakeCluster()), configuration.clients[0]
    asked = await handler.answer(packets.read(eap_request(IDENTITY, b"alice", None).RequestPacket(), KEY), vpn, "id")
    assert not handler.has_begun(packets.read(eap_request(GTC, b"guess", asked.state).RequestPacket(), KEY), vpn)


async def test_an_upstream_server_that_waits_for_a_user_holds_no_place(tmp_path, monkeypatch):
    both, waiting = asyncio.Barrier(2), [access_request(name, "password") for name in ("alice", "bob")]

    async def check(*_):
        await both.wait()
        return Authenticated()

    monkeypatch.setattr(Upstream, "check", check)
    monkeypatch.setattr(gateways, "UPSTREAM_S", 0.01)
    async with serving(tmp_path, client('password = "radius"') + upstream(1)) as running:
        with Gateway() as first, Gateway() as second:
            answers = await asyncio.gather(first.ask(waiting[0], running.port), second.ask(waiting[1], running.port))
    assert [each.code for each in answers] == [CHALLENGE] * 2


@pytest.mark.parametrize("sign_of_life", ["this server was busy", "another call was answered"])
async def test_silence_is_no_outage_if_it_may_be_overload(sign_of_life):
    outage, cluster = Outage(), FakeCluster()

    async def is_down(_timeout_s):
        if sign_of_life == "this server was busy":
            time.sleep(0.7)  # noqa: ASYNC251
        else:
            outage.note_answer()
        return True

    cluster.is_down = is_down
    assert not await outage.confirm(cluster, 1), FAILED_OPEN
    assert not outage.is_likely
    assert await outage.confirm(FakeCluster(fails=UNAVAILABLE), 1)
    assert outage.is_likely


async def test_a_server_without_the_cluster_sends_no_prompt_after_a_directory_password(tmp_path):
    ldap = '[ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"\n'
    configuration = configured(tmp_path, client('password = "ldap"') + ldap)
    checks = {"ldap": SimpleNamespace(check=AsyncMock(return_value=RightPassword()))}
    sign_in = access_requests(FakeCluster(fails=UNAVAILABLE), KEY, configuration.options, checks)
    request = packets.read(access_request("alice", "password").RequestPacket(), KEY)
    with pytest.raises(NoDecision):
        await sign_in.answer(request, configuration.clients[0], "id")


async def test_in_an_outage_sign_ins_that_may_fail_open_hold_no_place(tmp_path):
    options = client('password = "radius"', 'on_unavailable = "accept"', 'code_in_password = "end"') + upstream(1)
    configuration, cluster = configured(tmp_path, options), FakeCluster(fails=UNAVAILABLE)
    sign_in = access_requests(cluster, KEY, configuration.options, {"radius": SlowUpstream(Authenticated())})
    request, places = packets.read(access_request("alice", f"password{CODE}").RequestPacket(), KEY), []
    for request_id in ("confirms the outage", "expects it"):
        async with sign_in.admission.enter(Arrival("vpn", "alice", inf)):
            assert (await sign_in.answer(request, configuration.clients[0], request_id)).because == "unavailable"
            places.append(sign_in.admission.load().used_ratios["places"])
    assert places == [1, 0]


async def test_the_state_of_a_forwarded_exchange_has_begun(tmp_path, monkeypatch):
    monkeypatch.setattr(Upstream, "check", AsyncMock(return_value=UpstreamChallenge("previous", ())))
    configuration = configured(tmp_path, client() + upstream(1).replace("[upstream]", "[forward]"))
    cluster, vpn = FakeCluster(), configuration.clients[0]
    cluster.assess = AsyncMock(return_value=Requirement(kind="FORWARD"))
    handler = sign_in_of(configuration, cluster)
    asked = await handler.answer(packets.read(access_request("alice", "x").RequestPacket(), KEY), vpn, "id")
    following = (access_request(name, "x", state=asked.state).RequestPacket() for name in ("alice", "bob"))
    assert [handler.has_begun(packets.read(each, KEY), vpn) for each in following] == [True, False]
