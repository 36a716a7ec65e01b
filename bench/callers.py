"""Load generators that sign users in by RADIUS and by `/validate/check`.

They share the cores with the servers. So they build their requests by hand, which takes a fraction of the processor
time that pyrad or httpx need. Sockets are kept, and carry one sign-in at a time.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import json
import os
import re
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing
from urllib.parse import urlencode

from bench.population import PASSWORD, IdleUsers, LoadUser
from bench.ports import LOOPBACK
from frontends.radius.packets import attributes_of

USER_ADDRESS = "192.0.2.1"
VPN_ADDRESS = "127.0.0.2"  # of the gateway that sends passwords
RESEND_S = 3.0
SENDS = 4
ANSWER_S = 30.0
ACCESS_REQUEST, ACCESS_ACCEPT, ACCESS_CHALLENGE = 1, 2, 11
USER_NAME, USER_PASSWORD, STATE, CALLING_STATION_ID, MESSAGE_AUTHENTICATOR = 1, 2, 24, 31, 80
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *([0-9]+)", re.IGNORECASE)
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the servers are on loopback, with new certificates
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE

SignIn = Callable[[int], Awaitable[None]]  # takes the caller's number, and raises an error unless the user is accepted


def access_request(user: str, password: str, secret: bytes, state: bytes = b"") -> bytes:
    """Build an Access-Request with a password of at most 16 bytes (RFC 2865, and RFC 3579 for its authenticator)."""
    identifier, authenticator = os.urandom(1)[0], os.urandom(16)
    pad = int.from_bytes(hashlib.md5(secret + authenticator).digest())
    hidden = (pad ^ int.from_bytes(password.encode().ljust(16, b"\0"))).to_bytes(16)
    values = {USER_NAME: user.encode(), USER_PASSWORD: hidden, CALLING_STATION_ID: USER_ADDRESS.encode()}
    if state:
        values[STATE] = state
    attributes = b"".join(bytes((kind, len(value) + 2)) + value for kind, value in values.items())
    head = struct.pack("!BBH16s", ACCESS_REQUEST, identifier, 38 + len(attributes), authenticator)
    head += bytes((MESSAGE_AUTHENTICATOR, 18))
    return head + hmac.digest(secret, head + bytes(16) + attributes, "md5") + attributes


async def answer_to(gateway: socket.socket, request: bytes, secret: bytes) -> bytes:
    """Send a request until it is answered, as a gateway does. Raises TimeoutError."""
    loop = asyncio.get_running_loop()
    for _ in range(SENDS):
        gateway.send(request)
        try:
            async with asyncio.timeout(RESEND_S):
                while True:  # a late answer to an earlier request has another authenticator
                    answer = await loop.sock_recv(gateway, 4096)
                    if answer[4:20] == hashlib.md5(answer[:4] + request[4:20] + answer[20:] + secret).digest():
                        return answer
        except TimeoutError:
            continue
    raise TimeoutError(f"no answer to {SENDS} sends")


def gateway_to(port: int, source: str = LOOPBACK) -> socket.socket:
    gateway = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    gateway.bind((source, 0))
    gateway.connect((LOOPBACK, port))
    return gateway


@asynccontextmanager
async def by_radius(people: IdleUsers, port: int, secret: str, *, password: bool = False) -> AsyncIterator[SignIn]:
    """Sign in with a code in one request. With `password`, the code answers the challenge to an earlier request."""
    idle, key = list[socket.socket](), secret.encode()
    async with AsyncExitStack() as stack:

        async def converse(gateway: socket.socket, person: LoadUser) -> None:
            state = b""
            if password:
                answer = await answer_to(gateway, access_request(person.user_id, PASSWORD, key), key)
                assert answer[0] == ACCESS_CHALLENGE, f"a right password got the RADIUS code {answer[0]}"
                state = dict(attributes_of(answer[20:]))[STATE]
            answer = await answer_to(gateway, access_request(person.user_id, person.next_code(), key, state), key)
            assert answer[0] == ACCESS_ACCEPT, f"a right code got the RADIUS code {answer[0]}"

        async def sign_in(_caller: int) -> None:
            gateway = (
                idle.pop() if idle else stack.enter_context(gateway_to(port, VPN_ADDRESS if password else LOOPBACK))
            )
            try:
                with people.one() as person:
                    await converse(gateway, person)
            finally:
                idle.append(gateway)

        yield sign_in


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
