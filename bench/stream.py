"""Sign-ins on streams, compared with unary sign-ins in the same run. There is a stream to each node.

`of_unary` is the rate as a part of the unary rate with 192 calls in flight.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack

from bench.cluster_under_test import CLIENT, ClusterUnderTest
from bench.load import closed_loop
from bench.population import IdleUsers
from bench.sign_ins import USERS, signing_in
from cluster.node.bootstrap import CA_FILE
from watchword.client import Client
from watchword.coalesce import CoalescingVerifier
from watchword.profile import Profile

UNARY = (192, 6.0)
LEVELS: tuple[tuple[int, float], ...] = ((1, 3.0), (192, 6.0), (2_304, 6.0))


def profile_of(cluster: ClusterUnderTest, name: str) -> Profile:
    """A client's profile with a single node."""
    return Profile(
        (cluster.endpoints[name],),
        cluster.directory / name / CA_FILE,
        cluster.directory / f"{CLIENT}.pem",
        cluster.directory / f"{CLIENT}.key",
    )


def streaming(idle: IdleUsers, verifiers: Sequence[CoalescingVerifier | Client]) -> Callable[[int], Awaitable[None]]:
    """Makes a function for `closed_loop`, which signs a person in on a stream and expects acceptance."""

    async def sign_in(caller: int) -> None:
        person = idle.take()
        verifier = verifiers[caller % len(verifiers)]
        answer = await verifier.verify(person.user_id, person.next_code(), application="bench", address="192.0.2.1")
        assert answer.accepted, f"a right code was rejected: {answer.reason}"
        idle.put_back(person)

    return sign_in


async def measure(
    cluster: ClusterUnderTest, levels: Sequence[tuple[int, float]] = LEVELS
) -> dict[str, dict[str, float]]:
    """The figures of each level, and of unary calls under `unary`. The cluster has `people(levels)` users."""
    idle = IdleUsers(people(levels))
    figures = {}
    async with AsyncExitStack() as stack:
        channels = [await stack.enter_async_context(cluster.channel(name)) for name in cluster.endpoints]
        clients = [
            await stack.enter_async_context(Client(profile_of(cluster, name), timeout_s=30.0))
            for name in cluster.endpoints
        ]
        verifiers = [await stack.enter_async_context(client.stream()) for client in clients]
        load = await closed_loop(*UNARY, signing_in(idle, channels), cluster.pids())
        figures["unary"] = load.as_figures()
        for in_flight, seconds in levels:
            load = await closed_loop(in_flight, seconds, streaming(idle, verifiers), cluster.pids())
            ratio = load.a_second / figures["unary"]["calls_per_second"]
            figures[str(in_flight)] = load.as_figures() | {"of_unary": ratio}
    return figures


def people(levels: Sequence[tuple[int, float]] = LEVELS) -> int:
    """The number of users that `measure` needs."""
    return max(USERS, *(2 * level for level, _ in levels))
