"""Looks after the systemd units of this machine's node: the node's own, and the timer of the nightly drill.

A node that fails tells systemd why, which needs no disk space. The agent reports that as a problem of the site.
"""

import asyncio
import errno
import math
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger

from agent import systemd
from agent.machine.host import DRILL_TIMER, NODE
from agent.processes import Supervised
from cluster.node.errors import ERRNO_COPY, CopiedNodeError
from cluster.node.service_manager import WAITING
from connectors.alerts import own_node
from watchword.client import Client
from watchword.problems import Answers, current_statuses, warning
from watchword.v1.problems_pb2 import SiteProblem

CHECK_S: Final = 3.0
DRILL_CHECK_S: Final = 30.0
START_AGAIN_S: Final = 60.0  # between two starts, since the free space doesn't show a quota
ROOM_MIB: Final = 128
DISK_FULL: Final = "disk_full"
_NO_ROOM: Final = frozenset(map(str, (errno.ENOSPC, errno.EDQUOT)))


def why_stopped(unit: Mapping[str, str], name: str, directory: Path) -> SiteProblem | None:
    """The problem in the properties of a node's unit; None unless it waits, or is enabled and has ended. It is pure."""
    if unit.get("ActiveState") == "active" and (status := unit.get("StatusText", "")).startswith(WAITING):
        return warning("node_waiting", f"the node of {name} waits: {status.removeprefix(WAITING)}", machine=name)
    if unit.get("UnitFileState") != "enabled" or unit.get("ActiveState") not in {"failed", "inactive"}:
        return None
    if unit["ActiveState"] == "inactive":
        return warning(
            "node_stopped", f"the node of {name} was stopped: run `systemctl start watchword` there", machine=name
        )
    if unit.get("StatusErrno") in _NO_ROOM:
        text = (
            f"the disk of {name} is full, so its node has stopped: free at least {ROOM_MIB} MiB on the disk of"
            f" {directory}, and the node starts by itself"
        )
        return warning(DISK_FULL, text, machine=name)
    unknown = f"systemd reports {unit.get('Result')}; for the cause, run `journalctl -e -u watchword` there"
    return warning("node_stopped", f"the node of {name} has stopped: {unit.get('StatusText') or unknown}", machine=name)


async def refuse_copy() -> NoReturn:
    """Raise CopiedNodeError when this machine's node has stopped as a copy, whose services must not run either."""
    while True:
        unit = await systemd.properties(NODE)
        if (unit.get("ActiveState"), unit.get("StatusErrno")) == ("failed", str(ERRNO_COPY)):
            raise CopiedNodeError(
                "this machine is a copy of one that is running, so its agent has stopped with its node; delete this"
                " copy, or stop the other machine and run: systemctl start watchword watchword-agent"
            )
        if pid := int(unit.get("MainPID", 0)):
            await systemd.wait_for_exit(pid)
        await asyncio.sleep(CHECK_S)


def should_drill(answers: Answers, name: str) -> bool | None:
    """Whether this machine has the backups that a restore would use; None if its node gave no answer. It is pure."""
    folders = {each.node.id: each.node.archive.folder for each in current_statuses(answers).values()}
    if name not in folders:
        return None
    return folders[name] == "shared" or (bool(folders[name]) and "shared" not in folders.values())


def has_room(directory: Path) -> bool:
    """Blocks on the disk."""
    with suppress(OSError):
        return shutil.disk_usage(directory).free >= (ROOM_MIB << 20) // 2  # other programs may have taken some at once
    return False


class NodeUnits:
    """`name` is the machine's, and `directory` its node's."""

    def __init__(self, name: str, directory: Path, log: FilteringBoundLogger) -> None:
        self._name = name
        self._directory = directory
        self._log = log
        self._problem: SiteProblem | None = None
        self._told: tuple[Supervised, bytes] | None = None

    def problems(self) -> list[SiteProblem]:
        return [self._problem] if self._problem else []

    def tell_alerts(self, programs: Mapping[str, Supervised]) -> None:
        """Publish the problem, or its end, for this machine's alerts connector."""
        program = programs.get(own_node.FILE.parent.name)
        contents = own_node.encode_problems(self.problems())
        if program and self._told != (program, contents) and program.publish(own_node.FILE.name, contents):
            self._told = program, contents

    async def run(self, client: Client) -> None:
        """Run until cancelled."""
        await asyncio.gather(self._watch_node(), self._schedule_drills(client))

    async def _watch_node(self) -> None:
        started_s = -math.inf
        while True:
            unit = await systemd.properties(NODE)
            if unit.get("ActiveState") != "activating":  # a start that fails again is no new problem
                self._problem = why_stopped(unit, self._name, self._directory)
            is_full = self._problem is not None and self._problem.name == DISK_FULL
            if unit.get("ActiveState") == "active" and self._problem is None and (pid := int(unit.get("MainPID", 0))):
                await systemd.wait_for_exit(pid)
            elif is_full and time.monotonic() > started_s + START_AGAIN_S and await self._start_if_room():
                started_s = time.monotonic()
            await asyncio.sleep(CHECK_S)

    async def _start_if_room(self) -> bool:
        if not await asyncio.to_thread(has_room, self._directory):
            return False
        self._log.info("node_started_again")
        await systemd.systemctl("reset-failed", NODE)
        await systemd.systemctl("start", NODE)
        return True

    async def _schedule_drills(self, client: Client) -> None:
        """Every machine with the backups runs a drill, so none is needed for it. An enabled timer is never stopped."""
        is_started: bool | None = None
        while True:
            if (should := should_drill(await client.get_statuses(), self._name)) not in {None, is_started}:
                is_enabled = (await systemd.properties(DRILL_TIMER)).get("UnitFileState") == "enabled"
                if is_enabled or not await systemd.systemctl("start" if should else "stop", DRILL_TIMER):
                    is_started = should
            await asyncio.sleep(DRILL_CHECK_S)
