"""When the connector makes its runs: at the start, when they are due, after errors, and beside another connector."""

import pytest
import structlog

from connectors.directory.daemon import run_repeatedly
from connectors.errors import DirectoryUnavailable
from watchword.errors import NotAllowed

Step = float | bool | Exception


async def slept(*steps: Step) -> tuple[list[float], int]:
    """The pauses, and the number of runs. `steps`: the results of `run` and `until_due_s`, in order."""
    given = iter(steps)
    waits: list[float] = []
    runs = 0

    def answer() -> Step:
        step = next(given, NotAllowed("the end"))
        if isinstance(step, Exception):
            raise step
        return step

    async def run() -> bool:
        nonlocal runs
        runs += 1
        return bool(answer())

    async def until_due_s() -> float:
        return float(answer())

    async def sleep(seconds: float) -> None:
        waits.append(seconds)

    with pytest.raises(NotAllowed):
        await run_repeatedly(run, until_due_s, structlog.get_logger(), sleep)
    return waits, runs


async def test_runs_when_they_are_due() -> None:
    with structlog.testing.capture_logs() as logs:
        assert await slept(True, 300.0, 240.0, 0.0, True, 300.0) == ([60, 60, 1, 60], 2)
        assert await slept(False, 200.0) == ([10, 60], 1), "another connector makes the run"
        assert await slept(DirectoryUnavailable("anna"), 290.0) == ([10, 60], 1)
    assert [(line["event"], line.get("reason")) for line in logs] == [("run_failed", "DIRECTORY_UNAVAILABLE")]
