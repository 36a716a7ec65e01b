"""Hands the site's table `[backups]` to this machine's node, and finds out whether its backups work."""

import asyncio
import os
import pwd
import sys
import tempfile
import time
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import tomli_w

from agent.machine.accounts import as_account
from agent.machine.ownership import other_owner
from agent.processes import short
from cluster.node.configuration.options import SITE_BACKUPS, load_configuration
from cluster.node.errors import NodeError
from cluster.node.offload import WorkerThread, run_in
from datastore.errors import UnusableKey
from datastore.recipients import parse_recipient
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError, Tables, tables_in
from watchword.client import Client
from watchword.paths import exists
from watchword.v1.cluster_pb2 import GetStatusResponse, NodeStatus
from watchword.v1.site_pb2 import ConnectionReport, Delivery, ProgramReport

SERVICE: Final = "backups"
ASK_S: Final = 3.0  # between two questions to the node
RELOAD_S: Final = 5.0  # how long a report waits for the node to take a new table
LOOK_UP_S: Final = 3.0  # how long a change waits for a new folder
WRITE_S: Final = 20.0
_HEADING: Final = "# The agent writes this file from the site file. Change it with `watchword site edit`.\n"
_PROBLEMS: Final = ("archive_", "backup_", "pruning_", "configuration_refused")  # how the node's names begin
_WRITE: Final = """import os, sys, tempfile
try:
    with tempfile.TemporaryFile(dir=sys.argv[1], buffering=0) as file:
        file.write(b"watchword")
        os.fsync(file.fileno())
except OSError as error:
    sys.exit(f"it can't be written ({error.strerror})")
"""
_UNKNOWN: Final = "this machine's node does not answer, or its configuration can't be read"
_NOT_BEGUN: Final = "the node has not begun to use the backup folder"
_HANGS: Final = "the backup folder is not responding; check its mount"


class FolderHangs(Exception):
    """The backup folder has not answered yet. That says nothing about the configuration."""


def table_for(delivery: Delivery) -> Tables | None:
    """The node's options, with the folder as it is written; None if the node gets none. Raises SiteError."""
    table = tables_in(delivery.file).get(SERVICE) if SERVICE in delivery.services else None
    if table is None:
        return None
    for recipient in table.get("recipients", ()):
        try:
            parse_recipient("it", recipient)
        except UnusableKey as error:
            raise SiteError(f"backups.recipients: {error}") from error
    return {option: each for option, each in table.items() if option != "offsite"}


def allowed_folder(given: str, allowed: Sequence[str]) -> Path:
    """The folder with links resolved. Blocks on the disk. Raises SiteError."""
    if not (given.startswith("/") and given.isprintable()):
        raise SiteError("backups.directory: this must be an absolute path", advice='write it like "/mnt/backups"')
    directory = Path(os.path.realpath(given))
    if not any(directory.is_relative_to(os.path.realpath(each)) for each in allowed):
        raise SiteError(
            f"backups.directory: {given[:120]} is outside the folders that this machine allows",
            advice=f"use a folder in {', '.join(allowed) or 'backup_folders'}, or change backup_folders in agent.toml",
        )
    return directory


def write_table(path: Path, table: Tables | None) -> None:
    """Replace or remove the file. Its folder belongs to the node's user, so no link is followed. Raises OSError."""
    if table is None:
        if exists(path, follow=False):
            path.unlink()
        return
    descriptor, beside = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with open(descriptor, "wb") as file:
            os.fchmod(descriptor, 0o644)  # it has no secret, and the node may not own its folder
            if owner := other_owner(path.parent):
                os.fchown(descriptor, *owner)
            file.write((_HEADING + tomli_w.dumps({SERVICE: table})).encode())
            file.flush()
            os.fsync(descriptor)
        Path(beside).replace(path)
    finally:
        Path(beside).unlink(missing_ok=True)


def problem_in(node: NodeStatus | None) -> str:
    """What is wrong with a node's backups, or "". An agent gets only the names of the node's problems."""
    if node is None:
        return _UNKNOWN
    if names := [each.name for each in node.problems if each.name.startswith(_PROBLEMS)]:
        return f"the node reports {', '.join(names)}; `watchword status` has the details"
    return "" if node.archive.HasField("archived_index") else _NOT_BEGUN


async def write_to(folder: Path, owner: tuple[int, int] | None) -> str:
    """Why `owner` can't write there, or "". A child process tries it, since a mount may hang. Raises OSError."""
    account = as_account(owner, _groups_of(*owner) if owner else ())
    process = await asyncio.create_subprocess_exec(
        *account, sys.executable, "-IS", "-c", _WRITE, folder, stdin=DEVNULL, stderr=PIPE, env={}
    )
    try:
        _, said = await asyncio.wait_for(process.communicate(), WRITE_S)
    finally:
        with suppress(ProcessLookupError):
            process.kill()
    return (said.decode(errors="replace").strip() or "the check did not finish") if process.returncode else ""


def _groups_of(user: int, group: int) -> list[int]:
    try:
        return os.getgrouplist(pwd.getpwuid(user).pw_name, group)
    except KeyError:
        return []


class NodeBackups:
    """The service `backups` of one machine. It does nothing on a machine without a node."""

    def __init__(self, options: MachineOptions) -> None:
        self._options = options
        self._table: Tables | None = None  # as it was last written
        self._is_wanted = False
        self._problem = _NOT_BEGUN
        self._asked_s = self._written_s = float("-inf")
        self._folder: tuple[str, Path] | None = None  # as it is written, and with links resolved
        self._look_up: tuple[str, asyncio.Future[Path]] | None = None  # of another folder, until its result is used
        self._hangs = False
        self._has_lost_table = False  # as when a restore has replaced the node's directory

    def has_recovered(self) -> bool:
        """Says once that the delivery must be taken again: a folder that hung has answered, or the table is gone."""
        if self._has_lost_table:
            self._has_lost_table = False
            return True
        if self._hangs and self._look_up is not None and self._look_up[1].done():
            self._hangs = False
            return True
        return False

    async def take(self, delivery: Delivery, *, only_check: bool = False) -> str:
        """Give the node the delivery's table, or remove it. Returns why that is not possible, or "".

        While a new folder hangs, the node keeps its table, and only the service has a problem.
        """
        if not self._options.node:
            return ""
        self._is_wanted = SERVICE in delivery.services
        path = Path(self._options.node).with_name(SITE_BACKUPS)
        try:
            table = await self.table_of(delivery)
            if not only_check:
                await asyncio.to_thread(write_table, path, table)
                if table != self._table:
                    self._table = table
                    self._written_s = time.monotonic()
                    self._asked_s = float("-inf")
        except FolderHangs:
            return ""
        except SiteError as error:
            return short(str(error))
        except OSError as error:
            return short(f"backups: {path} can't be written ({error.strerror})")
        return ""

    async def table_of(self, delivery: Delivery) -> Tables | None:
        """The table for the node, with links resolved. Raises SiteError and FolderHangs."""
        if (table := await asyncio.to_thread(table_for, delivery)) is None:
            self._look_up = None
            return None
        return {**table, "directory": str(await self._resolve_folder(table.get("directory", "")))}

    async def _resolve_folder(self, given: str) -> Path:
        """Only a new folder is looked up, in a thread of its own, and only the first caller waits for it."""
        if self._look_up is not None and self._look_up[0] != given:
            self._look_up = None
        if self._folder is not None and self._folder[0] == given:
            return self._folder[1]
        if self._look_up is None:
            worker = WorkerThread("backup-folder")
            found = run_in(worker, partial(allowed_folder, given, self._options.backup_folders))
            found.add_done_callback(lambda _found: worker.close(wait=False))
            self._look_up = given, found
            await asyncio.wait({found}, timeout=LOOK_UP_S)
        if not (found := self._look_up[1]).done():
            self._hangs = True
            raise FolderHangs
        self._look_up = None
        self._hangs = False
        self._folder = given, found.result()
        return self._folder[1]

    async def reports(self, client: Client) -> Iterable[ProgramReport]:
        """The service's entry in the machine's report, if this machine has the service."""
        if not self._is_wanted:
            return ()
        if self._look_up is not None:
            self._problem = _HANGS
            self._asked_s = float("-inf")
        elif time.monotonic() > self._asked_s + ASK_S:
            if self._table is not None and await asyncio.to_thread(_lacks_table, Path(self._options.node)):
                self._table = None
                self._has_lost_table = True
            found = problem_in(await self._node_status(client))
            while found == _NOT_BEGUN and time.monotonic() < self._written_s + RELOAD_S:
                await asyncio.sleep(0.25)
                found = problem_in(await self._node_status(client))
            self._problem = found
            self._asked_s = time.monotonic()
        return (ProgramReport(name=SERVICE, services=[SERVICE], problem=short(self._problem)),)

    async def probe(self) -> list[ConnectionReport]:
        """Write to the folder that the node uses. The node's own problems count too, since it may have a sandbox."""
        if not self._is_wanted:
            return []
        folder = None
        try:
            node = await asyncio.to_thread(load_configuration, Path(self._options.node))
            folder = node.backups
            problem = await write_to(folder, other_owner(node.directory)) if folder else "the node has no folder"
        except NodeError as error:
            problem = str(error)
        except TimeoutError:
            problem = "it is not responding; check the mount"
        except OSError as error:
            problem = f"it can't be tried as the node's user ({error.strerror})"
        detail = short(problem or self._problem)
        row = ConnectionReport(program=SERVICE, kind="folder", server=short(str(folder or "")), detail=detail)
        row.state = "failed" if detail else "ok"
        return [row]

    async def _node_status(self, client: Client) -> NodeStatus | None:
        return status.node if (status := await self.status(client)) else None

    async def status(self, client: Client) -> GetStatusResponse | None:
        """The answer of this machine's node, if it gives one."""
        with suppress(NodeError):
            name = (await asyncio.to_thread(load_configuration, Path(self._options.node))).options.name
            for answer in (await client.get_statuses(timeout_s=ASK_S)).values():
                if isinstance(answer, GetStatusResponse) and answer.node.id == name:
                    return answer
        return None


def _lacks_table(configuration: Path) -> bool:
    return exists(configuration) and not exists(configuration.with_name(SITE_BACKUPS), follow=False)
