"""Runs programs in the packaged systemd units, each with a user of its own. The agent is root, and starts nothing else.

A unit reads its `Order` from standard input, and writes its results to standard output. systemd opens both files, in a
directory that only root can enter. The paths here are those in `packaging/`.
"""

import asyncio
import os
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec

from agent import systemd
from agent.plans import Plan
from agent.processes import OUTPUT_BYTES_MAX, TOO_SLOW, cause_in, short
from agent.program_files import SOCKETS, Order
from datastore.private_files import replace_file
from frontends.site import offsite
from frontends.site.keepalived import KEEPALIVED
from frontends.site.services import HAPROXY, PROFILE
from watchword.lookups import ADDRESSES_FILE, lookups

RUNTIME: Final = Path("/run/watchword-agent")
PROGRAMS: Final = Path("/run/watchword-services")  # has each unit's RuntimeDirectory
LOW_PORTS: Final = 1024
_INSTANCE: Final = re.compile(r"[a-z0-9-]{1,23}")  # it becomes part of a user's name, which has 31 characters


def instance_of(name: str) -> str:
    """A name that is safe in the names of units, users and files. Different names give different ones."""
    if _INSTANCE.fullmatch(name):
        return name
    return f"{re.sub(r'[^a-z0-9]', '-', name)[:12]}_{sha256(name.encode()).hexdigest()[:10]}"


def unit_of(plan: Plan) -> str:
    """Only a program that needs a port below 1024 may open one."""
    if plan.command in {HAPROXY, KEEPALIVED, offsite.SERVICE}:
        return f"watchword-{plan.command}.service"
    ports = [each.rpartition(":")[2] for each in plan.listen]
    is_low = any(each.isdecimal() and int(each[:6]) < LOW_PORTS for each in ports)
    return f"watchword-{'lowport' if is_low else 'service'}@{instance_of(plan.name)}.service"


class Units:
    """A `Launcher`."""

    state = Path("/var/lib/watchword-services/syslog")
    has_units = True

    def launch_of(self, plan: Plan) -> Unit:
        return Unit(plan)


class Unit:
    """A `Launch`. Its log is the unit's journal. The agent restarts it, so that it can report each failure."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._instance = instance_of(plan.name)
        self._unit = unit_of(plan)
        self._is_started = False

    def _shared_folder(self) -> Path:
        """Any user may write there, but only this unit and HAProxy's have the folder mounted."""
        sockets = RUNTIME / SOCKETS / self._instance
        sockets.mkdir(parents=True, exist_ok=True)
        sockets.parent.chmod(0o755)
        sockets.chmod(0o777)
        return sockets

    def publish(self, name: str, contents: bytes) -> None:
        """The file is written where only root can, and a rename follows no link that the program may have made."""
        prepared = RUNTIME / f"{self._instance}.published"
        prepared.write_bytes(contents)
        prepared.chmod(0o644)
        prepared.replace(self._shared_folder() / name)

    def replace_profile(self, contents: bytes) -> None:
        """The program's own file is a link to the published one, since root never writes into its directory."""
        self.publish(PROFILE, contents)
        self._plan = replace(self._plan, files=self._plan.files | {PROFILE: contents})

    async def run(self, on_ready: Callable[[int], object]) -> str:
        self._shared_folder()
        if PROFILE in self._plan.files:
            self.publish(PROFILE, self._plan.files[PROFILE])
        self._is_started = True
        self._order(self._instance, "run")
        refusal = await systemd.systemctl("start", self._unit)
        if not refusal and (pid := int((await systemd.properties(self._unit)).get("MainPID", 0))):
            on_ready(pid)
            await systemd.wait_for_exit(pid)
        return await _cause(self._unit, self._instance, refusal)

    async def run_job(self, mode: str, timeout_s: float) -> tuple[list[bytes], str]:
        instance = instance_of(f"{mode}-{self._plan.name}")
        unit = f"watchword-job@{instance}.service"
        self._order(instance, mode)
        try:
            try:
                refusal = await asyncio.wait_for(systemd.systemctl("start", unit), timeout_s)
                problem = refusal and await _cause(unit, instance, refusal)
            except TimeoutError:
                problem = f"{TOO_SLOW} {timeout_s:.0f} s"
            return _output(instance), problem
        finally:
            await _remove(unit, instance)

    async def status(self) -> str:
        return (await systemd.properties(self._unit)).get("StatusText", "")

    async def close(self) -> None:
        if self._is_started:  # otherwise the unit may belong to another version
            await _remove(self._unit, self._instance)
            self._is_started = False

    def _order(self, instance: str, mode: str) -> None:
        (RUNTIME / f"{instance}.out").unlink(missing_ok=True)
        order = Order(mode, self._plan.command, self._plan.files | {ADDRESSES_FILE: lookups.export()})
        replace_file(RUNTIME / f"{instance}.in", msgspec.msgpack.encode(order))


async def _remove(unit: str, instance: str) -> None:
    await systemd.systemctl("stop", unit)
    await systemd.systemctl("reset-failed", unit)
    for ending in ("in", "out"):
        (RUNTIME / f"{instance}.{ending}").unlink(missing_ok=True)


def _output(instance: str) -> list[bytes]:
    with suppress(FileNotFoundError), (RUNTIME / f"{instance}.out").open("rb") as file:
        return file.read(OUTPUT_BYTES_MAX).splitlines()
    return []


async def _cause(unit: str, instance: str, refusal: str) -> str:
    found = await systemd.properties(unit)
    status = int(found.get("ExecMainStatus", 0))
    if refusal and not status:
        return short(refusal)
    code = status if found.get("ExecMainCode") == str(os.CLD_EXITED) else -status
    return cause_in(_output(instance), PROGRAMS / instance, code)
