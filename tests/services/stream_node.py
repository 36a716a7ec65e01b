"""A node for tests that applies commands at once, with small limits on streams."""

import asyncio
from collections.abc import Callable
from typing import Any

from cluster.services.core.streams import StreamLimits
from cluster.services.sign_in.authentication import AuthenticationService
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import Services

IN_FLIGHT = 64
STREAM_LIMITS = StreamLimits(
    streams=8,
    streams_per_identity=4,
    in_flight=IN_FLIGHT,
    in_flight_node=100,
    in_flight_identity=75,
    write_s=2.0,
    roles_interval_s=0.05,
)


class NodeWithStreams(DirectNode):
    """A `DirectNode` with small limits on streams."""

    def __init__(self, stream_limits: StreamLimits = STREAM_LIMITS) -> None:
        super().__init__()
        gateway, sign_ins = self.proposals_and_sign_ins()
        self.authentication = AuthenticationService(gateway, sign_ins, self.passkeys(gateway), stream_limits)

    @property
    def streams(self) -> Any:
        return self.authentication.streams

    def services(self, *arguments: Any) -> Services:
        others = super().services(*arguments)
        return Services(self.authentication, others.administration, others.cluster)


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(20):
        while not condition():  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.005)


async def settled(node: NodeWithStreams) -> int:
    """Wait until the node has stopped reading, and return the number of requests under way."""
    before, same = -1, 0
    async with asyncio.timeout(20):
        while same < 8 or not before:  # a busy machine may not have begun to read
            await asyncio.sleep(0.005)
            same = same + 1 if node.streams.in_flight == before else 0
            before = node.streams.in_flight
    return before
