"""Runs programs as child processes with the agent's own user, in containers and for `watchword up`."""

import asyncio
import os
import shutil
import socket
import sys
import tempfile
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agent.plans import Plan
from agent.processes import OUTPUT_BYTES_MAX, TOO_SLOW, cause_in
from agent.program_files import CAUSE, OPTIONS_FILE, SOCKETS, write_files
from cluster.node.logs import LossyStream
from datastore.private_files import replace_file
from frontends.site.services import PROFILE
from watchword.lookups import ADDRESSES_FILE, lookups

STOP_S: Final = 20.0
_ROOT: Final = str(Path(__file__).parents[1])
_NOT_INHERITED: Final = ("WATCHDOG_", "NOTIFY_SOCKET", "CREDENTIALS_DIRECTORY", "WATCHWORD_PROFILE")


@dataclass(frozen=True, slots=True)
class Children:
    """A `Launcher`. `runtime`: a private directory in memory. `module`: what each child runs with `python -m`."""

    runtime: Path
    state: Path
    module: str
    has_units = False

    def launch_of(self, plan: Plan) -> Child:
        return Child(plan, self.runtime, self.module)


class Child:
    """A `Launch`. Its log becomes part of the agent's, with the service's name."""

    def __init__(self, plan: Plan, runtime: Path, module: str) -> None:
        self._plan = plan
        self._module = module
        self._status = ""
        self.directory = Path(tempfile.mkdtemp(prefix=f"{plan.name[:24]}-", dir=runtime))
        try:
            (runtime / SOCKETS / plan.name).mkdir(mode=0o700, parents=True, exist_ok=True)
            write_files(self.directory, plan.files, runtime / SOCKETS)
        except OSError:
            shutil.rmtree(self.directory, ignore_errors=True)
            raise

    async def run(self, on_ready: Callable[[int], object]) -> str:
        path = self.directory / "ready"
        path.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as notifications:
            notifications.bind(str(path))
            process = await self._spawn("run", NOTIFY_SOCKET=str(path))
            ended = asyncio.create_task(self._follow(process))
            has_spoken = asyncio.Event()
            listening = asyncio.create_task(self._listen(notifications, has_spoken))
            ready = asyncio.create_task(has_spoken.wait())
            try:
                await asyncio.wait({ended, ready}, return_when=asyncio.FIRST_COMPLETED)
                if not ended.done():
                    on_ready(process.pid)
                return await asyncio.shield(ended)
            finally:
                ready.cancel()
                listening.cancel()
                with suppress(ProcessLookupError):
                    process.terminate()
                await asyncio.wait({ended}, timeout=STOP_S)
                with suppress(ProcessLookupError):
                    process.kill()
                await asyncio.wait({ready, listening})
                ended.cancel()

    async def _listen(self, notifications: socket.socket, has_spoken: asyncio.Event) -> None:
        self._status = ""
        while True:
            said = await asyncio.get_running_loop().sock_recv(notifications, 4096)
            has_spoken.set()
            for line in said.decode(errors="replace").split("\n"):
                if line.startswith("STATUS="):
                    self._status = line.removeprefix("STATUS=")

    async def status(self) -> str:
        return self._status

    async def run_job(self, mode: str, timeout_s: float) -> tuple[list[bytes], str]:
        lines: list[bytes] = []
        process = await self._spawn(mode)
        try:
            async with asyncio.timeout(timeout_s):
                async for line in _lines_of(process):
                    lines.append(line)
                code = await process.wait()
        except TimeoutError:
            return lines, f"{TOO_SLOW} {timeout_s:.0f} s"
        finally:
            with suppress(ProcessLookupError):
                process.kill()
        return lines, cause_in(lines, self.directory, code) if code else ""

    def publish(self, name: str, contents: bytes) -> None:
        replace_file(self.directory / SOCKETS / self._plan.name / name, contents)

    def replace_profile(self, contents: bytes) -> None:
        replace_file(self.directory / PROFILE, contents)

    async def close(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)

    async def _spawn(self, mode: str, **more: str) -> Process:
        with suppress(OSError):
            (self.directory / ADDRESSES_FILE).write_bytes(lookups.export())
        environment = {name: value for name, value in os.environ.items() if not name.startswith(_NOT_INHERITED)}
        environment["PYTHONPATH"] = os.pathsep.join(filter(None, (_ROOT, environment.get("PYTHONPATH"))))
        return await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", self._module, mode, *self._plan.command.split()),
            str(self.directory / OPTIONS_FILE),
            stdin=DEVNULL,
            stdout=DEVNULL,
            stderr=PIPE,
            env=environment | more,
            start_new_session=True,  # Ctrl-C reaches only the agent, which stops its programs
            limit=OUTPUT_BYTES_MAX,
        )

    async def _follow(self, process: Process) -> str:
        """Copy the log until the process ends. Returns the cause."""
        cause = b""
        tag = f'{{"service":"{self._plan.name}",'
        log = LossyStream(sys.stderr)
        async for data in _lines_of(process):
            line = data.decode(errors="replace")
            if line.startswith(CAUSE):
                cause = data
                continue
            log.write(line.replace("{", tag, 1) if line.startswith("{") else line)
        return cause_in([cause], self.directory, await process.wait())


async def _lines_of(process: Process) -> AsyncIterator[bytes]:
    assert process.stderr is not None, "it is a pipe"
    while not process.stderr.at_eof():
        with suppress(ValueError):  # longer than the limit
            if line := await process.stderr.readline():
                yield line
