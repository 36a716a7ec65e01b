"""Many wrong guesses in parallel, at all nodes: the cluster checks no more of them than the lockout allows."""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence

import pytest

from tests.support.end_to_end.running import Cluster, code, enrol
from watchword.client import Client
from watchword.v1 import authentication_pb2, events_pb2
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

pytestmark = pytest.mark.timeout(240)
GUESSES = 300
CLIENTS = 9
FAILURES_MAX = 5  # the default setting
WINDOW = 10  # how many of a token's next codes may be accepted
PIN = "97539753"
FAILED = {"WRONG", "REPLAYED", "TOO_OLD"}  # the reasons that count as failures


async def test_parallel_guesses_get_no_more_tries_than_the_lockout_allows(start: Callable[..., Cluster]) -> None:
    cluster = start()
    async with cluster.client(timeout_s=30.0) as client:
        users = ("codes", "codes with right ones", "pins", "codes behind a pin")
        await asyncio.gather(*(enrol(client, user) for user in users))
        wrong = _wrong_codes(GUESSES)
        tried = await _guess(cluster, client, "codes", wrong)
        assert (tried["failed"], tried["accepted"], tried["LOCKED"]) == (FAILURES_MAX, 0, GUESSES - FAILURES_MAX)
        mixed = [code(n // 20) if n % 20 == 0 else guess for n, guess in enumerate(wrong[:150])]
        tried = await _guess(cluster, client, "codes with right ones", mixed)
        assert tried["LOCKED"] >= len(mixed) - (WINDOW + 1) * FAILURES_MAX - WINDOW
        await client.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
        await asyncio.gather(*(client.set_pin(user, PIN) for user in users[2:]))
        # Fewer guesses, since hashes of PINs are slow. Each has a correct code.
        tried = await _guess(cluster, client, "pins", [f"{PIN[:-2]}{n:02}{code(0)}" for n in range(20)])
        assert (tried["failed"], tried["accepted"]) == (FAILURES_MAX, 0)
        tried = await _guess(cluster, client, "codes behind a pin", [PIN + guess for guess in wrong[:20]])
        assert (tried["failed"], tried["accepted"]) == (FAILURES_MAX, 0)
    assert cluster.stop() == 0


def _wrong_codes(number: int) -> list[str]:
    near = {code(counter) for counter in range(2 * WINDOW)}
    return [guess for n in range(2 * number) if (guess := f"{n * 1_663 % 1_000_000:06}") not in near][:number]


async def _guess(cluster: Cluster, client: Client, user: str, guesses: Sequence[str]) -> Counter[str]:
    """Send all guesses at once, with several clients for each node; returns the reasons in the audit trail."""
    clients = [cluster.client(timeout_s=30.0, endpoint=1 + number % 3) for number in range(CLIENTS)]
    try:
        answers = await asyncio.gather(
            *(clients[number % CLIENTS].verify(user, guess) for number, guess in enumerate(guesses))
        )
    finally:
        await asyncio.gather(*(each.close() for each in clients))
    await client.verify(user, "000000")  # after all guesses in the log
    trails = [await _trail(cluster, user, number, len(guesses) + 1) for number in (1, 2, 3)]
    assert trails[0] == trails[1] == trails[2]
    tried = _counted(trails[0])
    assert sum(answer.accepted for answer in answers) == tried["accepted"]
    assert tried.total() == len(guesses) + 1
    tried["LOCKED"] -= 1
    return tried


def _counted(reasons: Sequence[str]) -> Counter[str]:
    """Count the reasons, in the log's order. Fails if a guess was checked after the lockout."""
    tried = Counter[str]()
    failures = 0
    for reason in reasons:
        if failures == FAILURES_MAX:
            assert reason == "LOCKED", f"{reason} after {FAILURES_MAX} failures"
            tried["LOCKED"] += 1
        elif reason in FAILED:
            failures += 1
            tried["failed"] += 1
        else:
            assert reason == "ACCEPTED", f"{reason} after {failures} failures"
            failures = 0  # an accepted code resets the count
            tried["accepted"] += 1
    return tried


async def _trail(cluster: Cluster, user: str, number: int, attempts: int) -> list[str]:
    """The reasons of a user's sign-ins, once the node has written that many."""
    request = events_pb2.ReadEventsRequest(user_id=user, kinds=["verify"], limit=2 * attempts)
    async with cluster.client(timeout_s=30.0, endpoint=number) as client, asyncio.timeout(60):
        while True:
            found = [event async for response in client.read_events(request) for event in response.events]
            if len(found) >= attempts:
                return [authentication_pb2.Reason.Name(event.reason).removeprefix("REASON_") for event in found]
            await asyncio.sleep(0.05)
