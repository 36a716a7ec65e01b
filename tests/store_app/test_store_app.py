"""A phone with privacyIDEA Authenticator at three real nodes, through the pages of `[app]` in this process."""

import asyncio
import os
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.store_app.phone import Phone, Refused
from tests.support.end_to_end.clients import ensure_client
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster
from tests.support.web.in_process import BASE, web
from watchword.challenge import Challenge
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import settings_pb2
from watchword.v1.administration_pb2 import ROLE_RELAY

__all__ = ["start"]
pytestmark = pytest.mark.timeout(180)


class Place:
    """A cluster, and for each of its nodes a server of the app that knows this node only."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster, self.directory = cluster, directory
        self.http: dict[int, httpx.AsyncClient] = {}
        self.relays: list[InternalClient] = []

    async def prepare(self) -> None:
        async with self.cluster.client() as client:
            await client.set_settings(settings_pb2.Settings(passkey_domain="example.org", app_address=BASE))
            endpoints = self.cluster.profile.endpoints
            profile = load_profile(await ensure_client(client, endpoints, self.directory, "app", [ROLE_RELAY]))
        for number, endpoint in enumerate(profile.endpoints, 1):
            relay: Any = InternalClient(profile.at(endpoint), timeout_s=20)
            self.relays.append(relay)
            site = web(self.directory, "[app]\nstore_app = true\n", relay)
            self.http[number] = httpx.AsyncClient(transport=httpx.ASGITransport(site.client.app))

    async def close(self) -> None:
        for each in (*self.http.values(), *self.relays):
            await each.__aexit__(None, None, None)

    async def phone(self, user: str) -> Phone:
        async with self.cluster.client() as client:
            phone = Phone((await client.issue_activation(user)).store_app_uri, self.http[1])
        await phone.enrol()
        return phone

    async def begin(self, user: str = "anna") -> Challenge:
        async with self.cluster.client() as client:
            return await client.begin(user, os.urandom(16), method="APP", shows_number=True, application="VPN")

    async def decision(self, begun: Challenge) -> str:
        async with self.cluster.client() as client:
            return (await client.await_(begun.challenge_id, timeout_s=10)).decision


async def test_a_phone_with_the_app_of_a_store(start: Callable[..., Cluster], tmp_path: Path) -> None:
    place = Place(start(), tmp_path)
    try:
        await place.prepare()
        async with place.cluster.client() as client:
            await client.add_user("anna")
            await client.add_user("ben")
        phone = await place.phone("anna")
        await answers(place, phone)
        await refusals(place, phone)
        await a_leader_that_is_killed(place, phone)
    finally:
        await place.close()


async def answers(place: Place, phone: Phone) -> None:
    begun = await place.begin()
    (challenge,) = await phone.ask()
    assert challenge["question"] == "anna · VPN"
    assert await phone.approve(challenge, begun.number)
    assert await place.decision(begun) == "ACCEPT"
    assert await phone.approve(challenge, begun.number), "the app sends an answer again that got lost"
    assert not await phone.ask()

    begun = await place.begin()
    (challenge,) = await phone.ask()
    assert await phone.decline(challenge, "cancelled")
    assert await place.decision(begun) == "REJECT"


async def refusals(place: Place, phone: Phone) -> None:
    """Each of these would let somebody in who has no right to."""
    again = Phone(phone.uri, place.http[1])
    with pytest.raises(Refused, match="invalid or has expired"):
        await again.enrol()
    with pytest.raises(Refused, match="clock"):
        await phone.ask(clock=timedelta(minutes=2))
    begun = await place.begin()
    (challenge,) = await phone.ask()
    other = await place.phone("ben")
    assert not await other.approve(challenge, begun.number), "it is anna's"
    other.serial = phone.serial
    assert not await other.approve(challenge, begun.number), "another phone has signed it"
    assert not await other.decline(challenge)
    with pytest.raises(Refused, match="signature"):
        await other.ask()
    wrong = next(each for each in challenge["require_presence"].split(",") if each != begun.number)
    assert not await phone.approve(challenge, wrong)
    assert not await phone.approve(challenge, begun.number), "a wrong number ends the sign-in"
    assert await place.decision(begun) == "REJECT"


async def a_leader_that_is_killed(place: Place, phone: Phone) -> None:
    """Between the question, at one node, and the answer, at another."""
    leader = await place.cluster.leader()
    first, second = [number for number in (1, 2, 3) if number != leader]
    begun = await place.begin()
    phone.http = place.http[first]
    (challenge,) = await phone.ask()
    await asyncio.to_thread(place.cluster.kill, leader)
    phone.http = place.http[second]
    assert await phone.approve(challenge, begun.number)
    assert await place.decision(begun) == "ACCEPT"
