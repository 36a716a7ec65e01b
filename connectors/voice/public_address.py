"""Makes the SIP library announce a fixed public IP address for a call's audio.

The library has no option for that, but it can ask a STUN server for its address (RFC 8489). This responder on loopback
always answers with the configured address and the port that asked, as a NAT with port forwarding would.
"""

import asyncio
import struct
from ipaddress import IPv4Address
from typing import Final, cast

HOST: Final = "127.0.0.1"
_HEADER: Final = struct.Struct(">HHI12s")  # type, length, cookie, transaction
_ATTRIBUTE: Final = struct.Struct(">HHHHI")  # type, length, address family, port, address
_COOKIE: Final = 0x2112A442
_REQUEST = 0x0001
_SUCCESS = 0x0101
_XOR_MAPPED_ADDRESS = 0x0020
_IPV4 = 1


class _Responder(asyncio.DatagramProtocol):
    def __init__(self, address: IPv4Address) -> None:
        self._address = address

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)

    def datagram_received(self, data: bytes, sender: tuple[str, int]) -> None:
        if len(data) < _HEADER.size:
            return
        kind, _, cookie, transaction = _HEADER.unpack_from(data)
        if (kind, cookie) == (_REQUEST, _COOKIE):
            port = sender[1] ^ (_COOKIE >> 16)
            address = int(self._address) ^ _COOKIE
            mapped = _ATTRIBUTE.pack(_XOR_MAPPED_ADDRESS, 8, _IPV4, port, address)
            self._transport.sendto(_HEADER.pack(_SUCCESS, len(mapped), _COOKIE, transaction) + mapped, sender)


async def announcer_of(public_address: str) -> tuple[str, int]:
    """Start a responder that runs as long as the event loop does. Returns its host and port."""
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: _Responder(IPv4Address(public_address)), (HOST, 0))
    return HOST, transport.get_extra_info("sockname")[1]
