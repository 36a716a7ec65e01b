"""The targets for overload and cost, and the comparisons with the last release and etcd that some of them need.

Two releases run side by side, and take turns.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench import browsers, endurance, etcd, front_ends, generator, library_load, open_loop, organization, released
from bench.cluster_under_test import SOURCE, ClusterUnderTest, running
from bench.expectations import ENDURANCE_MEMORY_RATIO_MAX, Expectation
from bench.figures import CpuMeter, median
from bench.load import CAPACITY_CALLERS
from bench.rounds import Figure, Load, Round, alternate
from bench.sign_ins import USERS
from watchword.problems import current_statuses

CALLERS = 16
CODES, PASSWORDS, BROWSERS, ALONE = 1_600, 320, 128, 60  # sign-ins in a round
STEADY_A_SECOND, STEADY_S = 60, 4.0
DIRECTORY_USERS = 500
CAPACITY_CALLS = 640
COUNTED = 21  # sign-ins whose log entries are counted
SINGLE_CALLERS, SINGLE_CALLS = 192, 3_000
RELEASE_RATIO_MIN = 0.9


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
    "hour-memory": Target("memory growth with a full journal tail", "ratio", ENDURANCE_MEMORY_RATIO_MAX, False, True),
    "failed-open": Target("accepted without a code during overload", "count", 0, at_least=False, required=True),
    "locked-out": Target("refused as locked out during overload", "count", 0, at_least=False, required=True),
    "killed/etcd": Target("no answer after a kill, of etcd", "ratio", 0.3, at_least=False, required=True),
    **{
        f"{fault}-{language.lower()}/etcd": Target(f"{language}'s pause, leader {fault}, of etcd", "ratio", most, False)
        for fault, most in (("killed", 0.3), ("frozen", 1.0))
        for language in ("Python", "Go", "Node")
    },
    "dropped": Target("healthy nodes that HAProxy drops in 12 freezes", "count", 0, at_least=False, required=True),
    "single/etcd": Target("single calls at a follower, of etcd's puts", "ratio", 0.4),
    "vpn/release": Target("VPN sign-ins a second, of the last release", "ratio", RELEASE_RATIO_MIN),
    "saml/release": Target("SAML sign-ins a second, of the last release", "ratio", RELEASE_RATIO_MIN),
    "single/release": Target("single calls a second, of the last release", "ratio", RELEASE_RATIO_MIN),
    "session-entries": Target("log entries of SAML with a session", "count", 1, at_least=False),
    "status/user-list": Target("`status`, of `user list`", "p50_ratio", 1.15, at_least=False),
    "library/release": Target("the client library, of the last release's", "ratio", RELEASE_RATIO_MIN),
    "library/etcd": Target("the client library, of etcd's puts", "ratio", 0.8),
    "password-and-code/code": Target("nodes' time for a VPN sign-in, of a code's", "cpu_ratio", 4.0, at_least=False),
}


def add_target(figure: Figure) -> Figure:
    """Add the target to a figure that has one, unless it could not be measured."""
    if (target := TARGETS.get(figure["figure"])) is None or figure[target.key] is None:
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
        yield f"{('must: ' if target.required else '') + target.title:54}{limit:>8} {result}"


def misses_required(figures: Sequence[Figure]) -> bool:
    return any(TARGETS[each["figure"]].required and not each["target"]["holds"] for each in figures if "target" in each)


async def _start(stack: AsyncExitStack, directory: Path, users: int, source: Path = SOURCE) -> ClusterUnderTest:
    cluster = await asyncio.to_thread(released.make, source, directory, users)
    await stack.enter_async_context(running(cluster))
    return cluster


async def _steady(vpn: front_ends.FrontEnd, cluster: ClusterUnderTest) -> Round:
    """Sign-ins at a fixed rate. The processor time is that of the nodes, the agent and all its programs."""
    due = open_loop.arrivals(STEADY_A_SECOND, STEADY_S, seed=1)
    meter, began = CpuMeter([*cluster.pids(), *vpn.pids]), time.perf_counter()
    took_s = [each.took_s for each in await open_loop.run(due, vpn.sign_in)]
    return Round(len(due) / (time.perf_counter() - began), meter.used_s() * 1e3 / len(due), median(took_s) * 1e3)


async def _front_ends(stack: AsyncExitStack, cluster: ClusterUnderTest) -> dict[str, front_ends.FrontEnd]:
    """Run a site's services, and return them by the kind of sign-in."""
    site = await stack.enter_async_context(organization.running(cluster, DIRECTORY_USERS))
    await front_ends.until_leader_is_known(site.sign_ins.values())
    pids = [pid for each in site.machine.programs().values() for pid in each]
    return {kind: front_ends.FrontEnd(sign_in, pids) for kind, sign_in in site.sign_ins.items()}


async def last_release(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Compare the capacities for VPN sign-ins, SAML sign-ins, and single calls at a follower."""
    sources = {"old": await asyncio.to_thread(released.unpack, directory), "new": SOURCE}
    loads = {"vpn": ("password-and-code", CAPACITY_CALLERS, CAPACITY_CALLS), "saml": ("saml", CALLERS, BROWSERS)}
    async with AsyncExitStack() as stack:
        clusters = [await _start(stack, directory / name, DIRECTORY_USERS, each) for name, each in sources.items()]
        sites = [(await _front_ends(stack, each), each) for each in clusters]
        for name, (kind, callers, calls) in loads.items():
            old, new = (services[kind].load(cluster, callers, calls) for services, cluster in sites)
            yield await alternate(old, {f"{name}/release": new}, rounds)
    async with AsyncExitStack() as stack:
        go, folder = generator.Generator(directory), directory / "single"
        clusters = [await _start(stack, folder / name, generator.USERS, each) for name, each in sources.items()]
        old, new = (partial(go.round, each, "verify", SINGLE_CALLERS, SINGLE_CALLS) for each in clusters)
        yield await alternate(old, {"single/release": new}, rounds)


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
    """Compare VPN sign-ins with a code alone: by many callers, by one, and at a steady rate."""
    async with AsyncExitStack() as stack:
        cluster = await _start(stack, directory, DIRECTORY_USERS)
        services = await _front_ends(stack, cluster)
        vpn = services["password-and-code"]
        loads: dict[str, Load] = {
            "password-and-code/code": vpn.load(cluster, CALLERS, PASSWORDS),
            "one-caller/code": vpn.load(cluster, 1, ALONE),
            "steady/code": partial(_steady, vpn, cluster),
        }
        yield await alternate(services["code"].load(cluster, CALLERS, CODES), loads, rounds)


async def hour(directory: Path, _rounds: int) -> AsyncIterator[list[Figure]]:
    found = await endurance.measure_new(directory, endurance.SECONDS, None, plain_ldap=False)
    yield [
        {"figure": "hour-capacity", **found["capacity"]},
        {"figure": "hour", "a_second": found["a_second"], **found["all"], "problems": found["problems"]},
        {"figure": "hour-memory", "ratio": found["memory_ratio"], "processes": found["processes"]},
        {"figure": "high-load", "a_second": found["high"]["a_second"], **found["high"]["all"]},
    ]


async def client_library(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Compare `Client.verify` with etcd's puts, and with the last release's client at the same nodes."""
    last_release_source = await asyncio.to_thread(released.unpack, directory)
    async with AsyncExitStack() as stack:
        cluster = await _start(stack, directory / "nodes", 2 * USERS)
        own = await stack.enter_async_context(library_load.running(SOURCE, cluster, 0))
        async with library_load.running(last_release_source, cluster, USERS) as old:
            yield await alternate(old, {"library/release": own}, rounds)
        members = await stack.enter_async_context(etcd.running(directory / "etcd"))
        go = generator.Generator(directory)
        puts = partial(go.round, members, "put", library_load.CALLERS, library_load.CALLS, at_all=True)
        yield await alternate(puts, {"library/etcd": own}, rounds)


async def single_calls(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Calls from Go at one follower."""
    loads = {
        "single": ("verify", SINGLE_CALLERS, SINGLE_CALLS),
        "sign-in": ("sign-in", 64, 800),
        "one-single": ("verify", 1, 200),
    }
    async with AsyncExitStack() as stack:
        cluster = await _start(stack, directory / "nodes", generator.USERS)
        members, go = await stack.enter_async_context(etcd.running(directory / "etcd")), generator.Generator(directory)
        for name, (kind, callers, calls) in loads.items():
            puts = partial(go.round, members, "put", callers, 3 * calls)
            yield await alternate(puts, {f"{name}/etcd": partial(go.round, cluster, kind, callers, calls)}, rounds)
