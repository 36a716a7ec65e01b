"""The rate of sign-ins with PIN and code, compared with the rate of the PIN's hash alone on the same cores.

Each node hashes a person's PIN once, and remembers it. So the first sign-ins are measured apart from the later ones.
The nodes and their clients share the machine. The hash alone runs before and after them, in a thread for each core.
"""

import asyncio
import os
import secrets
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count, cycle
from pathlib import Path

from bench.cluster_under_test import ClusterUnderTest
from bench.load import closed_loop
from bench.population import LoadUser
from bench.rounds import one_round
from bench.sign_ins import verify_until_taken
from cluster.state.sign_in.records import PinHash
from factors.pin import COST, SALT_BYTES, hash_pin
from watchword.v1.administration_pb2_grpc import AdministrationStub
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyRequest
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, SetSettingsRequest, Settings

PIN = "97539753"
USERS = 5_000
FIRST_IN_FLIGHT = 15
IN_FLIGHT = 192
SECONDS = 8.0


def bare_hashes_a_second(seconds: float = SECONDS) -> float:
    """The rate of the PIN's hash, in a thread for each core."""
    threads = len(os.sched_getaffinity(0))
    began = time.perf_counter()
    end = began + seconds

    def work() -> int:
        for made in count():
            if time.perf_counter() >= end:
                return made
            hash_pin(PIN, secrets.token_bytes(SALT_BYTES))
        raise AssertionError("count() has no end")

    with ThreadPoolExecutor(threads) as pool:
        made = sum(future.result() for future in [pool.submit(work) for _ in range(threads)])
    return made / (time.perf_counter() - began)


def hashed() -> PinHash:
    salt = secrets.token_bytes(SALT_BYTES)
    return PinHash(salt, hash_pin(PIN, salt), *COST)


class Office:
    """People who always sign in at the same node: person n at the one with number n modulo the number of nodes."""

    def __init__(self, cluster: ClusterUnderTest, people: int) -> None:
        self._people = [LoadUser(number) for number in range(people)]
        self._channels = [cluster.channel(name) for name in cluster.endpoints]
        self._stubs = [AuthenticationStub(channel) for channel in self._channels]
        self._pids = cluster.pids()

    async def close(self) -> None:
        for channel in self._channels:
            await channel.close()

    async def require_pins(self) -> None:
        request = SetSettingsRequest(request_id=secrets.token_hex(16), settings=Settings(oath_pin=OATH_PIN_REQUIRED))
        await AdministrationStub(self._channels[0]).SetSettings(request, timeout=20.0)

    async def _sign_in(self, number: int) -> None:
        person = self._people[number]
        passcode = PIN + person.next_code()
        request = VerifyRequest(request_id=secrets.token_hex(16), user_id=person.user_id, passcode=passcode)
        answer = await verify_until_taken(self._stubs[number % len(self._stubs)], request)
        assert answer.decision == DECISION_ACCEPT, "a right PIN with a right code was rejected"

    def arriving(self) -> Callable[[int], Awaitable[None]]:
        """A function that signs in the next user who has not signed in yet."""
        numbers = count()
        return lambda _caller: self._sign_in(next(numbers))

    async def arrive(self) -> float:
        """Everybody signs in once; returns the rate."""
        return (await one_round(self.arriving(), FIRST_IN_FLIGHT, len(self._people), self._pids)).rate

    def signing_in(self) -> Callable[[int], Awaitable[None]]:
        """A function for each of IN_FLIGHT callers to sign its own users in, in turn."""
        turns = [cycle(range(caller, len(self._people), IN_FLIGHT)) for caller in range(IN_FLIGHT)]
        return lambda caller: self._sign_in(next(turns[caller]))

    async def work(self, seconds: float = SECONDS) -> dict[str, float]:
        """They sign in again and again."""
        load = await closed_loop(IN_FLIGHT, seconds, self.signing_in(), self._pids)
        return load.as_figures()


async def measure(cluster: ClusterUnderTest, people: int) -> dict[str, float]:
    """The rates of hashes and sign-ins, and their ratios."""
    before = await asyncio.to_thread(bare_hashes_a_second)
    office = Office(cluster, people)
    try:
        await office.require_pins()
        first = await office.arrive()
        later = await office.work()
    finally:
        await office.close()
    bare = (before + await asyncio.to_thread(bare_hashes_a_second)) / 2
    return {
        "bare_hashes_a_second": bare,
        "first_a_second": first,
        "first_ratio": first / bare,
        "later_a_second": later["calls_per_second"],
        "ratio": later["calls_per_second"] / bare,
        "p50_ms": later["p50_ms"],
        "p99_ms": later["p99_ms"],
    }


async def measure_new(directory: Path, people: int = USERS, nodes: int = 3) -> dict[str, float]:
    """Measure a new cluster."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, people, nodes, hashed())
    cluster.start()
    try:
        await cluster.ready()
        return await measure(cluster, people)
    finally:
        await asyncio.to_thread(cluster.stop)
