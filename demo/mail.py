"""`watchword up --web`: a simulated mail server. It stores messages in DIR/mail/box, and `/mailbox` shows them."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib.util import find_spec
from itertools import count
from pathlib import Path
from typing import Final

import structlog

from cluster.node.errors import DirectoryError
from cluster.node.signals import handling_signals
from cluster.state.core.names import Address
from demo.files import DevelopmentDirectory
from demo.program import DevelopmentProgram, is_listening

BOX: Final = "box"
LINE_MAX: Final = 1 << 16
MAIL_BYTES_MAX: Final = 1 << 20


@dataclass(slots=True)
class DevelopmentMail(DevelopmentProgram):
    """The mail server's process. `printed` is what `watchword up` prints about `--web`."""

    option = "--web"
    address: Address = field(kw_only=True)
    printed: Sequence[str] = field(kw_only=True)

    @classmethod
    def make(cls, place: DevelopmentDirectory, printed: Sequence[str]) -> DevelopmentMail:
        """Create the directory. Raises DirectoryError if a package is missing."""
        if find_spec("aiosmtplib") is None:
            raise DirectoryError("--web needs the package aiosmtplib, which is not installed; see docs/install.md")
        directory = place.path / "mail"
        for folder in (directory, directory / BOX):
            folder.mkdir(mode=0o700, exist_ok=True)
        return cls(directory, address=place.layout.mail_server, printed=printed)

    def serve(self) -> int:
        asyncio.run(self._run())
        return 0

    async def _run(self) -> None:
        stopped = asyncio.Event()
        server = MailServer(self.directory / BOX)
        with handling_signals(stopped.set, structlog.get_logger()):
            async with await asyncio.start_server(server.serve, self.address.host, self.address.port, limit=LINE_MAX):
                await stopped.wait()

    async def is_ready(self) -> bool:
        return self.has_ended() or is_listening(self.address.host, self.address.port)

    def lines(self) -> list[str]:
        return [*self.printed]

    def first_steps(self) -> list[str]:
        return ["user add anna --mail anna@example.org --welcome", "user activate alice", "verify alice --by app"]


class MailServer:
    """An SMTP server (RFC 5321) for development, which saves each message to a file and delivers nothing."""

    def __init__(self, box: Path) -> None:
        self._box = box
        self._numbers = count()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def say(line: str) -> None:
            writer.write(f"{line}\r\n".encode())
            await writer.drain()

        try:
            await say("220 development ready")
            while line := await reader.readline():
                match line[:4].upper():
                    case b"EHLO" | b"HELO":
                        await say("250-development\r\n250-8BITMIME\r\n250 SMTPUTF8")
                    case b"DATA":
                        await say("354 go on")
                        await say("250 kept" if await self._keep(reader) else "552 too large")
                    case b"QUIT":
                        await say("221 bye")
                        break
                    case b"MAIL" | b"RCPT" | b"RSET" | b"NOOP":
                        await say("250 fine")
                    case _:
                        await say("502 not known here")
        except ConnectionError, ValueError:  # ValueError: a line that is too long
            pass
        finally:
            writer.close()

    async def _keep(self, reader: asyncio.StreamReader) -> bool:
        """Read and save a message. Returns False if it is too large."""
        mail = []
        size = 0
        while (line := await reader.readline()) not in {b".\r\n", b""}:
            size += len(line)
            if size <= MAIL_BYTES_MAX:
                mail.append(line.removeprefix(b"."))
        if size <= MAIL_BYTES_MAX:
            # File names sort by time. The rename keeps readers from seeing a partial message.
            file = self._box / f"{time.time_ns():020}-{next(self._numbers)}"
            file.write_bytes(b"".join(mail))
            file.rename(file.with_suffix(".eml"))
        return size <= MAIL_BYTES_MAX
