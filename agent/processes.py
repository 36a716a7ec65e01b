"""Keeps one program running. A `Launcher` starts its processes: `children` as the agent's own, `units` by systemd."""

import asyncio
import os
import signal
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path, PurePath
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from agent.plans import Plan
from agent.program_files import CAUSE, OPTIONS_FILE
from cluster.state.site.records import PROBLEM_BYTES_MAX
from frontends.site.services import PROFILE
from watchword.machines import STILL_STARTING
from watchword.toml_files import MANAGED

# Slowness says nothing about a configuration. After these times the agent only stops waiting.
START_S: Final = 120.0
CHECK_S: Final = 45.0
PROBE_S: Final = 60.0
PAUSE_S_MAX: Final = 30.0  # between two starts of a program that keeps ending
OUTPUT_BYTES_MAX: Final = 1 << 20
TOO_SLOW: Final = "it took longer than"  # begins the problem of a job that was ended after its time


class Launch(Protocol):
    """The processes of one version of a program. Its methods raise OSError."""

    async def run(self, on_ready: Callable[[int], object]) -> str:
        """Run the program once, and return why it has ended. `on_ready` gets its process ID."""

    async def run_job(self, mode: str, timeout_s: float) -> tuple[list[bytes], str]:
        """Run the program in another mode, such as `check`. Returns its lines, and why it has failed or else ""."""

    async def status(self) -> str:
        """What the running program has last said about itself: STATUS in sd_notify(3)."""

    def publish(self, name: str, contents: bytes) -> None:
        """Replace a file in the program's own folder below SOCKETS, also while it runs. It must hold no secret."""

    def replace_profile(self, contents: bytes) -> None:
        """Replace the file PROFILE for the running program, and for later runs."""

    async def close(self) -> None:
        """End what is left of the program, and remove its files."""


class Launcher(Protocol):
    @property
    def state(self) -> PurePath:
        """Where the syslog connector keeps its position."""

    @property
    def has_units(self) -> bool:
        """Whether systemd runs the programs. Only then does the agent change the machine, such as its addresses."""

    def launch_of(self, plan: Plan) -> Launch:
        """Raises OSError."""


def short(problem: str) -> str:
    """A problem as one printable line that fits into a report."""
    line = "".join(each if each.isprintable() else " " for each in problem)
    return line.encode()[: PROBLEM_BYTES_MAX - 80].decode(errors="ignore").strip()


def cause_in(lines: Iterable[bytes], directory: Path, code: int) -> str:
    """Why a program with these lines of output has ended. `code` is negative for a signal."""
    texts = [each.decode(errors="replace") for each in lines]
    cause = next((each.removeprefix(CAUSE) for each in reversed(texts) if each.startswith(CAUSE)), "")
    # The files in the runtime directory mean nothing to an operator; the secrets' names do.
    cause = cause.replace(f"{directory / OPTIONS_FILE}: ", "")
    cause = cause.replace(f"{directory}/secrets/", "secret:").replace(MANAGED, "")
    return short(cause) or (f"it was ended by signal {-code}" if code < 0 else f"it ended with exit code {code}")


def _not_started(error: OSError) -> str:
    return short(f"it can't be started ({error.strerror or error})")


class Supervised:
    """One version of a program. `problem`: why it is not running; empty while it is."""

    def __init__(self, plan: Plan, launcher: Launcher, log: FilteringBoundLogger) -> None:
        """Raises OSError."""
        self.plan = plan
        self.problem = ""
        self._log = log
        self._launch = launcher.launch_of(plan)
        self._task: asyncio.Task[None] | None = None
        self._tried = asyncio.Event()
        self._pid = 0
        self._why_killed = ""

    @property
    def has_failed(self) -> bool:
        return self.problem not in {"", STILL_STARTING}

    async def check(self) -> str:
        """What is wrong with the configuration, or ""; a running version of the program is not disturbed.

        A check that takes too long has found nothing, and the start decides. Otherwise a slow machine could never
        replace a secret.
        """
        _, problem = await self.run_job("check", CHECK_S)
        if problem.startswith(TOO_SLOW):
            self._log.warning("check_skipped", service=self.plan.name, why=problem)
            return ""
        return problem

    async def probe(self) -> tuple[list[bytes], bool]:
        """Try the program's outside connections. Returns the lines that `probes` wrote, and whether it finished."""
        lines, problem = await self.run_job("probe", PROBE_S)
        return lines, not problem

    async def run_job(self, mode: str, timeout_s: float) -> tuple[list[bytes], str]:
        try:
            return await self._launch.run_job(mode, timeout_s)
        except OSError as error:
            return [], _not_started(error)

    async def status(self) -> str:
        try:
            return "" if self.problem else await self._launch.status()
        except OSError:
            return ""

    def publish(self, name: str, contents: bytes) -> bool:
        """Returns whether the file was written."""
        try:
            self._launch.publish(name, contents)
        except OSError:
            return False
        return True

    def use_profile(self, contents: bytes) -> None:
        """Let a running program reload its profile. If that fails, its plan stays outdated, and so it is restarted."""
        if self._pid and not self.problem and self.plan.files.get(PROFILE, contents) != contents:
            with suppress(OSError):
                self._launch.replace_profile(contents)
                os.kill(self._pid, signal.SIGHUP)
                self.plan = replace(self.plan, files=self.plan.files | {PROFILE: contents})

    async def start(self) -> str:
        """Returns when the program listens, or else with the cause. It is restarted until `stop` in either case.

        After START_S it returns "" all the same. The program goes on starting, and its `problem` says so.
        """
        self._task = asyncio.create_task(self._supervise())
        with suppress(TimeoutError):
            await asyncio.wait_for(self._tried.wait(), START_S)
        if not self._tried.is_set():
            self.problem = STILL_STARTING
            self._log.warning("service_slow", service=self.plan.name)
        return self.problem if self.has_failed else ""

    async def stop(self) -> None:
        """End the program, and remove its files."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait({self._task})
        try:
            await self._launch.close()
        except OSError as error:
            self._log.error("service_ended", service=self.plan.name, why=f"it can't be stopped ({error.strerror})")

    def kill(self, why: str) -> None:
        """End a program that hangs. It is started again, as after a crash."""
        if self._pid and not self.problem:
            self._why_killed = why
            with suppress(OSError):
                os.kill(self._pid, signal.SIGKILL)

    async def _supervise(self) -> None:
        pause_s = 1.0
        while True:
            began_s = time.monotonic()
            try:
                cause = await self._launch.run(self._on_ready)
                self.problem = self._why_killed or cause
                self._why_killed = ""
            except OSError as error:
                self.problem = _not_started(error)
            self._log.error("service_ended", service=self.plan.name, why=self.problem)
            self._tried.set()
            pause_s = 1.0 if time.monotonic() - began_s > PAUSE_S_MAX else min(2 * pause_s, PAUSE_S_MAX)
            await asyncio.sleep(pause_s / 2)

    def _on_ready(self, pid: int) -> None:
        self.problem = ""
        self._pid = pid
        self._log.info("service_started", service=self.plan.name, pid=pid)
        self._tried.set()
