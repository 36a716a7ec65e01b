"""Looks up host names, and remembers their addresses for the times when DNS fails. Not part of the client's API.

Every connection asks the system's resolver, so a changed record takes effect as usual. If the resolver fails or takes
longer than WAIT_S, the last good addresses are used, and the lookup goes on. Each name has at most one lookup, in a
daemon thread of its own. So hanging lookups fill no thread pool, and the process doesn't wait for them when it exits.

An old address may belong to another machine by now. TLS notices that, since it checks the name. Without TLS, an address
is used for a day at most, not after "no such name", and never if it came from a file.
"""

import asyncio
import json
import math
import os
import socket
import threading
import time
from collections.abc import Callable, Container
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Final

WAIT_S: Final = 0.2
WITHOUT_TLS_S: Final = 86_400.0
ADDRESSES_FILE: Final = "addresses.json"
FILE_BYTES_MAX: Final = 64 * 1024
NO_ANSWER: Final = "DNS gives no answer for"
NO_SUCH_NAME: Final = "DNS does not know"
DNS_ADVICE: Final = "check that name, and the name servers in /etc/resolv.conf"
_TIMER_S: Final = 0.02  # an event loop's timer may end this much too early
_UNKNOWN_NAME: Final = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))


def is_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def host_of(endpoint: str) -> str:
    """The name or IP address in HOST:PORT."""
    return endpoint.rpartition(":")[0].strip("[]")


@dataclass(slots=True)
class _Host:
    """What is known about a name. Times are monotonic seconds."""

    addresses: tuple[str, ...] = ()
    without_tls_until: float = -math.inf
    lookup: Future[None] | None = None  # the latest one
    began: float = -math.inf
    failure: str = ""  # of the latest lookup that has ended


class Lookups:
    """The names that one process connects to. They come from its configuration, so there are few."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._hosts: dict[str, _Host] = {}

    async def resolve(self, host: str, timeout_s: float | None = None, *, has_tls: bool = True) -> tuple[str, ...]:
        """Return a host's addresses. `timeout_s` applies if none are remembered. Raises socket.gaierror."""
        if not (lookup := self.begin(host)).done():
            with suppress(TimeoutError):
                async with asyncio.timeout(self._wait_s(host) if self.recall(host, has_tls=has_tls) else timeout_s):
                    await asyncio.wrap_future(lookup)
        return self._recall_or_raise(host, has_tls=has_tls)

    def resolve_blocking(self, host: str) -> tuple[str, ...]:
        """Like `resolve`, outside of an event loop."""
        wait([self.begin(host)], self._wait_s(host) if self.recall(host) else None)
        return self._recall_or_raise(host, has_tls=True)

    def begin(self, host: str, again_s: float = 0.0) -> Future[None]:
        """Start a lookup, unless one is running or has begun within `again_s`. Returns the latest one."""
        entry = self._entry_for(host)
        if entry.lookup is not None and not (entry.lookup.done() and self._monotonic() - entry.began >= again_s):
            return entry.lookup
        lookup = Future[None]()
        lookup.set_running_or_notify_cancel()  # so that a caller who gives up doesn't cancel it
        now = self._monotonic()
        entry.lookup = lookup
        entry.began = now
        if is_address(host):
            entry.addresses = (host,)
            entry.without_tls_until = math.inf
            lookup.set_result(None)
            return lookup
        try:
            threading.Thread(
                target=self._query_resolver, args=(host, entry, lookup), name="lookup", daemon=True
            ).start()
        except RuntimeError:  # Python starts no thread once the main one has ended
            lookup.set_result(None)
        return lookup

    def recall(self, host: str, *, has_tls: bool = True) -> tuple[str, ...]:
        """The last good addresses, if they may still be used."""
        entry = self._entry_for(host)
        return entry.addresses if has_tls or self._monotonic() < entry.without_tls_until else ()

    def failure(self, host: str) -> str:
        """Why the latest lookup has failed, or why there is no address yet. Empty if DNS has answered."""
        entry = self._entry_for(host)
        failure = entry.failure
        if not failure and not entry.addresses and self._is_overdue(host):
            failure = NO_ANSWER
        return f"{failure} {host}" if failure else ""

    def names(self) -> list[str]:
        """The names whose addresses are known."""
        return [each for each in sorted(self._hosts) if self.recall(each) and not is_address(each)]

    def export(self, hosts: Container[str] | None = None) -> bytes:
        """The contents of a file for `load`, by default with all names."""
        names = [each for each in self.names() if hosts is None or each in hosts]
        return json.dumps({each: sorted(self.recall(each)) for each in names}).encode()

    def load(self, directory: Path) -> None:
        """Take the addresses in the directory's file for names that have none yet. An unusable file is ignored."""
        with suppress(OSError, ValueError, TypeError, AttributeError, RecursionError):
            with open(directory / ADDRESSES_FILE, "rb", opener=_open_without_waiting) as file:
                stored = json.loads(file.read(FILE_BYTES_MAX))
            for host, addresses in stored.items():
                if not self.recall(host):
                    self._entry_for(host).addresses = tuple(str(ip_address(str(address))) for address in addresses)

    def forget_threads(self) -> None:
        """Forget the running lookups after a fork, because the child has none of its parent's threads."""
        for entry in self._hosts.values():
            entry.lookup = None

    def _entry_for(self, host: str) -> _Host:
        return self._hosts.get(host) or self._hosts.setdefault(host, _Host())

    def _wait_s(self, host: str) -> float:
        return max(0.0, self._entry_for(host).began + WAIT_S - self._monotonic())

    def _is_overdue(self, host: str) -> bool:
        lookup = self._entry_for(host).lookup
        return lookup is not None and not lookup.done() and self._wait_s(host) < _TIMER_S

    def _recall_or_raise(self, host: str, *, has_tls: bool) -> tuple[str, ...]:
        if addresses := self.recall(host, has_tls=has_tls):
            return addresses
        raise socket.gaierror(socket.EAI_FAIL, self.failure(host) or f"{NO_ANSWER} {host}")

    def _query_resolver(self, host: str, entry: _Host, lookup: Future[None]) -> None:
        try:
            address_infos = socket.getaddrinfo(host, None, socket.AF_UNSPEC, socket.SOCK_STREAM)
        except (OSError, ValueError) as error:
            if isinstance(error, OSError) and error.errno not in _UNKNOWN_NAME:
                entry.failure = NO_ANSWER
            else:
                entry.failure = NO_SUCH_NAME
                entry.without_tls_until = -math.inf
        else:
            entry.addresses = tuple(dict.fromkeys(str(address[0]) for *_, address in address_infos))
            entry.failure = ""
            entry.without_tls_until = self._monotonic() + WITHOUT_TLS_S
        finally:
            lookup.set_result(None)


def _open_without_waiting(path: str, flags: int) -> int:
    """Open a file safely as root, even if the node's user has replaced it with a pipe or a link."""
    return os.open(path, flags | os.O_NONBLOCK | os.O_NOFOLLOW)


# This is global, like the resolver that it stands in for.
lookups: Final = Lookups()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lookups.forget_threads)
