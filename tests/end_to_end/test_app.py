"""The authenticator app on three real nodes: what is asked at one is answered at another, with the leader killed."""

import asyncio
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.app_phone import APPROVE, Phone
from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import app_pb2 as app
from watchword.v1.settings_pb2 import Settings

pytestmark = pytest.mark.timeout(240)
ORIGIN = "https://app.example.org"
SETTINGS = Settings(passkey_domain="example.org", passkey_origins="https://example.org", app_address=ORIGIN)
ACTIVATED, ANSWERED = app.ActivateResponse, app.AnswerResponse


@dataclass
class Place:
    """A cluster where anna exists. `relays`: an app's server at each node, with one certificate; `frontend`: at all."""

    cluster: Cluster
    frontend: InternalClient
    relays: list[InternalClient]


@pytest.fixture
async def place(start: Callable[..., Cluster], tmp_path: Path) -> AsyncIterator[Place]:
    cluster = start()
    await cluster.until_serving(1, 2, 3)
    out = tmp_path / "relay"
    profile = str(cluster.directory / "client.toml")
    words = [*COMMAND, "client", "add", "relay", "--role", "relay", "--out", str(out), "--profile", profile]
    await asyncio.to_thread(subprocess.run, words, check=True, capture_output=True, timeout=WAIT_S)
    own = load_profile(out / "client.toml")
    async with AsyncExitStack() as stack:
        frontend = await stack.enter_async_context(cluster.client(timeout_s=20.0))
        relays = [
            await stack.enter_async_context(InternalClient(own.at(endpoint), timeout_s=20.0))
            for endpoint in own.endpoints
        ]
        await frontend.set_settings(SETTINGS)
        await frontend.add_user("anna")
        yield Place(cluster, frontend, relays)


async def test_a_code_that_is_used_at_two_nodes_at_once_makes_one_device(place: Place) -> None:
    code = (await place.frontend.issue_activation("anna")).code
    # All phones begin before one finishes, since a used code would already be refused at the beginning.
    made = {relay: Phone(ORIGIN).browser.create(await relay.begin_activation(code)) for relay in place.relays}
    answers = await asyncio.gather(*(relay.activate(code, passkey) for relay, passkey in made.items()))
    assert sorted(each.outcome for each in answers) == [ACTIVATED.OUTCOME_ACTIVATED] + 2 * [ACTIVATED.OUTCOME_CODE]
    assert len((await place.frontend.get_user("anna")).tokens) == 1


async def test_asked_at_one_node_and_answered_at_another_with_the_leader_killed_in_between(place: Place) -> None:
    leader = await place.cluster.leader()
    one, other = [relay for number, relay in enumerate(place.relays, 1) if number != leader]
    phone = Phone(ORIGIN)
    assert (await phone.activate(one, (await place.frontend.issue_activation("anna")).code)).visit

    begun = await place.frontend.begin("anna", b"1" * 16, method="APP", shows_number=True, application="vpn")
    waiting = asyncio.create_task(place.frontend.await_(begun.challenge_id))
    (question,) = (await one.get_questions(phone.visit, ())).questions
    await asyncio.to_thread(place.cluster.kill, leader)

    signed = phone.sign(question, begun.number)
    told = [
        await relay.answer(phone.visit, question.question_id, APPROVE, number=begun.number, passkey=signed)
        for relay in (other, one)  # the phone got no answer, and sends it once more
    ]
    assert told == [ANSWERED.OUTCOME_APPROVED] * 2
    accepted = await waiting
    assert (accepted.accepted, accepted.token_id) == (True, phone.device_id)
