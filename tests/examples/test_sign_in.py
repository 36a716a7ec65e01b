"""Both examples sign users in with every method, at a real node and with the credential that the manual issues."""

import time
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.services.errors import CallError, ErrorKind
from cluster.services.limits import RETRY_AFTER_S
from tests.examples.programs import ACCEPTED, ASKS_CODE, REJECTED, Terminal, hedged_example, running
from tests.examples.shop import ADD_SHOP, APP_SETTINGS, add_phone, approve
from tests.support.app_phone import DECLINE
from tests.support.client.balancer import balancing
from tests.support.client.libraries import pointed
from tests.support.rules.organization import PHONE, WRONG, Organization, organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import people_pb2 as people
from watchword.v1.errands_pb2 import Errand

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
RULES = """
[[rules]]
name = "Contractors"
applications = ["shop"]
groups = ["local:Contractors"]
action = "deny"

[[rules]]
name = "Office"
applications = ["shop"]
networks = ["198.51.100.0/24"]
action = "skip"
"""


@pytest.fixture
async def org(tmp_path: Path) -> AsyncIterator[Organization]:
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as made:
        yield made


@pytest.fixture
async def terminal(example: list[str], org: Organization, tmp_path: Path) -> AsyncIterator[Terminal]:
    assert await org.command(*ADD_SHOP, "--out", str(tmp_path / "shop")) == 0
    async with running(example, pointed(tmp_path / "shop", org.server.address)) as made:
        yield made


async def job_of(org: Organization, lease: people.HeldLease) -> Errand:
    async with aclosing(org.role("caller").attend(lease)) as jobs:
        return await anext(jobs)


async def test_a_code_is_accepted_once(org: Organization, terminal: Terminal) -> None:
    await org.add("anna")
    code = org.code("anna")
    assert [await terminal.with_code("anna", each) for each in (WRONG, code, code)] == [REJECTED, ACCEPTED, REJECTED]
    assert await terminal.with_code("nobody", code) == REJECTED


async def test_the_rules_of_the_application_apply(capfd, org: Organization, example, tmp_path) -> None:
    await org.add("anna")
    await org.add("carl", group="Contractors")
    await org.apply(RULES)
    assert await org.command(*ADD_SHOP, "--out", str(tmp_path / "shop")) == 0
    # capfd misses the output of a process that a fixture has started.
    async with running(example, pointed(tmp_path / "shop", org.server.address)) as terminal:
        assert await terminal.begin("carl") == REJECTED
        assert 'Refused "carl": DENY by the rule "Contractors"' in capfd.readouterr().err
        assert await terminal.begin("anna", "198.51.100.7") == ACCEPTED
        assert await terminal.begin("anna") == ASKS_CODE


async def test_a_call_is_accepted_or_denied_and_a_code_replaces_one_that_fails(org, terminal: Terminal) -> None:
    await org.add("anna", phone=PHONE, method=people.METHOD_PHONE_CALL)
    assert await terminal.with_code("anna", org.code("anna")) == ACCEPTED, "no connector is running"
    lease = (await org.open_phones())["voice"]
    for outcome, said in (
        (challenges.OUTCOME_PRESSED, ACCEPTED),
        (challenges.OUTCOME_HUNG_UP, REJECTED),
        (challenges.OUTCOME_BUSY, ASKS_CODE),
    ):
        assert await terminal.begin("anna") == f"Answer the call to …{PHONE[-4:]}."
        call = await job_of(org, lease)
        await org.role("caller").report(lease, call, outcome, digits=org.keys_for(call) * (said == ACCEPTED))
        assert await terminal.next() == said


async def test_a_text_message_is_sent_after_the_pin(org: Organization, terminal: Terminal) -> None:
    await org.add("anna", token=False, phone=PHONE, method=people.METHOD_TEXT_MESSAGE, pin_mode=True)
    await org.operator.set_pin("anna", "735219")
    lease = (await org.open_phones())["texts"]
    assert await terminal.begin("anna") == "PIN:"
    assert await terminal.type("735219") == f"We sent a code to …{PHONE[-4:]}."
    assert await terminal.next() == ASKS_CODE
    assert await terminal.type((await job_of(org, lease)).text_code) == ACCEPTED


async def test_an_approval_needs_the_number_that_is_shown(org: Organization, terminal: Terminal) -> None:
    await org.operator.set_settings(APP_SETTINGS)
    relay = org.role("relay")
    phone = await add_phone(org.operator, relay, "anna")
    await approve(phone, relay, await terminal.begin("anna"))
    assert await terminal.next() == ACCEPTED

    await terminal.begin("anna")
    (question,) = (await relay.get_questions(phone.visit, ())).questions
    await relay.answer(phone.visit, question.question_id, DECLINE)
    assert await terminal.next() == REJECTED


async def test_a_distant_program_can_wait_for_an_approval(org: Organization, tmp_path: Path) -> None:
    assert await org.command(*ADD_SHOP, "--out", str(tmp_path / "shop")) == 0
    await org.operator.set_settings(APP_SETTINGS)
    await add_phone(org.operator, org.role("relay"), "dora")
    profile = load_profile(tmp_path / "shop/client.toml")
    async with (
        balancing([SimpleNamespace(endpoint=org.server.address)]) as link,
        InternalClient(profile.at(link.endpoint), timeout_s=30) as client,
    ):
        begun = await client.begin("dora", bytes(16), shows_number=True)
        link.delay_s = 0.25
        request = challenges.AwaitRequest(challenge_id=begun.challenge_id)
        assert (await client._call(lambda stubs: stubs.challenges.Await, request)).challenge_id == begun.challenge_id
        assert link.opened < 5, "each answer that comes too late costs a connection"


async def test_an_overloaded_node_holds_back_a_client_that_hedges(org: Organization, tmp_path: Path) -> None:
    hedged, asked = hedged_example(tmp_path / "hedged"), []
    assert await org.command(*ADD_SHOP, "--out", str(tmp_path / "shop")) == 0
    await org.add("anna")

    def refuse_twice() -> None:
        asked.append(time.monotonic())
        if len(asked) <= 2:
            raise CallError(ErrorKind.QUEUE_FULL, "requests")

    address = f"127.0.0.1:{org.server.address.rpartition(':')[2]}"
    async with running(hedged, pointed(tmp_path / "shop", address)) as terminal:
        assert await terminal.begin("anna") == ASKS_CODE
        org.node.before = refuse_twice
        assert await terminal.type(org.code("anna")) == ACCEPTED
    assert asked[2] - asked[0] >= 1.9 * RETRY_AFTER_S
