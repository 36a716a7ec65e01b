"""What makes the demo an ordinary site: a directory, scheduled backups with a daily restore drill, and alerts.

DIR/company/log       the log of the LDAP server and of the drills
DIR/company/backups   the backup folder of all nodes
DIR/company/recovery.key   the recovery key, which opens the backups too; in production, keep it offline

The site keeps these tables, so once DIR/company exists, `watchword up` runs this program with any options.
"""

import asyncio
import os
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import structlog

from cluster.node.backup.sharing import FolderKind
from cluster.node.bootstrap import CA_FILE
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import SITE_BACKUPS
from cluster.node.signals import handling_signals
from datastore.private_files import replace_file
from datastore.recipients import new_recovery_key, parse_recovery_key, recipient_text, recovery_text
from demo.calls import has_calls
from demo.directory import entries, site
from demo.directory.server import LdapServer
from demo.files import COMPANY, DevelopmentDirectory
from demo.program import WATCHWORD, DevelopmentProgram, is_listening
from demo.site import store
from demo.tour.application import SAMPLES
from demo.tour.program_setup import add_program
from demo.users import PHONE_USERS, mail_of
from demo.web import APPS_FILE
from frontends.site import reading, texts
from frontends.site.machine_options import MachineOptions
from tools.output import shown_path
from watchword.errors import FailedPrecondition, WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

BACKUPS: Final = "backups"
RECOVERY_KEY: Final = "recovery.key"
SETTLE_S: Final = 10.0  # for the nodes to find each other in the backup folder
DRILL_EVERY_MS: Final = 86_400_000
LOOK_S: Final = 5.0  # between checks whether a drill is due
DRILL_PAUSE_S: Final = 3600.0  # so that a drill that can't record its result is not repeated at once


@dataclass(slots=True)
class DevelopmentCompany(DevelopmentProgram):
    """`is_demo`: add the missing tables to the site. `had_users`: the demo's users existed before this start."""

    option = ""
    place: DevelopmentDirectory = field(kw_only=True)
    is_demo: bool = field(kw_only=True)
    had_users: bool = field(kw_only=True)
    settle_by_s: float = 0.0

    @classmethod
    def make(cls, place: DevelopmentDirectory, *, is_demo: bool) -> DevelopmentCompany:
        """Create the directories."""
        directory = place.path / COMPANY
        for folder in (directory, directory / BACKUPS):
            folder.mkdir(mode=0o700, exist_ok=True)
        # An agent configures the backups of one node. Here it has several, so the others read the first one's file.
        first, *others = place.configurations()
        for link in (place.path / name / SITE_BACKUPS for name in others):
            link.unlink(missing_ok=True)
            link.symlink_to(Path("..", first, SITE_BACKUPS))
        return cls(directory, place=place, is_demo=is_demo, had_users=(place.path / "web" / APPS_FILE).exists())

    @property
    def title(self) -> str:
        return "the simulated directory"

    async def prepare(self, client: InternalClient) -> dict[str, Any]:
        """Complete the site. Returns further options for the agent."""
        present = await client.get_site()
        tables = self.add_missing_tables(reading.parse_site_file(present.file), self._load_recipient)
        for sample in SAMPLES if self.is_demo else ():
            logout = f"http://{self.place.layout.demo}{sample.logout}"
            own = tables["applications"][sample.key]
            if own.get("first_factor") != "directory":
                continue  # as in a folder of 0.3.0; such an application can't have single sign-on
            own.update({"single_sign_on": True, "backchannel_logout_uri": logout} | own)
            own.setdefault("post_logout_redirect_uris", [f"http://{self.place.layout.demo}{sample.signed_out}"])
        text = texts.with_tables(present.file.decode(errors="replace"), tables)
        await store(client, present, text, {site.SECRET: entries.PASSWORD.encode})
        await site.bind_unsynchronized(client)
        if self.is_demo:
            with suppress(FailedPrecondition):  # during an upgrade, the next start adds it
                await add_program(client, self.place)
        if self.is_demo and not self.had_users:  # users can then choose between a call and a text message
            methods = ["PHONE_CALL", "TEXT_MESSAGE"] if has_calls() else ["TEXT_MESSAGE"]
            await client.set_group_methods(PHONE_USERS, methods)
        node = next(iter(self.place.configurations().values()))
        return {"node": str(node), "backup_folders": [str(self.directory), *MachineOptions().backup_folders]}

    def add_missing_tables(self, present: reading.Tables, load_recipient: Callable[[], str]) -> reading.Tables:
        """The site's tables, with those of the demo that are missing."""
        tables = dict(present)
        backups = {"directory": str(self.directory / BACKUPS)}
        if tables.get("backups", {}).get("directory", "").endswith(f"/{COMPANY}/{BACKUPS}"):  # DIR may have moved
            tables["backups"] = tables["backups"] | backups
        if not self.is_demo:
            return tables
        tables.setdefault("backups", backups)
        if tables["backups"].get("directory") == backups["directory"] and not tables["backups"].get("recipients"):
            tables["backups"] = tables["backups"] | {"recipients": [load_recipient()]}
        tables.setdefault("alerts", {"to": [mail_of("operator")]})
        if not (tables.get("directory") or tables.get("directories")):
            tables["directory"] = site.table_for(self.place.layout.directory_server, synchronized=not self.had_users)
            for name in ("portal", "console"):  # users who are added by hand have no account in the directory
                tables[name] = {"ask_password": False} | tables[name]
        return tables

    def _load_recipient(self) -> str:
        """Return the public half of the demo's recovery key, which the first call makes."""
        path = self.directory / RECOVERY_KEY
        if not path.exists():
            replace_file(path, recovery_text(new_recovery_key(os.urandom)).encode())
        return recipient_text(parse_recovery_key(str(path), path.read_bytes()).recipient)

    def serve(self) -> int:
        asyncio.run(self._run())
        return 0

    async def _run(self) -> None:
        server = LdapServer(entries.entries_of(samples=self.place.has_samples), entries.PASSWORD)
        address = self.place.layout.directory_server
        drills = asyncio.create_task(self._run_drills())
        with (
            handling_signals(drills.cancel, structlog.get_logger()),
            closing(await asyncio.start_server(server.serve, address.host, address.port)),
            suppress(asyncio.CancelledError),
        ):
            await drills

    async def _run_drills(self) -> None:
        """Do what watchword-drill.timer does on an installed machine, until canceled."""
        async with InternalClient(load_profile(self.place.profile)) as client:
            while True:
                await asyncio.sleep(LOOK_S)
                with suppress(WatchwordError):  # the demo may have killed the nodes
                    if await self._is_drill_due(client):
                        await self._drill()
                        await asyncio.sleep(DRILL_PAUSE_S)

    async def _is_drill_due(self, client: InternalClient) -> bool:
        created_ms = (await asyncio.to_thread((self.place.path / CA_FILE).stat)).st_mtime * 1000
        if ((await client.list_machines()).last_drill.at_ms or created_ms) + DRILL_EVERY_MS > system_wall_ms():
            return False
        return (await client.get_status()).node.archive.HasField("backup_age_ms")

    async def _drill(self) -> None:
        words = ("--profile", self.place.profile, "drill", "--stored")
        process = await asyncio.create_subprocess_exec(*WATCHWORD, *words, stdin=asyncio.subprocess.DEVNULL)
        try:
            await process.wait()
        finally:
            with suppress(ProcessLookupError):
                process.terminate()
            await process.wait()

    async def is_ready(self) -> bool:
        address = self.place.layout.directory_server
        return self.has_ended() or (is_listening(address.host, address.port) and await self._has_settled())

    async def _has_settled(self) -> bool:
        """Whether the users are there, and `status` no longer warns that a node is alone in the backup folder."""
        with suppress(WatchwordError):
            async with InternalClient(load_profile(self.place.profile), timeout_s=2.0) as client:
                if not await site.has_synchronized(client):
                    return False
                answers = (await client.get_statuses()).values()
            folders = [each.node.archive.folder for each in answers if not isinstance(each, WatchwordError)]
            self.settle_by_s = self.settle_by_s or time.monotonic() + SETTLE_S
            return len(folders) < 2 or set(folders) == {FolderKind.SHARED} or time.monotonic() > self.settle_by_s
        return False

    def lines(self) -> list[str]:
        return [
            f"ldap     ldap://{self.place.layout.directory_server}, base {entries.BASE}",
            f"         All users and {entries.SERVICE_ACCOUNT} have the password {entries.PASSWORD}.",
            f"backups  {shown_path(self.directory / BACKUPS)}",
        ]
