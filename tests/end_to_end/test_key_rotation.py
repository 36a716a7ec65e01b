"""Key rotation on real nodes, as docs/keys-and-certificates.md describes it, while people sign in."""

import asyncio
import json
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from datastore.files import RealFiles
from datastore.header import header_of
from tests.end_to_end.machines import Machines
from tests.end_to_end.sign_ins import signing_in
from tests.support.end_to_end.running import Process, wait_for

EXIT_DATA_REFUSED = 5
EXIT_WRONG_KEY = 3  # of `backup verify`


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    machines = Machines(tmp_path)
    try:
        machines.init()
        for _ in range(2):
            number = machines.new()
            machines.join(number)
            machines.serve(number)
        machines.until_voting()
        machines.profile()
        yield machines
    finally:
        machines.close()


def configure(machines: Machines, number: int, **options: str | None) -> None:
    """Set options at the top of a node's configuration; None removes one."""
    path = machines.node(number) / "watchword.toml"
    lines = [line for line in path.read_text().splitlines() if line.partition(" ")[0] not in options]
    top = [f'{name} = "{value}"' for name, value in options.items() if value is not None]
    path.write_text("\n".join([*top, *lines]) + "\n")


def give(machines: Machines, number: int, key: Path) -> None:
    shutil.copy(key, machines.node(number) / "next.key")
    configure(machines, number, next_kek="file:next.key")


async def until_held(machines: Machines, kek_id: str, count: int) -> None:
    async with asyncio.timeout(60):
        while True:
            keys = await asyncio.to_thread(machines.answer, "key", "list")
            if sum(kek_id in node["kek_ids"] for node in keys["nodes"]) == count:
                return
            await asyncio.sleep(0.5)


async def refused(machines: Machines, *arguments: str) -> dict[str, Any]:
    code, _, err = await asyncio.to_thread(machines.run, *arguments, "--json")
    answer: dict[str, Any] = json.loads(err)
    assert code == answer["exit_code"]
    return answer


def keks_of(directory: Path) -> set[tuple[str, ...]]:
    """The ids of the keys that open a node's files."""
    files = [*directory.glob("mfa.data*"), *(directory / "journal").glob("*.journal")]
    return {header_of(RealFiles(), str(path)).kek_ids for path in files}


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.timed
async def test_data_key_and_key_encryption_key_while_users_sign_in(machines: Machines, tmp_path: Path) -> None:
    await machines.until_serving()
    key = tmp_path / "next.key"
    made = machines.answer("key", "new", str(key))
    assert (await refused(machines, "key", "new", str(key)))["exit_code"] == 2, "an existing key file is not replaced"
    shutil.copy(machines.kek(1), tmp_path / "old.key")
    shutil.copy(machines.node(1) / "mfa.data", tmp_path / "before.backup")
    async with machines.client() as client, signing_in(client, *"abcd") as accepted:
        first = await asyncio.to_thread(machines.answer, "key", "rotate")
        assert (first["number"], first["done"]) == (1, True)

        missing = await refused(machines, "key", "rotate", "--kek", str(key))
        assert (missing["error"], missing["exit_code"]) == ("KEK_NOT_HELD", 1)
        assert all(f"machine-{number}" in missing["message"] for number in machines.running)
        give(machines, 1, key)
        give(machines, 2, key)
        await until_held(machines, made["kek_id"], 2)
        missing = await refused(machines, "key", "rotate", "--kek", str(key))
        assert "machine-3" in missing["message"]
        assert "machine-1" not in missing["message"]
        give(machines, 3, key)
        await until_held(machines, made["kek_id"], 3)

        # Of two rotations at once, one is refused.
        one, other = await asyncio.gather(
            *(asyncio.to_thread(machines.run, "key", "rotate", "--kek", str(key), "--json") for _ in range(2))
        )
        assert sorted((one[0], other[0])) == [0, 1], (one, other)
        lost = json.loads(one[2] if one[0] else other[2])
        assert lost["error"] in {"ROTATION_PENDING", "KEK_IN_FORCE"}
        keys = await asyncio.to_thread(machines.answer, "key", "list")
        assert (keys["done"], keys["kek_id"], keys["number"]) == (True, made["kek_id"], 3)
        assert keys["retired_kek_id"] == first["kek_id"]
        _, _, notes = await asyncio.to_thread(machines.run, "status")
        assert f"no node needs key-encryption key {first['kek_id']}" in notes
    assert len(accepted) > 10
    assert all(accepted)

    for number in machines.running:
        assert keks_of(machines.node(number)) == {(made["kek_id"],)}
    for file, opens, other in (
        (tmp_path / "before.backup", tmp_path / "old.key", key),
        (machines.node(1) / "mfa.data", key, tmp_path / "old.key"),
    ):
        assert machines.run("backup", "verify", str(file), "--kek", str(opens))[0] == 0
        assert machines.run("backup", "verify", str(file), "--kek", str(other))[0] == EXIT_WRONG_KEY
    await restart_with_the_new_key_only(machines, made["kek_id"])
    joined_token = machines.invite()
    number = machines.new()
    machines.answer(*machines.join_arguments(number), stdin=joined_token)
    machines.serve(number)
    machines.until_voting()


async def restart_with_the_new_key_only(machines: Machines, kek_id: str) -> None:
    """Restart all nodes; the first start fails, since it has only the old key."""
    numbers = machines.running
    for number in numbers:
        process = machines.processes.pop(number)
        process.end(signal.SIGTERM)
        process.close()
        configure(machines, number, next_kek=None)
    forgotten = Process("serve", "--config", str(machines.node(1) / "watchword.toml"))
    try:
        assert forgotten.wait() == EXIT_DATA_REFUSED
        assert kek_id in forgotten.output
    finally:
        forgotten.close()
    for number in numbers:
        configure(machines, number, kek="file:next.key")
        machines.serve(number)
    await machines.until_serving()


@pytest.mark.long
async def test_a_node_that_is_down_follows_when_it_returns(machines: Machines, tmp_path: Path) -> None:
    await machines.until_serving()
    key = tmp_path / "next.key"
    kek_id = machines.answer("key", "new", str(key))["kek_id"]
    for number in machines.running:
        give(machines, number, key)
    await until_held(machines, kek_id, 3)
    machines.kill(3)
    code, out, err = machines.run("key", "rotate", "--kek", str(key), "--wait", "3")
    assert code == 3, err
    assert "waits for machine-3" in out
    assert "still needed" in machines.run("key", "list")[2]
    pending = await refused(machines, "key", "rotate")
    assert pending["error"] == "ROTATION_PENDING"
    assert "machine-3" in pending["message"]
    machines.serve(3)
    wait_for(lambda: bool(machines.answer("key", "list")["done"]), "machine-3 to follow")
    assert keks_of(machines.node(3)) == {(kek_id,)}
