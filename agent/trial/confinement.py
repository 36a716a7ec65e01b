"""Confines one program of a rehearsal, from before its first import until its end.

Python reports every use of a socket and every start of a program to an audit hook, which can't be removed. This one
refuses all of them with PermissionError, except:

- connections to the servers that check passwords, and the lookups of their names;
- answers to the permitted networks. Connections and packets from elsewhere are dropped before the program sees them;
- Unix sockets, and the start of HAProxy, whose fixed configuration has only those as its servers.

Libraries that open sockets in C are not reported. There are two: uvloop is replaced by asyncio here, and gRPC connects
only to the rehearsal's own node. tests/trial/test_classified.py fails when a third one appears.
This protects against mistakes and omissions, not against hostile code in the program.
"""

import asyncio
import errno
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any, Final

import msgspec

from agent.program_files import HAPROXY_PATH
from connectors.trial import mark_as_trial

LIMITS_FILE: Final = "trial.json"
_SENDING: Final = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
_LOOKING_UP: Final = frozenset({"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"})
_STARTING: Final = frozenset({"subprocess.Popen", "os.exec", "os.posix_spawn", "os.spawn", "os.system"})
# The methods of a socket whose results end with the address of the peer.
_RECEIVING: Final = ("accept", "recvfrom", "recvfrom_into", "recvmsg", "recvmsg_into")

Server = tuple[str, int]  # a host name or an IP address, and a port


class Limits(msgspec.Struct, frozen=True):
    """`networks` are answered, and include loopback. `tcp` and `udp` are the servers that check passwords."""

    networks: tuple[str, ...]
    tcp: tuple[Server, ...] = ()
    udp: tuple[Server, ...] = ()


def limits_in(directory: Path) -> Limits | None:
    """The limits of the program with this directory; None at a live site. A file that can't be read is an error."""
    try:
        return msgspec.json.decode((directory / LIMITS_FILE).read_bytes(), type=Limits)
    except FileNotFoundError:
        return None


def confine(limits: Limits) -> None:
    guard = _Guard(limits)
    mark_as_trial()
    sys.modules["uvloop"] = asyncio  # it has `run` and `new_event_loop` too
    socket.getaddrinfo = guard.look_up
    for name in _RECEIVING:
        setattr(socket.socket, name, guard.filter_senders(getattr(socket.socket, name)))
    sys.addaudithook(guard.audit)


class _Guard:
    def __init__(self, limits: Limits) -> None:
        self._networks = [*map(ip_network, limits.networks)]
        self._names = {host for host, _ in limits.tcp}
        self._named = frozenset(limits.tcp)
        self._servers = {socket.SOCK_STREAM: {*limits.tcp}, socket.SOCK_DGRAM: {*limits.udp}}
        self._listening: set[tuple[Any, ...]] = set()
        self._look_up = socket.getaddrinfo

    def look_up(self, host: Any, port: Any, *arguments: Any, **named: Any) -> Any:
        """As `socket.getaddrinfo`. A directory server is permitted at the IP addresses that its name has."""
        found = self._look_up(host, port, *arguments, **named)
        ports = [permitted for name, permitted in self._named if name == host]
        self._servers[socket.SOCK_STREAM].update((str(address[0]), each) for *_, address in found for each in ports)
        return found

    def filter_senders(self, receive: Callable[..., Any]) -> Callable[..., Any]:
        """Make a socket's method skip what others have sent. Only privileged programs can let the kernel do that."""

        def from_permitted(via: socket.socket, *arguments: Any) -> Any:
            while True:
                first, *_, peer = received = receive(via, *arguments)
                is_reply = via.type == socket.SOCK_DGRAM and peer and peer[:2] in self._servers[socket.SOCK_DGRAM]
                if via.family == socket.AF_UNIX or peer is None or is_reply or self._is_answered(peer[0]):
                    return received
                if isinstance(first, socket.socket):
                    first.close()

        return from_permitted

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in _SENDING:
            is_permitted = self._may_send(*arguments, is_answer=event != "socket.connect")
        elif event in _LOOKING_UP:
            is_permitted = arguments[0] in self._names or (event == "socket.getaddrinfo" and _is_numeric(arguments[0]))
        elif event in _STARTING:
            is_permitted = arguments[0] == HAPROXY_PATH
        else:
            if event == "socket.bind" and arguments[0].family != socket.AF_UNIX:
                self._listening.add(arguments[1][:2])
            return
        if not is_permitted:
            raise PermissionError(errno.EACCES, "a rehearsal connects only to the servers that check passwords")

    def _may_send(self, via: socket.socket, address: Any, *, is_answer: bool) -> bool:
        if via.family == socket.AF_UNIX or address is None:  # without an address, the socket is connected already
            return True
        if via.family not in {socket.AF_INET, socket.AF_INET6}:
            return False
        if is_answer and via.getsockname()[:2] in self._listening:
            return self._is_answered(address[0])
        return address[:2] in self._servers.get(via.type, ())

    def _is_answered(self, host: str) -> bool:
        with suppress(ValueError):
            address = ip_address(host)
            return any((getattr(address, "ipv4_mapped", None) or address) in each for each in self._networks)
        return False


def _is_numeric(host: Any) -> bool:
    """Whether a lookup needs no name server."""
    with suppress(ValueError):
        return host is None or ip_address(host) is not None
    return False
