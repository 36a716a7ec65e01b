"""What the beginning of a text costs, compared with a sign-in by code. Rounds of both alternate on one cluster.

A connector holds the lease and takes the jobs, but sends nothing. The phones' country is a home country.

    python -m bench.texts
"""

from __future__ import annotations

import asyncio
import json
import secrets
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from statistics import median

from agent.machine.client_files import making_files
from bench.cluster_under_test import ClusterUnderTest
from bench.population import LoadUser, user_id
from bench.stream import profile_of
from watchword.client import Client
from watchword.profile import load_profile
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import ROLE_CALLER
from watchword.v1.phones_pb2 import Country

ROUNDS = 7
CALLS = 200  # of each kind in a round
IN_FLIGHT = 16
BATCH = 20
LEASE_S = 300.0


async def measure_new(directory: Path) -> dict[str, float]:
    """The medians of all rounds: milliseconds from call to answer, and of the nodes' processor time for each call."""
    number = ROUNDS * CALLS
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, number)
    cluster.start()
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            client = await stack.enter_async_context(Client(profile))
            await _add_phones(client, number)
            with making_files(directory / "texts", "texts") as made:
                answer = await client.add_client("texts", [ROLE_CALLER], made.request)
                made.finish(answer.certificate_chain, answer.root_certificate, profile.endpoints)
            caller = await stack.enter_async_context(Client(load_profile(directory / "texts" / "client.toml")))
            lease = await caller.acquire_lease("texts", LEASE_S)
            attending = asyncio.ensure_future(_attend(caller, lease.epoch))
            try:
                return await _alternate(client, cluster)
            finally:
                attending.cancel()
                await asyncio.gather(attending, return_exceptions=True)
    finally:
        await asyncio.to_thread(cluster.stop)


async def _add_phones(client: Client, number: int) -> None:
    await client.set_countries([Country(country="DE", texts=True, home=True)])
    for first in range(0, number, BATCH):
        changes = [
            people.PersonChange(
                user_id=user_id(each),
                person=people.Person(phone=f"+49302{each:04}001", method=people.METHOD_TEXT_MESSAGE),
            )
            for each in range(first, first + BATCH)
        ]
        assert not any(await client.put_people(changes)), "a person was refused"


async def _attend(caller: Client, epoch: int) -> None:
    async for _ in caller.attend(people.HeldLease(name="texts", epoch=epoch)):
        pass


async def _alternate(client: Client, cluster: ClusterUnderTest) -> dict[str, float]:
    persons = [LoadUser(number) for number in range(ROUNDS * CALLS)]

    async def verify(number: int) -> None:
        assert (await client.verify(user_id(number), persons[number].next_code())).accepted, "a right code was rejected"

    async def begin(number: int) -> None:
        begun = await client.begin(user_id(number), secrets.token_bytes(16))
        assert begun.decision == "CHALLENGE", f"no text was sent: {begun.reason}"

    kinds = {"verify": verify, "begin": begin}
    figures: dict[str, list[tuple[float, float]]] = {name: [] for name in kinds}
    for place in range(ROUNDS):
        for name in reversed(kinds) if place % 2 else kinds:
            figures[name].append(await _round(kinds[name], place * CALLS, cluster))
    found = {
        f"{name}_{what}_ms": median(each[part] for each in figures[name])
        for name in kinds
        for part, what in enumerate(("wait", "processor"))
    }
    pairs = list(zip(figures["begin"], figures["verify"], strict=True))
    ratios = {
        f"{what}_ratio": median(begun[part] / verified[part] for begun, verified in pairs)
        for part, what in enumerate(("wait", "processor"))
    }
    return found | ratios


async def _round(call: Callable[[int], Awaitable[None]], first: int, cluster: ClusterUnderTest) -> tuple[float, float]:
    """The mean time of a call, and the processor time of all nodes for it, in milliseconds."""
    waited_s = 0.0

    async def caller(start: int) -> None:
        nonlocal waited_s
        for number in range(start, first + CALLS, IN_FLIGHT):
            before = time.perf_counter()
            await call(number)
            waited_s += time.perf_counter() - before

    used_s = cluster.used_s()
    await asyncio.gather(*(caller(first + place) for place in range(IN_FLIGHT)))
    return waited_s / CALLS * 1e3, (cluster.used_s() - used_s) / CALLS * 1e3


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="watchword-texts-") as directory:
        print(json.dumps(asyncio.run(measure_new(Path(directory, "cluster"))), indent=2))


if __name__ == "__main__":
    main()
