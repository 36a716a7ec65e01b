"""Backups from real nodes during sign-ins include everything that was acknowledged before."""

import asyncio
import json
import shutil
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path
from random import SystemRandom
from typing import Any

import pytest

from cluster.node.backup.file_check import CheckedBackup, check_backup
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS
from datastore.backups.files import BackupFiles
from datastore.keys import load_kek_file
from datastore.recipients import OpeningKeys
from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster, code, enrol
from watchword.client import Client

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(300)
USERS_SIGNING_IN = 6


async def watchword(cluster: Cluster, *arguments: object) -> tuple[int, dict[str, Any]]:
    process = await asyncio.create_subprocess_exec(
        *COMMAND,
        *map(str, arguments),
        "--profile",
        str(cluster.directory / "client.toml"),
        "--json",
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    output, error = await asyncio.wait_for(process.communicate(), WAIT_S)
    return process.returncode or 0, json.loads(output or error)


def opened(cluster: Cluster, path: Path) -> CheckedBackup:
    kek = load_kek_file(BackupFiles(), str(cluster.directory / "kek.key"))
    return check_backup(BackupFiles(), str(path), OpeningKeys((kek,)))


def unfinished(directory: Path) -> list[Path]:
    return [path for path in directory.rglob("*") if path.suffix in {".tmp", ".part"}]


class SignIns:
    """Users who sign in with one code after another. `accepted` has the next counter of each."""

    def __init__(self, client: Client, users: Iterable[str]) -> None:
        self._client = client
        self.accepted = dict.fromkeys(users, 0)
        self._stopping = False
        self._tasks: list[asyncio.Task[None]] = []

    def begin(self) -> None:
        self._tasks = [asyncio.create_task(self._sign_in(user)) for user in self.accepted]

    async def _sign_in(self, user: str) -> None:
        while not self._stopping:
            assert (await self._client.verify(user, code(self.accepted[user]))).accepted
            self.accepted[user] += 1

    async def end(self) -> None:
        self._stopping = True
        await asyncio.gather(*self._tasks)


def holds(checked: CheckedBackup, acknowledged: dict[str, int]) -> None:
    """Checks that the backup includes every acknowledged sign-in: the counter is past its code."""
    for user, counter in acknowledged.items():
        record = checked.state.read(USERS, user.encode())
        assert record is not None
        token = checked.state.read(TOKENS, record.token_ids[0].encode())
        assert token is not None
        assert token.counter >= counter, user


async def test_backups_from_every_node_and_two_at_once_during_sign_ins(start: Start, tmp_path: Path) -> None:
    cluster, places = start(), [tmp_path / "one", tmp_path / "two"]
    for place in places:
        place.mkdir()
    async with cluster.client(timeout_s=20.0) as client:
        users = [f"user-{number}" for number in range(USERS_SIGNING_IN)]
        for user in users:
            await enrol(client, user)
        sign_ins = SignIns(client, users)
        sign_ins.begin()
        for endpoint in cluster.profile.endpoints:
            latest = f"latest-{endpoint.rpartition(':')[2]}"
            await client.add_user(latest)
            acknowledged = dict(sign_ins.accepted)
            asked = [("backup", "create", place, "--endpoint", endpoint) for place in places]
            made = await asyncio.gather(*(watchword(cluster, *arguments) for arguments in asked))
            for exit_code, document in made:
                assert exit_code == 0, document
                assert document["verified"] == "opened"
                checked = opened(cluster, Path(document["file"]))
                holds(checked, acknowledged)
                assert checked.state.read(USERS, latest.encode()) is not None
                assert document["users"] == checked.users
        await sign_ins.end()
    assert all(counter > 3 for counter in sign_ins.accepted.values()), "there were sign-ins"
    assert unfinished(tmp_path) == []
    _, document = await watchword(cluster, "status")
    assert document["last_backup"]["made_by"].endswith("/client/developer")
    exit_code, found = await watchword(cluster, "events", "search", "--kind", "backup_created")
    assert exit_code == 0
    assert len(found["events"]) == 2 * len(cluster.profile.endpoints)
    assert {event["client"] for event in found["events"]} == {"client/developer"}


@pytest.mark.long
async def test_without_a_quorum_there_is_no_backup_and_no_file(start: Start, tmp_path: Path) -> None:
    cluster = start()
    for number in (1, 2):
        cluster.kill(number)
    exit_code, document = await watchword(cluster, "backup", "create", tmp_path / "it.backup")
    assert (exit_code, document["error"]) == (3, "NO_QUORUM")
    assert unfinished(tmp_path) == []
    assert not BackupFiles().exists(str(tmp_path / "it.backup"))


async def test_a_recovery_key_opens_a_backup_after_cluster_and_key_are_lost(start: Start, tmp_path: Path) -> None:
    cluster = start("--nodes", "1")
    async with cluster.client() as client:
        await enrol(client, "alice")
    assert (await watchword(cluster, "key", "recovery-pair", "--out", tmp_path))[0] == 0
    backup = tmp_path / "it.backup"
    arguments = ("backup", "create", backup, "--recipient", tmp_path / "recovery.pub", "--without-key")
    exit_code, document = await watchword(cluster, *arguments)
    assert (exit_code, document["verified"]) == (0, "compared")
    assert cluster.stop() == 0
    exit_code, document = await watchword(cluster, "backup", "verify", backup, "--kek", tmp_path / "recovery.key")
    assert (exit_code, document["ok"], document["users"], document["tokens"]) == (0, True, 1, 1)


@pytest.mark.long
async def test_a_copy_of_the_data_file_at_any_moment_is_a_valid_backup(start: Start, tmp_path: Path) -> None:
    cluster = start("--nodes", "1")
    async with cluster.client() as client:
        users = [f"user-{number}" for number in range(USERS_SIGNING_IN)]
        for user in users:
            await enrol(client, user)
    assert cluster.stop() == 0
    with (cluster.node(1) / "watchword.toml").open("a", encoding="utf-8") as file:
        file.write("\n[snapshots]\njournal_bytes = 65536\nage_s = 10\n")
    cluster = start()
    random, indexes, copies = SystemRandom(), set(), 0
    async with cluster.client(timeout_s=20.0) as client:
        sign_ins = SignIns(client, users)
        sign_ins.begin()
        async with asyncio.timeout(2 * WAIT_S):
            while len(indexes) < 4:
                await asyncio.sleep(random.random() / 20)
                copy = tmp_path / f"copy-{copies}"
                await asyncio.to_thread(shutil.copy, cluster.node(1) / "mfa.data", copy)
                copies += 1
                indexes.add(opened(cluster, copy).summary.position.index)
        await sign_ins.end()
    assert copies > len(indexes)
