"""Accounting records are acknowledged and logged, or relayed to a real FreeRADIUS."""

import asyncio
import json
from pathlib import Path

import pytest

from tests.support.peers import faulty_peer
from tests.support.radius.asking import ACCEPT, PROXY_STATE, Gateway, accounting_request
from tests.support.radius.freeradius import FreeRadius, radclient
from tests.support.radius.in_process import FakeCluster, client, serving

RECORD = ("User-Name = anna", "Acct-Session-Id = anna-17")


def relayed_to(port: int, timeout_s: float = 10) -> str:
    return client() + f'[accounting]\nservers = ["127.0.0.1:{port}"]\nsecret = "file:secret"\ntimeout_s = {timeout_s}\n'


async def test_records_are_acknowledged_and_logged_without_names(tmp_path: Path) -> None:
    async with serving(tmp_path, client()) as running:
        for more in (["Acct-Status-Type = Start"], ["Acct-Status-Type = Stop", "Acct-Session-Time = 90"]):
            said = await asyncio.to_thread(radclient, running.port, "acct", *RECORD, *more)
            assert "Received Accounting-Response" in said
    start, stop = map(json.loads, running.log.getvalue().splitlines())
    assert [(each["status"], each["seconds"]) for each in (start, stop)] == [("start", 0), ("stop", 90)]
    assert start["session"] == stop["session"]
    assert "anna" not in running.log.getvalue()


async def test_only_a_record_with_the_right_secret_is_acknowledged(tmp_path: Path) -> None:
    right = accounting_request()
    right[PROXY_STATE] = [b"first", b"second"]
    async with serving(tmp_path, client()) as running:
        with Gateway() as gateway:
            for packet in (accounting_request("another secret"), right):
                await gateway.send(packet.RequestPacket(), running.port)
            data = await gateway.receive()
    reply = right.CreateReply(packet=data)
    assert right.VerifyReply(reply, data)
    assert reply[PROXY_STATE] == [b"first", b"second"]
    assert "wrong authenticator" in running.log.getvalue()


async def test_records_are_relayed(tmp_path: Path) -> None:
    free = FreeRadius(tmp_path, [1])
    try:
        async with serving(tmp_path, relayed_to(free.accounting)) as running:
            said = await asyncio.to_thread(radclient, running.port, "acct", *RECORD, "Acct-Status-Type = Start")
    finally:
        free.close()
    assert "Received Accounting-Response" in said
    assert 'Acct-Session-Id = "anna-17"' in free.records.read_text()


async def test_a_silent_accounting_server_leaves_room_for_sign_ins(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("frontends.radius.accounting.RELAYED_MAX", 1)
    monkeypatch.setattr("frontends.radius.server.IN_FLIGHT_MAX", 2)
    with faulty_peer("silent", "udp") as peer, Gateway() as gateway:
        async with serving(tmp_path, relayed_to(peer.port, 1), FakeCluster(codes={"755224"})) as running:
            while "too many accounting records" not in running.log.getvalue():
                await gateway.send(accounting_request().RequestPacket(), running.port)
                await gateway.pause()
            assert (await gateway.sign_in(running.port, "alice", "755224")).code == ACCEPT
    assert '"event": "accounting"' not in running.log.getvalue(), "a record that was not stored was acknowledged"
