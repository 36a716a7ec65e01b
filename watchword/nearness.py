"""Finds the nodes at the nearest location, so that calls go there, and return there after a failure.

While a client is in use, it asks each node for its status every few seconds, and measures the round trip. In a cluster
without locations it only asks one node now and then whether there are any, and prefers none.

Front ends also look for the leader, which answers a sign-in one round trip sooner than a follower. They don't prefer it
if it is at a distant location, or if PINs are required, because it would then have to hash all of them.
"""

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from contextvars import Context
from typing import Final

from watchword.v1.cluster_pb2 import NODE_ROLE_LEADER, GetStatusResponse

FIRST_S: Final = 2.0  # a program that ends sooner measures nothing
AGAIN_S: Final = 5.0
WITHOUT_LOCATIONS_S: Final = 20.0
IDLE_S: Final = 900.0  # after so long without a call, the next call starts the measurements again
SAMPLES: Final = 6  # a node's round trip is the least of these, since load only ever adds to it
ALIKE_S: Final = 0.002  # locations whose round trips differ by less are equally near


def nearest(serving: Mapping[int, tuple[str, float]]) -> list[int]:
    """The endpoints at the nearest locations. `serving` has the location and the round trip of each."""
    least_s = min((round_trip_s for _, round_trip_s in serving.values()), default=0.0)
    locations = {location for location, round_trip_s in serving.values() if round_trip_s <= least_s + ALIKE_S}
    return [endpoint for endpoint, (location, _) in serving.items() if location in locations]


def _leads(status: GetStatusResponse) -> bool:
    return status.node.serving and status.node.role == NODE_ROLE_LEADER


async def _answer_nothing(_endpoint: int) -> None:
    return None


class Nearness:
    """Shared by a client, its copies and its streams. Without arguments, it prefers no endpoint.

    Endpoints are indexes. `ask` returns the status at one, or None if it is silent.
    """

    def __init__(
        self,
        endpoints: int = 0,
        ask: Callable[[int], Awaitable[GetStatusResponse | None]] = _answer_nothing,
        first: int = 0,
        *,
        prefer_leader: bool = False,
    ) -> None:
        self._prefer_leader = prefer_leader
        self._ask = ask
        self._watching: asyncio.Task[None] | None = None
        self.start_over(endpoints, first)

    def start_over(self, endpoints: int, first: int) -> None:
        """Forget all measurements, since the list of endpoints has changed."""
        if self._watching is not None:
            self._watching.cancel()
        self.leader: int | None = None  # if it is set, calls try it before the endpoint that `choose` returns
        self._round_trips = [deque[float](maxlen=SAMPLES) for _ in range(endpoints)]
        self._near: list[int] = []
        self._spread = first  # random, so that the clients of a location use all of its nodes
        self._used = first
        self._used_at = 0.0
        self._may_watch = endpoints > 1

    def choose(self, usual: int) -> int:
        """The endpoint that a call should try first: `usual`, unless nearer nodes serve. Call it in the event loop."""
        if self._near and usual not in self._near:
            self._used = self._near[self._spread % len(self._near)]
        else:
            self._used = usual
        self._used_at = time.monotonic()
        if self._may_watch and (self._watching is None or self._watching.done()):
            self._watching = asyncio.get_running_loop().create_task(self._watch(), context=Context())  # in no trace
        return self._used

    def failed(self, endpoint: int) -> None:
        """Don't prefer this endpoint until it has reported again that it serves."""
        if endpoint in self._near:
            self._near.remove(endpoint)
        if endpoint == self.leader:
            self.leader = None

    async def close(self) -> None:
        self._may_watch = False
        if self._watching is not None and self._watching.cancel():
            await asyncio.wait({self._watching})

    async def _watch(self) -> None:
        await asyncio.sleep(FIRST_S)
        has_locations = False
        while time.monotonic() - self._used_at < IDLE_S:
            if has_locations or await self._must_ask_all():
                has_locations = await self._measure(had_locations=has_locations)
            await asyncio.sleep(AGAIN_S if has_locations or self._prefer_leader else WITHOUT_LOCATIONS_S)
        self._near = []
        self.leader = None

    async def _must_ask_all(self) -> bool:
        """Ask the node in use whether another choice may be better. If it is silent, only the others can tell."""
        status = await self._ask(self._used if self.leader is None else self.leader)
        if status is None or status.locations:
            return True
        wanted = self._wants_leader(status)
        return wanted if self.leader is None else not (wanted and _leads(status))

    def _wants_leader(self, status: GetStatusResponse) -> bool:
        """Whether calls should go to the leader."""
        return self._prefer_leader and status.HasField("pins_required") and not status.pins_required

    async def _measure(self, *, had_locations: bool) -> bool:
        """Ask all nodes, and return whether the cluster has locations."""
        answers = await asyncio.gather(*map(self._ask_and_time, range(len(self._round_trips))))
        statuses = {endpoint: status for endpoint, status in enumerate(answers) if status is not None}
        has_locations = any(status.locations for status in statuses.values()) if statuses else had_locations
        serving = {
            endpoint: (status.node.location, min(self._round_trips[endpoint]))
            for endpoint, status in statuses.items()
            if status.node.serving
        }
        self._near = nearest(serving) if has_locations else []
        leaders = [endpoint for endpoint, status in statuses.items() if self._wants_leader(status) and _leads(status)]
        self.leader = next((endpoint for endpoint in leaders if endpoint in self._near or not has_locations), None)
        return has_locations

    async def _ask_and_time(self, endpoint: int) -> GetStatusResponse | None:
        """Ask an endpoint for its status, and record the round trip."""
        if not self._round_trips[endpoint] and await self._ask(endpoint) is None:  # this one includes the handshake
            return None
        began = time.monotonic()
        status = await self._ask(endpoint)
        if status is not None:
            self._round_trips[endpoint].append(time.monotonic() - began)
        return status
