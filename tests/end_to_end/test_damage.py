"""Damage to the files of running and stopped nodes, with real processes and sign-ins all the time."""

import asyncio
import inspect
import json
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.machine.client_files import request_of
from tests.end_to_end.machines import Machines
from tests.end_to_end.sign_ins import signing_in
from tests.support.end_to_end.running import Process, code, enrol, wait_for
from tools.main import run
from tools.nodes import recovery

# After a report from the operating system, damage is found in a second or two. Without a report a scan comes after 10
# s, and one of the active segment after 30 s.
NOTICED_S = 60.0


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    """Three running nodes."""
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


def restart(machines: Machines, number: int) -> None:
    process = machines.processes.pop(number)
    try:
        assert process.end() == 0, process.output
    finally:
        process.close()
    machines.serve(number)


def flip(path: Path, _older: Path) -> None:
    with path.open("r+b") as file:
        data = file.read()
        file.seek(len(data) // 2)
        file.write(bytes([data[len(data) // 2] ^ 1]))


def delete(path: Path, _older: Path) -> None:
    path.unlink()


def older_copy(path: Path, older: Path) -> None:
    """Restores an older copy, as a backup program does."""
    names = sorted(each for each in older.rglob("*") if each.is_file())
    same = [each for each in names if each.name == path.name and each.read_bytes() != path.read_bytes()]
    kind = [
        each
        for each in names
        if each.suffix == path.suffix or each.name.startswith("mfa.data") == path.name.startswith("mfa.data")
    ]
    shutil.copy2((same or kind)[0], path)


def path_of(node: Path, which: str) -> Path:
    match which:
        case "mfa.data":
            return node / "mfa.data"
        case "generation":
            return sorted(node.glob("mfa.data.[0-9]*[0-9]"), key=lambda path: int(path.suffix[1:]))[-1]
        case "closed segment":
            return sorted((node / "journal").glob("*.journal"))[0]
    return sorted((node / "journal").glob("*.journal"))[-1]


def lines(process: Process, event: str) -> list[dict[str, Any]]:
    found = [json.loads(line) for line in list(process.lines) if f'"event": "{event}"' in line]
    return [line for line in found if line["event"] == event]


async def until(condition: Callable[[], bool], process: Process) -> None:
    deadline = time.monotonic() + NOTICED_S
    while not condition():
        assert process.process.poll() is None, process.output
        assert time.monotonic() < deadline, process.output
        await asyncio.sleep(0.05)


@pytest.mark.long
@pytest.mark.timed
async def test_damage_to_a_running_nodes_files_is_repaired_and_sign_ins_go_on(
    machines: Machines, tmp_path: Path
) -> None:
    """Damages each file in each way during sign-ins. Then every node is restarted, and has all data."""
    number = 2
    for _ in range(2):
        restart(machines, number)  # each stop writes a data file, each start begins a segment
        machines.until_voting()
    await machines.until_serving()
    older, node = tmp_path / "older", machines.node(number)
    shutil.copytree(node, older)
    async with machines.client() as client, signing_in(client, *"abcd") as accepted:
        restart(machines, number)
        process = machines.processes[number]
        await until(lambda: len(accepted) > 50, process)
        for damage in (flip, delete, older_copy):
            for which in ("mfa.data", "generation", "closed segment", "active segment"):
                if which == "generation" and not list(node.glob("mfa.data.[0-9]*[0-9]")):
                    continue
                path, before = path_of(node, which), len(lines(process, "damage_mended"))
                damage(path, older)
                await until(
                    lambda path=path, before=before: any(  # type: ignore[misc]
                        line["file"] == str(path) for line in lines(process, "damage_mended")[before:]
                    ),
                    process,
                )
        count = len(accepted)
        await until(lambda: len(accepted) > count + 20, process)
    assert all(accepted), "no sign-in failed"
    status = machines.answer("status")
    (told,) = [each for each in status["nodes"] if each["id"] == f"machine-{number}"]
    assert [problem["name"] for problem in told["problems"]] == ["files_mended"]
    assert list(node.rglob("*.damaged-*"))
    await nothing_was_lost(machines, number, len(accepted))


async def nothing_was_lost(machines: Machines, number: int, sign_ins: int) -> None:
    """Kills the node, so that it starts from the files on the disk."""
    machines.kill(number)
    machines.serve(number)
    machines.until_voting()
    await machines.until_serving()
    assert sign_ins > 0
    async with machines.client(number) as client:
        for user in "abcd":
            assert not (await client.verify(user, code(1))).accepted, "a used code is not accepted again"


@pytest.mark.long
@pytest.mark.timed
async def test_a_stopped_node_with_damaged_data_recovers_from_the_others(machines: Machines) -> None:
    """Also if the recovery was interrupted after the cluster had removed the old member."""
    number, node = 3, machines.node(3)
    config = node / "watchword.toml"
    recover = ("node", "recover", "--dir", str(node))
    await machines.until_serving()
    async with machines.client() as client:
        await enrol(client, "grace")
    exit_code, _, told = machines.run(*recover)
    assert exit_code == 2, told
    assert "is in use by process" in told
    machines.kill(number)
    exit_code, _, told = machines.run(*recover)
    assert exit_code == 1, told
    assert "the node's data is good" in told
    for path in [node / "mfa.data", *node.glob("mfa.data.[0-9]*[0-9]"), *(node / "journal").glob("*.journal")]:
        flip(path, node)
    refused = Process("serve", "--config", str(config))
    assert refused.wait() == 5
    assert f"watchword diagnose --config {config}" in refused.output
    refused.close()
    (node / "node.pem").write_bytes(b"")
    old = machines.listed()["machine-3"]["member_id"]
    machines.profile(1, 2, 3)
    async with machines.client(1, 2) as client, signing_in(client, "heidi") as accepted:
        machines.answer("node", "remove", "machine-3")  # as an interrupted recovery has done
        answer = machines.answer(*recover)
        assert answer["removed"] in (None, old), "removed already, or still being removed"
        assert {Path(path).name.partition(".damaged-")[0] for path in answer["set_aside"]} >= {"mfa.data", "journal"}
        machines.serve(number)
        machines.until_voting()
    assert all(accepted)
    now = machines.listed()["machine-3"]
    assert now["member_id"] == answer["member_id"] != old
    await machines.until_serving()
    async with machines.client(number) as client:
        assert (await client.verify("grace", code(0))).accepted


@pytest.mark.long
async def test_a_recovery_waits_for_a_quorum(machines: Machines) -> None:
    number, node = 3, machines.node(3)
    await machines.until_serving()
    machines.kill(number)
    flip(node / "mfa.data", node)
    machines.kill(2)
    before = sorted(path.name for path in node.iterdir())
    exit_code, _, told = machines.run("node", "recover", "--dir", str(node))
    assert exit_code in (1, 3), told
    assert "quorum" in told or "majority" in told
    assert sorted(path.name for path in node.iterdir()) == before
    machines.serve(2)
    wait_for(lambda: machines.run("node", "recover", "--dir", str(node))[0] == 0, "the recovery to go through")
    machines.serve(number)
    machines.until_voting()


class Killed(BaseException):
    """Ends the command as a signal does."""


async def test_an_interrupted_recovery_can_be_repeated(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    """After each step that changes the cluster or the disk. The renaming has a test of its own."""
    number, node = 3, machines.node(3)
    await machines.until_serving()
    machines.kill(number)
    flip(node / "mfa.data", node)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(machines.node(1) / "client.toml"))
    arguments = ["node", "recover", "--dir", str(node)]
    for step in ("begin_joining", "ask_to_join", "check_answer", "write_member", "take_places"):
        with monkeypatch.context() as patch:
            patch.setattr(recovery, step, killed_after(getattr(recovery, step), first=step == "take_places"))
            with pytest.raises(Killed):
                await asyncio.to_thread(run, arguments)
    answer = machines.answer(*arguments)
    assert [each for each in machines.listed() if each == "machine-3"] == ["machine-3"]
    assert machines.listed()["machine-3"]["member_id"] == answer["member_id"]
    assert not (node / ".recovering").exists()
    machines.serve(number)
    machines.until_voting()


async def test_one_command_removes_a_dead_machine_and_its_node(machines: Machines) -> None:
    """It leaves two nodes, so it is the last test that uses them."""
    await machines.until_serving()
    async with machines.client(1, 2) as client:
        for name in ("machine-2", "machine-3"):
            await client.add_machine(name, request_of(machines.profile(1, 2).key_file))
        machines.kill(3)
        assert machines.answer("machine", "remove", "machine-3", "--with-node")["node_removed"]
        assert [each.name for each in (await client.list_machines()).machines] == ["machine-2"]
    machines.until_voting()


def killed_after(function: Callable[..., Any], *, first: bool) -> Callable[..., Any]:
    """Kills the command after this step, or before it with `first`."""
    if first:

        def before(*_arguments: Any, **_named: Any) -> None:
            raise Killed

        return before

    if inspect.iscoroutinefunction(function):

        async def later(*arguments: Any, **named: Any) -> None:
            await function(*arguments, **named)
            raise Killed

        return later

    def after(*arguments: Any, **named: Any) -> None:
        function(*arguments, **named)
        raise Killed

    return after


@pytest.fixture
def alone(tmp_path: Path) -> Iterator[Machines]:
    machines = Machines(tmp_path)
    try:
        machines.init()
        yield machines
    finally:
        machines.close()


async def test_a_single_node_comes_back_with_the_command_that_it_names_or_with_repair(alone: Machines) -> None:
    node = alone.node(1)
    await alone.until_serving()
    async with alone.client() as client:
        await enrol(client, "alice")
        assert (await client.verify("alice", code(0))).accepted
    restart(alone, 1)
    await alone.until_serving()
    async with alone.client() as client:
        assert (await client.verify("alice", code(1))).accepted
    process = alone.processes.pop(1)
    assert process.end() == 0
    process.close()
    flip(node / "mfa.data", node)
    exit_code, _, told = alone.run("node", "recover", "--dir", str(node), "--json")
    assert exit_code == 1
    refusal = json.loads(told)
    assert "only node of its cluster" in refusal["message"]
    way = refusal["advice"].partition("; or: ")[0]
    assert way.startswith("nothing is lost with ")
    assert "watchword restore " in refusal["advice"]
    exit_code, out, _ = alone.run("diagnose", "--config", str(node / "watchword.toml"), "--json")
    assert exit_code == 2
    copy = way.partition(": ")[0]  # the rest has the time in it
    assert next(check["text"] for check in json.loads(out)["checks"] if check["name"] == "way back").startswith(copy)
    refused = Process("serve", "--config", str(node / "watchword.toml"))
    assert refused.wait() == 5
    assert copy.removeprefix("nothing is lost with ").partition(")")[0] in refused.output
    refused.close()
    command = way.partition(": ")[2].partition(" && watchword serve")[0]  # the command as the operator reads it
    await asyncio.to_thread(subprocess.run, command, shell=True, check=True)
    alone.serve(1)
    await alone.until_serving()
    async with alone.client() as client:
        assert not (await client.verify("alice", code(1))).accepted, "nothing is lost"
        assert (await client.verify("alice", code(2))).accepted

    alone.stop(1)
    flip(node / "mfa.data", node)
    damaged = (node / "mfa.data").read_bytes()
    alone.processes[1] = Process("serve", "--config", str(node / "watchword.toml"), "--repair")
    alone.processes[1].says('"event": "started"')
    await alone.until_serving()
    async with alone.client() as client:
        assert [(await client.verify("alice", code(each))).accepted for each in (2, 3)] == [False, True]
        assert "files_mended" in [each.name for each in await client.list_problems()]
    assert damaged in [each.read_bytes() for each in node.glob("mfa.data.damaged-*")]
