"""A message center whose behavior a test can script. It builds its PDUs by hand, without the product's codec."""

import asyncio
import ssl
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

RESPONSE = 1 << 31
RECEIVER, TRANSMITTER, SUBMIT, DELIVER, UNBIND, TRANSCEIVER, ENQUIRE = 1, 2, 4, 5, 6, 9, 0x15
PHONE = "493023125001"
WAIT_S = 60


def pdu(command: int, status: int, sequence: int, body: bytes = b"") -> bytes:
    return struct.pack(">4I", 16 + len(body), command, status, sequence) + body


def parameter(tag: int, value: bytes) -> bytes:
    return struct.pack(">2H", tag, len(value)) + value


def delivery(words: bytes, esm_class: int = 0, more: bytes = b"", *, coding: int = 0, phone: str = PHONE) -> bytes:
    """The body of a deliver_sm from the phone."""
    addresses = b"\0\1\1" + phone.encode() + b"\0\1\1" + b"493023125500\0"
    return addresses + bytes([esm_class, 0, 0, 0, 0, 0, 0, coding, 0, len(words)]) + words + more


@dataclass(frozen=True)
class Submitted:
    """A submit_sm. `source` has the type of number, the numbering plan, and the sender."""

    source: bytes
    to: str
    esm_class: int
    validity: bytes
    coding: int
    data: bytes
    parameters: bytes

    @classmethod
    def of(cls, body: bytes) -> Submitted:
        body = body.partition(b"\0")[2]
        source, _, rest = body[2:].partition(b"\0")
        to, _, rest = rest[2:].partition(b"\0")
        _schedule, validity, tail = rest[3:].split(b"\0", 2)
        end = 5 + tail[4]
        return cls(body[:2] + source, to.decode(), rest[0], validity, tail[2], tail[5:end], tail[end:])


class Center:
    """`status` decides on each text. `before_response` is delivered first. While `is_silent`, nothing is answered."""

    def __init__(self) -> None:
        self.port = 0
        self.status: Callable[[Submitted], int] = lambda _text: 0
        self.message_id = b"1a2b"
        self.before_response = b""
        self.is_silent = False
        self.binds: list[tuple[int, list[bytes]]] = []
        self.bound: list[asyncio.StreamWriter] = []
        self.texts: list[Submitted] = []
        self.commands: list[int] = []
        self._responses: asyncio.Queue[tuple[int, int]] = asyncio.Queue()
        self._server: asyncio.Server | None = None

    async def start(self, tls: ssl.SSLContext | None = None) -> None:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self.port, ssl=tls)
        self.port = self._server.sockets[0].getsockname()[1]

    def stop(self) -> None:
        assert self._server is not None
        self._server.close()
        for writer in self.bound:
            writer.transport.abort()

    async def ask(self, command: int, body: bytes = b"") -> tuple[int, int]:
        """Send a request on the newest connection. Returns the command and status of the response."""
        self.bound[-1].write(pdu(command, 0, 7, body))
        return await asyncio.wait_for(self._responses.get(), WAIT_S)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(EOFError, OSError, asyncio.CancelledError):
            while True:
                length, command, status, sequence = struct.unpack(">4I", await reader.readexactly(16))
                body = await reader.readexactly(length - 16)
                self.commands.append(command)
                if command & RESPONSE:
                    self._responses.put_nowait((command, status))
                elif not self.is_silent:
                    status, body = self._answer(command, body, writer)
                    writer.write(pdu(command | RESPONSE, status, sequence, body))
        if writer in self.bound:
            self.bound.remove(writer)
        writer.close()

    def _answer(self, command: int, body: bytes, writer: asyncio.StreamWriter) -> tuple[int, bytes]:
        if command in {RECEIVER, TRANSMITTER, TRANSCEIVER}:
            self.binds.append((command, body.split(b"\0")[:3]))
            self.bound.append(writer)
            return 0, b"center\0"
        if command != SUBMIT:
            return 0, b""
        text = Submitted.of(body)
        if status := 1 if len(text.data) > (140 if text.coding == 8 else 160) else self.status(text):
            return status, b""
        self.texts.append(text)
        if self.before_response:
            writer.write(pdu(DELIVER, 0, 8, self.before_response))
        return 0, self.message_id + b"\0"


@asynccontextmanager
async def message_center(tls: ssl.SSLContext | None = None) -> AsyncIterator[Center]:
    center = Center()
    await center.start(tls)
    try:
        yield center
    finally:
        center.stop()


def configuration_file(directory: Path, text: str, password: str = "Twelve-chars") -> Path:
    """Write texts.toml, and the file `password` beside it."""
    (directory / "password").write_text(password)
    (directory / "password").chmod(0o600)
    (directory / "texts.toml").write_text(text)
    return directory / "texts.toml"


def smpp_file(directory: Path, ports: list[int], smpp: str = "", top: str = "", *, is_plain: bool = True) -> Path:
    if is_plain:
        smpp = f"tls = false\n{smpp}"
    hosts = [f"127.0.0.1:{port}" for port in ports]
    table = f'[smpp]\nhost = {hosts}\nsystem_id = "ww"\npassword = "file:password"\n{smpp}'
    return configuration_file(directory, f'profile = "client.toml"\nsender = "+493023125500"\n{top}\n{table}')


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(WAIT_S):
        while not condition():  # noqa: ASYNC110 - the conditions have no events
            await asyncio.sleep(0.02)
