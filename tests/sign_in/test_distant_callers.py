"""A caller whose nearest node is on another continent learns that a challenge is still open, and then its outcome."""

import asyncio
from types import SimpleNamespace

import pytest

from cluster.services.challenges.challenges import ChallengesService
from frontends.radius.options import Prompts
from tests.support.client.balancer import balancing
from tests.support.client.streaming import until
from tests.support.services.site import CSR, leaf_of
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import gateway_of, provider_of
from tools.main import run
from watchword.errors import NoQuorum
from watchword.internal_client import InternalClient
from watchword.methods import APP, CALL, CODE
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_HELPDESK, ROLE_PROGRAM, ROLE_UNSPECIFIED
from watchword.v1.challenges_pb2 import AwaitRequest
from watchword.v1.challenges_pb2_grpc import ChallengesStub

ROUND_TRIP_S = 0.6


@pytest.fixture
def waits(monkeypatch):
    """How long the node has held each call of Await that it has answered."""
    held_s = []
    real_await = ChallengesService.Await

    async def timed_await(self, request, context):
        began_s = asyncio.get_running_loop().time()
        answer = await real_await(self, request, context)
        held_s.append(asyncio.get_running_loop().time() - began_s)
        return answer

    monkeypatch.setattr(ChallengesService, "Await", timed_await)
    return held_s


@pytest.fixture
async def firm(tmp_path, waits):
    async with company(tmp_path) as made:
        yield made


@pytest.fixture
async def link(firm):
    """Callers that start from now on reach the node through this link. The phones and the connectors stay near."""
    for role in ("relay", "portal", "connector"):
        firm.org.role(role)
    async with balancing([SimpleNamespace(endpoint=firm.org.server.address)]) as made:
        firm.org.server.address = made.endpoint
        yield made


async def attempt_by(firm, method):
    person = await firm.hire(method)
    return Attempt(firm, person, method, person.user)


async def profile_of(firm, role):
    if role != "program":
        return load_profile(firm.org.profile(role))
    added = await firm.org.operator.add_client("shop", [ROLE_PROGRAM], CSR, application="program")
    return load_profile(firm.org.profile("shop", leaf_of(added)))


async def confirm_late(attempt, waits, link, waiting):
    """Answer the phone only after the caller has asked again, and return the caller's result."""
    await until(lambda: attempt.is_reached or waiting.done())
    link.delay_s = ROUND_TRIP_S
    await until(lambda: waits or waiting.done())
    connections = link.opened
    await until(lambda: len(waits) >= 2 or waiting.done())
    assert not waiting.done(), waiting.result()
    assert link.opened == connections, "an answer that comes too late costs the connection"
    await attempt.confirm()
    return await waiting


@pytest.mark.parametrize("role", ["frontend", "program"])
@pytest.mark.parametrize("timeout_s", [0, 2.5], ids=["one look", "a last short call"])
async def test_the_library_reports_an_open_challenge(firm, link, role, timeout_s):
    attempt = await attempt_by(firm, CALL)
    async with InternalClient(await profile_of(firm, role)) as client:
        begun = await client.begin(attempt.name, bytes(16))
        link.delay_s = ROUND_TRIP_S
        assert (await client.await_(begun.challenge_id, timeout_s=timeout_s)).decision == "PENDING"
        await attempt.confirm()
        assert (await client.await_(begun.challenge_id, timeout_s=0)).accepted


@pytest.mark.parametrize("deadline_s", [1.0, 2.5])
async def test_a_plain_grpc_client_gets_the_answer_before_its_deadline(firm, link, deadline_s):
    """The library of release 0.9.0 has the shorter deadline for its last call."""
    attempt = await attempt_by(firm, CALL)
    begun = await firm.org.frontend.begin(attempt.name, bytes(16))
    channel = firm.org.server.channel("frontend")
    await channel.channel_ready()
    link.delay_s = ROUND_TRIP_S
    answer = await ChallengesStub(channel).Await(AwaitRequest(challenge_id=begun.challenge_id), timeout=deadline_s)
    assert answer.challenge_id == begun.challenge_id


async def test_a_near_caller_does_not_poll_busily(firm, waits):
    attempt = await attempt_by(firm, CALL)
    async with InternalClient(load_profile(firm.org.profile("frontend"))) as client:
        begun = await client.begin(attempt.name, bytes(16))
        await client.await_(begun.challenge_id, timeout_s=0)
        await client.await_(begun.challenge_id, timeout_s=1.5)
    assert len(waits) <= 3
    assert min(waits) > 0.5


async def test_only_a_program_is_told_that_its_node_has_no_quorum(firm):
    """Some gateways admit users during an outage, so they must not hear of one while a user's phone rings."""
    async with (
        InternalClient(await profile_of(firm, "frontend")) as gateway,
        InternalClient(await profile_of(firm, "program")) as program,
    ):
        at_gateway = await gateway.begin((await firm.hire(CALL)).user, bytes(16))
        at_program = await program.begin((await firm.hire(CALL)).user, bytes(16))
        firm.org.node.is_cut_off = True
        assert (await gateway.await_(at_gateway.challenge_id, timeout_s=0)).decision == "PENDING"
        with pytest.raises(NoQuorum):
            await program.await_(at_program.challenge_id, timeout_s=0)


async def test_a_plugin_that_polls_is_told_to_wait(firm, link):
    attempt = await attempt_by(firm, CALL)
    provider = provider_of("plugin", attempt)
    await provider.send("")
    link.delay_s = ROUND_TRIP_S
    assert provider.is_polling
    assert await provider.poll() is False, "the test's client fails at a server error"
    await attempt.confirm()
    assert await provider.poll() is True


async def test_a_radius_user_who_presses_enter_too_early_is_asked_again(firm, link):
    attempt = await attempt_by(firm, CALL)
    send = gateway_of("radius-ask", attempt)
    await send(attempt.password())
    await send("phone")
    link.delay_s = ROUND_TRIP_S
    assert (await send("")).startswith(Prompts().still_ringing)
    await attempt.confirm()
    assert await send("") is True


async def test_a_held_radius_request_waits_for_the_phone(firm, link, waits):
    attempt = await attempt_by(firm, CALL)
    waiting = asyncio.ensure_future(gateway_of("radius-hold", attempt)(f"{attempt.password()},phone"))
    assert await confirm_late(attempt, waits, link, waiting) is True


@pytest.mark.long
async def test_the_portal_keeps_waiting_for_the_phone(firm, link):
    attempt = await attempt_by(firm, CALL)
    tab = Tab(firm, attempt.address)
    await tab.open("/")
    await tab.enter(user=attempt.name)
    await tab.open("/phone")
    await tab.press("//button[@name='call']", secret=attempt.password())
    link.delay_s = ROUND_TRIP_S
    onward = "//form[@action='/phone/answer']//button"
    await tab.press(onward)
    assert tab.url.path == "/phone/answer"
    link.delay_s = 0
    await attempt.confirm(tab.text("//*[@class='number']"))
    await tab.press(onward)
    assert tab.url.path == "/me"


async def test_the_console_shows_that_a_caller_has_not_approved_yet(firm, link):
    staff = await attempt_by(firm, CODE)
    caller = await attempt_by(firm, APP)
    await firm.org.operator.set_user_role(staff.name, ROLE_HELPDESK)
    await firm.org.operator.set_user_role(caller.name, ROLE_UNSPECIFIED)
    tab = Tab(firm, staff.address)
    await tab.open("/console/sign-in")
    await tab.enter(user=staff.name, code=staff.passcode())
    await tab.enter(password=staff.password())
    await tab.open("/console/person/verify", params={"user": caller.name})
    link.delay_s = ROUND_TRIP_S
    await tab.press("//button[@value='app']")
    assert "Waiting for the approval" in tab.text("//main")
    await caller.confirm(tab.text("//*[@class='number']"))
    await tab.open(tab.url)
    assert "The caller is verified." in tab.text("//main")


@pytest.mark.long
@pytest.mark.timed  # the delayed handshakes use most of the 2 s that a client has for connecting
async def test_the_command_waits_for_the_phone(firm, link, waits):
    attempt = await attempt_by(firm, CALL)
    words = ["verify", attempt.name, "--by", "call", "--profile", str(firm.org.profile("frontend"))]
    link.delay_s = ROUND_TRIP_S  # also for the connection's handshakes
    waiting = asyncio.ensure_future(asyncio.to_thread(run, words))
    assert await confirm_late(attempt, waits, link, waiting) == 0


async def test_the_apps_server_learns_that_no_request_has_come(firm, link):
    attempt = await attempt_by(firm, APP)
    async with InternalClient(load_profile(firm.org.profile("relay"))) as relay:
        await relay.get_questions(attempt.person.app.visit)
        link.delay_s = ROUND_TRIP_S
        assert not (await relay.get_questions(attempt.person.app.visit, (), timeout_s=2.5)).questions
