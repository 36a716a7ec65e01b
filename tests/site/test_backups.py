"""The site's table [backups], from the site file to a running node."""

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from agent import backups as agents_backups
from agent.backups import NodeBackups, write_table
from cluster.node.configuration.options import SITE_BACKUPS, load_configuration
from cluster.node.errors import ConfigurationError
from frontends.site.machine_options import MachineOptions
from tests.site.one_machine import OneMachine
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.node.watched_configuration import Stage
from tools.cluster.services_view import problems_of, services_of
from watchword.v1.site_pb2 import Delivery, ListMachinesResponse, Machine, MachineReport

__all__ = ["start"]


def table(directory: object, more: str = "") -> str:
    return f'[backups]\ndirectory = "{directory}"\n{more}'


def delivery(text: str) -> Delivery:
    return Delivery(file=text.encode(), services=["backups"])


async def test_only_allowed_folders_reach_the_node(tmp_path: Path) -> None:
    stage, allowed = Stage(tmp_path), tmp_path / "mnt"
    allowed.mkdir()
    (allowed / "out").symlink_to(tmp_path)
    (allowed / "in").symlink_to(allowed / "real")
    backups = NodeBackups(MachineOptions(node=str(stage.file), backup_folders=(str(allowed),)))
    for text, cause in [
        (table("mnt"), "absolute"),
        (table(""), "absolute"),
        (table(f"{allowed}/\\u0000"), "absolute"),
        (table(f"{allowed}2"), "outside"),
        (table(allowed / ".."), "outside"),
        (table(allowed / "out"), "outside"),
        (table(allowed, 'recipients = ["x"]'), "backups.recipients"),
    ]:
        assert cause in await backups.take(delivery(text))
        assert not (tmp_path / SITE_BACKUPS).exists()
    assert await backups.take(delivery(table(allowed / "in"))) == ""
    assert load_configuration(stage.file).backups == allowed / "real"
    assert await backups.take(Delivery()) == ""
    assert load_configuration(stage.file).backups is None
    assert await NodeBackups(MachineOptions()).take(delivery(table("/elsewhere"))) == "", "it has no node"


async def test_a_folder_that_hangs_fails_only_the_service_and_only_while_it_hangs(tmp_path, monkeypatch):
    def look_up(given, _allowed):
        looked_up.append(given)
        assert answers.wait(60)
        return Path(given)

    looked_up, answers, stage = [], threading.Event(), Stage(tmp_path)
    monkeypatch.setattr(agents_backups, "allowed_folder", look_up)
    monkeypatch.setattr(agents_backups, "LOOK_UP_S", 0)
    backups = NodeBackups(MachineOptions(node=str(stage.file)))
    assert [await backups.take(delivery(table("/mnt/share"))) for _ in range(3)] == [""] * 3
    assert ["not responding" in each.problem for each in await backups.reports(None)] == [True]
    assert (backups.has_recovered(), load_configuration(stage.file).backups) == (False, None)
    answers.set()
    await asyncio.to_thread(wait_for, backups.has_recovered, "the folder's answer")
    for text in (table("/mnt/share"), table("/mnt/share", "keep_daily = 3")):
        assert await backups.take(delivery(text)) == ""
        assert (backups.has_recovered(), load_configuration(stage.file).backups) == (False, Path("/mnt/share"))
    assert looked_up == ["/mnt/share"], "a change has touched the share again"


async def test_a_node_whose_directory_a_restore_has_replaced_gets_the_table_again(tmp_path, monkeypatch):
    async def no_status(_client):
        return None

    stage = Stage(tmp_path)
    backups = NodeBackups(MachineOptions(node=str(stage.file), backup_folders=(str(tmp_path),)))
    monkeypatch.setattr(backups, "status", no_status)
    monkeypatch.setattr(agents_backups, "RELOAD_S", 0)
    assert await backups.take(delivery(table(tmp_path))) == ""
    (tmp_path / SITE_BACKUPS).unlink()
    await backups.reports(None)
    assert [backups.has_recovered(), backups.has_recovered()] == [True, False]


async def test_the_node_follows_the_file_unless_it_has_a_directory_of_its_own(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    await stage.checks()
    write_table(tmp_path / SITE_BACKUPS, {"directory": "/mnt/site", "keep_daily": 3})
    await stage.checks()
    await stage.put("\n" + table("/mnt/own"))
    found = [(each.backups.directory, each.backups.keep_daily) for each in stage.applied]
    assert (found, stage.texts) == ([("/mnt/site", 3), ("/mnt/own", 7)], {})


def test_the_file_replaces_a_link_and_belongs_to_the_folders_owner(tmp_path: Path) -> None:
    (tmp_path / "other").write_text("kept")
    (tmp_path / SITE_BACKUPS).symlink_to(tmp_path / "other")
    if os.geteuid() == 0:
        os.chown(tmp_path, 4321, 4321)
    write_table(tmp_path / SITE_BACKUPS, {"directory": "/mnt"})
    assert (tmp_path / "other").read_text() == "kept"
    assert (tmp_path / SITE_BACKUPS).lstat().st_uid == tmp_path.stat().st_uid


FORK_ABORTS = """import asyncio, ctypes, sys
from agent.backups import write_to
libc = ctypes.CDLL(None)
libc.__register_atfork(None, None, libc.abort, None)
print(asyncio.run(write_to(sys.argv[1], (65534, 65534))))
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="machine: only root can act as another user")
def test_a_folder_is_tried_as_the_nodes_user_without_running_fork_handlers(tmp_path: Path) -> None:
    """Those of gRPC abort only one child in 200."""
    said = subprocess.check_output([sys.executable, "-c", FORK_ABORTS, tmp_path], text=True)
    assert "Permission denied" in said, "the check has failed for another reason"


def test_the_file_sets_nothing_but_backups(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    (tmp_path / SITE_BACKUPS).write_text('kek = "file:other"\n' + table("/mnt"))
    with pytest.raises(ConfigurationError, match=SITE_BACKUPS):
        load_configuration(stage.file)


def test_a_machine_without_a_node_has_no_row() -> None:
    machine = Machine(name="dmz", services=["backups"], report=MachineReport(changed_ms=1))
    found = ListMachinesResponse(changed_ms=1, services=["backups"], machines=[machine])
    assert services_of(found) == []
    assert "no machine with a node" in next(problems_of(found))


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_running_node_backs_up_as_the_site_says(start: Callable[..., Cluster], tmp_path: Path) -> None:
    first, second = tmp_path / "mnt" / "first", tmp_path / "mnt" / "second"
    first.mkdir(parents=True)
    machine = OneMachine(start, tmp_path, f'backup_folders = ["{tmp_path}/mnt"]')

    async def states() -> list[str]:
        async with machine.cluster.client() as client:
            return [each["state"] for each in services_of(await client.list_machines())]

    def has_backup(folder: Path) -> bool:
        return any("backup" in each.name and each.suffix != ".tmp" for each in folder.iterdir())

    assert machine.apply(table(first))[0] == 0
    wait_for(lambda: has_backup(first) and asyncio.run(states()) == ["running"], "a backup")
    code, output = machine.apply(table(tmp_path))
    assert (code, "outside the folders" in output) == (1, True), output
    assert load_configuration(machine.cluster.node(1) / "watchword.toml").backups == first

    assert machine.apply(table(second))[0] == 0
    wait_for(lambda: asyncio.run(states()) == ["failed"], "the missing folder in the report")
    second.mkdir()
    wait_for(lambda: has_backup(second) and asyncio.run(states()) == ["running"], "a backup in the second folder")

    assert machine.apply("[organization]\n")[0] == 0
    wait_for(lambda: not asyncio.run(machine.cluster.statuses())[1].node.HasField("archive"), "the archive's end")
    assert asyncio.run(states()) == []
    assert machine.node.end() == 0
