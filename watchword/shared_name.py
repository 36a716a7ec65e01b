"""Lets a client whose only endpoint is a DNS name of several nodes fail over between them.

gRPC stays with one of a name's addresses for as long as the connection lasts, even if that node has lost its quorum. So
each address becomes a further endpoint, `NAME:PORT at ADDRESS`, whose certificate must still have the name.
"""

import asyncio
import socket
import time
from collections.abc import Callable
from ipaddress import ip_address
from typing import Final

from watchword.profile import ENDPOINTS_MAX

AGAIN_S: Final = 10.0  # the least time between two lookups
_AT: Final = " at "


def target_of(endpoint: str) -> tuple[str, str]:
    """Return the address to connect to, and the name to verify in its certificate (empty if that is the address)."""
    named, _, address = endpoint.partition(_AT)
    if not address:
        return endpoint, ""
    return f"{f'[{address}]' if ':' in address else address}:{named.rpartition(':')[2]}", named


def _is_address(host: str) -> bool:
    try:
        ip_address(host.strip("[]"))
    except ValueError:
        return False
    return True


class SharedName:
    """Looks up the name in the background, and passes all endpoints to `use`. `listed` are those of the profile."""

    def __init__(self, listed: tuple[str, ...], use: Callable[[tuple[str, ...]], None]) -> None:
        self.listed = listed
        self._use = use
        self._looking: asyncio.Task[None] | None = None
        self._next_s = 0.0

    def look_up(self) -> None:
        """Call it in the event loop, before the first connection and after each failure."""
        if len(self.listed) > 1 or time.monotonic() < self._next_s or (self._looking and not self._looking.done()):
            return
        self._next_s = time.monotonic() + AGAIN_S
        if not _is_address(self.listed[0].rpartition(":")[0]):
            self._looking = asyncio.get_running_loop().create_task(self._find(self.listed[0]))

    async def close(self) -> None:
        self._next_s = float("inf")
        if self._looking is not None and self._looking.cancel():
            await asyncio.wait({self._looking})

    async def _find(self, endpoint: str) -> None:
        host = endpoint.rpartition(":")[0]
        try:
            found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError):
            return  # the known addresses stay, and gRPC reports a name that doesn't resolve
        # An IPv4 and an IPv6 address are usually one machine, so only the preferred kind counts.
        addresses = sorted({str(each[4][0]) for each in found if each[0] == found[0][0]})[: ENDPOINTS_MAX - 1]
        if self.listed == (endpoint,):
            self._use((endpoint, *(f"{endpoint}{_AT}{each}" for each in addresses if len(addresses) > 1)))
