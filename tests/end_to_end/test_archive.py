"""The archive of real nodes has acknowledged changes within seconds, and sign-ins never wait for it."""

import asyncio
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from tests.end_to_end.archives import Start, missing, restored, with_archive
from tests.support.end_to_end.running import WAIT_S, Cluster, Process, code, enrol, wait_for
from watchword.client import Client
from watchword.errors import WatchwordError

pytestmark = pytest.mark.timeout(240)
RECOVERY_POINT_S = 5.0


def all_archived(cluster: Cluster, directory: Path, users: Iterable[str]) -> bool:
    """False if there is no backup yet."""
    holdings = list_directory(BackupFiles(), str(directory)).holdings
    return bool(holdings and holdings[-1].backups) and missing(restored(cluster, directory), users) == []


async def problem(cluster: Cluster, name: str) -> None:
    await cluster.until(lambda found: name in [each.name for each in found[1].node.problems], f"node 1 to tell {name}")


async def no_problem(cluster: Cluster) -> None:
    await cluster.until(lambda found: not found[1].node.problems, f"node 1 to be well: {cluster.log(1)[-1000:]}")


class Writing:
    """Adds users, one after another, and records when each was acknowledged."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.acknowledged: dict[str, float] = {}
        self.refused = 0
        self.stopping = False

    async def run(self) -> None:
        number = 0
        while not self.stopping:
            number += 1
            try:
                await self._client.add_user(f"user-{number}")
            except WatchwordError:
                self.refused += 1
                continue
            self.acknowledged[f"user-{number}"] = time.monotonic()
            await asyncio.sleep(0.01)


@pytest.mark.long
@pytest.mark.timed
async def test_acknowledged_changes_are_archived_in_seconds_although_leaders_are_killed(
    start: Start, tmp_path: Path
) -> None:
    directory = tmp_path / "archive"
    directory.mkdir(mode=0o700)
    cluster = with_archive(start, directory, more="schedule_s = 10\n")
    await cluster.until_serving(1, 2, 3)
    async with cluster.client(timeout_s=20.0) as client:
        writing = Writing(client)
        task = asyncio.create_task(writing.run())
        for _ in range(2):
            await asyncio.sleep(3)
            leader = await cluster.leader()
            cluster.kill(leader)
            cluster.restart(leader)
            await cluster.until_serving(1, 2, 3)
        async with asyncio.timeout(WAIT_S):
            while len(writing.acknowledged) <= 100:  # noqa: ASYNC110 - of what another task does
                await asyncio.sleep(0.1)
        await asyncio.sleep(RECOVERY_POINT_S)
        writing.stopping = True
        await task
    lost_at = time.monotonic()
    state = restored(cluster, directory)
    due = [user for user, at in writing.acknowledged.items() if at <= lost_at - RECOVERY_POINT_S]
    assert len(due) > 100
    assert missing(state, due) == []
    wait_for(lambda: all_archived(cluster, directory, writing.acknowledged), "the rest to be archived")
    leader = await cluster.leader()  # the leader archives; the others list the directory less often
    assert (await cluster.statuses())[leader].node.archive.recovery_point_ms <= 5_000
    await cluster.until(
        lambda found: any(lease.name == "node:backups" for status in found.values() for lease in status.leases),
        "a scheduled backup under its lease",
    )


async def test_a_missing_directory_stops_no_sign_in_and_is_used_again_later(start: Start, tmp_path: Path) -> None:
    directory = tmp_path / "archive"
    cluster = with_archive(start, directory, "--nodes", "1")
    await cluster.until_serving(1)

    async with cluster.client(timeout_s=10.0) as client:
        await problem(cluster, "archive_failing")
        assert not directory.exists(), "a mount point that is not mounted must not be filled"
        for number in range(20):
            await client.add_user(f"absent-{number}")
        directory.mkdir(mode=0o700)
        await no_problem(cluster)
        directory.chmod(0o777)
        await problem(cluster, "archive_failing")  # other users could write there
        for number in range(20):
            await client.add_user(f"open-{number}")
        directory.chmod(0o700)
        await no_problem(cluster)
        users = [f"{what}-{number}" for what in ("absent", "open") for number in range(20)]
        wait_for(lambda: all_archived(cluster, directory, users), "all of it to be archived")
    assert cluster.log(1).count("problem_over") >= 2


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A small file system of its own. Skips the test if this machine does not allow the mount."""
    directory = tmp_path / "mount"
    directory.mkdir(mode=0o700)
    options = ["-t", "tmpfs", "-o", "size=1m,mode=700", "tmpfs", str(directory)]
    if subprocess.run(["mount", *options], check=False, capture_output=True).returncode != 0:
        pytest.skip("nothing can be mounted here")
    yield directory
    subprocess.run(["umount", "-l", str(directory)], check=True)


@pytest.mark.long
@pytest.mark.timed
async def test_a_full_disk_stops_no_sign_in(start: Start, small_disk: Path) -> None:
    cluster = with_archive(start, small_disk, "--nodes", "1")
    await cluster.until_serving(1)
    async with cluster.client(timeout_s=10.0) as client:
        token = await enrol(client, "anna")
        assert token
        wait_for(lambda: "backup_written" in cluster.log(1), "the first backup, and the pruning that frees space")
        filler = small_disk / "filler"
        with filler.open("wb", buffering=0) as file, suppress(OSError):
            while True:
                file.write(bytes(4096))
        assert (await client.verify("anna", code(0))).accepted  # makes an entry to archive
        await problem(cluster, "archive_failing")
        statuses = await cluster.statuses()
        (text,) = [each.text for each in statuses[1].node.problems if each.name == "archive_failing"]
        assert "free space on that disk" in text
        for counter in range(1, 30):
            assert (await client.verify("anna", code(counter))).accepted
        filler.unlink()
        await no_problem(cluster)
        applied = (await cluster.statuses())[1].node.applied_index
        wait_for(lambda: restored(cluster, small_disk).position.index >= applied, "all of it to be archived")
    assert cluster.stop() == 0


@pytest.mark.long
async def test_a_restored_cluster_archives_its_own_incarnation(start: Start, tmp_path: Path) -> None:
    directory = tmp_path / "archive"
    directory.mkdir(mode=0o700)
    cluster = with_archive(start, directory, "--nodes", "1")
    async with cluster.client() as client:
        for number in range(20):
            await client.add_user(f"user-{number}")
    users = [f"user-{number}" for number in range(20)]
    wait_for(lambda: all_archived(cluster, directory, users), "all of it to be archived")
    configuration = (cluster.node(1) / "watchword.toml").read_text()
    cluster.kill(1)
    cluster.close()
    shutil.rmtree(cluster.node(1))
    kek = str(cluster.directory / "kek.key")
    restoring = Process("restore", str(directory), "--dir", str(cluster.node(1)), "--kek", kek)
    assert restoring.wait() == 0, restoring.output
    restoring.close()
    with (cluster.node(1) / "watchword.toml").open("a") as file:
        file.write("\n[backups]" + configuration.rpartition("[backups]")[2])
    before = set(directory.iterdir())
    again = start("--nodes", "1")
    async with again.client() as client:
        await client.add_user("after")
    wait_for(lambda: all_archived(again, directory, [*users, "after"]), "the new life to be archived")
    holdings = list_directory(BackupFiles(), str(directory)).holdings
    assert [holding.incarnation_counter for holding in holdings] == [1, 2]
    assert before <= set(directory.iterdir()), "the files of the old incarnation are kept"
    assert holdings[1].backups[0].index >= holdings[0].last_reachable_index(0) - 1
    assert again.stop() == 0
    verifying = Process("archive", "verify", str(directory), "--kek", kek)
    assert verifying.wait() == 0, verifying.output
    verifying.close()


@pytest.mark.long
async def test_each_node_may_have_a_directory_of_its_own(start: Start, tmp_path: Path) -> None:
    cluster = with_archive(start, Path("own-archive"))  # relative to each node's configuration
    for number in (1, 2, 3):
        (cluster.node(number) / "own-archive").mkdir(mode=0o700)
    await cluster.until_serving(1, 2, 3)
    async with cluster.client() as client:
        for number in range(30):
            await client.add_user(f"user-{number}")
    users = [f"user-{number}" for number in range(30)]

    def whole(number: int) -> bool:
        return all_archived(cluster, cluster.node(number) / "own-archive", users)

    for number in (1, 2, 3):
        wait_for(partial(whole, number), f"node {number}'s own directory to hold all", 150)
