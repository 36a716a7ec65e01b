"""UDP sockets that respond from the IP address to which the request was sent.

A socket on 0.0.0.0 or :: receives for all addresses of the machine. If the kernel chose the source of a response, it
could choose another one of them, and the gateway would ignore the response.
"""

import asyncio
import socket
import struct
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from frontends.addresses import Address
from frontends.errors import ConfigurationError

RECEIVE_BYTES = 4 << 20
DATAGRAM_BYTES_MAX = 65_535
DATAGRAMS_AT_ONCE = 1_024  # enough to empty the socket, in which codes would wait behind new sign-ins
SO_TIMESTAMP = getattr(socket, "SO_TIMESTAMP", 29)
_TIME = struct.Struct("@ll")  # timeval: seconds, microseconds
_INFO_4 = struct.Struct("=i4s4s")  # in_pktinfo: interface, the local address, the packet's destination
_INFO_6 = struct.Struct("=16si")  # in6_pktinfo: the packet's destination, interface
_INFO_BYTES = socket.CMSG_SPACE(_INFO_6.size) + socket.CMSG_SPACE(_TIME.size)
_LINK_LOCAL = b"\xfe\x80"

Ancillary = tuple[tuple[int, int, bytes], ...]


@dataclass(frozen=True, slots=True)
class Sender:
    """Where a packet came from, and the socket and the local address that received it.

    `waited_s` is the time that the packet has spent in the socket's buffer.
    """

    via: socket.socket = field(repr=False)
    address: Any
    local: Ancillary = ()
    waited_s: float = field(default=0.0, compare=False)

    def answer(self, data: bytes) -> None:
        """Send a response. If the socket is closed or full, it is dropped, and the gateway retransmits."""
        with suppress(OSError):
            self.via.sendmsg([data], self.local, 0, self.address)


class Socket:
    """One listening address."""

    def __init__(self, listening: socket.socket, receive: Callable[[bytes, Sender], object]) -> None:
        self._socket = listening
        self._receive = receive
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(listening, self._read)

    @property
    def port(self) -> int:
        port: int = self._socket.getsockname()[1]
        return port

    def close(self) -> None:
        self._loop.remove_reader(self._socket)
        self._socket.close()

    def _read(self) -> None:
        for _ in range(DATAGRAMS_AT_ONCE):
            try:
                data, info, _flags, address = self._socket.recvmsg(DATAGRAM_BYTES_MAX, _INFO_BYTES)
            except OSError:  # nothing is left to read, or an earlier answer could not be delivered
                return
            self._receive(data, Sender(self._socket, address, ancillary_for_reply(info), _waited_s(info)))


def _waited_s(info: list[tuple[int, int, bytes]]) -> float:
    for level, kind, value in info:
        if (level, kind) == (socket.SOL_SOCKET, SO_TIMESTAMP):
            seconds, microseconds = _TIME.unpack(value[: _TIME.size])
            return max(0.0, time.time() - int(seconds) - int(microseconds) / 1e6)
    return 0.0


def ancillary_for_reply(info: list[tuple[int, int, bytes]]) -> Ancillary:
    """Build the ancillary data that sets a response's source IP address. Routing selects the interface."""
    for level, kind, value in info:
        if (level, kind) == (socket.IPPROTO_IP, socket.IP_PKTINFO):
            _, local, _ = _INFO_4.unpack(value[: _INFO_4.size])
            return ((level, kind, _INFO_4.pack(0, local, bytes(4))),)
        if (level, kind) == (socket.IPPROTO_IPV6, socket.IPV6_PKTINFO):
            destination, interface = _INFO_6.unpack(value[: _INFO_6.size])
            is_of_link = destination.startswith(_LINK_LOCAL)
            return ((level, kind, _INFO_6.pack(destination, interface if is_of_link else 0)),)
    return ()


def listen_on_all(receive: Callable[[bytes, Sender], object], addresses: Sequence[Address]) -> list[Socket]:
    """A socket for each address; see `listen`."""
    return [listen(receive, address, addresses) for address in addresses]


def listen(receive: Callable[[bytes, Sender], object], address: Address, beside: Iterable[Address] = ()) -> Socket:
    """Open a socket that hands each packet to `receive`. Raises ConfigurationError if it can't listen there.

    A socket on :: gets IPv4 packets too, unless an address `beside` it is for IPv4 at the same port.
    """
    is_6 = address.host.version == 6
    opened = socket.socket(socket.AF_INET6 if is_6 else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        opened.setblocking(False)
        if is_6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            if address.host.is_unspecified and any(
                each.host.version == 4 and each.port == address.port for each in beside
            ):
                opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        else:
            opened.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)
        # Clients repeat a packet that didn't fit into this buffer only seconds later. The kernel may grant less.
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
        opened.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
        opened.bind((str(address.host), address.port))
    except OSError as error:
        opened.close()
        raise ConfigurationError(
            f"{address.host} port {address.port}: can't listen ({error.strerror}); correct `listen`, or stop the"
            " program that uses this port"
        ) from error
    return Socket(opened, receive)
