"""Load generators that sign users in by RADIUS and by `/validate/check`.

They share the cores with the servers. So they build their requests by hand, which takes a fraction of the processor
time that pyrad or httpx need. Sockets are kept.
"""

import asyncio
import hashlib
import hmac
import json
import os
import re
import socket
import ssl
import struct
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from urllib.parse import urlencode

from bench.population import PASSWORD, IdleUsers
from bench.ports import LOOPBACK
from frontends.radius.packets import attributes_of

USER_ADDRESS = "192.0.2.1"
VPN_ADDRESS = "127.0.0.2"  # of the gateway that sends passwords
RESEND_S = 3.0
SENDS = 4
REQUESTS_PER_SOCKET = 128  # so that their answers fit into its buffer
ANSWER_S = 30.0
ACCESS_REQUEST, ACCESS_ACCEPT, ACCESS_CHALLENGE = 1, 2, 11
USER_NAME, USER_PASSWORD, STATE, CALLING_STATION_ID, MESSAGE_AUTHENTICATOR = 1, 2, 24, 31, 80
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *([0-9]+)", re.IGNORECASE)
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the servers are on loopback, with new certificates
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE

SignIn = Callable[[int], Awaitable[None]]  # takes the caller's number, and raises an error unless the user is accepted


def access_request(identifier: int, user: str, password: str, secret: bytes, state: bytes) -> bytes:
    """Build an Access-Request with a password of at most 16 bytes (RFC 2865, and RFC 3579 for its authenticator)."""
    authenticator = os.urandom(16)
    pad = int.from_bytes(hashlib.md5(secret + authenticator).digest())
    hidden = (pad ^ int.from_bytes(password.encode().ljust(16, b"\0"))).to_bytes(16)
    values = {USER_NAME: user.encode(), USER_PASSWORD: hidden, CALLING_STATION_ID: USER_ADDRESS.encode()}
    if state:
        values[STATE] = state
    attributes = b"".join(bytes((kind, len(value) + 2)) + value for kind, value in values.items())
    head = struct.pack("!BBH16s", ACCESS_REQUEST, identifier, 38 + len(attributes), authenticator)
    head += bytes((MESSAGE_AUTHENTICATOR, 18))
    return head + hmac.digest(secret, head + bytes(16) + attributes, "md5") + attributes


class Gateway:
    """A RADIUS client at the loopback address `source`. It sends each request up to `sends` times."""

    def __init__(self, port: int, secret: str, source: str, resend_s: float = RESEND_S, sends: int = SENDS) -> None:
        self._port, self._secret, self._source = port, secret.encode(), source
        self._resend_s, self._sends = resend_s, sends
        self._loop = asyncio.get_running_loop()
        self._sockets: list[socket.socket] = []
        self._free: deque[tuple[socket.socket, int]] = deque()  # each with an identifier
        self._waiting: dict[tuple[socket.socket, int], tuple[bytes, asyncio.Future[bytes]]] = {}

    def close(self) -> None:
        for each in self._sockets:
            self._loop.remove_reader(each)
            each.close()

    async def ask(self, user: str, typed: str, state: bytes = b"") -> tuple[int, bytes]:
        """Return the answer's code and its State. The code is 0 if there was no answer."""
        if not self._free:
            self._open()
        slot, answer = self._free.popleft(), self._loop.create_future()
        request = access_request(slot[1], user, typed, self._secret, state)
        self._waiting[slot] = request, answer

        timer: asyncio.TimerHandle | None = None

        def send(left: int) -> None:
            nonlocal timer
            if left:
                with suppress(BlockingIOError):  # the packet is lost
                    slot[0].send(request)
                timer = self._loop.call_later(self._resend_s, send, left - 1)
            elif not answer.done():
                answer.set_result(bytes(20))

        send(self._sends)
        try:
            data = await answer
        finally:
            if timer is not None:
                timer.cancel()
            del self._waiting[slot]
            self._free.append(slot)
        return data[0], dict(attributes_of(data[20:])).get(STATE, b"")

    def _open(self) -> None:
        self._sockets.append(own := socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        own.bind((self._source, 0))
        own.connect((LOOPBACK, self._port))
        self._loop.add_reader(own, self._read, own)
        self._free.extend((own, identifier) for identifier in range(REQUESTS_PER_SOCKET))

    def _read(self, own: socket.socket) -> None:
        with suppress(BlockingIOError):
            while data := own.recv(4096):
                request, answer = self._waiting.get((own, data[1]), (b"", None))
                # A late answer to an earlier request has another authenticator.
                expected = hashlib.md5(data[:4] + request[4:20] + data[20:] + self._secret).digest()
                if answer is not None and not answer.done() and data[4:20] == expected:
                    answer.set_result(data)


@asynccontextmanager
async def by_radius(people: IdleUsers, port: int, secret: str, *, password: bool = False) -> AsyncIterator[SignIn]:
    """Sign in with a code in one request. With `password`, the code answers the challenge to an earlier request."""
    with closing(Gateway(port, secret, VPN_ADDRESS if password else LOOPBACK)) as gateway:

        async def sign_in(_caller: int) -> None:
            with people.one() as person:
                state = b""
                if password:
                    code, state = await gateway.ask(person.user_id, PASSWORD)
                    assert code == ACCESS_CHALLENGE, f"a right password got {_described(code)}"
                code, _ = await gateway.ask(person.user_id, person.next_code(), state)
                assert code == ACCESS_ACCEPT, f"a right code got {_described(code)}"

        yield sign_in


def _described(code: int) -> str:
    return f"the RADIUS code {code}" if code else f"no answer to {SENDS} sends"


@asynccontextmanager
async def by_plugin(people: IdleUsers, port: int, secret: str) -> AsyncIterator[SignIn]:
    """Sign in with a code, in one request over TLS. A connection that the server has closed while idle is renewed."""
    head = (
        f"POST /v/{secret}/validate/check HTTP/1.1\r\nHost: localhost:{port}\r\nUser-Agent: bench\r\nAccept: */*\r\n"
        "Content-Type: application/x-www-form-urlencoded\r\n"
    )
    async with AsyncExitStack() as stack:

        async def connect() -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
            reader, writer = await asyncio.open_connection(LOOPBACK, port, ssl=ANY_CERTIFICATE)
            return reader, stack.enter_context(closing(writer))

        connections: dict[int, tuple[asyncio.StreamReader, asyncio.StreamWriter]] = {}

        async def sign_in(caller: int) -> None:
            if caller not in connections or connections[caller][0].at_eof():
                connections[caller] = await connect()
            person, (reader, writer) = people.take(), connections[caller]
            form = urlencode({"user": person.user_id, "pass": person.next_code(), "client": USER_ADDRESS})
            writer.write(f"{head}Content-Length: {len(form)}\r\n\r\n{form}".encode())
            async with asyncio.timeout(ANSWER_S):
                length = CONTENT_LENGTH.search(await reader.readuntil(b"\r\n\r\n"))
                assert length is not None, "the response has no length"
                answer = json.loads(await reader.readexactly(int(length[1])))
            assert answer["result"].get("value") is True, f"a right code was not accepted: {answer['result']}"
            people.put_back(person)

        yield sign_in
