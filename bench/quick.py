"""A few ratios that show, within minutes, whether a change has slowed the server. `rounds` describes the method."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path

from bench import commands, data_files, empty_call, front_ends, lost_leader, organization, pin, storm, stream, targets
from bench.cluster_under_test import NO_DATA_FILES, ClusterUnderTest, running
from bench.population import IdleUsers
from bench.rounds import Figure, Round, alternate, one_round, summary
from bench.sign_ins import USERS, signing_in
from cluster.state.sign_in.records import PinHash
from watchword.client import Client

PARTS = ("pin", "calls", "front-ends", "sign-ins", "data-files")
_FOR_TARGETS = {
    "flood": storm.flood,
    "slow-directory": storm.slow_directory,
    "last-release": targets.last_release,
    "log-entries": targets.log_entries,
    "status": commands.status,
    "cost": targets.cost,
    "library": targets.client_library,
    "single-calls": targets.single_calls,
    "lost-leader": lost_leader.measure,
}
TARGET_PARTS = tuple(_FOR_TARGETS)
ROUNDS = 9
DATA_FILE_ROUNDS = 5
USERS_WITH_PINS = 900
HASHES_S = 1.0
FRONT_END_CALLS = 1_600


async def measure(directory: Path, rounds: int, part: str) -> AsyncIterator[Figure]:
    own = (_pins, _calls, _front_ends, _sign_ins, _data_files)
    measuring = (dict(zip(PARTS, own, strict=True)) | _FOR_TARGETS).get(part, targets.hour)
    async for figures in measuring(directory / part, rounds):
        for figure in figures:
            yield targets.add_target(figure)


@asynccontextmanager
async def _cluster(directory: Path, users: int, pin_hash: PinHash | None = None) -> AsyncIterator[ClusterUnderTest]:
    """A running cluster that writes no data file, which would slow whichever round it falls into."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, users, 3, pin_hash, snapshots=NO_DATA_FILES)
    async with running(cluster):
        yield cluster


async def _pins(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async def hashes() -> Round:
        cpu_s, began = time.process_time(), time.perf_counter()
        rate = await asyncio.to_thread(pin.bare_hashes_a_second, HASHES_S)
        return Round(rate, (time.process_time() - cpu_s) * 1e3 / (rate * (time.perf_counter() - began)))

    async with _cluster(directory, USERS_WITH_PINS, pin.hashed()) as cluster, AsyncExitStack() as stack:
        office = pin.Office(cluster, USERS_WITH_PINS)
        stack.push_async_callback(office.close)
        await office.require_pins()
        await office.arrive()
        load = partial(one_round, office.signing_in(), pin.IN_FLIGHT, 2_000, cluster.pids())
        yield await alternate(hashes, {"pin/hash": load}, rounds)


async def _calls(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async with _cluster(directory, stream.people()) as cluster, AsyncExitStack() as stack:
        echo, echo_pids = await stack.enter_async_context(empty_call.calling(cluster, 3))
        channels = [await stack.enter_async_context(cluster.channel(name)) for name in cluster.endpoints]
        clients = [
            await stack.enter_async_context(Client(stream.profile_of(cluster, name), timeout_s=30.0))
            for name in cluster.endpoints
        ]
        idle, pids = IdleUsers(stream.people()), cluster.pids()
        streaming = stream.streaming(idle, [await stack.enter_async_context(each.stream()) for each in clients])
        loads = {
            "streams-2304/empty": partial(one_round, streaming, 2_304, 11_520, pids),
            "streams-192/empty": partial(one_round, streaming, 192, 4_000, pids),
            "unary-192/empty": partial(one_round, signing_in(idle, channels), 192, 2_000, pids),
        }
        yield await alternate(partial(one_round, echo, 192, 3_000, echo_pids), loads, rounds)


async def _front_ends(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Compare RADIUS with a stream to the same node, and `/validate/check` with RADIUS."""
    async with _cluster(directory, USERS) as cluster, AsyncExitStack() as stack:
        idle, pids = IdleUsers(USERS), cluster.pids()
        both = await stack.enter_async_context(front_ends.running(cluster, idle))
        client = await stack.enter_async_context(Client(stream.profile_of(cluster, both.node), timeout_s=30.0))
        streaming = stream.streaming(idle, [await stack.enter_async_context(client.stream())])
        streams = partial(one_round, streaming, front_ends.CALLERS, FRONT_END_CALLS, pids)
        radius, plugin = (
            each.load(cluster, front_ends.CALLERS, FRONT_END_CALLS) for each in (both.radius, both.plugin)
        )
        yield await alternate(streams, {"radius/streams": radius}, rounds)
        yield await alternate(radius, {"plugin/radius": plugin}, rounds)


async def _sign_ins(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Compare the sign-ins that begin with a password with a code alone by RADIUS."""
    calls = {
        "code": targets.CODES,
        "password-and-code": targets.PASSWORDS,
        "saml": targets.BROWSERS,
        "oidc": targets.BROWSERS,
    }
    users = targets.DIRECTORY_USERS
    async with _cluster(directory, users) as cluster, organization.running(cluster, users) as site:
        pids = [pid for each in site.machine.programs().values() for pid in each]
        loads = {
            f"{kind}/code": front_ends.FrontEnd(sign_in, pids).load(cluster, targets.CALLERS, calls[kind])
            for kind, sign_in in site.sign_ins.items()
        }
        await front_ends.until_leader_is_known(site.sign_ins.values())
        yield await alternate(loads.pop("code/code"), loads, rounds)


async def _data_files(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    ratios = await data_files.p99_ratios(directory, min(rounds, DATA_FILE_ROUNDS))
    yield [{"figure": "data-file-p99", "rounds": len(ratios), **summary("ratio", ratios)}]
