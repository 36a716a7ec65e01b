"""Builds the examples in docs/examples as the manual says, and types into them as a user would."""

import asyncio
import fcntl
import os
import re
import shutil
import subprocess
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from tests.support.command_lines import DOCS
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import WAIT_S
from tests.support.kept_files import kept_path
from tests.support.node_packages import locked_modules

ROOT = DOCS.parent
EXAMPLES = DOCS / "examples"
ADDRESS = "192.0.2.7"
ACCEPTED, REJECTED, ASKS_CODE = "Accepted.", "Rejected.", "Code:"
PROMPT = re.compile(rb"(Username|IP address|PIN|Code): ")


def run(*command: str | Path, cwd: Path, **variables: str) -> str:
    environment = {**os.environ, **variables}
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def node_example(folder: Path) -> list[str]:
    """Returns the command that runs it."""
    shutil.copytree(EXAMPLES / "node", folder, dirs_exist_ok=True)
    shutil.copy(EXAMPLES / "program.proto", folder)
    (folder / "node_modules").symlink_to(locked_modules(EXAMPLES / "node"))
    return [program("node", "nodejs"), str(folder / "main.js")]


def hedged_example(folder: Path) -> list[str]:
    """The Node example with the manual's service configuration in the place of its own failover."""
    command = node_example(folder)
    shutil.copy(Path(__file__).with_name("hedged.js"), folder / "cluster.js")
    shutil.copy(EXAMPLES / "hedging.json", folder)
    return command


def go_example(folder: Path, main: Path = EXAMPLES / "go/main.go") -> list[str]:
    """Runs the manual's commands for Debian, and returns the command that runs the result."""
    page = (DOCS / "program-examples.md").read_text()
    ((wanted, script),) = re.findall(r"```sh\napt-get install ((?:.*\\\n)*.*)\n((?s:.*?))```", page)
    packages(*wanted.replace("\\", "").split())
    script = script.replace("/usr/share/doc/watchword", str(ROOT)).replace("\nprotoc", f"\ncp {main} main.go\nprotoc")
    cache = run("/usr/bin/go", "env", "GOCACHE", cwd=folder).strip()
    home = kept_path("go")  # Go's cache has the compiled contract only for the same path
    with kept_path("go.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(home, ignore_errors=True)
        run("bash", "-euc", script, cwd=folder, HOME=str(home), PATH="/usr/bin:/bin", GOCACHE=cache)
        return [shutil.copy(home / "go/src/signin/signin", str(folder))]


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
async def running(command: Sequence[str], certificate: Path, *endpoints: str) -> AsyncIterator[Terminal]:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, certificate, *endpoints, stdin=pipe, stdout=pipe)
    try:
        yield Terminal(process)
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()
