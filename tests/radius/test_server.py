"""The UDP server: one answer for each packet, many packets at a time, and no answer to unknown senders."""

import asyncio
import json
import secrets
from contextlib import ExitStack
from hashlib import sha256
from ipaddress import ip_address
from pathlib import Path

from pyrad.packet import AuthPacket, StatusServer

from frontends.addresses import Address
from frontends.radius.answered import Answered
from frontends.radius.sockets import listen
from tests.support.radius.asking import ACCEPT, REJECT, SECRET, STATE, Gateway, access_request, proven
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, Running, client, serving
from watchword.errors import NotAllowed

CLIENTS = 500


def lines(running: Running, event: str) -> list[dict[str, object]]:
    return [line for line in map(json.loads, running.log.getvalue().splitlines()) if line["event"] == event]


async def test_500_gateways_at_a_time_each_send_twice_and_are_asked_about_once(tmp_path: Path) -> None:
    """Every other person types a wrong code. Each gateway gets the answer to its own packet."""
    users = [f"user-{number}" for number in range(CLIENTS)]
    codes = {f"{number:06}" for number in range(CLIENTS)}
    async with serving(tmp_path, client(), FakeCluster(codes=codes)) as running:

        async def sign_in(number: int) -> None:
            packet = access_request(users[number], f"{number:06}" if number % 2 else "wrong")
            gateway, data = gateways.enter_context(Gateway()), packet.RequestPacket()
            first = await gateway.exchange(data, running.port)
            assert await gateway.exchange(data, running.port) == first
            assert proven(packet, first).code == (ACCEPT if number % 2 else REJECT)

        with ExitStack() as gateways:
            await asyncio.gather(*map(sign_in, range(CLIENTS)))
        assert len(running.cluster.asked) == CLIENTS


async def test_the_gateway_of_these_tests_ignores_packets_for_the_last_owner_of_its_port(tmp_path: Path) -> None:
    async with serving(tmp_path, client(), FakeCluster(codes={"755224"})) as running:
        with Gateway() as gateway, Gateway() as stranger:
            await stranger.send(b"BYE sip:127.0.0.1 SIP/2.0", gateway.port)
            assert (await gateway.sign_in(running.port, "alice", "755224")).code == ACCEPT


async def test_a_packet_repeated_during_its_request_is_one_request(tmp_path: Path) -> None:
    cluster = FakeCluster(hangs=True)
    async with serving(tmp_path, client("timeout_s = 0.1", 'on_unavailable = "reject"'), cluster) as running:
        with Gateway() as gateway:
            packet = access_request("alice", "x")
            for _ in range(5):
                await gateway.send(packet.RequestPacket(), running.port)
            assert proven(packet, await gateway.receive()).code == REJECT
    assert len(cluster.asked) == 1


async def test_two_servers_ask_the_cluster_the_same_about_the_same_packet(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={"755224"})
    async with serving(tmp_path, client(), cluster) as first, serving(tmp_path, client(), cluster) as second:
        packet = access_request("alice", "755224")
        with Gateway() as gateway:
            for running in (first, second):
                assert (await gateway.ask(packet, running.port)).code == ACCEPT
    assert len(cluster.asked) == 2
    assert len(cluster.answers) == 1


async def test_a_packet_at_two_addresses_is_one_request(tmp_path: Path) -> None:
    """A gateway that gets no answer at one address tries the next. This must not count as a second attempt."""
    cluster = FakeCluster(hangs=True)
    async with serving(tmp_path, client("timeout_s = 0.1", 'on_unavailable = "reject"'), cluster) as running:
        further = listen(running.server.receive, Address(ip_address("127.0.0.1"), 0))
        with Gateway() as gateway:
            packet = access_request("alice", "x")
            await gateway.send(packet.RequestPacket(), running.port)
            await gateway.send(packet.RequestPacket(), further.port)
            assert proven(packet, await gateway.receive()).code == REJECT
        further.close()
    assert len(cluster.asked) == 1


async def test_replayed_packets_do_not_lock_users_out(tmp_path: Path) -> None:
    """Not even from another port, with which the cluster would count another attempt."""
    async with serving(tmp_path, client()) as running:
        data = access_request("alice", "wrong").RequestPacket()
        for _ in range(5):
            with Gateway() as gateway:
                await gateway.exchange(data, running.port)
        assert len(running.cluster.asked) == 1


async def test_a_replay_is_not_decided_again_after_its_answer_is_forgotten(tmp_path: Path, monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr("frontends.radius.answered.ANSWERS_MAX", 3)
    async with serving(tmp_path, client('on_unavailable = "reject"')) as running:
        packets = [access_request("alice", "wrong") for _ in range(5)]
        with Gateway() as gateway:
            for packet in (*packets, packets[0]):
                assert (await gateway.ask(packet, running.port)).code == REJECT
        assert running.server.load().used_ratios["answers"] == 1
        assert len(running.cluster.asked) == 5


def test_answers_are_kept_for_minutes_and_marks_for_an_hour() -> None:
    answered, (first, second) = Answered(), (sha256(each).digest() for each in (b"1", b"2"))
    answered.keep(first, b"answer", 0.0)
    assert [answered.answer_to(first, at_s) for at_s in (119, 121)] == [b"answer", None]
    assert [answered.has_seen(first, at_s) for at_s in (3599, 3661)] == [True, False]
    assert not answered.has_seen(second, 0.0)
    assert answered.used_ratios(121)["answers"] == 0 < answered.used_ratios(121)["replays"]
    assert answered.used_ratios(3661)["replays"] == 0


async def test_unknown_clients_and_wrong_secrets_are_logged_once(tmp_path: Path) -> None:
    elsewhere = client().replace("127.0.0.1", "192.0.2.0/24")
    async with serving(tmp_path, elsewhere) as running:
        with Gateway() as gateway:
            for _ in range(50):
                await gateway.send(access_request("alice", "x").RequestPacket(), running.port)
            while not lines(running, "discarded"):
                await gateway.pause()
    assert [line["why"] for line in lines(running, "discarded")] == ["no client has this address"]
    async with serving(tmp_path, client()) as running:
        with Gateway() as gateway:
            packet = access_request("alice", "x", secret="another secret of enough bytes")
            await gateway.send(packet.RequestPacket(), running.port)
            while not lines(running, "discarded"):
                await gateway.pause()
    assert [line["client"] for line in lines(running, "discarded")] == ["vpn"]


async def test_text_that_nobody_can_type_is_rejected(tmp_path: Path) -> None:
    """Some gateways accept people if they get no answer. With another shared secret, a password has such bytes."""
    async with serving(tmp_path, client()) as running:
        for kind, value in ((1, b"\x81"), (2, b"755224\x81"), (2, b"755224\x01x"), (2, b"\x07")):
            packet = access_request("alice", "755224")
            packet[kind] = [packet.PwCrypt(value) if kind == 2 else value]
            with Gateway() as gateway:
                assert (await gateway.ask(packet, running.port)).code == REJECT
        assert running.cluster.asked == []
        assert [line["because"] for line in lines(running, "answered")] == ["malformed"] * 4


async def test_a_server_that_the_cluster_refuses_can_reject_everybody(tmp_path: Path) -> None:
    """For example because its certificate has expired."""
    cluster = FakeCluster(fails=NotAllowed("its certificate was revoked"))
    async with serving(tmp_path, client('on_unavailable = "reject"'), cluster) as running:
        with Gateway() as gateway:
            assert (await gateway.sign_in(running.port, "alice", "755224")).code == REJECT


async def test_status_server_is_answered_where_an_access_request_would_be(tmp_path: Path) -> None:
    """Without an answer, the gateway uses another server (RFC 5997)."""
    async with serving(tmp_path, client('on_unavailable = "reject"'), FakeCluster(fails=UNAVAILABLE)) as running:
        with Gateway() as gateway:
            assert (await gateway.ask(status_request(), running.port)).code == ACCEPT
    async with serving(tmp_path, client()) as running:
        with Gateway() as gateway:
            running.cluster.fails = UNAVAILABLE
            await gateway.send(status_request().RequestPacket(), running.port)
            await gateway.pause()
            running.cluster.fails = None
            packet = status_request()
            assert (await gateway.ask(packet, running.port)).code == ACCEPT, "the one before had an answer"


def status_request() -> AuthPacket:
    return AuthPacket(
        StatusServer, secret=SECRET.encode(), authenticator=secrets.token_bytes(16), message_authenticator=True
    )


async def test_the_smallest_network_decides_which_client_it_is(tmp_path: Path) -> None:
    everybody = client('password = "ignored"').replace("127.0.0.1", "127.0.0.0/8").replace("vpn", "everybody")
    async with serving(tmp_path, everybody + client()) as running:
        with Gateway() as gateway:
            answer = await gateway.sign_in(running.port, "alice", "wrong")
            assert (answer.code, answer.get(STATE)) == (REJECT, None)
