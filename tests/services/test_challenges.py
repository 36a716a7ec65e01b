"""The services for calls and texts, over gRPC: begin, wait, attend, report."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

import grpc
import pytest

from cluster.services.challenges import jobs as jobs_module
from cluster.services.core.node_interfaces import UnavailableCause
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, field_of, reason_of
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import codes_pb2, leases_pb2, people_pb2, phones_pb2, settings_pb2
from watchword.v1 import errands_pb2 as errands
from watchword.v1.administration_pb2_grpc import AdministrationStub
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.challenges_pb2_grpc import ChallengesStub
from watchword.v1.cluster_pb2_grpc import ClusterStub
from watchword.v1.errands_pb2_grpc import ErrandsStub
from watchword.v1.people_pb2_grpc import PeopleStub
from watchword.v1.phones_pb2_grpc import PhonesStub

PHONE, BACKUP = "+493023125001", "+493023125002"
SESSION = b"1" * 16
CALL, TEXT = people_pb2.METHOD_PHONE_CALL, people_pb2.METHOD_TEXT_MESSAGE


class Requests:
    number = 0


def request_id() -> str:
    Requests.number += 1
    return f"phones-{Requests.number}"


@pytest.fixture
async def phones(server: RunningServer) -> RunningServer:
    """A server where DE is open, and anna has two phones, and may get texts."""
    anna = people_pb2.Person(
        phone=PHONE, backup_phone=BACKUP, method=CALL, allowed=people_pb2.Methods(methods=[TEXT]), group="staff"
    )
    change = people_pb2.PersonChange(user_id="anna", person=anna)
    await PeopleStub(server.channel("operator")).PutPeople(
        people_pb2.PutPeopleRequest(request_id=request_id(), changes=[change])
    )
    countries = [phones_pb2.Country(country="DE", calls=True, texts=True)]
    await PhonesStub(server.channel("operator")).SetCountries(
        phones_pb2.SetCountriesRequest(request_id=request_id(), countries=countries)
    )
    return server


async def acquire(server: RunningServer, name: str) -> people_pb2.HeldLease:
    request = leases_pb2.AcquireLeaseRequest(request_id=request_id(), name=name, ttl_ms=10_000)
    held = await ClusterStub(server.channel("caller")).AcquireLease(request)
    return people_pb2.HeldLease(name=name, epoch=held.lease.epoch)


async def begin(server: RunningServer, client: str = "frontend", **values: object) -> challenges.Challenge:
    fields: dict[str, object] = {"request_id": request_id(), "user_id": "anna", "session": SESSION, **values}
    return await ChallengesStub(server.channel(client)).Begin(challenges.BeginRequest(**fields))  # type: ignore[arg-type]


async def attend(server: RunningServer, lease: people_pb2.HeldLease) -> AsyncIterator[errands.Errand]:
    call = ErrandsStub(server.channel("caller")).Attend(errands.AttendRequest(lease=lease))
    async for errand in call:
        if errand.challenge_id or errand.lease_free:
            yield errand


async def report(
    server: RunningServer, lease: people_pb2.HeldLease, errand: errands.Errand, outcome: str, digits: str = ""
) -> str:
    request = errands.ReportRequest(
        request_id=request_id(),
        lease=lease,
        challenge_id=errand.challenge_id,
        attempt=errand.attempt,
        outcome=challenges.Outcome.Value(f"OUTCOME_{outcome}"),
        digits=digits,
    )
    return errands.Next.Name((await ErrandsStub(server.channel("caller")).Report(request)).next)


async def test_a_call_from_begin_to_acceptance(phones: RunningServer) -> None:
    lease = await acquire(phones, "voice")
    attending = attend(phones, lease)
    begun = await begin(phones)
    assert (begun.decision, begun.method, begun.where) == (authentication.DECISION_PENDING, CALL, "…5001")
    errand = await anext(attending)
    assert (errand.to, errand.expected, errand.country) == (PHONE, errands.EXPECTED_DIGIT, "DE")
    waiting = asyncio.ensure_future(
        ChallengesStub(phones.channel("frontend")).Await(
            challenges.AwaitRequest(challenge_id=begun.challenge_id, attempt=1), timeout=20
        )
    )
    assert await report(phones, lease, errand, "BUSY") == "NEXT_ELSEWHERE"
    assert ((await waiting).attempt, (await waiting).where) == (2, "…5002"), "the next phone rings"
    second = await anext(attending)
    assert (second.to, second.attempt) == (BACKUP, 2)
    waiting = asyncio.ensure_future(
        ChallengesStub(phones.channel("frontend")).Await(
            challenges.AwaitRequest(challenge_id=begun.challenge_id), timeout=20
        )
    )
    assert await report(phones, lease, second, "PRESSED", second.digit) == "NEXT_VERIFIED"
    accepted = await waiting
    assert (accepted.decision, accepted.token_id, accepted.group) == (
        authentication.DECISION_ACCEPT,
        "phone-call",
        "staff",
    )
    assert not accepted.tried, "a front end does not learn what the telephones did"


async def test_a_texted_code_is_typed_and_the_connector_hears_of_a_cancelled_call(phones: RunningServer) -> None:
    texts, voice = await acquire(phones, "texts"), await acquire(phones, "voice")
    calling = attend(phones, voice)
    call = await begin(phones)
    assert (await anext(calling)).challenge_id == call.challenge_id
    text = await begin(phones, method=TEXT)
    assert text.decision == authentication.DECISION_CHALLENGE
    over = await anext(calling)
    assert (over.over, over.challenge_id) == (True, call.challenge_id)
    errand = await anext(attend(phones, texts))
    request = authentication.VerifyRequest(request_id=request_id(), user_id="anna", passcode=errand.text_code)
    verified = await AuthenticationStub(phones.channel("frontend")).Verify(request)
    assert (verified.decision, verified.token_id) == (authentication.DECISION_ACCEPT, "text-message")


async def test_pins_by_phone_are_hashed_and_never_enter_the_log(phones: RunningServer, node: DirectNode) -> None:
    operator = AdministrationStub(phones.channel("operator"))
    settings = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED, call_expects=2)
    await operator.SetSettings(settings_pb2.SetSettingsRequest(request_id=request_id(), settings=settings))
    assert (await begin(phones)).decision == authentication.DECISION_REJECT

    await operator.SetPin(codes_pb2.SetPinRequest(request_id=request_id(), user_id="anna", pin="8462"))
    commands: list[bytes] = []
    propose = node.propose

    async def listening(command: bytes, timeout_s: float, client: str) -> object:
        commands.append(command)
        return await propose(command, timeout_s, client)

    node.propose = listening  # type: ignore[method-assign, assignment]
    lease = await acquire(phones, "voice")
    await begin(phones)
    errand = await anext(attend(phones, lease))
    assert (errand.pin, errand.expected, len(errand.digit)) == (True, errands.EXPECTED_DIGIT, 1)
    assert await report(phones, lease, errand, "PRESSED", "8462") == "NEXT_AGAIN", "the digit is missing"
    assert await report(phones, lease, errand, "PRESSED", f"{errand.digit}8463") == "NEXT_AGAIN"
    assert await report(phones, lease, errand, "PRESSED", f"{errand.digit}8462") == "NEXT_VERIFIED"
    assert not any(b"846" in command for command in commands)


async def test_an_answered_text_has_code_and_pin_in_any_order(phones: RunningServer) -> None:
    operator = AdministrationStub(phones.channel("operator"))
    settings = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED, text_replies=True)
    await operator.SetSettings(settings_pb2.SetSettingsRequest(request_id=request_id(), settings=settings))
    await operator.SetPin(codes_pb2.SetPinRequest(request_id=request_id(), user_id="anna", pin="8462"))
    lease = await acquire(phones, "texts")
    for session, answer in enumerate(("{code} 8462", "PIN 8462, {code}.")):
        begun = await begin(phones, method=TEXT, session=bytes([session]) * 16)
        assert begun.reply
        errand = await anext(attend(phones, lease))
        assert (errand.reply, errand.pin) == (True, True)
        if session:
            assert await report(phones, lease, errand, "REPLIED", errand.text_code) == "NEXT_AGAIN", "without the PIN"
        assert await report(phones, lease, errand, "REPLIED", answer.format(code=errand.text_code)) == "NEXT_VERIFIED"


async def test_a_user_with_a_pin_who_is_not_reached_has_a_backup_phone(phones: RunningServer) -> None:
    operator = AdministrationStub(phones.channel("operator"))
    settings = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    await operator.SetSettings(settings_pb2.SetSettingsRequest(request_id=request_id(), settings=settings))
    await operator.SetPin(codes_pb2.SetPinRequest(request_id=request_id(), user_id="anna", pin="8462"))
    lease = await acquire(phones, "voice")
    await begin(phones)
    assert await report(phones, lease, await anext(attend(phones, lease)), "BUSY") == "NEXT_ELSEWHERE"


async def test_everybody_who_waits_is_told_when_the_connector_dies(
    phones: RunningServer, node: DirectNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jobs_module, "RENEWAL_S", 0.05)
    lease = await acquire(phones, "voice")
    begun = await begin(phones)
    call = ErrandsStub(phones.channel("caller")).Attend(errands.AttendRequest(lease=lease))
    async for _job in call:
        break
    waiting = asyncio.ensure_future(
        ChallengesStub(phones.channel("frontend")).Await(
            challenges.AwaitRequest(challenge_id=begun.challenge_id), timeout=20
        )
    )
    call.cancel()
    lost = await asyncio.wait_for(waiting, 5)
    assert (lost.decision, lost.advice) == (authentication.DECISION_REJECT, authentication.ADVICE_BEGIN_AGAIN)
    free = attend(phones, people_pb2.HeldLease(name="voice"))
    assert (await anext(free)).lease_free
    refused = await begin(phones, session=b"2" * 16)
    assert refused.advice == authentication.ADVICE_OTHER_METHOD, "no connector is at work"


@pytest.mark.parametrize("is_holder", [True, False], ids=["holder", "standby"])
async def test_jobs_end_at_a_node_that_is_not_current(
    phones: RunningServer, node: DirectNode, monkeypatch: pytest.MonkeyPatch, is_holder: bool
) -> None:
    monkeypatch.setattr(jobs_module, "BEAT_S", 0.01)
    lease = await acquire(phones, "voice")
    request = errands.AttendRequest(lease=lease if is_holder else people_pb2.HeldLease(name="voice"))
    stub = ErrandsStub(phones.channel("caller"))
    call = stub.Attend(request, timeout=10)
    await call.read()
    index = node.state.position.index
    await call.read()
    node.stale_cause = UnavailableCause.CATCHING_UP
    for stream in (call, stub.Attend(request, timeout=10)):
        while not stream.done():
            with suppress(grpc.aio.AioRpcError):
                await stream.read()
        assert await stream.code() is grpc.StatusCode.UNAVAILABLE, "the connector stays at this node"
    assert node.state.position.index == index, "neither heartbeats nor the refusal need a log entry"


async def test_a_connector_that_is_sent_away_keeps_its_lease_and_its_jobs(
    phones: RunningServer, node: DirectNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jobs_module, "BEAT_S", 0.01)
    monkeypatch.setattr(jobs_module, "RENEWAL_S", 0.0)
    lease = await acquire(phones, "voice")
    await begin(phones)
    attending = attend(phones, lease)
    job = await anext(attending)
    node.stale_cause = UnavailableCause.NO_QUORUM
    with pytest.raises(grpc.aio.AioRpcError) as ended:
        await anext(attending)
    assert reason_of(ended.value) == "NO_QUORUM"
    node.stale_cause = None
    assert await anext(attend(phones, lease)) == job


async def test_others_get_nothing_from_a_challenge(phones: RunningServer) -> None:
    await acquire(phones, "voice")
    begun = await begin(phones)
    ask = challenges.AwaitRequest(challenge_id=begun.challenge_id)
    foreign = await ChallengesStub(phones.channel("everything")).Await(ask, timeout=2)
    assert (foreign.decision, foreign.where) == (authentication.DECISION_REJECT, "")
    for wrong, field in (({"session": b"short"}, "session"), ({"user_id": ""}, "user_id"), ({"method": 77}, "method")):
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await begin(phones, **wrong)
        assert field_of(refused.value) == field
    with pytest.raises(grpc.aio.AioRpcError) as denied:
        await ErrandsStub(phones.channel("connector")).Report(errands.ReportRequest())
    assert reason_of(denied.value) == "NOT_ALLOWED"


async def test_a_user_with_codes_is_asked_for_one(phones: RunningServer) -> None:
    """So is a name that does not exist."""
    await AdministrationStub(phones.channel("operator")).AddUser(
        administration.AddUserRequest(request_id=request_id(), user_id="ben")
    )
    answers = [await begin(phones, user_id=name) for name in ("ben", "nobody")]
    assert answers[0] == answers[1]
    assert (answers[0].decision, answers[0].method) == (
        authentication.DECISION_CHALLENGE,
        people_pb2.METHOD_OATH_TOKEN,
    )


async def test_operators_allow_methods_to_groups(phones: RunningServer) -> None:
    operator = PhonesStub(phones.channel("operator"))
    await acquire(phones, "texts")
    await PeopleStub(phones.channel("operator")).PutPeople(
        people_pb2.PutPeopleRequest(
            request_id=request_id(),
            changes=[people_pb2.PersonChange(user_id="ben", person=people_pb2.Person(phone=BACKUP, group="Sales"))],
        )
    )
    assert (await begin(phones, user_id="ben", method=TEXT)).decision == authentication.DECISION_REJECT
    group = phones_pb2.GroupMethods(group="Sales", methods=[TEXT])
    await operator.SetGroupMethods(phones_pb2.SetGroupMethodsRequest(request_id=request_id(), group=group))
    assert (await begin(phones, user_id="ben", method=TEXT)).decision == authentication.DECISION_CHALLENGE
    assert list((await operator.GetPhones(phones_pb2.GetPhonesRequest())).groups) == [group]
    request = administration.GetUserRequest(user_id="ben")
    ben = (await AdministrationStub(phones.channel("operator")).GetUser(request)).user
    assert set(ben.methods) == {people_pb2.METHOD_OATH_TOKEN, TEXT}


async def test_a_former_number_gets_a_text(phones: RunningServer) -> None:
    texts = await acquire(phones, "texts")
    lease = leases_pb2.AcquireLeaseRequest(request_id=request_id(), name="directory", ttl_ms=60_000)
    held = await ClusterStub(phones.channel("connector")).AcquireLease(lease)
    source = people_pb2.HeldLease(name="directory", epoch=held.lease.epoch)

    async def put(phone: str) -> None:
        person = people_pb2.Person(phone=phone, method=TEXT)
        change = people_pb2.PersonChange(user_id="ben", person=person, source_id="1")
        request = people_pb2.PutPeopleRequest(request_id=request_id(), changes=[change], lease=source)
        answer = await PeopleStub(phones.channel("connector")).PutPeople(request)
        assert not answer.results[0].HasField("error")

    await put(PHONE)
    await put(BACKUP)
    errand = await anext(attend(phones, texts))
    assert (errand.to, errand.text_code, errand.country) == (PHONE, "", "DE")
    assert (await begin(phones, user_id="ben")).where == "…5001", "for a day the former number counts"


async def test_operators_see_trunks_and_lines(phones: RunningServer) -> None:
    lease = await acquire(phones, "voice")
    memory = phones_pb2.Routes(routes=[phones_pb2.Route(name="pbx", lines=30, error="503")]).SerializeToString()
    request = people_pb2.PutConnectorRequest(request_id=request_id(), lease=lease, memory=memory)
    await PeopleStub(phones.channel("caller")).PutConnector(request)
    await begin(phones)
    found = await PhonesStub(phones.channel("operator")).GetPhones(phones_pb2.GetPhonesRequest())
    assert (found.calls, found.open) == (1, 1)
    assert [(each.connector, each.name, each.lines, each.error) for each in found.routes] == [
        ("voice", "pbx", 30, "503")
    ]


async def test_operators_see_tests_countries_and_blocks(phones: RunningServer) -> None:
    operator = PhonesStub(phones.channel("operator"))
    lease = await acquire(phones, "texts")
    tested = await operator.TestPhone(phones_pb2.TestPhoneRequest(request_id=request_id(), to=PHONE, method=TEXT))
    assert tested.decision == authentication.DECISION_CHALLENGE
    errand = await anext(attend(phones, lease))
    assert await report(phones, lease, errand, "UNDELIVERABLE") == "NEXT_REFUSED"
    ended = await ChallengesStub(phones.channel("operator")).Await(
        challenges.AwaitRequest(challenge_id=tested.challenge_id), timeout=5
    )
    assert (ended.reason, ended.tried[0].where) == (authentication.REASON_NOT_REACHED, "…5001")
    status = await operator.GetPhones(phones_pb2.GetPhonesRequest())
    assert [country.country for country in status.countries] == ["DE"]
    assert [(each.country, each.begun, each.denied) for each in status.reached] == [("DE", 1, 1)]
    ended_so = [(each.method, each.outcome, each.number) for each in status.ended]
    assert ended_so == [(TEXT, challenges.OUTCOME_UNDELIVERABLE, 1)]
    assert [each.name for each in status.leases] == ["texts"]
    await operator.BlockUser(phones_pb2.BlockUserRequest(request_id=request_id(), user_id="anna", reason="lost"))
    admin = AdministrationStub(phones.channel("operator"))
    anna = (await admin.GetUser(administration.GetUserRequest(user_id="anna"))).user
    assert (anna.block.reason, anna.person.allowed.methods) == ("lost", [TEXT])
    await PhonesStub(phones.channel("helpdesk")).UnblockUser(
        phones_pb2.UnblockUserRequest(request_id=request_id(), user_id="anna")
    )
    assert not (await admin.GetUser(administration.GetUserRequest(user_id="anna"))).user.HasField("block")


async def test_an_exempted_user_has_all_groups(phones: RunningServer) -> None:
    change = people_pb2.PersonChange(user_id="anna", person=people_pb2.Person(further_groups="admins"))
    asked = people_pb2.PutPeopleRequest(request_id=request_id(), changes=[change])
    await PeopleStub(phones.channel("operator")).PutPeople(asked)
    exempt = challenges.ExemptRequest(request_id=request_id(), user_id="anna", network=True)
    accepted = await ChallengesStub(phones.channel("everything")).Exempt(exempt)
    assert (accepted.token_id, accepted.group, accepted.further_groups) == ("exempt-network", "staff", "admins")
