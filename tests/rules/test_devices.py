"""What users add in the portal counts for a rule only if the rule allows the methods with which they added it."""

import base64
import json
import secrets

import pytest
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicNumbers
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from cluster.services.app import store_app
from cluster.state.app.records import ACTIVATIONS
from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.expiring import MINUTE_BYTES
from demo.telephones.passkey import FLAG, Browser
from factors.otp import Algorithm, Otp, code_at
from tests.support.app_phone import Phone
from tests.support.rules.examples import WIKI, known, rule
from tests.support.rules.organization import ORIGIN, PHONE, Organization
from tests.support.rules.permitting import permit
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1 import settings_pb2

LET_IN, PIN, APP_URL = "it was let in", "739184", "https://app.mfa.example.org"


async def limit_wiki(org: Organization, *methods: str) -> None:
    await org.apply(rule('applications = ["wiki"]', f"methods = {json.dumps(methods)}") + known("vpn"))


async def session_by(org: Organization, passcode: str) -> bytes:
    session = (await org.role("portal").open_session("anna", passcode=passcode)).session
    assert await org.role("portal").confirm_session(session, pin=PIN)
    return session


@pytest.fixture
async def phished(org: Organization) -> bytes:
    """A session that Anna's code and PIN have opened."""
    await org.add("anna")
    await org.operator.set_pin("anna", PIN)
    await org.operator.set_settings(settings_pb2.Settings(app_address=APP_URL, self_phones=True))
    return await session_by(org, org.code("anna"))


async def counts(org: Organization, passkey: Browser) -> bool:
    return (await org.frontend.verify("anna", passkey=await org.signed(passkey), access=WIKI)).accepted


async def added_with(org: Organization, passkey: Browser) -> Browser:
    opened = await org.role("portal").open_session(passkey=await org.signed(passkey, "portal"))
    return (await org.add_passkey(opened.session))[0]


async def test_a_phished_code_adds_no_passkey_for_a_rule_without_codes(org: Organization, phished: bytes) -> None:
    first, token_id = await org.add_passkey(phished)
    second = await added_with(org, first)
    await limit_wiki(org, "passkey", "code")
    assert await counts(org, second)
    await limit_wiki(org, "passkey", "app")
    assert not await counts(org, first), LET_IN
    assert not await counts(org, second), LET_IN
    assert (await org.assess("anna", "wiki")).kind == "NO_FACTOR"
    own = await org.role("portal").get_self(phished)
    assert own.approval_needed_for == [authentication.PROOF_PASSKEY, authentication.PROOF_APP]
    assert [each.needs_approval for each in own.devices] == [False, True, True]
    assert token_id in (await org.operator.list_approvals("anna"))[0].token_ids
    await org.operator.approve_devices("anna", [token_id])
    assert await counts(org, first)
    assert await counts(org, await added_with(org, first))
    assert not await counts(org, second), LET_IN


async def test_an_operators_restore_makes_no_passkey_count_for_a_rule(org: Organization, phished: bytes) -> None:
    await org.operator.set_settings(settings_pb2.Settings(deleted_users_days=30, keep_deleted_tokens=True))
    passkey, token_id = await org.add_passkey(phished)
    await limit_wiki(org, "passkey")
    await org.operator.delete_token(token_id)
    (deleted,) = await org.operator.list_deleted_tokens()
    await org.operator.restore_token(deleted)
    assert not await counts(org, passkey), LET_IN
    await org.operator.approve_devices("anna", [token_id])
    assert await counts(org, passkey)


async def test_a_password_alone_adds_no_passkey_for_a_rule_for_passkeys(org: Organization) -> None:
    await org.add("anna", token=False)
    await org.manage(oidc=["wiki", "mail"], portal=[])
    strict = rule('applications = ["wiki"]', 'methods = ["passkey"]')
    await org.apply(strict + rule('applications = ["mail"]', 'unenrolled = "enroll"', name="Two"))
    who = SignInDescription("anna", AccessContext("mail", password_checked=True), "Mail")
    secret = (await (await org.service("oidc")).request_setup_link(who, by_email=False)).secret
    opened = await org.role("portal").open_session(link=self_service.Link(secret=secret, browser=bytes(16)))
    first, _ = await org.add_passkey(opened.session)
    assert not await counts(org, first)
    assert not await counts(org, await added_with(org, first))


async def test_an_app_counts_only_if_its_activation_did(org: Organization, phished: bytes) -> None:
    relay, weak, issued = org.role("relay"), Phone(APP_URL), Phone(APP_URL)
    await limit_wiki(org, "passkey", "app")
    await weak.activate(relay, (await org.role("portal").issue_own_activation(phished)).code)
    await issued.activate(relay, (await org.operator.issue_activation("anna")).code)

    async def approves(phone: Phone) -> bool:
        begun = await org.frontend.begin("anna", secrets.token_bytes(16), method="APP", shows_number=True, access=WIKI)
        (question,) = (await relay.get_questions(phone.visit)).questions
        await phone.approve(relay, question, begun.number)
        return (await org.frontend.await_(begun.challenge_id, timeout_s=0)).accepted

    assert not await approves(weak), LET_IN
    assert await approves(issued)
    assert (await org.operator.list_approvals("anna"))[0].token_ids == [weak.device_id]


async def test_a_store_app_counts_only_if_its_activation_did(org: Organization, phished: bytes) -> None:
    code = (await org.role("portal").issue_own_activation(phished)).code
    serial = store_app.serial_of(org.node.state.keys(ACTIVATIONS)[0][MINUTE_BYTES:])
    key = RSAPublicNumbers(65_537, 2**store_app.KEY_BITS - 1).public_key()
    await org.role("relay").enrol_phone(serial, code, key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    await limit_wiki(org, "app")
    assert (await org.assess("anna", "wiki")).kind == "NO_FACTOR", LET_IN
    await org.operator.approve_devices("anna", [serial])
    assert (await org.assess("anna", "wiki")).kind == "SECOND_FACTOR"


async def test_a_phone_number_counts_like_a_device(org: Organization, phished: bytes) -> None:
    def texted(challenge_id: str) -> str:
        return org.node.state.read(CHALLENGES, bytes.fromhex(challenge_id)).answer

    await org.open_phones()
    await limit_wiki(org, "text")
    test = (await org.role("portal").begin_phone(phished, PHONE, method="TEXT_MESSAGE")).challenge_id
    assert await org.role("portal").confirm_phone(phished, test, code=texted(test))
    assert not (await org.frontend.begin("anna", bytes(16), method="TEXT_MESSAGE", access=WIKI)).is_open, LET_IN
    code = texted((await org.frontend.begin("anna", bytes(16), method="TEXT_MESSAGE", application="vpn")).challenge_id)
    assert await org.verify("anna", "wiki", code) == "RULE_METHOD", LET_IN
    assert await org.command("user", "approve", "anna", "--yes") == 0
    assert org.node.recorded[-1].token_id == "phone-call"
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"


async def test_recovery_codes_and_what_they_add_count_like_their_session(org: Organization, phished: bytes) -> None:
    await limit_wiki(org, "passkey", "app", "recovery-code")
    code, *_ = await org.role("portal").issue_own_recovery_codes(phished)
    assert await org.verify("anna", "wiki", code) == "RULE_METHOD", LET_IN
    assert not await counts(org, (await org.add_passkey(await session_by(org, code)))[0]), LET_IN
    code, *_ = await org.operator.issue_recovery_codes("anna")
    assert await counts(org, (await org.add_passkey(await session_by(org, code)))[0])


@pytest.mark.usefixtures("phished")
async def test_an_authenticator_app_counts_like_its_session(org: Organization) -> None:
    await limit_wiki(org, "code")
    session = await session_by(org, (await org.operator.issue_recovery_codes("anna"))[0])
    added = await org.role("portal").add_device(session, self_service.DEVICE_TYPE_APP)
    otp, step = Otp(base64.b32decode(added.secret), Algorithm.SHA1, 6), org.node.now_ms // 30_000
    await org.role("portal").confirm_device(session, token_id=added.token_id, code=code_at(otp, step))
    assert await org.verify("anna", "wiki", code_at(otp, step + 1)) == "RULE_METHOD", LET_IN
    assert await org.verify("anna", "wiki") == "ACCEPTED"


async def test_a_passkey_records_whether_it_can_be_synchronized(org: Organization, phished: bytes) -> None:
    for flags in (0, FLAG.BE, FLAG.BE | FLAG.BS):
        options = (await org.role("portal").add_device(phished, self_service.DEVICE_TYPE_PASSKEY)).passkey_options
        made = Browser(ORIGIN, secrets.token_bytes(16), backup_flags=flags).create(options)
        await org.role("portal").confirm_device(phished, passkey=made)
    tokens = (await org.operator.get_user("anna")).tokens
    found = [(each.syncable if each.HasField("syncable") else None, each.synced) for each in tokens]
    assert found == [(None, False), (False, False), (True, False), (True, True)]


async def test_the_portal_knows_who_is_permitted_where_passkeys_do_not_work(org: Organization, phished: bytes) -> None:
    await org.add("bert")
    await org.operator.set_membership("bert", "Remote", member=True)
    await permit(org, {"vpn": ["local:remote"]}, radius=["vpn"], saml=["intranet"])
    assert not (await org.role("portal").get_self(phished)).uses_gateway
    await org.operator.set_membership("anna", "Remote", member=True)
    assert (await org.role("portal").get_self(phished)).uses_gateway


async def test_passkeys_do_not_work_at_a_program_either(org: Organization, phished: bytes) -> None:
    assert not (await org.role("portal").get_self(phished)).uses_gateway
    await org.manage('[applications.shop]\nkind = "program"\n')
    assert (await org.role("portal").get_self(phished)).uses_gateway
