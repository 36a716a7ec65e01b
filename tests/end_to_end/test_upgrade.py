"""A rolling upgrade to the next command version and back, under load, as in docs/upgrade.md."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from cluster.state.core.commands import VERSION
from tests.end_to_end.machines import Machines
from tests.support.end_to_end.running import BETWEEN_S, COMMAND, SECRET_BYTES, WAIT_S, code, wait_for
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.v1 import administration_pb2

NEXT_PROGRAM = [*COMMAND, str(Path(__file__).with_name("next_version.py"))]
NEXT_VERSION = VERSION + 1


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    """Three machines with the present release."""
    machines = Machines(tmp_path)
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


@contextlib.asynccontextmanager
async def signing_in(client: InternalClient, *names: str) -> AsyncIterator[list[str]]:
    """Let each of these users sign in again and again. Yields the results: accepted, rejected, or an error."""
    found: list[str] = []
    stop = asyncio.Event()

    async def one(user: str) -> None:
        for counter in count(1):
            if stop.is_set():
                return
            try:
                accepted = (await client.verify(user, code(counter))).accepted
                found.append("accepted" if accepted else "rejected")
            except WatchwordError as error:
                found.append(str(error))
            await asyncio.sleep(BETWEEN_S)

    for name in names:
        await client.add_user(name)
        await client.add_token(name, administration_pb2.TOKEN_TYPE_HOTP, secret=SECRET_BYTES, counter=1)
    tasks = [asyncio.create_task(one(name)) for name in names]
    try:
        yield found
    finally:
        stop.set()
        await asyncio.gather(*tasks)


def at(machines: Machines, number: int) -> InternalClient:
    """A client that only asks this node."""
    return InternalClient(machines.profile(1, 2, 3).at(machines.address(number)), timeout_s=10.0)


async def replace(machines: Machines, number: int, program: Sequence[str], found: Sequence[str]) -> None:
    """Replace the program of one node: hand on leadership, stop, start the other program, and wait until it serves.

    `found`: the results of sign-ins. Some are made while the node is away, however quickly it comes back.
    """
    status = await asyncio.to_thread(machines.answer, "status")
    if status["leader"] == f"machine-{number}":
        await asyncio.to_thread(machines.answer, "node", "transfer")
    await asyncio.to_thread(machines.stop, number)
    wanted = len(found) + 4
    await asyncio.to_thread(wait_for, lambda: len(found) >= wanted, "sign-ins without this node")
    await asyncio.to_thread(machines.serve, number, program)
    await machines.until_serving()


async def until(machines: Machines, **expected: Any) -> dict[str, Any]:
    """Wait until `watchword status` has these values."""
    async with asyncio.timeout(WAIT_S):
        while True:
            status: dict[str, Any] = await asyncio.to_thread(machines.answer, "status")
            if {name: status[name] for name in expected} == expected:
                return status
            await asyncio.sleep(0.5)


async def versions(machines: Machines) -> list[tuple[int, bool]]:
    nodes = (await asyncio.to_thread(machines.answer, "status"))["nodes"]
    return [(node["command_version"], node["version"].endswith(".next")) for node in nodes]


async def problems(machines: Machines) -> list[str]:
    nodes = (await asyncio.to_thread(machines.answer, "status"))["nodes"]
    return [problem["name"] for node in nodes for problem in node["problems"]]


@pytest.mark.long
@pytest.mark.timeout(400)  # sixteen starts and stops
@pytest.mark.timed
async def test_a_rolling_upgrade_and_the_way_back_while_everybody_signs_in(machines: Machines) -> None:
    old, new = (VERSION, False), (NEXT_VERSION, True)
    await machines.until_serving()
    async with machines.client() as client, signing_in(client, *"abcd") as found:
        await until(machines, command_version=VERSION)
        await replace(machines, 2, NEXT_PROGRAM, found)
        await replace(machines, 3, NEXT_PROGRAM, found)
        assert await versions(machines) == [old, new, new]
        async with at(machines, 2) as upgraded:
            with pytest.raises(WatchwordError, match=rf"machine-1 \(release .*, commands up to {VERSION}\)"):
                await upgraded.enable_user("next-anna")

        # Back to the old program, before the version rises.
        await replace(machines, 3, COMMAND, found)
        assert await versions(machines) == [old, new, old]
        await until(machines, command_version=VERSION)

        # All nodes have the next release, but the version is held, so one can still go back.
        await asyncio.to_thread(machines.answer, "settings", "set", "version_rise_held", "on")
        await replace(machines, 3, NEXT_PROGRAM, found)
        await replace(machines, 1, NEXT_PROGRAM, found)
        assert await versions(machines) == [new, new, new]
        async with at(machines, 1) as upgraded:
            with pytest.raises(WatchwordError, match="version_rise_held off"):
                await upgraded.enable_user("next-anna")
        await replace(machines, 2, COMMAND, found)
        await replace(machines, 2, NEXT_PROGRAM, found)
        await until(machines, command_version=VERSION)
        await asyncio.to_thread(machines.answer, "settings", "set", "version_rise_held", "off")
        await until(machines, command_version=NEXT_VERSION)
        await client.enable_user("next-anna")
    assert set(found) == {"accepted"}, [each for each in found if each != "accepted"][:3]

    await an_old_node_leaves_service_and_comes_back(machines)


async def an_old_node_leaves_service_and_comes_back(machines: Machines) -> None:
    """Depending on its data file, the node meets the newer command in the log, or the version in the file."""
    await asyncio.to_thread(machines.kill, 3)
    process = await asyncio.to_thread(machines.serve, 3)
    await asyncio.to_thread(process.says, '"event": "out_of_service"')
    assert "upgrade this node" in process.output
    deadline = asyncio.get_running_loop().time() + WAIT_S
    while await problems(machines) != ["out_of_service"]:
        assert asyncio.get_running_loop().time() < deadline, machines.told()
        await asyncio.sleep(0.5)
    async with at(machines, 1) as client:
        await client.enable_user("next-ben")
    await asyncio.to_thread(machines.stop, 3)
    await asyncio.to_thread(machines.serve, 3, NEXT_PROGRAM)
    await machines.until_serving()
    await until(machines, failure_tolerance=1)
    async with at(machines, 3) as client:
        assert (await client.get_user("next-ben")).user.user_id == "next-ben"
    # It refuses a data file of the cluster's new version, and says why.
    await asyncio.to_thread(machines.stop, 3)
    code_, _, err = await asyncio.to_thread(machines.run, "serve", "--config", str(machines.node(3) / "watchword.toml"))
    assert (code_, f"command version {NEXT_VERSION}" in err) == (5, True), err
