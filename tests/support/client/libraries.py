"""The client libraries for Python, Go and Node behind one interface. The latter two run in driver.go and driver.mjs."""

import asyncio
import json
import os
import re
import secrets
import shutil
import subprocess
from base64 import b64encode
from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import asdict, dataclass
from itertools import count
from pathlib import Path
from typing import Any

from tests.support.debian_packages import packages
from tests.support.node_packages import locked_modules, node_js
from watchword import errors
from watchword.client import TIMEOUT_S, AccessContext
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

HERE = Path(__file__).parent
CHECKOUT = HERE.parents[2]
CLIENTS = CHECKOUT / "clients"
LANGUAGES = ("python", "go", "node")


def run(*command: str | Path, cwd: Path, **variables: str) -> str:
    environment = {**os.environ, **variables}
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def node_program(main: Path) -> list[str]:
    """Puts the library with its pinned packages beside a program, and returns the command that runs it."""
    library = main.parent / "node_modules/watchword-client"
    shutil.copytree(CLIENTS / "node", library, ignore=shutil.ignore_patterns("node_modules"))
    (library / "node_modules").symlink_to(locked_modules(CLIENTS / "node"))
    return [node_js(), str(main)]


def go_program(folder: Path, flags: str = "") -> list[str]:
    """Builds a program with the manual's commands for Debian, and returns the command that runs it."""
    page = (CHECKOUT / "docs/program-reference.md").read_text()
    ((wanted, script),) = re.findall(r"```bash\napt-get install ((?:.*\\\n)*.*)\n((?s:.*?))```", page)
    packages(*wanted.replace("\\", "").split(), "gcc", "libc6-dev")
    cache = run("/usr/bin/go", "env", "GOCACHE", cwd=folder).strip()
    variables = {"HOME": str(folder / "home"), "PATH": "/usr/bin:/bin", "GOCACHE": cache, "CHECKOUT": str(CHECKOUT)}
    run("bash", "-euc", script, cwd=folder, GOFLAGS=flags, **variables)
    return [str(folder / folder.name)]


def pointed(folder: Path, *endpoints: str) -> Path:
    """Replaces the endpoints of a profile, and returns its folder."""
    file = folder / "client.toml"
    file.write_text(re.sub(r"endpoints = \[[^]]*\]", f"endpoints = {json.dumps(endpoints)}", file.read_text()))
    return folder


@dataclass
class Failed(Exception):
    """A library's error. `kind` is the name of its class in Node."""

    kind: str
    reason: str
    advice: str
    message: str

    def __str__(self) -> str:
        return f"{self.kind} {self.message}"


class Opened:
    """A client. Fields have their names in Node, but those of results are in lowercase. A session is a text."""

    async def call(self, method: str, /, **fields: Any) -> dict[str, Any]:
        raise NotImplementedError

    async def admits(self, user: str = "anna", passcode: str = "123456") -> bool:
        return (await self.call("Verify", user=user, passcode=passcode))["accepted"] is True

    async def has_quorum(self) -> bool:
        return (await self.call("HasQuorum"))["quorum"] is True

    async def sign_in(self, user: str, passcode: str) -> bool:
        await self.call("Assess", user=user)
        await self.call("Begin", user=user, session=secrets.token_hex(8))
        return await self.admits(user, passcode)


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except errors.WatchwordError as error:
        kinds = {errors.ProfileError: "ProfileError", errors.Unavailable: "UnavailableError", object: "RefusedError"}
        kind = next(name for each, name in kinds.items() if isinstance(error, each))
        raise Failed(kind, error.reason, error.advice, f"{error.reason}: {error}") from error


class _InPython(Opened):
    def __init__(self, client: InternalClient) -> None:
        self._client = client

    async def has_quorum(self) -> bool:
        return await self._client.has_quorum()

    async def call(self, method: str, /, **fields: Any) -> dict[str, Any]:
        client, user = self._client, fields.get("user", "")
        access = AccessContext(user_address=fields.get("userAddress"))
        calls: dict[str, Any] = {
            "Assess": lambda: client.assess(user, access=access, without_passkeys=True),
            "Begin": lambda: client.begin(user, fields["session"].encode(), shows_number=True, access=access),
            "Await": lambda: client.await_(fields["challengeId"]),
            "Verify": lambda: client.verify(user, fields["passcode"], access=access),
        }
        with _translated():
            result = await calls[method]()
        return {name.replace("_", ""): each for name, each in asdict(result).items()} | {"accepted": result.accepted}


class _InDriver(Opened):
    def __init__(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self._input, self._ids = process.stdin, count(1)
        self._lines = defaultdict[int, asyncio.Future[Any]](asyncio.Future)
        self.reading = asyncio.create_task(self._read(process.stdout))

    async def _read(self, output: asyncio.StreamReader) -> None:
        async for text in output:
            line = json.loads(text)
            self._lines[line["id"]].set_result(line)

    async def result(self, number: int) -> dict[str, Any]:
        await asyncio.wait({self._lines[number], self.reading}, return_when=asyncio.FIRST_COMPLETED)
        assert self._lines[number].done(), "the driver has ended"
        line = self._lines.pop(number).result()
        if "error" in line:
            raise Failed(**line["error"])
        return {name.lower(): each for name, each in (line.get("result") or {}).items()}

    async def call(self, method: str, /, **fields: Any) -> dict[str, Any]:
        if "session" in fields:
            fields["session"] = b64encode(fields["session"].encode()).decode()
        number = next(self._ids)
        self._input.write(json.dumps({"id": number, "method": method, "fields": fields}).encode() + b"\n")
        return await self.result(number)


class Library:
    """One library, whose driver is built in `folder`. By default, Go's driver fails if it has seen a data race."""

    def __init__(self, language: str, folder: Path, go_flags: str = "-race") -> None:
        self.language = language
        folder.mkdir(exist_ok=True)
        if language == "go":
            shutil.copy(HERE / "driver.go", folder)
            self._command = ["env", "GORACE=atexit_sleep_ms=0", *go_program(folder, go_flags)]
        elif language == "node":
            self._command = node_program(Path(shutil.copy(HERE / "driver.mjs", folder)))

    @asynccontextmanager
    async def opened(
        self, folder: Path, timeout_s: float | None = None, inside: Sequence[str] = ()
    ) -> AsyncIterator[Opened]:
        """A client that begins at the profile's first endpoint. Its process must end without closing it."""
        if self.language == "python":
            with _translated():
                profile = load_profile(folder)
                client = InternalClient(profile, timeout_s=timeout_s or TIMEOUT_S, random=lambda: 0.0)
            async with client:
                yield _InPython(client)
            return
        words = [*inside, *self._command, str(folder), *([f"{timeout_s * 1000:.0f}"] if timeout_s else [])]
        process = await asyncio.create_subprocess_exec(*words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert process.stdin is not None
        driver = _InDriver(process)
        try:
            await driver.result(0)
            yield driver
            process.stdin.close()
            assert await asyncio.wait_for(process.wait(), 60) == 0
        finally:
            if process.returncode is None:
                process.kill()
            await asyncio.gather(process.wait(), driver.reading)
