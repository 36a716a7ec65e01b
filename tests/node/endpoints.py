"""Real links between nodes on loopback, which record what they receive."""

import asyncio
import contextlib
import io
import json
import socket
from collections.abc import AsyncIterator, Callable
from random import Random

import pytest

from cluster.node.certificates.tls_files import node_of_certificate
from cluster.node.logs import make_logger
from cluster.raft.handshake import Introduction
from cluster.raft.links import Links, LinkSettings, PeerAddress
from tests.node.credentials import TestCluster
from watchword.lookups import lookups

CLUSTER = TestCluster.make("c" * 32)
MEMBERS = ["1" * 32, "2" * 32, "3" * 32]


def listening_socket() -> socket.socket:
    listening = socket.create_server(("127.0.0.1", 0))
    listening.setblocking(False)
    return listening


class Endpoint:
    """A node's links, with what they reported."""

    def __init__(self, member_id: str, cluster: TestCluster = CLUSTER, **changed: object) -> None:
        settings = LinkSettings(**{"handshake_timeout_s": 2.0, "retry_late_s": 0.2, "retry_soon_s": 0.1, **changed})  # type: ignore[arg-type]
        self.member_id = member_id
        self.cluster = cluster
        self.received: list[tuple[str, bytes]] = []
        self.states: list[tuple[str, str]] = []
        self.log = io.StringIO()
        self.incarnation = (1, "e" * 32)
        self.credential = cluster.node(member_id)
        self.settings = settings
        self.place: tuple[str, int] = ("", 0)  # where it says that it is reached
        self.session = ""
        self.removed: set[str] = set()
        self.elsewhere = 0
        self.gone: list[str] = []
        self.told: list[str] = []
        self.socket = listening_socket()
        self.address = PeerAddress("127.0.0.1", self.socket.getsockname()[1])
        self.changed = asyncio.Event()

    def start(self) -> None:
        server_tls, client_tls = self.cluster.contexts(self.credential)
        self.links = Links(
            own=Introduction(self.cluster.cluster_id, *self.incarnation, self.member_id, *self.place, self.session),
            identify=node_of_certificate,
            server_tls=server_tls,
            client_tls=client_tls,
            resolve=lookups.resolve,
            receive=lambda member, frame: self.note(self.received, (member, frame)),
            connected=lambda member: self.note(self.states, ("connected", member)),
            disconnected=lambda member: self.note(self.states, ("disconnected", member)),
            random=Random(1),
            log=make_logger(self.log, "info"),
            settings=self.settings,
            was_removed=self.removed.__contains__,
            gone=self.gone.append,
            told_of_removal=self.told.append,
            told_of_another=self.told_of_another,
        )
        self.links.listen(self.socket)

    def told_of_another(self) -> None:
        self.elsewhere += 1

    def note(self, into: list[tuple[str, bytes]] | list[tuple[str, str]], what: tuple[str, bytes | str]) -> None:
        into.append(what)  # type: ignore[arg-type]
        self.changed.set()

    def logged(self, event: str) -> list[dict[str, str]]:
        lines = [json.loads(line) for line in self.log.getvalue().splitlines()]
        return [line for line in lines if line["event"] == event]


async def until(condition: Callable[[], bool], within_s: float = 10.0) -> None:
    async with asyncio.timeout(within_s):
        while not condition():  # noqa: ASYNC110 - the conditions are of several objects
            await asyncio.sleep(0.005)


@pytest.fixture
async def start() -> AsyncIterator[Callable[..., None]]:
    started: list[Endpoint] = []

    def begin(*endpoints: Endpoint) -> None:
        for endpoint in endpoints:
            endpoint.start()
            started.append(endpoint)
        for endpoint in endpoints:
            endpoint.links.set_peers({e.member_id: e.address for e in endpoints if e is not endpoint})

    yield begin
    for endpoint in started:
        await endpoint.links.close()


def pair(**second: object) -> tuple[Endpoint, Endpoint]:
    one, two = Endpoint(MEMBERS[0]), Endpoint(MEMBERS[1])
    for name, value in second.items():
        setattr(two, name, value)
    return one, two


async def end(writer: asyncio.StreamWriter) -> None:
    writer.close()
    with contextlib.suppress(OSError):
        await writer.wait_closed()
