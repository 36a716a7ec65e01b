"""The targets for overload and cost, and the comparisons with earlier releases and etcd that some of them need.

Two releases run side by side, and take turns.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import psutil

from bench import browsers, endurance, etcd, front_ends, generator, library, open_loop, organization, pin, released
from bench.cluster_under_test import ClusterUnderTest, running
from bench.expectations import ENDURANCE_MEMORY_RATIO_MAX, FULL_SPEED, Expectation
from bench.figures import CpuMeter, median
from bench.load import CAPACITY_CALLERS
from bench.released import NARROW
from bench.rounds import Figure, Load, Round, alternate, one_round
from bench.sign_ins import USERS
from watchword.problems import current_statuses

CALLERS = 16
CODES, PASSWORDS, BROWSERS, ALONE, FIRST_PINS = 1_600, 320, 128, 60, 90  # sign-ins in a round
STEADY_A_SECOND, STEADY_S = 60, 4.0
DIRECTORY_USERS = 500
USUAL_SHARE = 0.4  # of the capacity
CAPACITY_CALLS = 640
COUNTED = 21  # sign-ins whose log entries are counted
LATEST, OLD, OLDER = released.LATEST, "0.4.0", "0.3.0"


class Target(NamedTuple):
    """The target for the value `key` of a figure."""

    title: str
    key: str
    limit: float
    at_least: bool = True
    required: bool = False


TARGETS = {
    "unknown-names": Target("users in within 5 s, beside unknown names at 4x", "share", 0.95, required=True),
    "reconnect": Target("of 5,000 who reconnect, in after 90 s", "share", 0.99, required=True),
    "slow-directory": Target("successes, of what a slow directory can answer", "share", 0.8, required=True),
    "hour": Target("failures in the hour", "failed", 0, at_least=False, required=True),
    "hour-memory": Target("memory in its last quarter, of the third", "ratio", ENDURANCE_MEMORY_RATIO_MAX, False, True),
    "failed-open": Target("accepted without a code during overload", "count", 0, at_least=False, required=True),
    "locked-out": Target("refused as locked out during overload", "count", 0, at_least=False, required=True),
    f"single/{NARROW}": Target(f"single calls at a follower, of {NARROW}", "ratio", 1.4, required=True),
    "killed/etcd": Target("no answer after a kill, of etcd", "ratio", 0.3, at_least=False, required=True),
    "dropped": Target("healthy nodes that HAProxy drops in 12 freezes", "count", 0, at_least=False, required=True),
    "single/etcd": Target("single calls at a follower, of etcd's puts", "ratio", 0.4),
    f"frozen-python/{NARROW}": Target(f"no answer after a freeze, Python, of {NARROW}", "ratio", 0.6, at_least=False),
    f"frozen-go/{NARROW}": Target(f"no answer after a freeze, Go, of {NARROW}", "ratio", 0.6, at_least=False),
    f"one-single/{NARROW}": Target(f"one caller's single call, of {NARROW}", "p50_ratio", 1.1, at_least=False),
    f"memory/{NARROW}": Target(f"a node's memory, of {NARROW}", "ratio", 1.1, at_least=False),
    f"capacity/{LATEST}": Target(f"VPN capacity, of {LATEST}", "ratio", FULL_SPEED),
    "session-entries": Target("log entries of SAML with a session", "count", 1, at_least=False),
    f"search/{LATEST}": Target(f"a search of events by kind, of {LATEST}", "p50_ratio", 0.1, at_least=False),
    "status/user-list": Target("`status`, of `user list`", "p50_ratio", 1.15, at_least=False),
    f"steady/{OLD}": Target(f"processor time at 60 a second, of {OLD}", "cpu_ratio", 0.5, at_least=False),
    f"saml/{OLD}": Target(f"SAML sign-ins a second, of {OLD}", "ratio", 1.3),
    f"one-caller/{OLD}": Target(f"one caller's median, of {OLD}", "p50_ratio", 1.1, at_least=False),
    "library/etcd": Target("the client library, of etcd's puts", "ratio", 0.8),
    "password-and-code/code": Target("nodes' time for a VPN sign-in, of a code's", "cpu_ratio", 4.0, at_least=False),
    f"first-pin/{OLDER}": Target(f"first PINs a second, of {OLDER}", "ratio", 1.4),
}


def judged(figure: Figure) -> Figure:
    """Add the target to a figure that has one."""
    if (target := TARGETS.get(figure["figure"])) is None:
        return figure
    return figure | {"target": Expectation(target.key, figure[target.key], target.limit, target.at_least).as_figures()}


def table(figures: Sequence[Figure]) -> Iterator[str]:
    """A row for each target, also for those that were not measured."""
    found = {each["figure"]: each["target"] for each in figures if "target" in each}
    yield f"{'':54}{'target':>8} {'measured':>9}"
    for name, target in TARGETS.items():
        own = found.get(name)
        result = f"{own['measured']:9g} {'holds' if own['holds'] else 'MISSED'}" if own else f"{'-':>9}"
        limit = f"{'>=' if target.at_least else '<='} {target.limit:g}"
        yield f"{'must: ' * target.required + target.title:54}{limit:>8} {result}"


def misses_required(figures: Sequence[Figure]) -> bool:
    return any(TARGETS[each["figure"]].required and not each["target"]["holds"] for each in figures if "target" in each)


async def _both(
    stack: AsyncExitStack, directory: Path, users: int, with_pins: bool = False, old: str = LATEST
) -> list[ClusterUnderTest]:
    """Run a cluster of an earlier release, and one of this checkout."""
    clusters = await released.both(directory, users, with_pins, old)
    for each in clusters:
        await stack.enter_async_context(running(each))
    return clusters


async def _steady(vpn: front_ends.FrontEnd, cluster: ClusterUnderTest, a_second: float = STEADY_A_SECOND) -> Round:
    """Sign-ins at a fixed rate. The processor time is that of the nodes, the agent and all its programs."""
    due = open_loop.arrivals(a_second, STEADY_S, seed=1)
    meter, began = CpuMeter([*cluster.pids(), *vpn.pids]), time.perf_counter()
    took_s = [each.took_s for each in await open_loop.run(due, vpn.sign_in)]
    return Round(len(due) / (time.perf_counter() - began), meter.used_s() * 1e3 / len(due), median(took_s) * 1e3)


async def _front_ends(stack: AsyncExitStack, cluster: ClusterUnderTest) -> dict[str, front_ends.FrontEnd]:
    """Run a site's services, and return them by the kind of sign-in."""
    site = await stack.enter_async_context(organization.running(cluster, DIRECTORY_USERS))
    await front_ends.until_leader_is_known(site.sign_ins.values())
    pids = [pid for each in site.machine.programs().values() for pid in each]
    return {kind: front_ends.FrontEnd(sign_in, pids) for kind, sign_in in site.sign_ins.items()}


async def usual_load(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Compare the capacities, and then the medians. Both releases get the same share of the earlier one's capacity."""
    async with AsyncExitStack() as stack:
        clusters = await _both(stack, directory, DIRECTORY_USERS)
        sites = [((await _front_ends(stack, each))["password-and-code"], each) for each in clusters]
        old, new = (vpn.load(cluster, CAPACITY_CALLERS, CAPACITY_CALLS) for vpn, cluster in sites)
        [capacity] = await alternate(old, {f"capacity/{LATEST}": new}, rounds)
        yield [capacity]
        old, new = (partial(_steady, *each, USUAL_SHARE * capacity["baseline"]["rate"]) for each in sites)
        yield await alternate(old, {f"usual-load/{LATEST}": new}, rounds)


async def log_entries(directory: Path, _rounds: int) -> AsyncIterator[list[Figure]]:
    """Count the entries of single sign-ins. The median leaves out those of background work."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, DIRECTORY_USERS)
    async with running(cluster), organization.running(cluster, DIRECTORY_USERS, has_sessions=True) as site:

        async def index() -> int:
            statuses = current_statuses(await site.operator.get_statuses()).values()
            return max(each.node.applied_index for each in statuses)

        counts: dict[str, list[int]] = {"saml-entries": [], "session-entries": []}
        for _ in range(COUNTED):
            cookies: dict[str, str] = {}
            for own, application in zip(counts.values(), browsers.WITH_SESSIONS, strict=True):
                before = await index()
                await site.browsers.by_saml(0, application, cookies)
                own.append(await index() - before)
    yield [{"figure": name, "count": median(own), "count_range": [min(own), max(own)]} for name, own in counts.items()]


async def cost(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async def loads_of(cluster: ClusterUnderTest) -> dict[str, Load]:
        code, vpn, saml = map((await _front_ends(stack, cluster)).__getitem__, ("code", "password-and-code", "saml"))
        return {
            "one-caller": vpn.load(cluster, 1, ALONE),
            "steady": partial(_steady, vpn, cluster),
            "password-and-code": vpn.load(cluster, CALLERS, PASSWORDS),
            "saml": saml.load(cluster, CALLERS, BROWSERS),
            "code": code.load(cluster, CALLERS, CODES),
        }

    async with AsyncExitStack() as stack:
        old, new = [await loads_of(each) for each in await _both(stack, directory, DIRECTORY_USERS, old=OLD)]
        for name in ("one-caller", "steady", "password-and-code", "saml"):
            yield await alternate(old[name], {f"{name}/{OLD}": new[name]}, rounds)
        yield await alternate(new["code"], {"password-and-code/code": new["password-and-code"]}, rounds)


async def hour(directory: Path, _rounds: int) -> AsyncIterator[list[Figure]]:
    found = await endurance.measure_new(directory, endurance.SECONDS, None, plain_ldap=False)
    yield [
        {"figure": "hour", "a_second": found["a_second"], **found["all"], "problems": found["problems"]},
        {"figure": "hour-memory", "ratio": found["memory_ratio"], "processes": found["processes"]},
    ]


async def first_pins(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    users, loads = FIRST_PINS * (rounds + 2), []
    async with AsyncExitStack() as stack:
        for cluster in await _both(stack, directory, users, with_pins=True, old=OLDER):
            office = pin.Office(cluster, users)
            stack.push_async_callback(office.close)
            await office.require_pins()
            loads.append(partial(one_round, office.arriving(), pin.FIRST_IN_FLIGHT, FIRST_PINS, cluster.pids()))
        yield await alternate(loads[0], {f"first-pin/{OLDER}": loads[1]}, rounds)


async def client_library(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        old, new = await _both(stack, directory, USERS)
        members, go = await enter(etcd.running(directory / "etcd")), generator.Generator(directory)
        puts = partial(go.round, members, "put", library.IN_FLIGHT, library.CALLS, at_all=True)
        for name, cluster in (("library/etcd", new), (f"library-{LATEST}/etcd", old)):
            yield await alternate(puts, {name: await enter(library.running(cluster))}, rounds)


async def single_calls(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Calls from Go at one follower. Memory is compared after both releases have had the same calls."""
    async with AsyncExitStack() as stack:
        old, new = clusters = await _both(stack, directory, generator.USERS, old=NARROW)
        go = generator.Generator(directory)
        loads = {"single": ("verify", 192, 3_000), "sign-in": ("sign-in", 64, 800), "one-single": ("verify", 1, 200)}
        for name, load in loads.items():
            yield await alternate(
                partial(go.round, old, *load), {f"{name}/{NARROW}": partial(go.round, new, *load)}, rounds
            )
            await go.round(new, *load)  # a baseline has one round more
        before, now = (max(psutil.Process(pid).memory_info().rss for pid in each.pids()) for each in clusters)
        yield [{"figure": f"memory/{NARROW}", "ratio": round(now / before, 3), "mib": now >> 20}]
        members = await stack.enter_async_context(etcd.running(directory / "etcd"))
        for name in ("single", "one-single"):
            _, callers, calls = loads[name]
            puts = partial(go.round, members, "put", callers, 3 * calls)
            yield await alternate(puts, {f"{name}/etcd": partial(go.round, new, *loads[name])}, rounds)
