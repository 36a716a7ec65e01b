"""Stand-ins on this machine for the mail and token servers of Microsoft 365 and Google, both with TLS."""

import asyncio
import json
import ssl
from base64 import b64decode
from collections.abc import Callable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self
from urllib.parse import parse_qsl

from tests.support.services.certificates import Authority

Answer = Callable[[dict[str, str]], tuple[int, Mapping[str, Any] | str]]


class _Listening:
    """A server on a free port of 127.0.0.1. `ca_file`: the authority that signed its certificate."""

    def __init__(self, directory: Path, name: str) -> None:
        authority = Authority()
        leaf = authority.leaf()
        self.ca_file = directory / f"{name}-ca.pem"
        self.ca_file.write_bytes(authority.certificate_pem)
        chain = directory / f"{name}.pem"
        chain.write_bytes(leaf.certificate_pem + leaf.key_pem)
        self._tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self._tls.load_cert_chain(chain)
        self.port = 0

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=self._tls)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(
        self, _kind: type[BaseException] | None, _error: BaseException | None, _trace: TracebackType | None
    ) -> None:
        self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await self.talk(reader, writer)
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        raise NotImplementedError


class TokenServer(_Listening):
    """Answers requests for access tokens with `answer(form)`. `asked`: the forms."""

    def __init__(self, directory: Path, answer: Answer) -> None:
        super().__init__(directory, "tokens")
        self.answer = answer
        self.asked: list[dict[str, str]] = []

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}/token"

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = int(head.partition("content-length: ")[2].partition("\r\n")[0])
        self.asked.append(dict(parse_qsl((await reader.readexactly(length)).decode())))
        status, document = self.answer(self.asked[-1])
        body = (document if isinstance(document, str) else json.dumps(document)).encode()
        writer.write(b"HTTP/1.1 %d x\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % (status, len(body)) + body)
        await writer.drain()


class MailServer(_Listening):
    """Offers `methods`, and accepts a login with XOAUTH2 if `tokens` has the user's token.

    `replies`: answers to other commands, by their first word.
    """

    def __init__(self, directory: Path, methods: str = "XOAUTH2", **replies: str) -> None:
        super().__init__(directory, "mail")
        self.methods = methods
        self.replies = replies
        self.tokens: dict[str, str] = {}
        self.accepted = 0

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 here\r\n")
        while line := (await reader.readline()).decode().strip():
            writer.write(f"{self._reply(line)}\r\n".encode())
            if line == "DATA":
                await reader.readuntil(b"\r\n.\r\n")
                self.accepted += 1
                writer.write(b"250 2.0.0 accepted\r\n")

    def _reply(self, line: str) -> str:
        word, _, rest = line.partition(" ")
        if word == "EHLO":
            return f"250-here\r\n250 AUTH {self.methods}"
        if word in self.replies:
            return self.replies[word]
        if word == "AUTH" and rest.startswith("XOAUTH2 "):
            user, _, token = b64decode(rest.split()[1]).decode().strip("\x01").partition("\x01auth=Bearer ")
            known = self.tokens.get(user.removeprefix("user=")) == token
            return "235 2.7.0 welcome" if known else "535 5.7.3 Authentication unsuccessful"
        return "354 go on" if word == "DATA" else "250 2.0.0 fine"
