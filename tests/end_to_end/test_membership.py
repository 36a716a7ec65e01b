"""Adding, replacing and removing nodes, with real processes."""

import asyncio
import shutil
import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from cluster.node.errors import ERRNO_COPY
from tests.end_to_end.machines import EXIT_REMOVED, Machines
from tests.end_to_end.sign_ins import signing_in
from tests.support.end_to_end.running import Process, code, enrol, wait_for


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    """Three nodes that run, made with `init`, `invite` and `join`."""
    machines = Machines(tmp_path_factory.mktemp("machines"))
    try:
        machines.init()
        for _ in range(2):
            number = machines.new()
            machines.join(number)
            machines.serve(number)
        machines.until_voting()
        yield machines
    finally:
        machines.close()


def members(machines: Machines) -> list[tuple[str, str, bool]]:
    return sorted((name, node["member_id"], node["voter"]) for name, node in machines.listed().items())


async def test_three_machines_sign_in_through_any_of_them(machines: Machines) -> None:
    await machines.until_serving()
    async with machines.client() as client:
        await enrol(client, "alice")
    for counter, number in enumerate(machines.running, 1):
        async with machines.client(number) as client:
            assert (await client.verify("alice", code(counter))).accepted
    code_, out, _ = machines.run("status")
    assert (code_, out.splitlines()[0]) == (0, "Healthy: 3 of 3 nodes; the cluster tolerates 1 node failure")


async def test_leadership_moves_without_a_failed_sign_in(machines: Machines) -> None:
    await machines.until_serving()
    async with machines.client() as client, signing_in(client, *"abcdefgh") as accepted:
        for number in (*machines.running[1:], 1):
            name = f"machine-{number}"
            moved = await asyncio.to_thread(machines.answer, "node", "transfer", name)
            assert moved["leader"] == name
            await asyncio.sleep(0.5)
        moved = await asyncio.to_thread(machines.answer, "node", "transfer")
        assert moved["leader"] != "machine-1"
    assert all(accepted)


def test_what_bad_input_gets(machines: Machines, tmp_path: Path) -> None:
    machines.profile()
    token = machines.invite()
    before = members(machines)
    number = machines.new()

    def refused(words: str, *arguments: str, stdin: str = token, code: int = 2) -> None:
        got, out, err = machines.run(*arguments, stdin=stdin, profile=False)
        assert (got, out) == (code, ""), err
        assert words in err.splitlines()[-1]
        assert not machines.node(number).exists()
        assert not machines.node(number).with_name(f".node-{number}.joining").exists(), "no files are left"

    join = machines.join_arguments(number)
    refused("is not a join token", *join, stdin="wwjoin2-abc")
    refused("damaged", *join, stdin=token[:-20])
    refused("damaged", *join, stdin=token[:100] + ("A" if token[100] != "A" else "B") + token[101:])
    refused(
        "not empty",
        "node",
        "join",
        "--token",
        "-",
        "--dir",
        str(machines.node(1)),
        "--address",
        "127.0.0.7:9",
        *machines.kek_options(1),
    )
    taken = [
        "node",
        "join",
        *machines.kek_options(number),
        "--token",
        "-",
        "--dir",
        str(machines.node(number)),
        "--name",
        "seven",
        "--address",
    ]
    address = machines.address(machines.running[1])
    refused("another node already has", *taken, address, "--without-address-check", code=1)
    refused(f"can't listen on --address {address}: address already in use", *taken, address)
    refused("can't listen on --address 192.0.2.1:7400: cannot assign", *taken, "192.0.2.1:7400")
    refused("0.0.0.0 is not one", *taken, "0.0.0.0:7400")
    refused("--host: must be host names", *join, "--host", "vpn.example:7400")
    refused("HOST:PORT", *taken, "nowhere")
    kek = tmp_path / "kek"
    kek.write_text("watchword-kek 1\n")
    kek.chmod(0o600)
    refused("no usable key-encryption key", *machines.join_arguments(number, "--kek", str(kek)))
    code_, _, err = machines.run("node", "remove", "nobody")
    assert (code_, "there is no node nobody" in err) == (1, True)
    code_, _, err = machines.run("node", "transfer", "nobody")
    assert (code_, "there is no node nobody" in err) == (1, True)
    assert members(machines) == before


async def test_a_dead_machine_is_replaced_and_told_when_it_comes_back(machines: Machines) -> None:
    """Meanwhile users sign in. The new node's token cannot be used again."""
    await machines.until_serving()
    dead, new = machines.running[-1], machines.new()
    async with machines.client(*machines.running[:-1]) as client, signing_in(client, *"klmn") as accepted:
        machines.kill(dead)
        removed = await asyncio.to_thread(machines.answer, "node", "remove", f"machine-{dead}")
        assert len(removed["member_id"]) == 32
        token = await asyncio.to_thread(machines.invite)
        await asyncio.to_thread(machines.answer, *machines.join_arguments(new), stdin=token)
        await asyncio.to_thread(machines.serve, new)
        await asyncio.to_thread(machines.until_voting)
    assert all(accepted)
    code_, _, err = machines.run(*machines.join_arguments(machines.new()), stdin=token)
    assert (code_, "was used already" in err) == (1, True)
    await machines.until_serving()
    again = Process("serve", "--config", str(machines.node(dead) / "watchword.toml"))
    try:
        assert again.wait() == EXIT_REMOVED
        assert "was removed from the cluster" in again.output
    finally:
        again.close()


@pytest.mark.long
async def test_a_removal_that_would_cost_the_quorum_is_refused(machines: Machines) -> None:
    await machines.until_serving()
    while len(machines.running) > 3:
        machines.remove(machines.running[-1])
    before = members(machines)
    _, second, down = machines.running
    machines.kill(down)
    code_, _, err = machines.run("node", "remove", f"machine-{second}")
    assert (code_, "too few of the other nodes are reachable" in err) == (1, True), err
    machines.serve(down)
    await machines.until_serving()
    assert members(machines) == before


@pytest.mark.long
def test_an_interrupted_join_may_be_repeated(machines: Machines) -> None:
    """The answer was lost after the token was used: the same node gets the same answer again."""
    machines.profile()
    token, number = machines.invite(), machines.new()
    first = machines.answer(*machines.join_arguments(number), stdin=token)
    made = machines.node(number)
    shutil.rmtree(made / "journal")
    made.rename(made.with_name(f".{made.name}.joining"))
    code_, _, err = machines.run(*machines.join_arguments(number), "--name", "other", stdin=token)
    assert (code_, "was used already" in err) == (1, True), "another node cannot use the token"
    again = machines.answer(*machines.join_arguments(number), stdin=token)
    assert again["member_id"] == first["member_id"]
    machines.serve(number)
    machines.until_voting()


def run_copy(machines: Machines, number: int) -> None:
    """Run a copy of a node on another machine; it must stop by itself, with the reason."""
    there = machines.new()
    copy = machines.node(there)
    shutil.copytree(machines.node(number), copy)
    text = (copy / "watchword.toml").read_text()
    (copy / "watchword.toml").write_text(text.replace(f"127.0.0.{number}:", f"127.0.0.{there}:"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(address := str(copy.with_name(f"notify-{there}")))
        process = Process("serve", "--config", str(copy / "watchword.toml"), environment={"NOTIFY_SOCKET": address})
        with closing(process):
            assert process.wait() == 2
            assert "a second process runs as this node" in process.output
        while not (told := systemd.recv(4096, socket.MSG_DONTWAIT)).startswith(b"STATUS="):
            pass
    assert told.endswith(b"ERRNO=%d" % ERRNO_COPY), "the agent can't tell that the node is a copy"
    wait_for(lambda: f"[node_copied@machine-{number}]" in machines.run("status")[2], "the warning about the copy")


@pytest.mark.long
async def test_copies_of_a_node_stop_and_the_node_goes_on(machines: Machines) -> None:
    """Two copies in a row: a follower that takes the node for failed may report it as the copy."""
    await machines.until_serving()
    machines.answer("node", "transfer", "machine-1")
    number = machines.running[-1]
    for _ in range(2):
        await asyncio.to_thread(run_copy, machines, number)
        await machines.until_serving()


@pytest.mark.long
async def test_two_that_joined_since_find_each_other_where_the_first_does_not_come_back(tmp_path: Path) -> None:
    """All nodes are killed while their data files are older than the joins, which only the log has."""
    machines = Machines(tmp_path)
    try:
        machines.init()
        for number in (machines.new(), machines.new()):
            machines.join(number)
            machines.serve(number)
        machines.until_voting()
        async with machines.client() as client:
            await enrol(client, "ivan")
        for number in (1, 2, 3):
            machines.kill(number)
        for number in (2, 3):
            machines.serve(number)
        await machines.until_serving()
        async with machines.client(2, 3) as client:
            assert (await client.verify("ivan", code(0))).accepted
    finally:
        machines.close()
