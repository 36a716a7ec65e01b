"""Every procedure of docs/by-hand.md, with the commands as they are printed there."""

import asyncio
import json
import re
import shutil
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import psutil
import pytest

from tests.end_to_end.run_book import BOOK, Machines, blocks
from tests.support.end_to_end.fake_time import faketime, warm
from tests.support.end_to_end.running import WAIT_S, code, enrol, wait_for
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import cluster_pb2 as cluster

pytestmark = pytest.mark.timeout(400)
TOKEN = re.compile(r"wwjoin1-\S+")
LOSES_ONE = "the cluster tolerates 1 node failure"
LOSES_NONE = "the cluster tolerates no further failure"
TOLD = (LOSES_NONE, "NO QUORUM", "unreachable", "files_mended", "key_refused")  # quoted in the manual
JUMP = 20
SERVE = "watchword serve --config /var/lib/watchword/node/watchword.toml"
DIAGNOSE = "watchword diagnose --config /var/lib/watchword/node/watchword.toml"
LOCAL_STATUS = "watchword status --profile /var/lib/watchword/node/client.toml"

PROCEDURES = {
    "while others run": {
        "environment",
        "look",
        "prepare-endpoints",
        "prepare-keys",
        "prepare-operator",
        "invite",
        "join-vpn-2",
        "join-vpn-3",
        "one-node-lost",
        "quorum-lost-for-a-time",
        "damaged-running",
        "damaged-stopped-look",
        "damaged-stopped",
    },
    "by a restore": {
        "wrong-data-when",
        "wrong-data-stop",
        "wrong-data",
        "quorum-lost-for-good-stop",
        "quorum-lost-for-good",
        "everything-lost",
        "everything-lost-profile",
    },
    "one machine changed": {"address-one"},
    "all machines changed": {"move-aside", "address-all"},
    "expired": {"certificates-expired", "operators-expired"},
    "alone": {"key-lost-running", "key-lost", "key-lost-stopped"},
}


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    """One node, prepared as the manual says."""
    made = Machines(tmp_path)
    try:
        made.shell("watchword key new /etc/watchword/kek.key")
        made.shell(
            "watchword init --dir /var/lib/watchword/node --address vpn-1.example:7400 --name vpn-1"
            " --kek /etc/watchword/kek.key"
        )
        made.run("prepare-endpoints")
        made.run("prepare-keys")
        made.serve(1)
        made.run("prepare-operator")
        shutil.copytree(made.node(1), made.safe / "first", ignore=shutil.ignore_patterns("mfa*", "journal", "pid"))
        (key,) = made.etc(1).glob("operator-*.key")
        shutil.copy(key, made.safe / "first")
        profile = made.safe / "first" / "client.toml"
        profile.write_text(profile.read_text().replace(str(key), key.name))
        made.done |= {"environment"}
        yield made
    finally:
        made.close()


def join(machines: Machines, number: int) -> None:
    machines.bring(number)
    token = TOKEN.search(machines.run("invite"))
    assert token is not None
    machines.run(f"join-vpn-{number}", number, typed=token[0])
    wait_for(lambda: votes(machines, number), f"vpn-{number} to vote")


def votes(machines: Machines, number: int) -> bool:
    rows = machines.shell("watchword node list").splitlines()
    return any(row.startswith(f"vpn-{number}") and "yes" in row for row in rows)


def test_every_block_is_run_by_a_test_here() -> None:
    assert sorted(name for names in PROCEDURES.values() for name in names) == sorted(blocks())
    fences = re.findall(r"^```(\S.*)$", BOOK.read_text(), re.MULTILINE)
    assert all(fence.startswith("sh run=") for fence in fences)
    assert len(fences) == len(blocks())
    cases = BOOK.with_name("disaster-recovery.md").read_text()
    assert [words for words in TOLD if words not in cases] == []


@pytest.mark.long
async def test_while_others_run(machines: Machines) -> None:
    join(machines, 2)
    join(machines, 3)
    async with machines.client(machines.safe / "first" / "client.toml") as client:
        await enrol(client, "anna")
        assert (await client.verify("anna", code(0))).accepted

        # One node is lost.
        machines.take_away(3)
        machines.until("unreachable")
        assert LOSES_NONE in machines.run("look")
        machines.run("one-node-lost")
        join(machines, 3)
        machines.until(LOSES_ONE)
        assert (await client.verify("anna", code(1))).accepted

        # The quorum is lost for a time.
        machines.kill(2)
        machines.kill(3)
        machines.until("NO QUORUM")
        machines.status(exit_code=3)
        for number in (2, 3):
            machines.run("quorum-lost-for-a-time", number)
        machines.until(LOSES_ONE)
        assert not (await client.verify("anna", code(1))).accepted
        assert (await client.verify("anna", code(2))).accepted

        # A running node's file is damaged.
        flip(machines.node(2) / "mfa.data")
        machines.until("files_mended")
        machines.run("damaged-running", 2)
        assert list((machines.node(2).parent / "damaged").iterdir())
        assert not list(machines.node(2).rglob("*.damaged-*"))
        assert (await client.verify("anna", code(3))).accepted

        # A stopped node's file is damaged.
        machines.kill(3)
        flip(machines.node(3) / "mfa.data")
        assert "node recover" in machines.run("damaged-stopped-look", 3)
        machines.run("damaged-stopped", 3)
        wait_for(lambda: votes(machines, 3), "vpn-3 to vote")
        machines.until(LOSES_ONE)
        assert (await client.verify("anna", code(4))).accepted
    assert machines.done == PROCEDURES["while others run"]


@pytest.mark.long
async def test_by_a_restore(machines: Machines) -> None:
    first = machines.safe / "first" / "client.toml"
    join(machines, 2)
    join(machines, 3)
    async with machines.client(first) as client:
        await enrol(client, "anna")
        await client.add_user("bert")
        assert (await client.verify("anna", code(0))).accepted

        # Wrong data was written.
        await client.delete_user("bert")
        # Each node writes its own trail, and another node may be asked next.
        wait_for(lambda: "user_deleted" in machines.run("wrong-data-when"), "a trail to tell of it")
        moment = moment_before(machines, "bert")
        await until_archived(machines)
    for number in (1, 2, 3):
        machines.run("wrong-data-stop", number)
        machines.ended(number)
    machines.run("wrong-data", moment=moment)
    for number in (2, 3):
        join(machines, number)
    machines.until(LOSES_ONE)
    counter = 1 + JUMP
    async with machines.client(first) as client:
        assert (await client.get_user("bert")).user.user_id == "bert"
        counter = await signs_in_after_a_restore(client, counter)

        # The quorum is lost for good.
        await client.add_user("carl")
    machines.take_away(2)
    machines.take_away(3)
    machines.until("NO QUORUM")
    machines.run("quorum-lost-for-good-stop")
    machines.ended(1)
    aside(machines, "node.before-1")
    printed = machines.run("quorum-lost-for-good")
    assert "no later data" in printed
    async with machines.client(first) as client:
        assert (await client.get_user("carl")).user.user_id == "carl"
        counter = await signs_in_after_a_restore(client, counter + JUMP)
        await client.add_user("dora")

    # Everything is lost.
    await until_archived(machines)
    machines.take_away(1)
    shutil.rmtree(machines.etc(1))
    machines.run("everything-lost")
    machines.nodes[1].says('"event": "serving"')
    assert LOSES_NONE in machines.run("everything-lost-profile")
    async with machines.client(first) as client:
        assert (await client.get_user("dora")).user.user_id == "dora"
        await signs_in_after_a_restore(client, counter + JUMP)
    assert PROCEDURES["by a restore"] <= machines.done


async def test_alone(machines: Machines) -> None:
    first = machines.safe / "first" / "client.toml"
    async with machines.client(first) as client:
        await enrol(client, "anna")
    machines.kill(1)
    machines.serve(1)  # after a restart there is an older data file too
    async with machines.client(first) as client:
        assert (await client.verify("anna", code(0))).accepted

    # The only node does not start.
    machines.shell('pid=$(cat /var/lib/watchword/node/pid); kill "$pid"')
    machines.ended(1)
    flip(machines.node(1) / "mfa.data")
    machines.shell("watchword serve --config /var/lib/watchword/node/watchword.toml", exit_code=5)
    assert "no later data" in machines.run("quorum-lost-for-good")
    async with machines.client(first) as client:
        counter = await signs_in_after_a_restore(client, 1 + JUMP)

        # The key is lost, and the node runs.
        (machines.etc(1) / "kek.key").unlink()
        machines.until("key_refused")
        machines.run("key-lost-running")
        machines.shell('pid=$(cat /var/lib/watchword/node/pid); kill "$pid"')
        machines.ended(1)
    aside(machines, "node.before-2")
    machines.run("key-lost")
    async with machines.client(first) as client:
        counter = await signs_in_after_a_restore(client, counter + JUMP)
        await client.add_user("bert")

    # The key is lost, and no node runs.
    await until_archived(machines)
    machines.kill(1)
    (machines.etc(1) / "kek.key").unlink()
    aside(machines, "node.before-1")
    machines.run("key-lost-stopped")
    async with machines.client(first) as client:
        assert (await client.get_user("bert")).user.user_id == "bert"
        await signs_in_after_a_restore(client, counter + JUMP)
    assert PROCEDURES["alone"] <= machines.done


@pytest.mark.long
async def test_one_machine_is_reverted_and_then_gets_another_address(machines: Machines) -> None:
    join(machines, 2)
    join(machines, 3)
    async with machines.client() as client:
        await enrol(client, "anna")
        take_snapshot(machines, 3)
        assert (await client.verify("anna", code(0))).accepted
        # The others must have seen the node acknowledge a later entry: with vpn-2 paused, a write needs that.
        with paused(machines, 2):
            await client.add_user("bert")
        revert(machines, 3)
        for _ in range(2):  # the first start is refused by the other nodes, and the second one by the node itself
            printed = machines.shell(SERVE, 3, exit_code=5)
            assert "older copy" in printed.splitlines()[-1]
            assert "defect" not in printed
        assert '"started"' not in printed
        assert re.search(r"^fail older copy: .* node recover --dir ", machines.shell(DIAGNOSE, 3, 2), re.MULTILINE)
        machines.until("older_copy")
        assert "start it" not in machines.status()
        machines.run("damaged-stopped", 3)
        machines.until(LOSES_ONE)
        assert "older_copy" not in machines.status()
        assert not (await client.verify("anna", code(0))).accepted

        machines.kill(3)
        machines.shell("sed -i 's/192.0.2.3:/198.51.100.3:/' /var/lib/watchword/node/watchword.toml", 3)
        found = machines.shell(f"{DIAGNOSE} || true", 3)
        assert re.search(r"^warn address: peer_address is 127.0.1.3.* 127.0.0.3.* --although-good", found, re.MULTILINE)
        machines.serve(3)
        assert "address_changed" in machines.nodes[3].output
        machines.until("address_unreachable")
        assert "start it" not in machines.status()
        machines.kill(3)
        machines.shell("sed -i 's/198.51.100.3:/192.0.2.3:/' /var/lib/watchword/node/watchword.toml", 3)
        machines.run("address-one", 3)
        machines.shell("sed -i 's/192.0.2.3:/198.51.100.3:/' /etc/watchword/oncall/client.toml")
        machines.until(LOSES_ONE)
        assert "address:" not in machines.shell(f"{DIAGNOSE} || true", 3).replace("_address:", "")
    profile = load_profile(machines.etc(1) / "oncall" / "client.toml")
    async with InternalClient(profile.at(machines.placed(3, "198.51.100.3:7400")), timeout_s=30) as moved:
        assert (await moved.verify("anna", code(1))).accepted


@pytest.mark.long
async def test_all_machines_are_reverted_and_then_get_other_addresses(machines: Machines) -> None:
    async with machines.client() as client:
        await enrol(client, "anna")
        take_snapshot(machines, 1)
        assert (await client.verify("anna", code(0))).accepted
    revert(machines, 1)
    machines.run("quorum-lost-for-good")
    async with machines.client() as client:
        assert not (await client.verify("anna", code(0))).accepted
        assert (await client.verify("anna", code(JUMP))).accepted

    shutil.copytree(machines.etc(1) / "oncall", machines.node(1), dirs_exist_ok=True)
    machines.kill(1)
    machines.shell("sed -i 's/192.0.2.1:/198.51.100.1:/' /var/lib/watchword/node/watchword.toml")
    found = machines.shell(f"{DIAGNOSE} || true")
    assert re.search(r"^warn address: .* knows this node as 127.0.0.1.* restore the cluster", found, re.MULTILINE)
    assert "vpn-1, on this machine: peer_address is 127.0.1.1" in machines.shell(LOCAL_STATUS, exit_code=3)
    aside(machines, "node.before-1")
    machines.run("move-aside")
    machines.run("address-all")
    async with machines.client() as client:
        await signs_in_after_a_restore(client, 2 * JUMP + 1)


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_certificates_expired_while_the_nodes_were_off(machines: Machines, nodes: int) -> None:
    numbers = range(1, nodes + 1)
    for number in numbers[1:]:
        join(machines, number)
    machines.shell("watchword user add anna")
    for number in numbers:
        machines.kill(number)
    with warm(faketime("+500d")) as machines.environment:
        renew = f"watchword node renew --dir {machines.node(1)}"
        assert renew in machines.shell(SERVE, exit_code=2)
        assert renew in machines.shell(DIAGNOSE, exit_code=2)
        assert renew in machines.shell(LOCAL_STATUS, exit_code=3)
        for number in numbers:
            machines.run("certificates-expired", number)
        machines.until(LOSES_ONE if nodes == 3 else LOSES_NONE)
        machines.shell("watchword user disable anna")
        assert "is in use by process" in machines.shell(renew, exit_code=2)
        for number in numbers:
            machines.kill(number)


@pytest.mark.long
def test_the_certificates_of_all_operators_expired(machines: Machines) -> None:
    machines.shell("watchword user add anna")
    machines.kill(1)
    with warm(faketime("+1000d")) as machines.environment:
        assert "#certificates-expired-while" in machines.status(exit_code=2)
        machines.run("move-aside")
        machines.run("operators-expired")
        machines.until(LOSES_NONE)
        assert "anna" in machines.shell("watchword user list")
        machines.kill(1)


def take_snapshot(machines: Machines, number: int) -> None:
    """Copy the node's disk while its process is paused, as a hypervisor does."""
    with paused(machines, number):
        shutil.copytree(machines.node(number), machines.safe / "snapshot")


@contextmanager
def paused(machines: Machines, number: int) -> Iterator[None]:
    process = machines.nodes[number].process
    process.send_signal(signal.SIGSTOP)
    try:
        wait_for(lambda: psutil.Process(process.pid).status() == psutil.STATUS_STOPPED, "the node to pause")
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def revert(machines: Machines, number: int) -> None:
    machines.take_away(number)
    (machines.safe / "snapshot").rename(machines.node(number))


async def signs_in_after_a_restore(client: InternalClient, counter: int) -> int:
    """Used and skipped codes are rejected, and the code after them is accepted; returns the next counter."""
    await client.unlock_user("anna")
    for used in range(max(0, counter - JUMP - 2), counter - JUMP):
        assert not (await client.verify("anna", code(used))).accepted, used
    assert (await client.verify("anna", code(counter))).accepted
    return counter + 1


async def until_archived(machines: Machines) -> None:
    """Wait until an archive or a backup has all committed entries."""
    async with machines.client(machines.safe / "first" / "client.toml") as client:
        committed = max(node.commit_index for node in await nodes_of(client))
        deadline = time.monotonic() + WAIT_S
        while not any(holds(node.archive, committed) for node in await nodes_of(client)):
            assert time.monotonic() < deadline, machines.status() + machines.nodes[1].output[-3000:]
            await asyncio.sleep(0.1)


def holds(archive: cluster.ArchiveStatus, index: int) -> bool:
    """Whether all entries up to `index` are archived, and none waits."""
    is_stored = max(archive.archived_index, archive.backup_index) >= index and archive.lag_ms == 0
    return is_stored and archive.backup_index > 0  # after a restore, the archive may begin before the first backup


async def nodes_of(client: InternalClient) -> list[cluster.NodeStatus]:
    answers = (await client.get_statuses()).values()
    return [answer.node for answer in answers if not isinstance(answer, WatchwordError)]


def moment_before(machines: Machines, user: str) -> str:
    """The moment before a user's deletion, by the audit trail."""
    command = f"watchword events search --kind user_deleted --user {user} --json"
    found: list[dict[str, int]] = []

    def is_told() -> bool:
        found[:] = json.loads(machines.shell(command))["events"]
        return bool(found)

    wait_for(is_told, "a trail to tell of it")
    at = datetime.fromtimestamp((found[-1]["at_ms"] - 1) / 1000, UTC)
    return at.isoformat(timespec="milliseconds")


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def aside(machines: Machines, name: str) -> None:
    """Rename the directory that an earlier procedure has left."""
    (machines.node(1).parent / "node.before").rename(machines.node(1).parent / name)
