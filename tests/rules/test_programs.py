"""A program's credential decides its application, whatever its requests say."""

import json
import random
from dataclasses import dataclass
from itertools import count, product
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message
from grpc import aio
from msgspec.msgpack import encode

from cluster.services.problems.services import DAY_MS, find_api_key_problems
from cluster.state.challenges.commands import BeginChallenge, BeginFacts
from cluster.state.challenges.records import CHALLENGES, RANDOM_BYTES
from cluster.state.core import codec
from cluster.state.core.commands import VERSION
from cluster.state.core.records import AccessContext as Claimed
from cluster.state.core.results import Reason
from cluster.state.mail import reads as mail_reads
from cluster.state.rules.commands import Assess
from cluster.state.sessions.records import PHONE_TRIES
from cluster.state.sign_in import attempts, failure_budget
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import FAILURES_WITHOUT_PASSWORD, MAIN_FAILURES
from cluster.state.site.records import PROGRAMS_MAX
from cluster.state.users.records import Method
from tests.support.rules.organization import Organization, organization
from tests.support.services.certificates import Leaf, client_uri
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import CSR, RecordingNode, leaf_of, reason
from tests.support.sign_in.fixtures import without_delays
from tests.support.state.fixtures import reloaded
from watchword import errors
from watchword.access import AccessContext
from watchword.api_keys import ADDRESS_METADATA, KEY_METADATA
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import ROLE_FRONTEND, ROLE_OPERATOR, ROLE_PROGRAM
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.browsers_pb2 import RequestSetupLinkRequest, RequestSetupLinkResponse
from watchword.v1.calls_pb2 import CallBatch, StreamedCall
from watchword.v1.calls_pb2_grpc import CallsStub
from watchword.v1.console_pb2 import REPORT_KIND_EXEMPTIONS, GetReportRequest
from watchword.v1.problems_pb2 import Severity
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

__all__ = ["without_delays"]  # fixtures

PIN, NEW_PIN, SESSION = "739184", "582047", bytes(16)
BY_PHONE = {"phone": "+49302312000", "method": people.METHOD_PHONE_CALL}
SHOP = '[applications.shop]\nkind = "program"\n'
CHECKED = f"{SHOP}password_checked = true\n"
RULES = """
[[rules]]
name = "Not in the shop"
applications = ["shop"]
users = ["denied"]
action = "deny"

[[rules]]
name = "Interns"
users = ["intern"]
action = "skip"

[[rules]]
name = "Others"
unenrolled = "forward"
"""
SIGN_IN = {"Assess", "Begin", "Await", "Cancel", "Verify", "VerifyStream", "ChangePin", "RequestSetupLink"}
RESPONSES = {
    "Challenges/Assess": (challenges.AssessRequest, challenges.Requirement),
    "Challenges/Begin": (challenges.BeginRequest, challenges.Challenge),
    "Authentication/Verify": (authentication.VerifyRequest, authentication.VerifyResponse),
    "Authentication/ChangePin": (authentication.ChangePinRequest, authentication.ChangePinResponse),
}
LINK = {"Challenges/RequestSetupLink": (RequestSetupLinkRequest, RequestSetupLinkResponse)}
_numbers = count()


@pytest.fixture
async def org(tmp_path):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as made:
        yield made


async def certificate(org: Organization, name: str = "shop") -> Leaf:
    return leaf_of(await org.operator.add_client(name, [ROLE_PROGRAM], CSR, application="shop"))


async def api_key(org: Organization, name: str = "shop", days: float = 365) -> str:
    return (await org.operator.add_api_key(name, [ROLE_PROGRAM], lifetime_ms=int(days * DAY_MS), application="shop"))[0]


@dataclass
class Caller:
    """Sends any request by any route that a program has."""

    org: Organization
    route: str
    leaf: Leaf
    key: str

    def __post_init__(self) -> None:
        self.own = self.org.server.channel_of(self.leaf)
        self.relay = self.org.server.channel_of(self.org.server.authority.leaf(client_uri("api")))

    async def call(self, method: str, request: Any) -> Any:
        path, response = f"/watchword.v1.{method}", (RESPONSES | LINK)[method][1]
        request.request_id = f"request-{next(_numbers)}"
        data = request.SerializeToString()
        if self.route == "key":
            metadata = ((KEY_METADATA, self.key), (ADDRESS_METADATA, "192.0.2.1"))
            return response.FromString(await self.relay.unary_unary(path)(data, timeout=30, metadata=metadata))
        if self.route == "verify-stream" and method.endswith("Verify"):
            stream = AuthenticationStub(self.own).VerifyStream([authentication.VerifyBatch(requests=[request])])
            (result,) = [each async for batch in stream for each in batch.results]
            assert result.HasField("response"), result
            return result.response
        if self.route == "call-stream":
            stream = CallsStub(self.own).Stream([CallBatch(calls=[StreamedCall(number=1, method=path, request=data)])])
            (result,) = [each async for batch in stream for each in batch.results]
            assert not result.HasField("error"), result
            return response.FromString(result.response)
        return response.FromString(await self.own.unary_unary(path)(data, timeout=30))


@pytest.fixture(params=["single", "call-stream", "verify-stream", "key"])
def route(request) -> str:
    return request.param


async def caller_of(org: Organization, route: str, site: str) -> Caller:
    await org.manage(site)
    return Caller(org, route, await certificate(org), await api_key(org))


def claim(message: Message, draw: random.Random) -> None:
    """Fill each flag at random, and each text that could change who or what is meant."""
    texts = {
        "application": ["", "wiki", "portal", "console", "helpdesk", "SHOP"],
        "application_key": ["", "wiki", "portal", "console"],
        "address": ["", "192.0.2.7"],
        "user_address": ["", "192.0.2.7"],
        "directory_id": ["", "1" * 32],
    }
    for field in message.DESCRIPTOR.fields:
        if field.type == FieldDescriptor.TYPE_BOOL:
            setattr(message, field.name, draw.random() < 0.5)
        elif field.name in texts:
            setattr(message, field.name, draw.choice(texts[field.name]))
        elif field.name == "page_methods" and draw.random() < 0.3:
            message.page_methods.append(authentication.PROOF_CODE)
        elif field.name == "client" and draw.random() < 0.9:
            claim(message.client, draw)


def request_for(org: Organization, method: str, user: str, *, is_right: bool = True) -> Any:
    code = org.code(user) if is_right else f"{next(_numbers):08}"
    fields = {
        "Challenges/Assess": {},
        "Challenges/Begin": {"session": SESSION, "method": people.METHOD_PHONE_CALL, "pin": PIN * org.requires_pins},
        "Authentication/Verify": {"passcode": PIN * org.requires_pins + code},
        "Authentication/ChangePin": {"old_pin": PIN, "code": code, "new_pin": NEW_PIN},
    }
    return RESPONSES[method][0](user_id=user, **fields[method])


def is_refusal(answer: Any) -> bool:
    if isinstance(answer, challenges.Requirement):
        return answer.kind in {challenges.REQUIREMENT_KIND_DENY, challenges.REQUIREMENT_KIND_SECOND_FACTOR}
    return answer.decision == authentication.DECISION_REJECT


async def hire(org: Organization, *users: str) -> None:
    await org.open_phones()
    for user in users:
        await org.add(user, **BY_PHONE)
        if user != "outsider":
            await org.operator.set_membership(user, "staff", member=True)
        if org.requires_pins:
            await org.operator.set_pin(user, PIN)


@pytest.mark.parametrize("has_pins", [False, True], ids=["codes", "PINs"])
@pytest.mark.parametrize("options", [CHECKED, SHOP], ids=["password", "no password"])
async def test_no_request_passes_a_deny_rule_or_the_permitted_groups(org, route, options, has_pins):
    if has_pins:
        await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED, pin_history=1))
    await hire(org, "anna", "denied", "outsider")
    await org.apply(RULES)
    shop, draw = await caller_of(org, route, f'{options}permitted_groups = ["local:staff"]\n'), random.Random(route)
    methods, before = [each for each in RESPONSES if has_pins or "ChangePin" not in each], len(org.node.recorded)
    for method, user, number in product(methods, ("denied", "outsider"), range(8)):
        request = request_for(org, method, user)
        if number:
            claim(request, draw)
        assert is_refusal(await shop.call(method, request)), f"the program has escaped: {method} {request}"
    events = org.node.recorded[before:]
    assert {each.reason for each in events} == {Reason.RULE_DENIED, Reason.NOT_PERMITTED}, "the program has escaped"
    assert {each.application for each in events} == {"shop"}, "another application was recorded"
    for method in (each for each in methods if each.startswith("Authentication")):
        assert (await shop.call(method, request_for(org, method, "anna"))).decision == authentication.DECISION_ACCEPT


@pytest.mark.parametrize("options", [CHECKED, SHOP], ids=["password", "no password"])
async def test_a_setup_link_is_only_emailed_and_only_as_offered(org, route, options):
    await hire(org, "anna")
    for user in ("anna", "new", "denied", "outsider"):
        await org.operator.put_people([people.PersonChange(user_id=user, person={"mail": f"{user}@example.org"})])
        if user in {"new", "denied"}:
            await org.operator.set_membership(user, "staff", member=True)
    await org.apply(RULES.replace('"forward"', '"enroll"'))
    shop, draw = await caller_of(org, route, f'{options}permitted_groups = ["local:staff"]\n'), random.Random(route)
    granted, before = [], len(org.node.recorded)
    for user, _ in product(("anna", "new", "denied", "outsider", "unknown"), range(20)):
        claim(request := RequestSetupLinkRequest(user_id=user), draw)
        answer = await shop.call(*LINK, request)
        assert answer == RequestSetupLinkResponse(granted=answer.granted and request.by_email)
        granted += [user] * answer.granted
    assert granted == ["new"] * PHONE_TRIES * (options == CHECKED)
    assert bool(mail_reads.count_waiting(org.node.state)) == bool(granted)
    asked = [each.application for each in org.node.recorded[before:] if each.kind == "setup_link_requested"]
    assert asked == ["shop"] * len(granted)


async def test_apply_does_not_rely_on_the_node_that_got_the_request(org):
    """That node may not know yet that the program has lost `password_checked`."""
    await hire(org, "denied", "intern")
    await org.apply(RULES)
    await org.manage(SHOP)
    await certificate(org)

    async def propose(command: Any, generated: bytes = b"") -> Any:
        access, own = Claimed("wiki", password=True), {"request_id": str(next(_numbers)), "client": client_uri("shop")}
        return await org.node.propose(
            codec.pack(command, **own, generated=generated, version=VERSION, access=access), 1
        )

    assert (await propose(Verify("denied", org.code("denied")))).reason is Reason.RULE_DENIED, "apply has trusted it"
    assert Assess.ANSWER.value_of(await propose(Assess("intern"))) is None, "apply has trusted it"
    call = BeginChallenge("intern", SESSION, Method.PHONE_CALL)
    assert (await propose(call, encode(BeginFacts(bytes(RANDOM_BYTES), ())))).reason is Reason.METHOD_NOT_POSSIBLE, (
        "apply has trusted it"
    )
    await propose(Verify("intern", "00000000"))
    assert failures(org, "intern") == (0, 1), "apply has trusted it"


def failures(org: Organization, user: str) -> tuple[int, ...]:
    """After a password, and without one."""
    return tuple(
        len(attempts.lockout_of(org.node.state, user.encode(), e).failures_ms)
        for e in (MAIN_FAILURES, FAILURES_WITHOUT_PASSWORD)
    )


async def test_without_a_password_no_phone_rings_and_no_rule_exempts(org, route):
    await hire(org, "anna", "intern")
    await org.apply_unchecked(RULES)
    shop, draw = await caller_of(org, route, SHOP), random.Random(route)
    answers = set()
    for user, method, _ in product(("anna", "intern", "nobody"), ("Challenges/Assess", "Challenges/Begin"), range(4)):
        claim(request := request_for(org, method, user), draw)
        answers.add((await shop.call(method, request)).SerializeToString())
    assert len(answers) == 2, "an answer depends on the user"
    refused = await shop.call("Challenges/Begin", request_for(org, "Challenges/Begin", "anna"))
    assert (refused.decision, refused.advice) == (authentication.DECISION_REJECT, authentication.ADVICE_OTHER_METHOD)
    asked = await shop.call("Challenges/Begin", challenges.BeginRequest(user_id="anna", session=SESSION))
    assert asked == challenges.Challenge(decision=authentication.DECISION_CHALLENGE, method=people.METHOD_OATH_TOKEN)
    assert org.node.state.count(CHALLENGES) == 0, "a phone has rung"


async def test_without_a_password_failures_count_apart(org, route):
    await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED, pin_history=1, failure_budget_hour=100))
    await hire(org, "anna")
    shop = await caller_of(org, route, SHOP)
    for method in ("Authentication/Verify", "Authentication/ChangePin"):
        request = request_for(org, method, "anna", is_right=False)
        request.client.password_checked = True
        assert is_refusal(await shop.call(method, request))
    assert failures(org, "anna") == (0, 2), "a stranger can lock the user out everywhere"
    assert [*failure_budget.list_failures(org.node.state, org.node.now_ms)] == [("shop", 2)]


async def test_after_a_password_rules_exempt_and_phones_ring(org):
    await hire(org, "anna", "intern")
    await org.add("new", token=False)
    await org.apply_unchecked(RULES)
    await org.manage(CHECKED)
    shop, from_home = org.client(await certificate(org)), AccessContext(user_address="192.0.2.7")
    assert (await shop.assess("intern", access=from_home)).kind == "ACCEPT"
    assert (org.node.recorded[-1].application, org.node.recorded[-1].address) == ("shop", "192.0.2.7")
    assert (await shop.assess("new", can_forward=True)).kind == "NO_FACTOR", "the program has forwarded"
    call = await shop.begin("anna", SESSION)
    assert call.decision == "PENDING"
    await shop.cancel(call.challenge_id)
    assert (await shop.await_(call.challenge_id)).decision == "REJECT"
    await shop.verify("anna", "00000000")
    await shop.verify("anna", "00000001", without_password=True)
    assert failures(org, "anna") == (1, 1)


async def test_rules_match_only_the_address_that_the_program_trusts(org):
    await hire(org, "anna")
    await org.apply('[[rules]]\nname = "Office"\nnetworks = ["192.0.2.0/24"]\naction = "skip"')
    await org.manage(CHECKED)
    shop = org.client(await certificate(org))
    assert (await shop.assess("anna", address="192.0.2.7")).kind == "SECOND_FACTOR"
    assert (await shop.assess("anna", access=AccessContext(user_address="192.0.2.7"))).kind == "ACCEPT"


async def test_a_program_may_call_only_the_sign_in_and_what_every_certificate_may(org):
    await org.manage(CHECKED)
    common = await org.open_to(org.server.authority.leaf(client_uri("exemptions")))
    own = await org.open_to(leaf := await certificate(org)) - (common - {"Challenges/GetEnrollment"})
    assert {each.partition("/")[2] for each in own} == SIGN_IN
    renewed = await org.client(leaf).renew_client(CSR)
    assert renewed.client.application == "shop"
    metadata = ((KEY_METADATA, await api_key(org)), (ADDRESS_METADATA, "192.0.2.1"))
    relay = org.server.channel_of(org.server.authority.leaf(client_uri("api")))
    with pytest.raises(aio.AioRpcError, match="PERMISSION_DENIED"):
        await relay.unary_unary("/watchword.v1.Administration/ListUsers")(b"", timeout=30, metadata=metadata)


@pytest.mark.parametrize(
    ("roles", "application", "why"),
    [
        ([ROLE_PROGRAM], "", "INVALID_FIELD"),
        ([ROLE_FRONTEND], "shop", "INVALID_FIELD"),
        ([ROLE_PROGRAM, ROLE_OPERATOR], "shop", "INVALID_FIELD"),
        ([ROLE_PROGRAM], "vpn", "NO_PROGRAM"),
    ],
)
async def test_a_credential_has_one_existing_program_and_no_other_role(org, roles, application, why):
    await org.manage(f'{SHOP}[applications.vpn]\nkind = "radius"\npassword = "passcode"\n', radius=["vpn"])
    assert await reason(org.operator.add_client("one", roles, CSR, application=application)) == why
    assert await reason(org.operator.add_api_key("one", roles, lifetime_ms=DAY_MS, application=application)) == why


async def test_programs_are_limited(org):
    many = "".join(f'[applications.{number:064}]\nkind = "program"\n' for number in range(PROGRAMS_MAX))
    await org.manage(many)
    with pytest.raises(errors.InvalidArgument, match=f"at most {PROGRAMS_MAX} applications"):
        await org.manage(many + SHOP)


@pytest.mark.parametrize("after", ["#", '[applications.shop]\nkind = "radius"\npassword = "passcode"\n'])
async def test_credentials_end_with_their_program(org, after):
    await hire(org, "anna")
    shop = await caller_of(org, "single", CHECKED)
    other = f'{CHECKED}[applications.other]\nkind = "program"\n'
    await org.manage(other)
    kept = org.client(leaf_of(await org.operator.add_client("other", [ROLE_PROGRAM], CSR, application="other")))
    await org.manage(other.replace(CHECKED, f"{after}\n"))
    revoked = [(each.kind, each.subject) for each in org.node.recorded if each.kind.endswith("_revoked")]
    assert revoked == [("client_revoked", "client/shop"), ("api_key_revoked", "key/shop")], "they have survived"
    await org.manage(other)
    for shop.route, why in (("single", "CERTIFICATE_REVOKED"), ("key", "API_KEY_REVOKED")):
        assert await reason(shop.call("Challenges/Assess", challenges.AssessRequest(user_id="anna"))) == why
    assert (await kept.verify("anna", org.code("anna"))).accepted
    assert reloaded(org.node.state).roles_of(client_uri("shop")) == frozenset()


async def answer(org: Organization, capsys: pytest.CaptureFixture[str], *words: str) -> Any:
    capsys.readouterr()
    assert await org.command(*words, "--json") == 0, capsys.readouterr().err
    return json.loads(capsys.readouterr().out)


async def is_accepted(org: Organization, profile: str) -> str:
    async with InternalClient(load_profile(Path(profile))) as client:
        return await reason(client.verify("anna", org.code("anna")))


async def test_an_operator_adds_a_program_replaces_its_credential_and_removes_it(org, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    await hire(org, "anna")
    adding = ("application", "add", "shop", "--program", "--password-checked", "--permitted-group", "local:staff")
    first = await answer(org, capsys, *adding)
    assert first == {"name": "shop", "kind": "program", "secret": None, "credential": "shop"} | {
        "profile": "shop/client.toml"
    }
    second = await answer(org, capsys, "client", "add", "shop-2", "--application", "shop")
    await answer(org, capsys, "api-key", "add", "shop-3", "--application", "shop")
    await answer(org, capsys, "client", "revoke", "shop")
    assert [await is_accepted(org, each["profile"]) for each in (first, second)] == ["CERTIFICATE_REVOKED", "accepted"]
    shown = await answer(org, capsys, "application", "show", "shop")
    assert [(e["kind"], e["name"]) for e in shown["credentials"]] == [("certificate", "shop-2"), ("api_key", "shop-3")]
    assert shown["options"] == {"kind": "program", "permitted_groups": ["local:staff"], "password_checked": True}
    assert await org.command("application", "list") == 0

    await answer(org, capsys, "application", "remove", "shop")
    assert await org.command("site", "revert", "1", "--yes") == 0
    assert "any earlier ones stay revoked" in " ".join(capsys.readouterr().err.split())
    assert await is_accepted(org, second["profile"]) == "CERTIFICATE_REVOKED"
    assert (await answer(org, capsys, "application", "show", "shop"))["credentials"] == []


async def test_a_program_takes_over_from_a_certificate_of_its_name(org, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    await hire(org, "anna")
    earlier = await answer(org, capsys, "client", "add", "shop", "--role", "frontend")
    assert await org.command("application", "add", "shop", "--program", "--out", "shop") == 2
    assert not (await org.operator.get_site()).revision
    added = await answer(org, capsys, "application", "add", "shop", "--program", "--api-key")
    assert (added["credential"], added["secret"].startswith("wwk_shop-2_")) == ("shop-2", True)
    assert await is_accepted(org, earlier["profile"]) == "accepted"


@pytest.mark.parametrize(
    "words",
    [
        "application add shop --program --api-key --out x",
        "application add shop --radius 192.0.2.1 --api-key",
        "application add shop --program --radius 192.0.2.1",
        "application add shop --program --group Sales",
        "application add portal --program",
        "client add shop",
        "client add shop --role frontend --application=",
        "api-key add shop --role frontend --application shop",
    ],
)
async def test_wrong_options_change_nothing(org, words, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert await org.command(*words.split()) == 2
    assert not (await org.operator.get_site()).revision
    assert not (tmp_path / "shop").exists()


async def test_the_review_and_the_report_know_programs(org, capsys, tmp_path):
    await hire(org, "anna", "intern")
    await org.apply_unchecked(RULES)
    (file := tmp_path / "site.toml").write_text(SHOP)
    await answer(org, capsys, "site", "apply", str(file))
    await certificate(org)
    await org.operator.add_api_key("script", [ROLE_FRONTEND], lifetime_ms=DAY_MS)

    async def report() -> set[tuple[str, ...]]:
        page = await org.operator.get_report(GetReportRequest(kind=REPORT_KIND_EXEMPTIONS))
        return {(row.cells[0], row.cells[1], row.cells[3] or row.cells[5]) for row in page.rows}

    def choosing(*names: str) -> set[tuple[str, ...]]:
        return {("*", "any_application", each) for each in names}

    found = {each for each in await report() if each[0] == "shop" or each[1] == "any_application"}
    own = choosing("certificate: frontend", "certificate: everything", "API key: script")
    assert found == own | {("shop", "code_only", "2")}
    file.write_text(CHECKED)
    changes = (await answer(org, capsys, "site", "apply", str(file)))["changes"]
    assert ("shop", "exemption", True, ["intern"]) in [
        (each["application"], each["kind"], each["gain"], each["examples"]) for each in changes
    ]
    await org.operator.revoke_api_key("script")
    assert ("shop", "skip", "1") in await report()
    assert await report() & own == choosing("certificate: frontend", "certificate: everything")


async def test_an_api_key_causes_a_problem_before_it_expires(org):
    await org.manage(SHOP)
    await api_key(org, "year", 365)
    await api_key(org, "week", 7)

    def severity(name: str, day: float) -> list[str]:
        found = find_api_key_problems(org.node.state, name, org.node.now_ms + int(day * DAY_MS))
        return [f"{each.name} {Severity.Name(each.severity)}" for each in found]

    warning, critical = ["api_key_ends SEVERITY_WARNING"], ["api_key_ends SEVERITY_CRITICAL"]
    assert [severity("year", day) for day in (334, 336, 363, 371, 373)] == [[], warning, critical, critical, []]
    assert [severity("week", day) for day in (0, 6.9, 7.1)] == [warning, warning, []]
    await org.operator.revoke_api_key("year")
    assert severity("year", 363) == []
