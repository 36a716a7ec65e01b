"""The authenticator app over gRPC: one node without Raft, the real services, and phones with passkeys in software."""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any

import grpc
import pytest
from grpc import aio

from cluster.services import limits
from cluster.services.tokens.passkeys import approval_challenge
from cluster.state.core.results import Event, Reason
from tests.services import self_service
from tests.support.app_phone import APPROVE, DECLINE, NOT_ME, Phone
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer, field_of, reason_of
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    app_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    challenges_pb2,
    challenges_pb2_grpc,
    cluster_pb2_grpc,
    codes_pb2,
    errands_pb2,
    errands_pb2_grpc,
    leases_pb2,
    people_pb2,
    people_pb2_grpc,
    phones_pb2,
    phones_pb2_grpc,
    self_service_pb2,
    self_service_pb2_grpc,
    settings_pb2,
)
from watchword.v1 import app_pb2 as app

ORIGIN, PORTAL = "https://app.example.org", "https://portal.example.org"
SETTINGS = settings_with(
    passkey_domain="example.org", passkey_origins=PORTAL, app_address=ORIGIN, push_services="push.example.org"
)
ACTIVATED, ANSWERED = app.ActivateResponse, app.AnswerResponse
PUSH = {"address": "https://push.example.org/1", "p256dh": b"\4" * 65, "auth": b"a" * 16}


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode(first_state(settings=SETTINGS))
    yield made
    made.hashes.close()


class People:
    """Short ways to call the services, and the calls of an app's server. Each call has a new request id."""

    def __init__(self, server: RunningServer, node: DirectNode) -> None:
        self.node = node
        self.app = app_pb2_grpc.AppStub(server.channel("relay"))
        self.administration = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
        self.challenges = challenges_pb2_grpc.ChallengesStub(server.channel("frontend"))
        self.errands = errands_pb2_grpc.ErrandsStub(server.channel("caller"))
        self.leases = cluster_pb2_grpc.ClusterStub(server.channel("caller"))
        self.connectors = people_pb2_grpc.PeopleStub(server.channel("caller"))
        self.directory = people_pb2_grpc.PeopleStub(server.channel("operator"))
        self.operations = phones_pb2_grpc.PhonesStub(server.channel("operator"))
        self.requests = 0

    async def ask(self, call: Callable[..., Any], message: Any, **fields: Any) -> Any:
        self.requests += 1
        if "request_id" in message.DESCRIPTOR.fields_by_name and fields.get("request_id") is None:
            fields["request_id"] = f"request-{self.requests}"
        return await call(message(**fields), timeout=fields.pop("timeout", 20))

    async def begin_activation(self, code: str) -> str:
        answer = await self.ask(self.app.BeginActivation, app.BeginActivationRequest, code=code)
        return str(answer.passkey_options)

    async def activate(
        self, code: str, passkey: str, *, name: str = "", request_id: str | None = None
    ) -> app.ActivateResponse:
        fields = {"code": code, "passkey": passkey, "name": name, "request_id": request_id}
        answer: app.ActivateResponse = await self.ask(self.app.Activate, app.ActivateRequest, **fields)
        return answer

    async def answer(
        self,
        visit: bytes,
        question_id: str,
        answer: app.Answer.ValueType,
        *,
        number: str = "",
        passkey: str = "",
        request_id: str | None = None,
    ) -> app.AnswerResponse.Outcome.ValueType:
        fields = {"visit": visit, "question_id": question_id, "answer": answer, "number": number, "passkey": passkey}
        told = await self.ask(self.app.Answer, app.AnswerRequest, **fields, request_id=request_id)
        return told.outcome  # type: ignore[no-any-return]

    async def issue(self, user_id: str = "anna", **fields: Any) -> app.Activation:
        request = codes_pb2.IssueActivationRequest
        answer = await self.ask(self.administration.IssueActivation, request, user_id=user_id, **fields)
        activation: app.Activation = answer.activation
        return activation

    async def phone(self, user_id: str = "anna", name: str = "") -> Phone:
        phone = Phone(ORIGIN)
        answer = await phone.activate(self, (await self.issue(user_id)).code, name)
        assert answer.outcome == ACTIVATED.OUTCOME_ACTIVATED
        return phone

    async def begin(self, session: bytes = b"1" * 16, **fields: Any) -> challenges_pb2.Challenge:
        fields = {
            "user_id": "anna",
            "session": session,
            "method": people_pb2.METHOD_APP,
            "shows_number": True,
            **fields,
        }
        fields.setdefault("client", authentication_pb2.ClientInfo(application="vpn", address="192.0.2.7"))
        challenge: challenges_pb2.Challenge = await self.ask(
            self.challenges.Begin, challenges_pb2.BeginRequest, **fields
        )
        return challenge

    async def questions(self, phone: Phone, **fields: Any) -> app.GetQuestionsResponse:
        answer: app.GetQuestionsResponse = await self.ask(
            self.app.GetQuestions, app.GetQuestionsRequest, visit=phone.visit, **fields
        )
        return answer

    async def waits(self, challenge_id: str) -> challenges_pb2.Challenge:
        request = challenges_pb2.AwaitRequest
        challenge: challenges_pb2.Challenge = await self.ask(self.challenges.Await, request, challenge_id=challenge_id)
        return challenge


@pytest.fixture
async def people(server: RunningServer, node: DirectNode) -> People:
    made = People(server, node)
    for name in ("anna", "ben"):
        await made.ask(made.administration.AddUser, administration_pb2.AddUserRequest, user_id=name)
    return made


async def refused(call: Any) -> str:
    """The reason of the error with which the call ends."""
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    if raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT:
        return field_of(raised.value)
    return reason_of(raised.value)


# Activation


async def test_from_a_code_to_an_approval(people: People) -> None:
    activation = await people.issue()
    assert activation.uri == f"{ORIGIN}/#{activation.code.replace('-', '')}"
    phone = Phone(ORIGIN)
    assert (
        await phone.activate(people, f" {activation.code.lower()} ", "Pixel")
    ).outcome == ACTIVATED.OUTCOME_ACTIVATED

    waiting = asyncio.ensure_future(people.questions(phone, wait=True))
    begun = await people.begin()
    assert (begun.decision, begun.where, len(begun.number)) == (authentication_pb2.DECISION_PENDING, "Pixel", 2)
    (question,) = (await waiting).questions
    assert (question.application, question.address, question.number_needed) == ("vpn", "192.0.2.7", True)

    accepted = asyncio.ensure_future(people.waits(begun.challenge_id))
    assert await phone.approve(people, question, begun.number) == ANSWERED.OUTCOME_APPROVED
    told = await accepted
    assert (told.decision, told.token_id) == (authentication_pb2.DECISION_ACCEPT, phone.device_id)
    assert not (await people.questions(phone)).questions


async def test_a_repeated_request_issues_the_same_code(people: People) -> None:
    first = await people.issue(request_id="once")
    assert await people.issue(request_id="once") == first
    assert (await people.issue()).code != first.code


async def test_a_code_works_once_and_a_repeated_request_has_the_same_answer(
    people: People, monkeypatch: pytest.MonkeyPatch
) -> None:
    code = (await people.issue()).code
    phone, late = Phone(ORIGIN), Phone(ORIGIN)
    made, too_late = phone.browser.create(await people.begin_activation(code)), await people.begin_activation(code)
    first = await people.activate(code, made, request_id="once")
    assert first.outcome == ACTIVATED.OUTCOME_ACTIVATED
    assert await people.activate(code, made, request_id="once") == first
    assert (await people.activate(code, late.browser.create(too_late))).outcome == ACTIVATED.OUTCOME_CODE
    events: list[Event] = []
    monkeypatch.setattr(people.node.room, "on_events_applied", events.extend)
    assert not await people.begin_activation(code)
    assert not await people.begin_activation(code)
    assert [(each.kind, each.reason) for each in events] == [("app_refused", Reason.REPLAYED)], "one event a minute"


async def test_a_passkey_for_another_code_activates_nothing(people: People) -> None:
    mine, other = (await people.issue()).code, (await people.issue()).code
    phone = Phone(ORIGIN)
    made = phone.browser.create(await people.begin_activation(mine))
    assert (await people.activate(other, made)).outcome == ACTIVATED.OUTCOME_PASSKEY
    elsewhere = Phone(PORTAL)
    made = elsewhere.browser.create(await people.begin_activation(mine))
    assert (await people.activate(mine, made)).outcome == ACTIVATED.OUTCOME_PASSKEY, "not made at the app's address"


async def test_an_eleventh_device_needs_the_place_of_another(people: People) -> None:
    phones = [await people.phone() for _ in range(10)]
    code, late = (await people.issue()).code, Phone(ORIGIN)
    assert (await late.activate(people, code)).outcome == ACTIVATED.OUTCOME_FULL
    delete = administration_pb2.DeleteTokenRequest
    await people.ask(people.administration.DeleteToken, delete, token_id=phones[0].device_id)
    assert (await late.activate(people, (await people.issue()).code)).outcome == ACTIVATED.OUTCOME_ACTIVATED


async def test_wrong_codes_cost_few_log_entries_and_keep_nobody_from_activating(
    people: People, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "ACTIVATION_SEARCHES_MAX", 3)
    before = people.node.state.position.index
    for _ in range(10):
        assert not await people.begin_activation("ABCD-EFGH-JKMN")
    assert people.node.state.position.index == before + 3
    await people.phone()


async def test_without_an_address_there_is_no_app(people: People) -> None:
    change = settings_pb2.Settings(app_address="")
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=change)
    assert await refused(people.issue()) == "NO_APP_ADDRESS"


# What is refused


async def test_signatures_of_others_and_old_ones_are_refused(people: People) -> None:
    phone, other, stranger = await people.phone(), await people.phone(), await people.phone("ben")
    begun = await people.begin()
    (question,) = (await people.questions(phone)).questions
    (id_, number) = question.question_id, begun.number
    right = phone.sign(question, number)
    for passkey in (
        other.sign(question, number),
        stranger.sign(question, number),
        phone.sign(question, "00"),
        phone.sign(app.Question(question_id=id_, application="mail", passkey_options=question.passkey_options), number),
    ):
        told = await people.answer(phone.visit, id_, APPROVE, number=number, passkey=passkey)
        assert told == ANSWERED.OUTCOME_PASSKEY
    assert await people.answer(stranger.visit, id_, DECLINE) == ANSWERED.OUTCOME_OVER
    same = [await people.answer(phone.visit, id_, APPROVE, number=number, passkey=right) for _ in range(2)]
    assert same == [ANSWERED.OUTCOME_APPROVED] * 2
    later = await people.begin(b"2" * 16)
    replayed = await people.answer(phone.visit, later.challenge_id, APPROVE, number=later.number, passkey=right)
    assert replayed == ANSWERED.OUTCOME_PASSKEY


async def test_a_wrong_number_ends_the_sign_in(people: People) -> None:
    phone, begun = await people.phone(), await people.begin()
    (question,) = (await people.questions(phone)).questions
    assert await phone.approve(people, question, "00") == ANSWERED.OUTCOME_WRONG_NUMBER
    assert (await people.waits(begun.challenge_id)).decision == authentication_pb2.DECISION_REJECT


async def test_a_question_is_over_in_time_also_if_nothing_else_happens(people: People) -> None:
    phone, begun = await people.phone(), await people.begin()
    (question,) = (await people.questions(phone)).questions
    people.node.now_ms += 61_000
    assert not (await people.questions(phone)).questions
    assert await phone.approve(people, question, begun.number) == ANSWERED.OUTCOME_OVER
    assert (await people.waits(begun.challenge_id)).decision == authentication_pb2.DECISION_REJECT


async def test_what_is_signed_in_the_app_signs_in_nowhere_else(people: People, server: RunningServer) -> None:
    """Whoever takes over the app's server passes on the options of a sign-in, and gets no acceptance for the answer."""
    phone = await people.phone()
    portal = self_service_pb2_grpc.SelfServiceStub(server.channel("portal"))
    frontend = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))

    async def options(role: str) -> str:
        asking = authentication_pb2_grpc.AuthenticationStub(server.channel(role))
        answer = await people.ask(asking.BeginPasskey, authentication_pb2.BeginPasskeyRequest)
        return str(answer.options)

    passkey = phone.browser.get(await options("frontend"))
    verified = await people.ask(frontend.Verify, authentication_pb2.VerifyRequest, user_id="anna", passkey=passkey)
    assert verified.decision == authentication_pb2.DECISION_REJECT, "signed in with an answer for the app"
    passkey = phone.browser.get(await options("portal"))
    opened = await people.ask(portal.OpenSession, self_service_pb2.OpenSessionRequest, passkey=passkey)
    assert opened.decision == authentication_pb2.DECISION_REJECT
    phone.browser.origin = PORTAL  # the same phone at the portal's own address
    opened = await people.ask(
        portal.OpenSession, self_service_pb2.OpenSessionRequest, passkey=phone.browser.get(await options("portal"))
    )
    assert opened.decision == authentication_pb2.DECISION_REJECT, "an activation code was enough for a passkey"


async def test_not_me_blocks_and_is_told_to_the_app(people: People) -> None:
    phone, begun = await people.phone(), await people.begin()
    assert await people.answer(phone.visit, begun.challenge_id, DECLINE) == ANSWERED.OUTCOME_DECLINED
    assert await people.answer(phone.visit, begun.challenge_id, NOT_ME) == ANSWERED.OUTCOME_BLOCKED
    assert (await people.questions(phone)).blocked_until_ms > people.node.now_ms


# Visits, push messages, the portal


async def test_a_phone_that_lost_its_secret_opens_a_new_visit(people: People) -> None:
    phone = await people.phone()
    earlier = phone.visit
    options = (await people.ask(people.app.BeginVisit, app.BeginVisitRequest)).passkey_options
    answer = phone.browser.get(options)
    opened = await people.ask(people.app.OpenVisit, app.OpenVisitRequest, passkey=answer, request_id="once")
    assert opened.device_id == phone.device_id
    assert await people.ask(people.app.OpenVisit, app.OpenVisitRequest, passkey=answer, request_id="once") == opened
    assert not (await people.ask(people.app.OpenVisit, app.OpenVisitRequest, passkey=answer)).visit
    assert await refused(people.questions(phone)) == "VISIT_OVER"
    phone.visit = opened.visit
    assert (await people.questions(phone)).device_id == phone.device_id
    assert earlier != phone.visit
    unknown = Phone(ORIGIN)
    unknown.browser.domain = "example.org"
    assert not (
        await people.ask(people.app.OpenVisit, app.OpenVisitRequest, passkey=unknown.browser.get(options))
    ).visit


async def test_a_connector_wakes_the_phones_and_learns_nothing_else(people: People) -> None:
    phone, silent = await people.phone(), await people.phone()
    acquired = await people.ask(people.leases.AcquireLease, leases_pb2.AcquireLeaseRequest, name="push", ttl_ms=60_000)
    held = people_pb2.HeldLease(name="push", epoch=acquired.lease.epoch)
    memory = phones_pb2.Routes(push_key="key").SerializeToString()
    await people.ask(people.connectors.PutConnector, people_pb2.PutConnectorRequest, lease=held, memory=memory)
    set_push = app.SetPushRequest
    assert (
        await refused(people.ask(people.app.SetPush, set_push, visit=phone.visit, address="https://a.b/")) == "address"
    )
    await people.ask(people.app.SetPush, set_push, visit=phone.visit, **PUSH)
    told = await people.questions(phone)
    assert (told.push_key, told.push, (await people.questions(silent)).push) == ("key", True, False)

    attending = people.errands.Attend(errands_pb2.AttendRequest(lease=held))
    begun = await people.begin()
    async for errand in attending:
        if errand.challenge_id:
            break
    assert errand == errands_pb2.Errand(
        challenge_id=begun.challenge_id,
        attempt=1,
        method=people_pb2.METHOD_APP,
        until_ms=begun.until_ms,
        push=[errands_pb2.PushAddress(**PUSH)],
    )
    attending.cancel()
    report, gone = errands_pb2.ReportRequest, [PUSH["address"]]
    await people.ask(people.errands.Report, report, lease=held, challenge_id=begun.challenge_id, gone=gone)
    assert not (await people.questions(phone)).push
    approved = report(request_id="x", lease=held, challenge_id=begun.challenge_id, attempt=1, outcome=13)
    assert await refused(people.errands.Report(approved)) == "outcome"


async def test_who_prefers_the_app_is_asked_there_once_it_is_set_up(people: People) -> None:
    """Front ends are told the preferred way first, since some can offer only one."""
    await people.ask(people.leases.AcquireLease, leases_pb2.AcquireLeaseRequest, name="texts", ttl_ms=10_000)
    germany = phones_pb2.Country(country="DE", texts=True)
    await people.ask(people.operations.SetCountries, phones_pb2.SetCountriesRequest, countries=[germany])
    by_text = people_pb2.Methods(methods=[people_pb2.METHOD_TEXT_MESSAGE])
    anna = people_pb2.Person(phone="+493023125001", method=people_pb2.METHOD_APP, allowed=by_text)
    changes = [people_pb2.PersonChange(user_id="anna", person=anna)]
    await people.ask(people.directory.PutPeople, people_pb2.PutPeopleRequest, changes=changes)
    assert (await people.begin(method=0)).method == people_pb2.METHOD_OATH_TOKEN
    await people.phone()
    possible = (await people.begin(method=people_pb2.METHOD_OATH_TOKEN)).others
    assert list(possible) == [people_pb2.METHOD_APP, people_pb2.METHOD_TEXT_MESSAGE]
    assert (await people.begin(method=0)).decision == authentication_pb2.DECISION_PENDING


async def test_staff_and_the_user_see_the_app(people: People) -> None:
    phone = await people.phone(name="Pixel")
    shown = await people.ask(people.administration.GetUser, administration_pb2.GetUserRequest, user_id="anna")
    assert people_pb2.METHOD_APP in shown.user.methods
    (token,) = shown.tokens
    assert (token.token_id, token.name, token.HasField("app"), token.app.push) == (
        phone.device_id,
        "Pixel",
        True,
        False,
    )


async def test_an_approval_opens_the_portal_where_users_activate_further_phones(
    people: People, server: RunningServer
) -> None:
    phone = await people.phone()
    portal = self_service_pb2_grpc.SelfServiceStub(server.channel("portal"))
    people.challenges = challenges_pb2_grpc.ChallengesStub(server.channel("portal"))
    begun = await people.begin()
    (question,) = (await people.questions(phone)).questions
    await phone.approve(people, question, begun.number)
    opened = await people.ask(portal.OpenSession, self_service_pb2.OpenSessionRequest, challenge_id=begun.challenge_id)
    assert (opened.user_id, opened.method) == ("anna", authentication_pb2.PROOF_APP)

    second_proof = self_service_pb2.BeginPasswordRequest(request_id="password", session=opened.session)
    await portal.BeginPassword(second_proof)
    finish = self_service_pb2.FinishPasswordRequest
    await people.ask(
        portal.FinishPassword, finish, begin_request_id="password", session=opened.session, outcome="OUTCOME_RIGHT"
    )
    issue = self_service_pb2.IssueOwnActivationRequest
    issued = [await people.ask(portal.IssueOwnActivation, issue, session=opened.session, request_id="a") for _ in "ab"]
    assert issued[0] == issued[1], "a page that is loaded again shows the same code"
    await Phone(ORIGIN).activate(people, issued[0].activation.code, "second")
    own = await people.ask(portal.GetSelf, self_service_pb2.GetSelfRequest, session=opened.session)
    assert [(each.name, each.HasField("app")) for each in own.devices] == [("", True), ("second", True)]
    assert own.may.app


async def test_apps_of_one_enrollment_get_one_notice(people: People, server: RunningServer, node: DirectNode) -> None:
    own = self_service.People(server, node)
    own.requests = 1_000  # so that the two use different request IDs
    await own.add("ida", mail="ida@example.org")
    session = await own.press((await own.mails())[-1].link_secret, bytes(16))
    for expected in (["app"], []):
        issued = await own.ask(
            own.portal.IssueOwnActivation, self_service_pb2.IssueOwnActivationRequest, session=session
        )
        await Phone(ORIGIN).activate(people, issued.activation.code, "")
        assert [each.device_kind for each in await own.mails()] == expected


def test_the_signed_challenge_is_the_one_that_pages_compute() -> None:
    signed = approval_challenge("00112233445566778899aabbccddeeff", "VPN", "42")
    assert signed.hex() == "ef16b2a6d24ee280e1bd5cd66fb2de29e45e26bafb16674785f455e3ba0696a6"
