"""What a container does beside its running node: the agent, the operator's profile, and the first peer's jobs."""

import asyncio
import contextlib
import os
import shutil
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import Final

import tomli_w
from structlog.typing import FilteringBoundLogger

from agent.machine.container import POLL_S, Layout
from agent.machine.host import AGENT, ContainerHost
from agent.machine.own_profiles import node_client
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import NodeError
from datastore.errors import DatastoreError
from tools.container.web_certificate import WebCertificate
from tools.nodes.node_operator import write_operator_profile
from tools.output import reason_of
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.profile import load_profile

RETRY_S: Final = 1.0
AGENT_RETRY_S: Final = 5.0
CHECK_S: Final = 10.0
DRILL_AT: Final = time(3, 30)
NEW_SITE: Final = "new-site"  # a mark in the agent's directory, from the founding until the backups are on
_ERRORS: Final = (WatchwordError, NodeError, DatastoreError, OSError)
_SOURCE: Final = str(Path(__file__).resolve().parents[2])


def is_drill_due(last: datetime, now: datetime) -> bool:
    """A night in which the container was off is made up for. So is one after a clock that was ahead."""
    tonight = datetime.combine(now, DRILL_AT, now.tzinfo)
    return not tonight - timedelta(days=now < tonight) <= last <= now + timedelta(days=1)


class Duties:
    def __init__(self, host: ContainerHost, log: FilteringBoundLogger) -> None:
        self._host = host
        self._layout = host.layout
        self._log = log
        self._unlisted: list[str] = []

    async def run(self) -> None:
        """Runs until it is canceled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._keep_agent())
            group.create_task(self._write_profile())
            if not self._host.is_trial:
                group.create_task(_repeat(self._check_members))
                if self._layout.own == self._layout.peers[0]:
                    group.create_task(_repeat(self._drill_if_due))
                    if self._layout.web_tls is not None:
                        group.create_task(WebCertificate(self._host, self._layout.web_tls, self._log).run())

    async def _keep_agent(self) -> None:
        layout = self._layout
        while True:
            code = await run_unit(layout, AGENT, "agent", "--dir", str(layout.agent), "--node", str(layout.config))
            if code is not None:
                self._log.error("agent_ended", exit_code=code)
            await asyncio.sleep(POLL_S if code is None else AGENT_RETRY_S)

    async def _write_profile(self) -> None:
        """The profile names all peers, also those that have not joined yet. It appears when a new site is set up."""
        layout = self._layout
        reported = ""
        new = layout.control / "operator"
        endpoints = () if self._host.is_trial else [*map(str, layout.peers)]
        while not exists(layout.operator):
            try:
                shutil.rmtree(new, ignore_errors=True)
                await self._turn_backups_on(await write_operator_profile(layout.config, new, endpoints))
                new.rename(layout.operator)
            except _ERRORS as error:
                if reason_of(error) != reported:
                    self._log.warning("no_operator_profile", reason=str(error))
                reported = reason_of(error)
                await asyncio.sleep(RETRY_S)

    async def _turn_backups_on(self, profile: Path) -> None:
        if exists(mark := self._layout.agent / NEW_SITE) and (volume := self._layout.backups):
            mark.write_text(tomli_w.dumps({"backups": {"directory": f"{volume}/watchword"}}))
            async with InternalClient(load_profile(profile)) as client:
                if not (await client.get_site()).revision:
                    async with _child("site", "apply", str(mark), "--json", "--profile", str(profile)) as applying:
                        await applying.wait()  # if it fails, `status` says that the backups are off
        mark.unlink(missing_ok=True)

    async def _check_members(self) -> None:
        """The node's own certificate is used, because there is no profile without a quorum."""
        async with node_client(load_configuration(self._layout.config), timeout_s=CHECK_S) as client:
            peers = (await client.get_status()).peers
        unlisted = [each.id for each in peers if each.address not in map(str, self._layout.peers)]
        if unlisted and unlisted != self._unlisted:
            advice = "they still count for the quorum: add them to WATCHWORD_PEERS, or run `watchword node remove NAME`"
            self._log.warning("members_not_listed", members=unlisted, advice=advice)
        self._unlisted = unlisted

    async def _drill_if_due(self) -> None:
        if not exists(mark := self._layout.agent / "last-drill"):
            mark.touch()
        if not is_drill_due(datetime.fromtimestamp(mark.stat().st_mtime).astimezone(), datetime.now().astimezone()):
            return
        async with InternalClient(load_profile(self._host.profile).at(str(self._layout.own))) as client:
            status = await client.get_status()
        if status.quorum and status.node.archive.HasField("backup_index"):
            mark.touch()
            async with _child("drill", "--stored", "--json", "--profile", str(self._host.profile)) as drill:
                _give_way(drill.pid)
                self._log.info("drill_ended", exit_code=await drill.wait())


def _give_way(process: int) -> None:
    """The process gets the processor last, and is the first to be ended for lack of memory."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, process, 19)
        Path(f"/proc/{process}/oom_score_adj").write_text("1000")


async def _repeat(check: Callable[[], Awaitable[None]]) -> None:
    while True:
        with contextlib.suppress(*_ERRORS):  # the node logs why it doesn't answer
            await check()
        await asyncio.sleep(CHECK_S)


async def run_unit(
    layout: Layout, unit: str, *arguments: str, beside: Callable[[], Awaitable[None]] = asyncio.Future
) -> int | None:
    """Run a `watchword` command, and return its exit code; None if a command has stopped it. `beside` ends first."""
    if exists(layout.stopped_mark(unit)):
        return None
    layout.running_marker_path(unit).touch()
    try:
        if exists(layout.stopped_mark(unit)):  # the command may have missed the mark
            return None
        async with _child(*arguments) as process:
            other = asyncio.ensure_future(beside())
            try:
                while process.returncode is None and not exists(layout.stopped_mark(unit)) and not other.done():
                    await asyncio.wait({other}, timeout=POLL_S)
            finally:
                other.cancel()
                await asyncio.wait({other})
            if not other.cancelled():
                other.result()
            return process.returncode
    finally:
        layout.running_marker_path(unit).unlink()


@contextlib.asynccontextmanager
async def _child(*arguments: str) -> AsyncIterator[asyncio.subprocess.Process]:
    """Run a `watchword` command within the block. At its end, the process gets SIGTERM and is waited for."""
    path = os.pathsep.join(filter(None, (_SOURCE, os.environ.get("PYTHONPATH"))))
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", "tools.main", *arguments),
        stdin=asyncio.subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": path},
        start_new_session=True,  # Ctrl-C reaches only this process, which keeps the order
    )
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.wait()
