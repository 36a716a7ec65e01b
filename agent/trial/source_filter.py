"""A socket filter with which the kernel drops all packets that don't come from certain networks.

It is classic BPF (see SO_ATTACH_FILTER in socket(7)), which needs no privileges and no firewall. It works for UDP and
for TCP, where other hosts don't even get a handshake.
"""

import ctypes
import socket
import struct
from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network
from typing import Final

_SO_ATTACH_FILTER: Final = 26
_LOAD_WORD, _AND, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x54, 0x15, 0x06
_IP_HEADER: Final = 0xFFF0_0000  # SKF_NET_OFF: offsets from here on count from the start of the IP header
_SOURCE_AT: Final = {4: 12, 6: 8}  # by IP version
_WHOLE_PACKET: Final = 0xFFFF_FFFF
_INSTRUCTION: Final = struct.Struct("HBBI")  # code, distance if true, distance if false, operand


def program_of(networks: Iterable[IPv4Network | IPv6Network]) -> bytes:
    """For each network, compare the IP version and the words of the source address. It is pure."""
    program = []
    for network in networks:
        words = struct.Struct(f"!{network.max_prefixlen // 32}I")
        pairs = zip(words.unpack(network.netmask.packed), words.unpack(network.network_address.packed), strict=True)
        comparisons = [(0, 0xF000_0000, network.version << 28)]
        comparisons += [(_SOURCE_AT[network.version] + 4 * number, *each) for number, each in enumerate(pairs)]
        for number, (offset, mask, value) in enumerate(comparisons, 1):
            to_next_network = 3 * (len(comparisons) - number) + 1
            program += [(_LOAD_WORD, 0, 0, _IP_HEADER + offset), (_AND, 0, 0, mask)]
            program.append((_JUMP_IF_EQUAL, 0, to_next_network, value))
        program.append((_RETURN, 0, 0, _WHOLE_PACKET))
    return b"".join(_INSTRUCTION.pack(*each) for each in (*program, (_RETURN, 0, 0, 0)))


def attach(listener: socket.socket, program: bytes) -> None:
    """Raises OSError."""
    memory = ctypes.create_string_buffer(program)
    described = struct.pack("HP", len(program) // _INSTRUCTION.size, ctypes.addressof(memory))
    listener.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, described)
