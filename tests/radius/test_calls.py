"""Sign-ins by call, text and app at RADIUS servers, with a real cluster and telephones that are called by SIP."""

import asyncio
import re
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from pyrad.packet import AuthPacket

from tests.radius.calling import Office, office
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway, access_request, proven
from tests.support.radius.freeradius import radclient, state_in
from tests.support.radius.in_process import client
from tests.support.voice.calling import until
from watchword.v1 import app_pb2 as app
from watchword.v1.settings_pb2 import Settings

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.timeout(240)]
ASKS = client('password = "ignored"')
HOLDS = client('password = "ignored"', 'phones = "hold"', "timeout_s = 60")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Office]:
    async with office(tmp_path_factory.mktemp("calls")) as found:
        yield found


async def ask(port: int, *attributes: str) -> str:
    return await asyncio.to_thread(radclient, port, "auth", *attributes)


def request(user: str, address: str) -> AuthPacket:
    packet = access_request(user, "password")
    packet[31] = [address.encode()]
    return packet


async def sign_in(packet: AuthPacket, *ports: int) -> int:
    """Send a packet to the servers in turn until one answers, as gateways do. Returns the answer's code."""
    with Gateway() as gateway:
        return int(proven(packet, await gateway.exchange(packet.RequestPacket(), *ports)).code)


async def test_somebody_signs_in_by_a_call(site: Office) -> None:
    await site.employ("anna", "1001")
    loop = asyncio.get_running_loop()
    async with site.radius(ASKS) as server:
        said = await ask(server.port, "User-Name = anna", "User-Password = password")
        assert "Type phone / text:" in said
        while "Access-Challenge" in said:
            began = loop.time()
            typed = "" if "Not yet" in said else "phone"
            answer = ("User-Name = anna", f'User-Password = "{typed}"', f"State = {state_in(said)}")
            said = await ask(server.port, *answer)
            assert loop.time() - began < 2.5, "each packet is answered soon"
    assert "Access-Accept" in said
    assert site.rings("1001") == 1


async def test_a_second_sign_in_with_the_same_pin_and_address_needs_its_own_call(site: Office) -> None:
    await site.employ("rita", "7001")
    await site.operator.set_pin("rita", "97539", must_change=False)

    def with_pin() -> AuthPacket:
        packet = access_request("rita", "97539")
        packet[31] = [b"192.0.2.7"]
        return packet

    async with site.radius(client()) as server:
        with Gateway() as gateway:
            answer = await gateway.ask(with_pin(), server.port)
            while answer.code == CHALLENGE:
                state = answer[STATE][0]
                answer = await gateway.sign_in(server.port, "rita", "ok", state)
            assert answer.code == ACCEPT
            assert (await gateway.ask(with_pin(), server.port)).code == CHALLENGE, "it rode on the first call"
            assert (await gateway.sign_in(server.port, "rita", "ok", state)).code == REJECT
        await until(lambda: site.rings("7001") == 2)


async def test_a_gateway_without_questions_waits_for_the_call(site: Office) -> None:
    """One ring, although the gateway repeats the packet, and asks the next server with a new one."""
    await site.employ("ben", "2001")
    await site.employ("carl", "2002")  # hangs up
    async with site.radius(HOLDS) as first, site.radius(HOLDS) as second:
        one, other, carl = request("ben", "192.0.2.7"), request("ben", "192.0.2.7"), request("carl", "192.0.2.8")
        answers = await asyncio.gather(
            sign_in(one, first.port, second.port), sign_in(other, second.port), sign_in(carl, first.port)
        )
    assert answers == [ACCEPT, ACCEPT, REJECT]
    assert (site.rings("2001"), site.rings("2002")) == (1, 1)


async def test_what_keeps_phones_from_ringing_too_often(site: Office) -> None:
    """A remembered call counts at every server, for the same address. A bypass counts once, and is in the trail."""
    await site.employ("gina", "6001")
    options = client('password = "ignored"', 'phones = "hold"', "timeout_s = 60", "remember_call_s = 300")
    async with site.radius(options) as first, site.radius(options) as second:
        assert await sign_in(request("gina", "192.0.2.7"), first.port) == ACCEPT
        assert await sign_in(request("gina", "192.0.2.7"), second.port) == ACCEPT
        assert site.rings("6001") == 1
        assert '"remembered_call"' in second.log.getvalue()
        await site.operator.issue_bypass("gina", "ticket 17", without_code=True)
        assert await sign_in(request("gina", "192.0.2.8"), second.port) == ACCEPT
        assert site.rings("6001") == 1
        assert await sign_in(request("gina", "192.0.2.9"), first.port) == ACCEPT
    assert site.rings("6001") == 2
    attempts = (await site.operator.get_user("gina")).attempts
    assert [each.token_id for each in attempts] == ["phone-call", "bypass", "remembered-call", "phone-call"]


@pytest.mark.parametrize(("name", "phone", "later_s"), [("dora", "3001", 0.0), ("emma", "4001", 0.8)])
async def test_another_session_never_joins(site: Office, name: str, phone: str, later_s: float) -> None:
    """Two have the right password, and one of them the phone: one or none gets in, never both."""
    await site.employ(name, phone)

    async with site.radius(HOLDS) as first, site.radius(HOLDS) as second:
        with Gateway() as gateway:
            await gateway.send(request(name, "192.0.2.7").RequestPacket(), first.port)
            await asyncio.sleep(later_s)
            await gateway.send(request(name, "192.0.2.8").RequestPacket(), second.port)
            await until(lambda: "answered" in first.log.getvalue() and "answered" in second.log.getvalue())
    assert (first.log.getvalue() + second.log.getvalue()).count('"accepted"') <= 1
    assert site.rings(phone) <= 1


async def test_the_app_asks_once_whatever_a_gateway_repeats(site: Office) -> None:
    """A packet waits in vain. The next one is new, goes to another server, and belongs to the same question."""
    await site.operator.set_settings(Settings(app_number=False))
    hasty = HOLDS.replace("= 60", "= 3")
    async with site.app("fay") as (phone, relay), site.radius(hasty) as first, site.radius(HOLDS) as second:
        with Gateway() as gateway:
            await gateway.send(request("fay", "192.0.2.7").RequestPacket(), first.port)
            await until(lambda: "no_decision" in first.log.getvalue())  # its deadline may pass during its last poll
        (question,) = (await relay.get_questions(phone.visit)).questions
        waiting = asyncio.ensure_future(sign_in(request("fay", "192.0.2.7"), second.port))
        assert await phone.approve(relay, question) == app.AnswerResponse.OUTCOME_APPROVED
        assert await waiting == ACCEPT
        assert await sign_in(request("fay", "192.0.2.7"), first.port) == ACCEPT  # the answer got lost
        assert not (await relay.get_questions(phone.visit)).questions


async def test_a_no_in_the_app(site: Office) -> None:
    """The person is told at the next packet, and asked no further."""
    await site.operator.set_settings(Settings(app_number=True))
    async with site.app("gil") as (phone, relay), site.radius(ASKS) as server:
        name = "User-Name = gil"
        said = await ask(server.port, name, "User-Password = password")
        assert "Type app:" in said
        said = await ask(server.port, name, "User-Password = app", f"State = {state_in(said)}")
        assert re.search("Type [0-9]{2} in your app, then press Enter here.", said)
        (question,) = (await relay.get_questions(phone.visit)).questions
        await relay.answer(phone.visit, question.question_id, app.ANSWER_DECLINE)
        answer = (name, 'User-Password = ""', f"State = {state_in(said)}")
        assert "Access-Reject" in await ask(server.port, *answer)


async def test_a_texted_code_is_typed_at_another_server_after_the_leader_died(site: Office) -> None:
    await site.employ("emil", "5001")
    leader = await site.cluster.leader()
    async with site.radius(ASKS, leader) as first, site.radius(ASKS, leader % 3 + 1) as second:
        said = await ask(first.port, "User-Name = emil", "User-Password = password")
        said = await ask(first.port, "User-Name = emil", "User-Password = text", f"State = {state_in(said)}")
        assert "We sent a code to" in said
        code = await site.text_to("5001")
        await asyncio.to_thread(site.cluster.kill, leader)
        answer = ("User-Name = emil", f"User-Password = {code}", f"State = {state_in(said)}")
        assert "Access-Accept" in await ask(second.port, *answer)
        assert "Access-Reject" in await ask(second.port, *answer), "the code counts once"
