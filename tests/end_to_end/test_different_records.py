"""A record that is altered in the memory of one running node is reported, and the advice repairs it."""

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.end_to_end.machines import Machines
from tests.support.console.verdicts import console_verdict
from tests.support.end_to_end.running import COMMAND, WAIT_S, code, enrol, wait_for
from watchword.problems import id_of, severity_of

PROGRAM = [*COMMAND, str(Path(__file__).with_name("faulty_memory.py"))]


class FaultyMachines(Machines):
    def serve(self, number):
        return super().serve(number, PROGRAM)

    def hashed_indexes(self, number: int) -> set[int]:
        return {json.loads(line)["index"] for line in self.processes[number].lines if "records_hashed" in line}

    async def problems(self) -> list[str]:
        async with self.client() as client:
            found = await client.list_problems()
        return [f"{severity_of(each)} {id_of(each)}" for each in found if each.name.startswith("records_")]

    async def until_reported(self) -> list[str]:
        async with asyncio.timeout(WAIT_S):
            while True:
                if found := await self.problems():
                    return found
                await asyncio.sleep(0.1)


@pytest.fixture
async def machines(tmp_path: Path) -> AsyncIterator[FaultyMachines]:
    """Three nodes, of which the third has an altered record."""
    machines = FaultyMachines(tmp_path)
    try:
        machines.init()
        for number in (2, 3):
            machines.join(number)
            machines.serve(number)
            machines.until_voting()
        async with machines.client() as client:
            await enrol(client, "anna")
        assert await machines.problems() == []
        (machines.node(3) / "alter").touch()
        yield machines
    finally:
        machines.close()


async def test_an_altered_record_is_reported(machines: FaultyMachines) -> None:
    assert await machines.until_reported() == ["critical records_differ@machine-3"]
    exit_code, out, _ = machines.run("status", "--check")
    assert (exit_code, "machine-3: its data differs" in out) == (1, True), out
    assert console_verdict(machines.node(1) / "client.toml") == exit_code


@pytest.mark.long
async def test_the_problem_ends_when_the_node_is_recovered(machines: FaultyMachines) -> None:
    found = await machines.until_reported()
    machines.stop(3)
    (machines.node(3) / "alter").unlink()
    assert await machines.problems() == found
    machines.answer("node", "recover", "--although-good", "--dir", str(machines.node(3)))
    machines.serve(3)
    wait_for(lambda: len(machines.hashed_indexes(3)) >= 2, "the new member to be compared")
    first = min(machines.hashed_indexes(3))
    assert first in machines.hashed_indexes(1) | machines.hashed_indexes(2), "it hashed the snapshot that it was sent"
    assert await machines.problems() == []
    await machines.until_serving()
    async with machines.client(3) as client:
        assert (await client.verify("anna", code(0))).accepted
