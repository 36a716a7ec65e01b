"""The usual sign-ins, compared with the previous release and with etcd. Both releases run side by side, and take turns.

A RADIUS server of the previous release stays with whichever node it happens to choose. Here it asks a follower, as two
of three do. One caller is also compared with a server that asks the leader.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, closing
from functools import partial
from pathlib import Path

from bench import etcd, front_ends, library, pin, released
from bench.cluster_under_test import SOURCE, ClusterUnderTest, running
from bench.directory import Directory
from bench.expectations import Expectation
from bench.population import IdleUsers
from bench.rounds import Figure, alternate, one_round
from bench.sign_ins import USERS
from tests.released.releases import HERE, extract

CALLERS = 16
CODES, PASSWORDS, ALONE, FIRST_PINS = 1_600, 320, 60, 90  # sign-ins in a round
OLD = released.VERSION
# For a figure: the ratio that has a target, the target, and whether that is a minimum.
TARGETS = {
    f"password-and-code/{OLD}": ("cpu_ratio", 0.4, False),
    "password-and-code/code": ("cpu_ratio", 4.0, False),
    f"one-caller/{OLD}": ("p50_ratio", 0.7, False),
    f"first-pin/{OLD}": ("ratio", 1.4, True),
    "library/etcd": ("ratio", 1.0, True),
}


def judged(figure: Figure) -> Figure:
    """Add the target to a figure that has one."""
    if figure["figure"] not in TARGETS:
        return figure
    ratio, target, at_least = TARGETS[figure["figure"]]
    return figure | {"target": Expectation(ratio, figure[ratio], target, at_least).as_figures()}


async def _both(stack: AsyncExitStack, directory: Path, users: int, with_pins: bool = False) -> list[ClusterUnderTest]:
    """Run a cluster of the previous release, and one of this checkout."""
    await asyncio.to_thread(extract, HERE / OLD / "program.tar.xz", directory / OLD)
    clusters = []
    for name, source in (("old", directory / OLD), ("new", SOURCE)):
        clusters.append(await asyncio.to_thread(released.make, source, directory / name, users, with_pins))
        await stack.enter_async_context(running(clusters[-1]))
    return clusters


async def radius(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        old, new = await _both(stack, directory, USERS)
        ldap = stack.enter_context(closing(await asyncio.to_thread(Directory, directory / "ldap", USERS)))
        leader, old_users = await old.leader(), IdleUsers(USERS)
        follower = next(name for name in old.endpoints if name != leader)
        _, before = await enter(front_ends.radius(old, old_users, [follower], ldap))
        _, at_leader = await enter(front_ends.radius(old, old_users, [leader], ldap))
        code, now = await enter(front_ends.radius(new, IdleUsers(USERS), list(new.endpoints), ldap))
        await front_ends.until_leader_is_known([now.sign_in])
        many, one = now.load(new, CALLERS, PASSWORDS), now.load(new, 1, ALONE)
        yield await alternate(before.load(old, CALLERS, PASSWORDS), {f"password-and-code/{OLD}": many}, rounds)
        yield await alternate(code.load(new, CALLERS, CODES), {"password-and-code/code": many}, rounds)
        yield await alternate(before.load(old, 1, ALONE), {f"one-caller/{OLD}": one}, rounds)
        yield await alternate(at_leader.load(old, 1, ALONE), {f"one-caller/{OLD}-at-leader": one}, rounds)
        assert await old.leader() == leader, "the leader has changed, so the last figures compare the wrong nodes"


async def first_pins(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    users, loads = FIRST_PINS * (rounds + 2), []
    async with AsyncExitStack() as stack:
        for cluster in await _both(stack, directory, users, with_pins=True):
            office = pin.Office(cluster, users)
            stack.push_async_callback(office.close)
            await office.require_pins()
            loads.append(partial(one_round, office.arriving(), pin.FIRST_IN_FLIGHT, FIRST_PINS, cluster.pids()))
        yield await alternate(loads[0], {f"first-pin/{OLD}": loads[1]}, rounds)


async def client_library(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        old, new = await _both(stack, directory, USERS)
        put, pids = await enter(etcd.putting(await asyncio.to_thread(ClusterUnderTest.make, directory / "etcd", 0)))
        puts = partial(one_round, put, library.IN_FLIGHT, library.CALLS, pids)
        for name, cluster in (("library/etcd", new), (f"library-{OLD}/etcd", old)):
            yield await alternate(puts, {name: await enter(library.running(cluster))}, rounds)
