"""Makes the kernel drop a call's audio unless it comes from an allowed sender.

Without SRTP, the SIP library accepts RTP from anyone who reaches the port, and a key confirms a sign-in. The library
can't check senders, but it runs in this process. So its socket is found by the port, and gets a socket filter
(classic BPF, which needs no privileges). A connected socket could allow only one sender, and no networks.
"""

import ctypes
import os
import socket
import struct
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final, NamedTuple

PEERS_KEPT: Final = 8  # of one call: early media, a transfer or a held call can each name another one
_SO_ATTACH_FILTER: Final = 26
_SO_MEMINFO: Final = 55
_MEMINFO: Final = struct.Struct("=32xI")  # the ninth counter is that of the dropped packets

# The instructions of linux/filter.h: an operation, the jumps if true and if false, and an operand.
_INSTRUCTION: Final = struct.Struct("=HBBI")
_LOAD_WORD: Final = 0x20
_AND: Final = 0x54
_JUMP_IF_EQUAL: Final = 0x15
_RETURN: Final = 0x06
_WHOLE_PACKET: Final = 0xFFFFFFFF
# Offsets count from the UDP header, or from the IP header if they are added to this value.
_IP_HEADER: Final = 2**32 - 0x100000
_SOURCE_ADDRESS: Final = {4: _IP_HEADER + 12, 6: _IP_HEADER + 8}


class Sender(NamedTuple):
    """Who may send. A `port` of 0 allows all."""

    network: IPv4Network | IPv6Network
    port: int = 0


class MediaFilter:
    """The filter of one call's RTP socket. It keeps the port open until `close`. Its methods raise OSError."""

    def __init__(self, port: int, networks: Iterable[str]) -> None:
        self._listed = [Sender(ip_network(network)) for network in networks]
        self._peers: deque[Sender] = deque(maxlen=PEERS_KEPT)
        self._socket = _duplicate_socket(port)
        try:
            self._attach()
        except OSError:
            self.close()
            raise

    def allow(self, peer: Sender) -> None:
        """Allow a peer. Earlier ones stay allowed, since SIP messages can be repeated out of order."""
        if peer not in self._peers:
            self._peers.append(peer)
            self._attach()

    def count_dropped(self) -> int:
        (dropped,) = _MEMINFO.unpack(self._socket.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMINFO.size))
        return int(dropped)

    def close(self) -> None:
        self._socket.close()

    def _attach(self) -> None:
        program = compile_filter([*self._peers, *self._listed])
        memory = ctypes.create_string_buffer(program)  # the kernel takes a pointer, and copies the program
        pointer = struct.pack("HP", len(program) // _INSTRUCTION.size, ctypes.addressof(memory))
        self._socket.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, pointer)


def compile_filter(senders: Iterable[Sender]) -> bytes:
    """A program that passes the UDP packets of these senders, and drops all others."""
    instructions: list[tuple[int, int, int, int]] = []
    for sender in senders:
        comparisons = list(_list_comparisons(sender))
        for number, (offset, mask, value) in enumerate(comparisons, 1):
            to_next_sender = 3 * (len(comparisons) - number) + 1
            instructions.append((_LOAD_WORD, 0, 0, offset))
            instructions.append((_AND, 0, 0, mask))
            instructions.append((_JUMP_IF_EQUAL, 0, to_next_sender, value))
        instructions.append((_RETURN, 0, 0, _WHOLE_PACKET))
    instructions.append((_RETURN, 0, 0, 0))
    return b"".join(_INSTRUCTION.pack(*instruction) for instruction in instructions)


def _list_comparisons(sender: Sender) -> Iterator[tuple[int, int, int]]:
    """Yield the offset of each 32-bit word that matters, a mask, and what the masked word must be."""
    network = sender.network
    yield _IP_HEADER, 0xF0000000, network.version << 28
    masks = struct.iter_unpack(">I", network.netmask.packed)
    values = struct.iter_unpack(">I", network.network_address.packed)
    for number, ((mask,), (value,)) in enumerate(zip(masks, values, strict=True)):
        if mask:
            yield _SOURCE_ADDRESS[network.version] + 4 * number, mask, value
    if sender.port:
        yield 0, 0xFFFF0000, sender.port << 16


def _duplicate_socket(port: int) -> socket.socket:
    """Return another handle of this process's UDP socket with that port."""
    for name in reversed(os.listdir("/proc/self/fd")):
        with suppress(OSError):  # the library's threads close files meanwhile
            is_socket = os.readlink(f"/proc/self/fd/{name}").startswith("socket:")
            if is_socket and (found := _open_if_bound(int(name), port)):
                return found
    raise OSError(f"no socket has the port {port}")


def _open_if_bound(descriptor: int, port: int) -> socket.socket | None:
    duplicate = os.dup(descriptor)  # before the checks, since the number may soon be that of another file
    try:
        found = socket.socket(fileno=duplicate)
    except OSError:
        os.close(duplicate)
        raise
    is_udp = found.type == socket.SOCK_DGRAM and found.family in {socket.AF_INET, socket.AF_INET6}
    if is_udp and found.getsockname()[1] == port:
        return found
    found.close()
    return None
