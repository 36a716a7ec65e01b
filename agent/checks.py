"""Answers `watchword site check`: tries this machine's outside connections in the background."""

import asyncio
import json
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from agent.backups import NodeBackups
from agent.processes import Supervised, short
from watchword.v1.site_pb2 import ConnectionReport, MachineReport, SiteProgress

RESULTS_BYTES_MAX: Final = 12 * 1024  # half of a report


class Checks:
    """The latest requested check, and its results."""

    def __init__(self, programs: Callable[[], Iterable[Supervised]], backups: NodeBackups) -> None:
        self._programs = programs
        self._backups = backups
        self._begun_ms = self._asked_ms = 0
        self._web_machines = 1  # the highest number so far, so that neither this machine nor a restart is news
        self._task: asyncio.Task[None] | None = None
        self._results = MachineReport()

    def extract_check_fields(self, progress: SiteProgress) -> SiteProgress:
        """Take out of the progress what is no change of the site."""
        self._web_machines = max(self._web_machines, progress.web_machines)
        progress.web_machines = 0
        self._asked_ms = max(self._asked_ms, progress.check_ms)
        progress.check_ms = 0
        return progress

    def occasion(self) -> tuple[int, int]:
        """A value that changes when a check is requested, or another machine begins to serve the pages."""
        return self._asked_ms, self._web_machines

    def add_to(self, report: MachineReport) -> None:
        """Add the latest results, and begin a requested check."""
        if self._asked_ms > self._begun_ms and (self._task is None or self._task.done()):
            self._begun_ms = self._asked_ms
            self._task = asyncio.create_task(self._check(self._asked_ms))
        report.MergeFrom(self._results)

    async def _check(self, asked_ms: int) -> None:
        found = await asyncio.gather(self._backups.probe(), *map(_probe, self._programs()))
        rows = sorted((row for rows in found for row in rows), key=lambda row: row.state != "failed")
        results = MachineReport(checked_ms=asked_ms)
        for row in rows:
            if results.ByteSize() > RESULTS_BYTES_MAX:
                results.connections.add(kind="others", state="not checked", detail="there are too many to report")
                break
            results.connections.append(row)
        self._results = results


async def _probe(program: Supervised) -> list[ConnectionReport]:
    name = program.plan.name
    lines, has_finished = await program.probe()
    rows = {}
    for line in lines:
        with suppress(ValueError, KeyError, TypeError):  # a line of a log
            told = json.loads(line)
            rows[told["kind"], told["server"]] = ConnectionReport(
                program=name,
                kind=told["kind"],
                server=short(told["server"][:70]),
                state=told["state"],
                detail=short(told["detail"]),
            )
    if rows or has_finished:
        return [*rows.values()]
    detail = program.problem or "the check did not finish"
    return [ConnectionReport(program=name, kind="all", state="failed", detail=detail)]
