"""A RADIUS client for tests. It sends packets of any form from one port, once or repeatedly."""

import asyncio
import secrets
import socket
from contextlib import ExitStack, suppress
from itertools import cycle
from types import TracebackType
from typing import Any, Self

from pyrad.packet import AccessRequest, AcctPacket, AuthPacket

from tests.support.end_to_end.running import free_ports

SECRET = "a secret of enough bytes"
REPLY_MESSAGE, STATE, PROXY_STATE = 18, 24, 33
ACCEPT, REJECT, CHALLENGE = 2, 3, 11
WAIT_S = 20.0
RESEND_S = 0.5


def free_udp_ports() -> int:
    """The first of 20 free TCP ports. The first four are free for UDP too."""
    while True:
        first = free_ports()
        with ExitStack() as bound, suppress(OSError):
            for port in range(first, first + 4):
                probe = bound.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
                probe.bind(("127.0.0.1", port))
            return first


def access_request(
    user: str, password: str, *, secret: str = SECRET, state: bytes | None = None, **options: Any
) -> AuthPacket:
    """An Access-Request like those of VPN gateways."""
    options = {"message_authenticator": True, **options}
    packet = AuthPacket(AccessRequest, secret=secret.encode(), authenticator=secrets.token_bytes(16), **options)
    packet[1] = [user.encode()]
    packet[2] = [packet.PwCrypt(password)]
    if state is not None:
        packet[STATE] = [state]
    return packet


def accounting_request(secret: str = SECRET) -> AcctPacket:
    """An Accounting-Request for the start of a new session."""
    packet = AcctPacket(secret=secret.encode())
    packet[1] = [b"alice"]
    packet[40] = [(1).to_bytes(4, "big")]
    packet[44] = [secrets.token_hex(8).encode()]
    return packet


def proven(packet: AuthPacket, data: bytes) -> AuthPacket:
    """The decoded answer to a packet, after a check that it begins with a valid Message-Authenticator."""
    reply = packet.CreateReply(packet=data)
    assert data[20:22] == bytes([80, 18]), "another attribute is first"
    assert packet.VerifyReply(reply, data, enforce_ma=True)
    return reply


class Gateway:
    """A RADIUS client with one UDP port. Like a real one, it hears only the servers that it has asked.

    The kernel hands out ports again, and programs of other tests may still be sending to the last owner.
    """

    def __init__(self, address: str = "127.0.0.1") -> None:
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((address, 0))
        self._socket.setblocking(False)
        self._asked: set[int] = set()

    @property
    def port(self) -> int:
        return self._socket.getsockname()[1]

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._socket.close()

    async def send(self, data: bytes, port: int) -> None:
        self._asked.add(port)
        await asyncio.get_running_loop().sock_sendto(self._socket, data, ("127.0.0.1", port))

    async def receive(self) -> bytes:
        async with asyncio.timeout(WAIT_S):
            while True:
                data, (_, port) = await asyncio.get_running_loop().sock_recvfrom(self._socket, 8192)
                if port in self._asked:
                    return data

    async def exchange(self, data: bytes, *ports: int) -> bytes:
        """Send a packet to the servers in turn until one answers, as gateways do."""
        async with asyncio.timeout(WAIT_S):
            for port in cycle(ports):
                await self.send(data, port)
                with suppress(TimeoutError):
                    async with asyncio.timeout(RESEND_S):
                        return await self.receive()
        raise AssertionError("not reached: cycle() has no end")

    @staticmethod
    async def pause() -> None:
        """Let the server, which is in the same event loop, continue."""
        await asyncio.sleep(0.002)

    async def ask(self, packet: AuthPacket, port: int) -> AuthPacket:
        await self.send(packet.RequestPacket(), port)
        return proven(packet, await self.receive())

    async def sign_in(self, port: int, user: str, password: str, state: bytes | None = None) -> AuthPacket:
        return await self.ask(access_request(user, password, state=state), port)
