"""Runs the real `watchword` command for a step of the tour, and keeps its output for the page."""

import asyncio
import shlex
import time
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from contextlib import suppress
from pathlib import Path

from demo.program import WATCHWORD
from demo.tour.chart import Mark


class CommandRun:
    """It starts at once. `exit_code` is None while it runs."""

    def __init__(self, label: str, profile: Path, *words: str) -> None:
        self.command = shlex.join(("watchword", *words))
        self.lines = list[str]()
        self.mark = Mark(label, time.monotonic())
        self.exit_code: int | None = None
        self._task = asyncio.create_task(self._run("--profile", str(profile), *words))

    @property
    def summary(self) -> list[str]:
        """The last two lines, and a drill's result, which comes before its details."""
        results = [line for line in self.lines[:-2] if line.startswith(("Drill passed", "Drill failed"))]
        return [*results, *self.lines[-2:]]

    async def _run(self, *words: str) -> None:
        process = await asyncio.create_subprocess_exec(*WATCHWORD, *words, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT)
        assert process.stdout is not None, "it is a pipe"
        try:
            async for line in process.stdout:
                self.lines.append(line.decode(errors="replace").rstrip())
            await process.wait()
        finally:
            with suppress(ProcessLookupError):
                process.terminate()
            self.exit_code = await process.wait()
            self.mark.until_s = time.monotonic()
