"""A node that records its events, and clients of the library for any certificate."""

import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from itertools import count
from pathlib import Path
from typing import Any

from grpc import aio

from cluster.services.roles import ALLOWED, FOR_ANY_CERTIFICATE
from cluster.state.clients.records import IssuingKey
from cluster.state.core.results import Event, Result
from tests.support.services.certificates import Leaf, client_uri
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.issuing import EC_KEY, ISSUING, NOW_MS, ROOT, key_pem, request_of
from tests.support.services.running_server import RunningServer, reason_of
from watchword import errors
from watchword.client import TIMEOUT_S_MAX
from watchword.failover import FailoverPolicy
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1 import site_pb2 as messages
from watchword.v1.site_pb2_grpc import SiteStub

CSR = request_of()


class RecordingNode(DirectNode):
    """Keeps the events of all commands."""

    def __init__(self, **first: Any) -> None:
        key = IssuingKey(ISSUING.key_pem, ISSUING.chain_pem, ROOT.chain_pem)
        super().__init__(first_state(issuing_key=key, created_ms=NOW_MS, **first))
        self.now_ms = time.time_ns() // 1_000_000  # front ends compare it with the real clock
        self.recorded: list[Event] = []

    async def propose(self, command: bytes, timeout_s: float, client: str = "") -> Result:
        result = await super().propose(command, timeout_s, client)
        self.recorded += result.events
        return result

    def submit(self, command: bytes, timeout_s: float, answer: Callable[[Any], None], client: str = "") -> None:
        def record(result: Any) -> None:
            self.recorded += result.events if isinstance(result, Result) else ()
            answer(result)

        super().submit(command, timeout_s, record, client)


def leaf_of(issued: messages.MachineCertificate) -> Leaf:
    return Leaf(key_pem(EC_KEY), issued.certificate_chain)


class Site:
    """A node, and clients of the library for any certificate."""

    def __init__(self, node: RecordingNode, server: RunningServer, folder: Path, stack: AsyncExitStack) -> None:
        self.node, self.server, self._folder, self._stack = node, server, folder, stack
        self._numbers = count()
        self.operator = self.client(server.authority.leaf(client_uri("operator")))

    def client(self, leaf: Leaf) -> InternalClient:
        number = next(self._numbers)
        ca, certificate, key = (self._folder / f"{number}.{name}" for name in ("ca", "crt", "key"))
        for path, data in ((ca, ROOT.chain_pem), (certificate, leaf.certificate_pem), (key, leaf.key_pem)):
            path.touch(0o600)
            path.write_bytes(data)
        # There is no other node to turn to, and on a busy machine, a further attempt would hash a PIN from the start.
        patient = FailoverPolicy(attempt_s_max=TIMEOUT_S_MAX)
        client = InternalClient(
            Profile((self.server.address,), ca, certificate, key), timeout_s=TIMEOUT_S_MAX, policy=patient
        )
        self._stack.push_async_callback(client.close)
        return client

    def stub(self, leaf: Leaf) -> SiteStub:
        return SiteStub(self.server.channel_of(leaf))

    async def machine(self, name: str, *services: str) -> Leaf:
        return leaf_of(await self.operator.add_machine(name, CSR, services))

    async def program(self, agent: Leaf, *services: str) -> InternalClient:
        return self.client(leaf_of(await self.client(agent).issue_certificate(services, CSR)))

    async def open_to(self, leaf: Leaf) -> set[str]:
        """The methods that the gate lets this certificate call, apart from those for any certificate."""
        channel, found = self.server.channel_of(leaf), set()
        for method in ALLOWED.keys() - FOR_ANY_CERTIFICATE:
            if await reason(channel.unary_unary(method)(b"", timeout=30)) not in ("NOT_ALLOWED", "CERTIFICATE_REVOKED"):
                found.add(method.removeprefix("/watchword.v1."))
        return found


async def reason(call: Awaitable[object]) -> str:
    try:
        await call
    except errors.WatchwordError as error:
        return error.reason
    except aio.AioRpcError as error:
        return reason_of(error)
    return "accepted"
