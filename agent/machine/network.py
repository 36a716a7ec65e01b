"""Asks the kernel and the neighbors about IPv4 addresses, and ends stale connections. Its functions block."""

import socket
import struct
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Final, NamedTuple

from frontends.site.keepalived import ADVERTISEMENT_S, GROUP

PROBES: Final = 3
PROBE_S: Final = 0.3
_WITHOUT_CLIENT: Final = frozenset({"06", "07", "0A"})  # the states TIME_WAIT, CLOSE and LISTEN
_ARP = 0x0806
_VRRP = 112
_ARP_REQUEST: Final = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1)  # for an IPv4 address on Ethernet


class Route(NamedTuple):
    """`router` is 0.0.0.0 for a subnet to which the interface is connected."""

    interface: str
    network: IPv4Network
    router: IPv4Address


def routes() -> list[Route]:
    """Raises OSError."""

    return [Route(e[0], IPv4Network(f"{_address(e[1])}/{_address(e[7])}"), _address(e[2])) for e in _rows("route")]


def _rows(table: str) -> Iterator[list[str]]:
    return map(str.split, Path("/proc/self/net", table).read_text(errors="replace").splitlines()[1:])


def _address(digits: str) -> IPv4Address:
    return IPv4Address(int(digits, 16).to_bytes(4, sys.byteorder))


def subnet_of(address: IPv4Address, known: list[Route]) -> Route | None:
    """The smallest connected subnet that has the address."""
    connected = (each for each in known if each.router.is_unspecified and 0 < each.network.prefixlen < 31)
    return max((each for each in connected if address in each.network), key=lambda e: e.network.prefixlen, default=None)


def is_own(address: IPv4Address) -> bool:
    """Whether this machine has the address now."""
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect((str(address), 9))  # selects a route, and sends nothing
        return bool(probe.getsockname()[0] == str(address))
    return False


def dismiss_clients(address: IPv4Address) -> None:
    """End the connections to an address that has moved to another machine. It needs CAP_NET_RAW. Raises OSError.

    A client that waits for an answer sends nothing, so it would notice only after a minute. But it replies to an
    acknowledgment with wrong numbers. The new holder then resets the connection, and a browser repeats its request.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        for _, own, other, state, *_ in _rows("tcp"):
            host, port = own.split(":")
            client, client_port = other.split(":")
            if _address(host) == address and state not in _WITHOUT_CLIENT:
                packet = _acknowledgment(address, int(port, 16), _address(client), int(client_port, 16))
                with suppress(OSError):  # such as a firewall's refusal
                    raw.sendto(packet, socket.MSG_DONTWAIT, (str(_address(client)), 0))


def _acknowledgment(source: IPv4Address, source_port: int, target: IPv4Address, target_port: int) -> bytes:
    """An IP packet with an empty TCP segment. The kernel completes the IP header."""
    hosts = source.packed + target.packed
    segment = struct.pack("!HHIIBBH", source_port, target_port, 0, 0, 5 << 4, 0x10, 1024)
    checksum = -int.from_bytes(hosts + struct.pack("!HH", socket.IPPROTO_TCP, 20) + segment, "big") % 0xFFFF
    header = struct.pack("!BBHIBBH", 0x45, 0, 40, 0, 64, socket.IPPROTO_TCP, 0) + hosts
    return header + segment + struct.pack("!HH", checksum, 0)


def why_taken(address: IPv4Address) -> str:
    """Why this can't be a floating address, or "". A mistyped one would cut off its owner. It needs CAP_NET_RAW.

    Another host may have it if that also advertises it as Watchword does.
    """
    known = routes()
    if (subnet := subnet_of(address, known)) is None:
        return f"{address} is in none of this machine's subnets"
    if address in {subnet.network.network_address, subnet.network.broadcast_address}:
        return f"{address} is not a host's address in {subnet.network}"
    if any(each.router == address for each in known):
        return f"{address} is the address of a router"
    if is_own(address):
        return f"{address} is an address of this machine"
    try:
        if _answers(address, subnet.interface) and not _is_advertised(address, subnet.interface):
            return f"another host has the address {address}"
    except OSError as error:
        return f"it can't be checked whether {address} is unused ({error.strerror})"
    return ""


def _answers(address: IPv4Address, interface: str) -> bool:
    """An ARP probe as in RFC 5227, which changes no neighbor's cache."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0) as link:
        link.bind((interface, _ARP))
        request = _ARP_REQUEST + link.getsockname()[4] + bytes(4 + 6) + address.packed
        for _ in range(PROBES):
            link.sendto(request, (interface, _ARP, 0, 0, b"\xff" * 6))
            if _receives(link, PROBE_S, lambda packet: packet[14:18] == address.packed):
                return True
    return False


def _is_advertised(address: IPv4Address, interface: str) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, _VRRP) as raw:
        membership = struct.pack("4s4si", socket.inet_aton(GROUP), bytes(4), socket.if_nametoindex(interface))
        raw.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
        wanted = (socket.inet_aton(GROUP), address.packed)
        return _receives(raw, 8 * ADVERTISEMENT_S, lambda packet: (packet[16:20], packet[28:32]) == wanted)


def _receives(source: socket.socket, within_s: float, is_wanted: Callable[[bytes], bool]) -> bool:
    def packets() -> Iterator[bytes]:
        deadline = time.monotonic() + within_s
        with suppress(TimeoutError):
            while (left_s := deadline - time.monotonic()) > 0:
                source.settimeout(left_s)
                yield source.recv(128)

    return any(map(is_wanted, packets()))
