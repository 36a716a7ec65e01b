"""How soon a tap in the app is known at the front end that waits, at another node.

Each phone approves one sign-in after the other. Measured from the moment when its server sends the answer until `Await`
returns. On a busy machine compare it with a plain change, which needs the same single entry of the log.

    python -m bench.approvals
"""

from __future__ import annotations

import asyncio
import json
import secrets
import tempfile
import time
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

from agent.machine.client_files import making_files
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import percentile
from bench.stream import profile_of
from tests.support.app_phone import APPROVE, Phone
from watchword.client import Client
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_RELAY
from watchword.v1.app_pb2 import AnswerResponse
from watchword.v1.settings_pb2 import Settings

PHONES = 2
APPROVALS = 50  # of each phone
ORIGIN = "https://app.example.org"
SETTINGS = Settings(passkey_domain="example.org", passkey_origins="https://example.org", app_address=ORIGIN)


async def measure_new(directory: Path) -> dict[str, float]:
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, 0)
    cluster.start()
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            frontend = await stack.enter_async_context(Client(profile))
            with making_files(directory / "relay", "relay") as made:
                answer = await frontend.add_client("relay", [ROLE_RELAY], made.request)
                made.finish(answer.certificate_chain, answer.root_certificate, profile.endpoints)
            relay = await stack.enter_async_context(Client(load_profile(directory / "relay" / "client.toml")))
            await frontend.set_settings(SETTINGS)
            waited_s = await asyncio.gather(*(_person(frontend, relay, f"person-{each}") for each in range(PHONES)))
    finally:
        await asyncio.to_thread(cluster.stop)
    taps, changes = zip(*(each for person in waited_s for each in person), strict=True)
    return {
        "approvals": len(taps),
        **{f"tap_p{part}_ms": percentile(list(taps), part) * 1e3 for part in (50, 95)},
        **{f"change_p{part}_ms": percentile(list(changes), part) * 1e3 for part in (50, 95)},
    }


async def _person(frontend: Client, relay: Client, name: str) -> list[tuple[float, float]]:
    """Seconds from each tap to the front end, and of a plain change after it."""
    await frontend.add_user(name)
    phone = Phone(ORIGIN)
    found: list[tuple[float, float]] = []
    await phone.activate(relay, (await frontend.issue_activation(name)).code)
    for _ in range(APPROVALS):
        begun = await frontend.begin(name, secrets.token_bytes(16), method="APP", shows_number=True)
        waiting = asyncio.create_task(_accepted_s(frontend, begun.challenge_id))
        (question,) = (await relay.get_questions(phone.visit, ())).questions
        signed = phone.sign(question, begun.number)
        tapped_s = time.perf_counter()
        told = await relay.answer(phone.visit, question.question_id, APPROVE, number=begun.number, passkey=signed)
        assert told == AnswerResponse.OUTCOME_APPROVED, "an approval was refused"
        known_s = await waiting
        before_s = time.perf_counter()
        await frontend.enable_user(name)
        found.append((known_s - tapped_s, time.perf_counter() - before_s))
    return found


async def _accepted_s(frontend: Client, challenge_id: str) -> float:
    assert (await frontend.await_(challenge_id)).accepted, "a sign-in was refused"
    return time.perf_counter()


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="watchword-approvals-") as directory:
        print(json.dumps(asyncio.run(measure_new(Path(directory, "cluster"))), indent=2))


if __name__ == "__main__":
    main()
