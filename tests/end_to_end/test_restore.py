"""A lost cluster is restored up to the recovery point, and accepts no code twice."""

import asyncio
import contextlib
import json
import shutil
import subprocess
import time
from base64 import b32encode
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyotp
import pytest

from tests.end_to_end.archives import missing, restored, with_archive
from tests.end_to_end.restoring import command, run
from tests.support.end_to_end.running import SECRET_BYTES, WAIT_S, Cluster, Process, code, enrol, wait_for
from tests.support.owned import ADD_OWNER
from tests.support.services.site import reason
from watchword import load_profile
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.v1 import administration_pb2

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(300)

USERS = 4
JUMP = 20


@dataclass
class Person:
    """A user with an event-based token, and the codes of it that were accepted."""

    name: str
    token_id: str
    counter: int = 0
    used: list[str] = field(default_factory=list)

    async def sign_in(self, client: InternalClient) -> bool:
        shown = code(self.counter)
        self.counter += 1
        accepted = (await client.verify(self.name, shown)).accepted
        if accepted:
            self.used.append(shown)
        return accepted


async def enrolled(client: InternalClient) -> list[Person]:
    return [Person(name, await enrol(client, name)) for name in (f"user-{n}" for n in range(USERS))]


@asynccontextmanager
async def signing_in(client: InternalClient, people: list[Person], most: int) -> AsyncIterator[None]:
    """All users sign in again and again until the block ends, each at most so many times."""
    ending = asyncio.Event()

    async def one(person: Person) -> None:
        first = person.counter
        while not ending.is_set() and person.counter < first + most:
            with contextlib.suppress(WatchwordError):
                await person.sign_in(client)
            await asyncio.sleep(0.01)

    tasks = [asyncio.create_task(one(person)) for person in people]
    try:
        yield
    finally:
        ending.set()
        await asyncio.gather(*tasks)


async def all_signed_in(people: list[Person], times: int) -> None:
    async with asyncio.timeout(WAIT_S):
        while min(len(person.used) for person in people) < times:  # noqa: ASYNC110 - of what other tasks do
            await asyncio.sleep(0.01)


def join(cluster: Cluster, number: int) -> None:
    """Replaces a lost machine by a new one with the same addresses and an empty directory."""
    token = run(cluster, "node", "invite")["token"]
    port = int(cluster.profile.endpoints[0].rpartition(":")[2])
    addresses = {"address": number - 1, "peer-address": number + 5, "metrics-address": number + 11}
    options = [f"--{name}=127.0.0.1:{port + place}" for name, place in addresses.items()]
    options += ["--kek", str(cluster.directory / "kek.key")]
    place = cluster.node(number)
    run(cluster, "node", "join", "--token", "-", "--dir", place, "--name", f"node-{number}", *options, stdin=token)
    process = Process("serve", "--config", str(place / "watchword.toml"))
    cluster.further.append(process)
    process.says('"event": "started"')

    def votes() -> bool:
        nodes = run(cluster, "node", "list")["nodes"]
        return {node["id"] for node in nodes if node["voter"]} >= {f"node-{number}"}

    wait_for(votes, f"node-{number} to vote")


async def nothing_used_is_accepted(client: InternalClient, people: list[Person]) -> None:
    for person in people:
        for shown in person.used:
            await client.unlock_user(person.name)
            assert not (await client.verify(person.name, shown)).accepted, f"{person.name}: a used code was accepted"
        await client.unlock_user(person.name)


async def new_codes_work(client: InternalClient, people: list[Person]) -> None:
    for person in people:
        person.counter += JUMP  # the user presses the button so many times
        await client.resync_token(person.token_id, code(person.counter), code(person.counter + 1))
        person.counter += 2
        assert await person.sign_in(client)


async def test_a_cluster_is_restored_from_a_backup_alone(start: Start, tmp_path: Path) -> None:
    cluster = start()
    async with cluster.client() as client:
        people = await enrolled(client)
        async with signing_in(client, people, 8):
            await all_signed_in(people, 3)
        timed = await client.add_token(
            "user-0", administration_pb2.TOKEN_TYPE_TOTP, secret=SECRET_BYTES[::-1], period=120
        )
        clock_code = pyotp.TOTP(b32encode(SECRET_BYTES[::-1]).decode(), interval=120).now()
        assert (await client.verify("user-0", clock_code, token_id=timed.token_id)).accepted
        async with signing_in(client, people, 12):
            acknowledged = {person.name: len(person.used) for person in people}
            backup = await asyncio.to_thread(run, cluster, "backup", "create", tmp_path / "backup")
            await client.add_user("added-too-late")
            await all_signed_in(people, max(acknowledged.values()) + 2)
    assert cluster.stop() == 0
    for number in (1, 2, 3):
        shutil.rmtree(cluster.node(number))

    told = run(cluster, "restore", tmp_path / "backup", "--dir", cluster.node(1))
    assert (told["incarnation"], told["users"], told["entries_lost"]) == (2, USERS, None)
    assert told["index"] == backup["index"]
    assert {token["user"] for token in told["hotp_tokens"]} == {person.name for person in people}
    cluster = start()
    join(cluster, 2)
    join(cluster, 3)
    await cluster.until_serving(1, 2, 3)

    async with cluster.client() as client:
        for person in people:
            [token, *_] = await client.list_tokens(person.name)
            assert token.counter >= acknowledged[person.name] + JUMP, "changes acknowledged before the backup are there"
        with pytest.raises(WatchwordError):
            await client.get_user("added-too-late")
        await nothing_used_is_accepted(client, people)
        assert not (await client.verify("user-0", clock_code, token_id=timed.token_id)).accepted
        await client.unlock_user("user-0")
        await new_codes_work(client, people)
    cluster.kill(1)  # with three nodes again, one may fail
    async with cluster.client(timeout_s=20.0) as client:
        assert await people[0].sign_in(client)


async def test_a_programs_own_users_are_restored(start: Start, tmp_path: Path) -> None:
    cluster = start("--nodes", "1")
    run(cluster, *ADD_OWNER, "--out", tmp_path / "shop")
    async with InternalClient(load_profile(tmp_path / "shop")) as shop:
        await shop.add_user("Ann")
        added = await shop.add_token("Ann", administration_pb2.TOKEN_TYPE_TOTP, pending=True)
        app = pyotp.parse_uri(added.uri)
        assert isinstance(app, pyotp.TOTP)
        receipt = await shop.confirm_token(added.token_id, app.now())
        recovery_codes = await shop.issue_recovery_codes("Ann", receipt=receipt)
        await asyncio.to_thread(run, cluster, "backup", "create", tmp_path / "backup")
        used = app.at(int(time.time()) + 30)
        assert (await shop.verify("Ann", used)).accepted
    assert cluster.stop() == 0
    shutil.rmtree(cluster.node(1))

    assert run(cluster, "restore", tmp_path / "backup", "--dir", cluster.node(1))["users"] == 1
    cluster = start("--nodes", "1")
    async with InternalClient(load_profile(tmp_path / "shop")) as shop, cluster.client() as operator:
        assert [token.token_id for token in (await shop.get_user("Ann")).tokens] == [added.token_id]
        assert not (await operator.list_users()).users
        assert await reason(shop.issue_recovery_codes("Ann", receipt=receipt)) == "RECEIPT_NEEDED"
        assert (await shop.verify("Ann", recovery_codes[0])).reason == "RESTORED"
        refused = await shop.verify("Ann", used)
        assert (refused.accepted, refused.reason) == (False, "RESTORED")
        assert refused.retry_after_s > 0
        bypass = await operator.issue_bypass("APP:shop:Ann", "can't wait")
        assert await shop.issue_recovery_codes("Ann", receipt=(await shop.verify("Ann", bypass.passcode)).receipt)


async def test_a_cluster_is_restored_from_one_nodes_directory(start: Start) -> None:
    cluster = start()
    async with cluster.client(endpoint=1, timeout_s=2.0) as client:
        people = await enrolled(client)
        async with signing_in(client, people, 19):
            await all_signed_in(people, 4)
            cluster.kill(2)
            cluster.kill(3)
    answered = {person.name: len(person.used) for person in people}
    cluster.stop()
    shutil.rmtree(cluster.node(3))
    left_over = cluster.node(2).rename(cluster.directory / "left-over")

    saved = cluster.node(1).rename(cluster.directory / "saved")
    told = run(cluster, "restore", saved, "--dir", cluster.node(1))
    assert (told["source"]["kind"], told["entries_lost"]) == ("node", 0)
    cluster = start()
    async with cluster.client() as client:
        for person in people:
            # Every answered code moved the counter past it, and the journal has that.
            tokens = await client.list_tokens(person.name)
            assert tokens[0].counter >= answered[person.name] + JUMP
        await nothing_used_is_accepted(client, people)
        await new_codes_work(client, people)

    # The old node starts again beside the new one, with its old addresses.
    left_over.rename(cluster.node(2))
    cluster.restart(2)
    wait_for((cluster.node(2) / "fenced").exists, "the restored node to fence it")
    async with cluster.client() as client:
        assert await people[0].sign_in(client)


@pytest.mark.long
async def test_a_client_of_the_restored_cluster_refuses_nodes_of_the_old_one(start: Start) -> None:
    cluster = start("--nodes", "1")
    async with cluster.client() as client:
        person = Person("anna", await enrol(client, "anna"))
        assert await person.sign_in(client)
    assert cluster.stop() == 0
    old = cluster.node(1).rename(cluster.directory / "old")
    run(cluster, "restore", old, "--dir", cluster.node(1))
    cluster = start()
    async with cluster.client() as client:
        assert await person.sign_in(client) is False, "the restore has moved the counter"
        await new_codes_work(client, [person])
    assert (cluster.directory / "client.incarnation").read_text().startswith("2-")
    assert cluster.stop() == 0
    # The old node, at the same address, would accept codes that were used since.
    shutil.rmtree(cluster.node(1))
    old.rename(cluster.node(1))
    starts = cluster.log(1).count('"event": "started"')
    node = cluster.restart(1)
    wait_for(lambda: cluster.log(1).count('"event": "started"') > starts, "the old node to start")
    done = command(cluster, "verify", "anna", "-", "--timeout", "2", stdin=f"{person.used[-1]}\n")
    assert (done.returncode, json.loads(done.stderr)["error"]) == (3, "OLDER_INCARNATION")
    # A second restore from the same source must have a higher incarnation than the client has seen.
    node.end()
    again = cluster.node(1).rename(cluster.directory / "old")
    assert run(cluster, "restore", again, "--dir", cluster.node(1))["incarnation"] == 3


def test_a_killed_restore_leaves_a_complete_node_or_none(start: Start) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    source = cluster.node(1).rename(cluster.directory / "old")
    arguments = ["restore", str(source), "--dir", str(cluster.node(1))]
    environment = {"WATCHWORD_PROFILE": str(cluster.directory / "client.toml")}
    whole = Process(*arguments, environment=environment)
    began = time.monotonic()
    assert whole.wait() == 0, whole.output
    took_s = time.monotonic() - began
    whole.close()
    for step in range(8):
        shutil.rmtree(cluster.node(1), ignore_errors=True)
        killed = Process(*arguments, environment=environment)
        with contextlib.suppress(subprocess.TimeoutExpired):
            killed.process.wait(took_s * (0.6 + 0.06 * step))
        killed.close()
        if cluster.node(1).exists():
            assert run(cluster, "backup", "verify", cluster.node(1) / "mfa.data")["incarnation"] == 2
    shutil.rmtree(cluster.node(1), ignore_errors=True)
    run(cluster, *arguments)
    assert not list(cluster.directory.glob(".node-1.*"))


@pytest.mark.long
async def test_wrong_changes_are_undone_by_a_restore_to_an_earlier_moment(start: Start, tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    archive.mkdir(mode=0o700)
    cluster = with_archive(start, archive, "--nodes", "1")
    wait_for(lambda: list(archive.glob("*.backup")) != [], "the first backup")
    async with cluster.client() as client:
        people = await enrolled(client)
        assert await people[1].sign_in(client)
        before_that = datetime.now(UTC)
        # `--at` includes all entries of that millisecond.
        wait_for(lambda: datetime.now(UTC) > before_that + timedelta(milliseconds=1), "the next millisecond")
        await client.delete_user(people[0].name)
        await client.add_user("mallory")
    archived = ["mallory"]
    wait_for(lambda: missing(restored(cluster, archive), archived) == [], "all of it to be archived")
    assert cluster.stop() == 0
    shutil.rmtree(cluster.node(1))
    target = ("--at", before_that.isoformat(), "--undo-revocations-by", "all")
    told = run(cluster, "restore", archive, "--dir", cluster.node(1), *target)
    assert (told["source"]["kind"], told["users"]) == ("archive", USERS)
    assert told["entries_lost"] >= 2
    cluster = start()
    async with cluster.client() as client:
        with pytest.raises(WatchwordError):
            await client.get_user("mallory")
        await nothing_used_is_accepted(client, people)
        await new_codes_work(client, people)
