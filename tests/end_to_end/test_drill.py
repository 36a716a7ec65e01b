"""A restore drill beside a real cluster checks the restore, changes nothing, and leaves no files."""

import json
import os
import shutil
import signal
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psutil
import pytest

from tests.support.end_to_end.running import Cluster, Process, wait_for
from tests.warm_start import USUAL
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(300)
ENDS = ("backup", "verify", "restore", "compare", "start", "sign_in", "tear_down")


@pytest.fixture
def places(tmp_path: Path) -> Path:
    (tmp_path / "places").mkdir()
    return tmp_path / "places"


def begin(cluster: Cluster, places: Path, *arguments: str | Path) -> Process:
    environment = {
        "WATCHWORD_PROFILE": str(cluster.directory / "client.toml"),
        "TMPDIR": str(places),
        "NOTIFY_SOCKET": str(places / "no-such-socket"),
    }
    # The tests find the restored node by its arguments, which a copy of a process would not have.
    return Process("drill", *map(str, arguments), "--json", environment=environment, program=USUAL)


def told(process: Process, code: int = 0) -> dict[str, Any]:
    try:
        assert process.wait() == code, process.output
        answer: dict[str, Any] = json.loads(process.lines[-1])
        return answer
    finally:
        process.close()


def node_of(process: Process, places: Path) -> psutil.Process:
    """The process of the restored node, once it runs."""
    found: list[psutil.Process] = []

    def is_there() -> bool:
        assert process.process.poll() is None, process.output
        found[:] = [
            child
            for child in psutil.Process(process.process.pid).children()
            if any(str(places) in word for word in child.cmdline())
        ]
        return bool(found)

    wait_for(is_there, "the restored node's process")
    return found[0]


def modes_in(places: Path) -> list[int]:
    return [stat.S_IMODE(path.stat().st_mode) for path in places.iterdir()]


def until_it_listens(node: psutil.Process) -> None:
    wait_for(lambda: any(each.status == psutil.CONN_LISTEN for each in node.net_connections("inet")), "it to listen")


async def contents(client: Client) -> tuple[list[str], list[str], list[str], Any]:
    users = [user.user_id for user in (await client.list_users()).users]
    clients = [each.name for each in (await client.list_clients()).clients]
    statuses = (await client.get_statuses()).values()
    members = sorted(answer.node.member_id for answer in statuses if not isinstance(answer, WatchwordError))
    return users, clients, members, await client.get_settings()


@pytest.mark.long
async def test_a_drill_beside_three_running_nodes(start: Start, places: Path) -> None:
    cluster = start()
    async with cluster.client() as client:
        for name in ("anna", "bert"):
            await client.add_user(name)
        await client.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
        before = await contents(client)
        process = begin(cluster, places, "--live")
        node = node_of(process, places)
        assert modes_in(places) == [0o700]
        foreign = []
        own: set[tuple[str, int]] = set()
        while process.process.poll() is None:
            try:
                connections = node.net_connections("inet")
            except psutil.NoSuchProcess, psutil.AccessDenied:
                break
            own |= {each.laddr for each in connections if each.status == psutil.CONN_LISTEN}
            # The restored node has accepted connections, and has opened none.
            foreign += [each for each in connections if each.raddr and own and each.laddr not in own]
        document = told(process)
        after = await contents(client)
    assert foreign == []
    assert len(own) == 2
    hosts = {host.removeprefix("::ffff:") for host, _ in own}
    assert len(hosts) == 1
    assert hosts.pop().startswith("127.")
    assert (document["source"], document["counts"]) == ("new", {"users": 2, "tokens": 0, "applications": 0})
    assert (document["ok"], document["digest_equal"]) == (True, True)
    assert [(step["name"], step["ok"]) for step in document["steps"]] == [(name, True) for name in ENDS]
    assert 0 < document["recovery_time_seconds"] <= sum(step["seconds"] for step in document["steps"])
    assert document["recovery_point_seconds"] >= 0
    assert after == before
    assert modes_in(places) == []
    for number in (1, 2, 3):
        for word in ("incarnation_refused", "must join again"):
            assert word not in cluster.log(number), "the cluster's nodes have no other connections"
    assert not (cluster.directory / "client.incarnation").exists(), (
        "the client does not remember the drill's incarnation"
    )


@pytest.mark.long
def test_a_drill_from_a_file_without_a_cluster(start: Start, places: Path, tmp_path: Path) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    copy = shutil.copy(cluster.node(1) / "mfa.data", tmp_path / "copy")
    document = told(begin(cluster, places, "--from", copy))
    assert (document["ok"], document["digest_equal"]) == (True, True)
    assert [step["name"] for step in document["steps"]] == list(ENDS[1:])
    # No cluster answers: the first step fails, and the others are skipped.
    document = told(begin(cluster, places, "--live"), code=1)
    assert [(step["name"], step["seconds"] is None) for step in document["steps"]][:2] == [
        ("backup", False),
        ("verify", True),
    ]
    assert not list(places.iterdir())
    for number in (signal.SIGINT, signal.SIGTERM):
        process = begin(cluster, places, "--from", copy)
        node = node_of(process, places)
        process.process.send_signal(signal.SIGSTOP)  # otherwise it could finish before the signal arrives
        until_it_listens(node)
        process.process.send_signal(number)
        process.process.send_signal(signal.SIGCONT)
        assert process.wait() == 130, process.output
        process.close()
        assert not node.is_running()
        assert not list(places.iterdir())
    # SIGKILL can't be handled. The restored node ends too, and the next drill removes the files.
    process = begin(cluster, places, "--from", copy)
    node = node_of(process, places)
    process.process.kill()
    wait_for(lambda: not node.is_running() or node.status() == psutil.STATUS_ZOMBIE, "the restored node to end")
    process.close()
    [left] = places.iterdir()
    assert stat.S_IMODE(left.stat().st_mode) == 0o700
    os.utime(left, (0, 0))
    assert not told(begin(cluster, places, "--from", tmp_path / "none"), code=1)["ok"]
    assert not list(places.iterdir())
