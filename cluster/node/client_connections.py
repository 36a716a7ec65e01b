"""Counts the connections on the client port, and warns before gRPC refuses new ones.

gRPC enforces the limit without telling the node, so the count comes from the kernel's table of TCP sockets. Like the
limit, it includes connections that have not finished their TLS handshake, and is separate for each listening address.
For a moment after a change of the certificate, it also includes those of the former server, which has its own limit.

A full node still serves its connected clients, so this never changes its health.
"""

import asyncio
import struct
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Final, NamedTuple

from structlog.typing import FilteringBoundLogger

from cluster.node.problems import Problems
from cluster.services import limits
from cluster.state.core.names import Address

CHECK_S: Final = 5.0
WARNING_PERCENT: Final = 80
# The warning ends only after the count has stayed below this for a while, so that it does not come and go.
ENDING_PERCENT: Final = 70
ENDING_S: Final = 60.0
TABLES: Final = Path("/proc/self/net")
_LISTENING: Final = b"0A"


class ConnectionCount(NamedTuple):
    """The connections to one listening address. `top_host` has the most of them; it is empty if there are none."""

    total: int
    top_host: str = ""
    from_top_host: int = 0


def count_connections(listening: Sequence[Address], tables: Path = TABLES) -> ConnectionCount:
    """Count the connections to the fullest of these addresses, which share a port. Blocks, and raises OSError."""
    own_hosts = {ip_address(address.host.partition("%")[0]) for address in listening}
    is_wildcard = any(host.is_unspecified for host in own_hosts)
    clients_by_listener: defaultdict[str, Counter[bytes]] = defaultdict(Counter)
    for local, clients in _clients_by_local_host(tables, listening[0].port).items():
        host = _decode_host(local)
        if is_wildcard:
            clients_by_listener["*"].update(clients)
        elif host in own_hosts:  # another node of this machine may have the same port
            clients_by_listener[str(host)].update(clients)
    if not clients_by_listener:
        return ConnectionCount(0)
    fullest = max(clients_by_listener.values(), key=Counter.total)
    top_host, from_top_host = fullest.most_common(1)[0]
    return ConnectionCount(fullest.total(), str(_decode_host(top_host)), from_top_host)


def _clients_by_local_host(tables: Path, port: int) -> dict[bytes, Counter[bytes]]:
    """Count the accepted connections on a port by their local and remote hosts, in the kernel's notation."""
    port_suffix = b":%04X" % port
    clients: defaultdict[bytes, Counter[bytes]] = defaultdict(Counter)
    for row in _rows(tables):
        if port_suffix not in row:
            continue
        _, local, remote, state, _, _, _, _, _, inode, *_ = row.split()
        is_open_file = inode != b"0"  # otherwise it is not accepted yet, or closed already
        if local.endswith(port_suffix) and state != _LISTENING and is_open_file:
            clients[local.removesuffix(port_suffix)][remote.partition(b":")[0]] += 1
    return clients


def _rows(tables: Path) -> Iterator[bytes]:
    with (tables / "tcp").open("rb") as table:
        yield from table
    if (tables / "tcp6").exists():  # a kernel may lack IPv6
        with (tables / "tcp6").open("rb") as table:
            yield from table


def _decode_host(digits: bytes) -> IPv4Address | IPv6Address:
    """Decode an IP address that the kernel has printed as 32-bit words in the machine's byte order."""
    words = [int(digits[start : start + 8], 16) for start in range(0, len(digits), 8)]
    host = ip_address(struct.pack(f"={len(words)}I", *words))
    if isinstance(host, IPv6Address) and host.ipv4_mapped is not None:
        return host.ipv4_mapped
    return host


class ConnectionWatch:
    """Reports the problem `connections_nearly_full`. `count` is the latest count, or None while that is unknown."""

    def __init__(self, limit: int, problems: Problems, log: FilteringBoundLogger) -> None:
        self.limit = limit
        self.count: int | None = None
        self._problems = problems
        self._log = log
        self._last_high_s: float | None = None  # None while there is no problem
        self._has_logged_full = False
        self._has_logged_failure = False

    async def run(self, listening: Sequence[Address], monotonic: Callable[[], float]) -> None:
        """Run until canceled."""
        while True:
            try:
                counted = await asyncio.to_thread(count_connections, listening)
            except OSError as error:
                self.on_failure(error)
            else:
                self.on_count(counted, monotonic())
            await asyncio.sleep(CHECK_S)

    def on_failure(self, error: OSError) -> None:
        """Note that the count is unknown. Without a count, a problem neither begins nor ends."""
        self.count = None
        if not self._has_logged_failure:
            self._has_logged_failure = True
            self._log.warning("connections_not_counted", reason=error.strerror)

    def on_count(self, counted: ConnectionCount, now_s: float) -> None:
        self.count = counted.total
        percent = 100 * counted.total / self.limit
        if percent >= WARNING_PERCENT:
            self._warn(counted)
            self._last_high_s = now_s
        elif self._last_high_s is None:
            return
        elif percent >= ENDING_PERCENT:
            self._last_high_s = now_s
        elif now_s - self._last_high_s >= ENDING_S:
            self._last_high_s = None
            self._has_logged_full = False
            self._problems.clear("connections_nearly_full")
            self._log.info("connections_normal", connections=counted.total, limit=self.limit)

    def _warn(self, counted: ConnectionCount) -> None:
        """Update the problem. While it lasts, the log gets one line for its beginning, and one for the limit."""
        way_out = f"restart the program at {counted.top_host} if it leaves connections open, or block that address"
        if self.limit < limits.CONNECTIONS_MAX:
            way_out += ", or restart the node with a higher limit of open files"
        self._problems.set(
            "connections_nearly_full",
            f"client connections have reached {counted.total:,}, and at {self.limit:,} this node refuses new clients;"
            f" {counted.from_top_host:,} came from one address: {way_out}; this warning ends after a minute below"
            f" {ENDING_PERCENT}% of the limit",
        )
        if self._last_high_s is None:
            self._log.warning("connections_nearly_full", connections=counted.total, limit=self.limit, way_out=way_out)
        if counted.total >= self.limit and not self._has_logged_full:
            self._has_logged_full = True
            self._log.error("connections_full", limit=self.limit, way_out=way_out)
