"""Lets a client whose only endpoint is a DNS name of several nodes fail over between them.

gRPC stays with one of a name's addresses for as long as the connection lasts, even if that node has lost its quorum. So
each address becomes a further endpoint, `NAME:PORT at ADDRESS`, whose certificate must still have the name.

A node without a quorum keeps a call waiting for an election. So a new client first finds an address with a quorum.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from typing import Final

from watchword.lookups import host_of, is_address, lookups
from watchword.profile import ENDPOINTS_MAX

AGAIN_S: Final = 10.0  # the least time between two lookups
FIRST_LOOKUP_S: Final = 0.3  # after this, a new client begins with the name alone
_AT: Final = " at "


def split_endpoint(endpoint: str) -> tuple[str, str]:
    """Return HOST:PORT, and the IP address to connect to instead of the host (empty if there is none)."""
    host_and_port, _, address = endpoint.partition(_AT)
    return host_and_port, address


def target_of(endpoint: str, known: Sequence[str] = ()) -> tuple[str, str]:
    """Return gRPC's target, and the name to verify in the certificate (empty if that is the target).

    `known` has the IP addresses to use instead of DNS.
    """
    named, address = split_endpoint(endpoint)
    addresses = (address,) if address else known
    port = named.rpartition(":")[2]
    if not addresses:
        return endpoint, ""
    if all(":" not in each for each in addresses):
        return "ipv4:" + ",".join(f"{each}:{port}" for each in addresses), named
    ipv6_addresses = [each if ":" in each else f"::ffff:{each}" for each in addresses]
    return "ipv6:" + ",".join(f"[{each}]:{port}" for each in ipv6_addresses), named


def name_in(endpoint: str) -> str:
    """The DNS name that a connection to this endpoint needs; empty if it has an IP address."""
    return "" if _AT in endpoint or is_address(host_of(endpoint)) else host_of(endpoint)


class SharedName:
    """Looks up the name in the background, and passes all endpoints to `use`. `listed` are those of the profile.

    If the name has several addresses, `choose_first` runs once before the first call.
    """

    def __init__(
        self,
        listed: tuple[str, ...],
        use: Callable[[tuple[str, ...]], None],
        choose_first: Callable[[], Awaitable[None]],
    ) -> None:
        self.listed = listed
        self._use = use
        self._choose_first = choose_first
        self._has_several_addresses = False
        self._start_task: asyncio.Task[None] | None = None
        self._lookup_task: asyncio.Task[None] | None = None
        self._next_s = 0.0

    async def wait_for_start(self, timeout_s: float) -> None:
        """Wait until the endpoint for the first calls is chosen. Later calls don't wait."""
        if self._start_task is None and len(self.listed) == 1 and name_in(self.listed[0]):
            self._start_task = asyncio.get_running_loop().create_task(self._start())
        if self._start_task is not None and not self._start_task.done():
            await asyncio.wait({self._start_task}, timeout=timeout_s)

    async def _start(self) -> None:
        self.look_up()
        if self._lookup_task is not None:
            await asyncio.wait({self._lookup_task}, timeout=FIRST_LOOKUP_S)
        if self._has_several_addresses:
            await self._choose_first()

    def look_up(self) -> None:
        """Start a lookup if one is due. Call it in the event loop, before the first connection and after failures."""
        if len(self.listed) > 1:
            for name in filter(None, map(name_in, self.listed)):
                lookups.begin(name, AGAIN_S)  # DNS may have failed by the time that the other nodes are needed
            return
        if time.monotonic() < self._next_s or (self._lookup_task and not self._lookup_task.done()):
            return
        self._next_s = time.monotonic() + AGAIN_S
        if name := name_in(self.listed[0]):
            self._lookup_task = asyncio.get_running_loop().create_task(
                self._use_addresses(self.listed[0], lookups.begin(name))
            )

    async def close(self) -> None:
        self._next_s = float("inf")
        for task in (self._start_task, self._lookup_task):
            if task is not None and task.cancel():
                await asyncio.wait({task})

    async def _use_addresses(self, endpoint: str, lookup: Future[None]) -> None:
        await asyncio.wrap_future(lookup)
        resolved = lookups.recall(host_of(endpoint))
        # An IPv4 and an IPv6 address are usually one machine, so only the preferred kind counts.
        addresses = sorted(each for each in resolved if (":" in each) == (":" in resolved[0]))[: ENDPOINTS_MAX - 1]
        further = [f"{endpoint}{_AT}{address}" for address in addresses] if len(addresses) > 1 else []
        if self.listed == (endpoint,):
            self._has_several_addresses = bool(further)
            self._use((endpoint, *further))
