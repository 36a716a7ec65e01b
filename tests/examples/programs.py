"""Builds the examples in docs/examples as the manual says, and types into them as a user would."""

import asyncio
import re
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from tests.support.client.libraries import go_program, node_program
from tests.support.command_lines import DOCS
from tests.support.end_to_end.running import WAIT_S

ROOT = DOCS.parent
EXAMPLES = DOCS / "examples"
ADDRESS = "192.0.2.7"
ACCEPTED, REJECTED, ASKS_CODE = "Accepted.", "Rejected.", "Code:"
PROMPT = re.compile(rb"(Username|IP address|PIN|Code): ")


def node_example(folder: Path) -> list[str]:
    """Returns the command that runs it."""
    return node_program(shutil.copytree(EXAMPLES / "node", folder, dirs_exist_ok=True) / "main.js")


def hedged_example(folder: Path) -> list[str]:
    """The Node example with the manual's service configuration in the place of the library's failover."""
    command, inside = node_example(folder), folder / "node_modules/watchword-client/lib"
    shutil.copy(Path(__file__).with_name("hedged.js"), inside / "cluster.js")
    shutil.copy(EXAMPLES / "hedging.json", inside)
    return command


def go_example(folder: Path) -> list[str]:
    return go_program(shutil.copytree(EXAMPLES / "go", folder / "signin"))


class Terminal:
    """A running example. Each method returns what it prints next: a line, or a prompt without its space."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self._in, self._out = process.stdin, process.stdout

    async def next(self) -> str:
        text = b""
        async with asyncio.timeout(WAIT_S):
            while not (text.endswith(b"\n") or PROMPT.fullmatch(text)):
                text += await self._out.readexactly(1)
        return text.decode().strip()

    def send(self, text: str) -> None:
        self._in.write(f"{text}\n".encode())

    async def type(self, text: str) -> str:
        self.send(text)
        return await self.next()

    async def begin(self, user: str, address: str = ADDRESS) -> str:
        assert await self.next() == "Username:"
        assert await self.type(user) == "IP address:"
        return await self.type(address)

    async def with_code(self, user: str, code: str) -> str:
        said = await self.begin(user)
        return await self.type(code) if said == ASKS_CODE else said


@asynccontextmanager
async def running(command: Sequence[str], folder: Path) -> AsyncIterator[Terminal]:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, folder, cwd=folder.parent, stdin=pipe, stdout=pipe)
    try:
        yield Terminal(process)
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()
