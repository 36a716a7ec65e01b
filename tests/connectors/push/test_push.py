"""Push messages: they say nothing, go only where they should, and addresses that are gone are reported."""

import asyncio
import time
from collections.abc import AsyncIterator, Collection
from pathlib import Path
from typing import Any

import pytest
import structlog

from connectors.errors import ConfigurationError
from connectors.outgoing import HttpClientSettings
from connectors.push import messages as messages_module
from connectors.push.configuration import load_configuration
from connectors.push.keys import PushKey
from connectors.push.messages import Fate, Messages
from connectors.push.options import Options
from connectors.push.running import Waker
from tests.support.peers import faulty_peer
from tests.support.push.push_service import CONTACT, Phone, PushService, push_service
from watchword.v1.errands_pb2 import Errand, PushAddress
from watchword.v1.people_pb2 import Connector, HeldLease
from watchword.v1.phones_pb2 import Routes

LEASE = HeldLease(name="push", epoch=1)


class Cluster:
    """Keeps what the connector stores."""

    def __init__(self) -> None:
        self.connector: Connector | None = None
        self.gone: list[str] = []

    async def get_connector(self, _name: str) -> Connector | None:
        return self.connector

    async def put_connector(self, lease: HeldLease, memory: bytes) -> None:
        self.connector = Connector(name=lease.name, memory=memory)

    async def report_gone(self, _lease: HeldLease, _job: Errand, gone: Collection[str]) -> None:
        self.gone.extend(gone)


class Pushing:
    """A connector, and the push service that it reaches."""

    def __init__(self, service: PushService, messages: Messages) -> None:
        self.service, self.messages, self.phone = service, messages, Phone()
        self.cluster: Any = Cluster()
        self.waker = Waker(self.cluster, messages, structlog.get_logger())

    async def wake(self, *addresses: PushAddress) -> None:
        async def report(*_: object) -> Any:
            raise AssertionError("a message decides nothing")

        until_ms = time.time_ns() // 1_000_000 + 60_000
        await self.waker.carry_out(Errand(challenge_id="c", until_ms=until_ms, push=addresses), report)

    def at(self, path: str) -> PushAddress:
        return self.phone.address(f"{self.service.origin}{path}")


@pytest.fixture
async def pushing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Pushing]:
    monkeypatch.setattr(messages_module, "PAUSES_S", (0.0, 0.0))
    async with push_service(tmp_path) as (service, tls):
        messages = Messages(Options(profile="", contact=CONTACT), HttpClientSettings("none", tls))
        yield Pushing(service, messages)
        await messages.close()


async def test_a_message_says_nothing_and_proves_its_sender(pushing: Pushing) -> None:
    await pushing.wake(pushing.at("/to/one"), pushing.at("/to/two"))
    for headers, body in pushing.service.messages:  # the service has checked the sender's signature
        assert pushing.phone.read(body) == b"{}"
        assert (headers["urgency"], headers["content-encoding"]) == ("high", "aes128gcm")
        assert 50 <= int(headers["ttl"]) <= 60, "a phone that is found later has nothing to answer"
    assert len(pushing.service.messages) == 2
    assert [route.error for route in pushing.messages.routes()] == [""]


async def test_addresses_that_are_gone_are_reported(pushing: Pushing) -> None:
    pushing.service.answers = [410]
    unencrypted = pushing.phone.address(f"http{pushing.service.origin.removeprefix('https')}/to/two")
    no_key = PushAddress(address=f"{pushing.service.origin}/to/three", p256dh=b"\4" + bytes(64), auth=bytes(16))
    await pushing.wake(pushing.at("/to/one"), unencrypted, no_key)
    assert pushing.cluster.gone == [f"{pushing.service.origin}/to/one", unencrypted.address, no_key.address]
    assert len(pushing.service.messages) == 1, "nothing was sent to the others"


async def test_a_message_is_tried_again_and_never_redirected(pushing: Pushing) -> None:
    pushing.service.answers = [503]
    await pushing.wake(pushing.at("/to/one"))
    assert len(pushing.service.messages) == 2
    pushing.service.answers = [307, 403]
    await pushing.wake(pushing.at("/to/one"))
    assert len(pushing.service.messages) == 3, "the address comes from a phone"
    assert [route.error for route in pushing.messages.routes()] == ["HTTP 307"], "operators see it"
    assert not pushing.cluster.gone


async def test_all_connectors_have_the_key_of_the_first(pushing: Pushing) -> None:
    """Phones got their push addresses for this key."""
    cluster = pushing.cluster
    first, second = (Waker(cluster, pushing.messages, structlog.get_logger()) for _ in range(2))
    await first.prepare(LEASE)
    await second.prepare(LEASE)
    stored = Routes.FromString(cluster.connector.memory)
    assert stored.push_key == first.told().push_key == second.told().push_key


def test_each_push_service_gets_the_same_token_for_hours() -> None:
    key = PushKey.new()
    first = key.authorization("https://web.push.apple.com/one", CONTACT, 1_000)
    assert key.authorization("https://fcm.googleapis.com/one", CONTACT, 1_000) != first
    assert key.authorization("https://web.push.apple.com/two", CONTACT, 1_000 + 3_600) == first
    assert key.authorization("https://web.push.apple.com/one", CONTACT, 1_000 + 11 * 3_600) != first, "it expires soon"


async def test_a_silent_push_service_does_not_hold_up_another(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(messages_module, "PAUSES_S", ())
    key, phone = PushKey.new(), Phone()
    async with push_service(tmp_path) as (service, tls):
        with faulty_peer("silent") as peer:
            messages = Messages(Options(profile="", contact=CONTACT, at_once=1), HttpClientSettings("none", tls, 600))
            stuck = asyncio.ensure_future(messages.send(key, phone.address(f"https://127.0.0.1:{peer.port}/"), 60))
            other = messages.send(key, phone.address(f"{service.origin}/to/one"), 60)
            assert await asyncio.wait_for(asyncio.ensure_future(other), 60) is Fate.SENT
            assert not stuck.done()
        assert await stuck is Fate.FAILED
        await messages.close()


def test_a_contact_is_needed(tmp_path: Path) -> None:
    file = tmp_path / "push.toml"
    file.write_text('profile = "client.toml"\ncontact = "it@example.org"\n')
    with pytest.raises(ConfigurationError, match="contact"):
        load_configuration(file)
    file.write_text(f'profile = "client.toml"\ncontact = "{CONTACT}"\n')
    assert load_configuration(file).options.contact == CONTACT
