"""The nodes' processor time for a sign-in with 200 access rules, compared with none, in alternating periods.

The rules have every kind of condition, and only the last one matches.
"""

from contextlib import AsyncExitStack

from bench.cluster_under_test import ClusterUnderTest
from bench.figures import median
from bench.load import closed_loop
from bench.population import IdleUsers
from bench.sign_ins import USERS, signing_in
from bench.stream import profile_of
from watchword.internal_client import InternalClient

RULES = 200
PAIRS = 7
IN_FLIGHT = 192
PERIOD_S = 3.0


def rule_file() -> bytes:
    conditions = (
        'applications = ["application-{n}"]',
        'applications = ["bench"]\ngroups = ["group-{n}", "other-{n}"]',
        'users = ["someone-{n}", "someone-else-{n}"]\nuntil = 2999-12-31',
        'networks = ["10.{n}.0.0/16", "172.16.{n}.0/24", "2001:db8:{n}::/48"]',
    )
    # These skip the second factor, since a restriction can't name what doesn't exist.
    others = [
        f'name = "Rule {n}"\naction = "skip"\n{conditions[n % len(conditions)].format(n=n)}' for n in range(RULES - 1)
    ]
    last = 'name = "Codes"\napplications = ["bench"]\nnetworks = ["192.0.2.0/24"]\nmethods = ["code", "app"]'
    return "".join(f"[[rules]]\n{each}\n" for each in (*others, last)).encode()


async def measure(cluster: ClusterUnderTest) -> dict[str, float]:
    """The median times in microseconds, and the median of the ratios of adjacent periods."""
    times: dict[bytes, list[float]] = {b"": [], rule_file(): []}
    async with AsyncExitStack() as stack:
        channels = [await stack.enter_async_context(cluster.channel(name)) for name in cluster.endpoints]
        operator = await stack.enter_async_context(InternalClient(profile_of(cluster, await cluster.leader())))
        sign_in, revision = signing_in(IdleUsers(USERS), channels), 0
        await closed_loop(IN_FLIGHT, PERIOD_S, sign_in, cluster.pids())  # the nodes agree on their command version
        for pair in range(PAIRS):
            for file in sorted(times, reverse=bool(pair % 2)):
                revision = (await operator.replace_rules(file, revision)).revision
                load = await closed_loop(IN_FLIGHT, PERIOD_S, sign_in, cluster.pids())
                times[file].append(load.server_cores / load.a_second * 1e6)
    without, with_rules = times.values()
    ratio = median(one / other for one, other in zip(with_rules, without, strict=True))
    return {"without_us": median(without), "with_us": median(with_rules), "ratio": ratio}
