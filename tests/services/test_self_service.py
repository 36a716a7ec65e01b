"""People in a portal: links, sessions, devices, passkeys. One node without Raft, and the real services over TLS."""

from functools import partial
from typing import Any

from pyotp import parse_uri

from cluster.state.challenges.records import CHALLENGES
from cluster.state.genesis import FIRST_SETTINGS
from factors.otp import Algorithm, Otp
from tests.services.self_service import People, enrolled, node, people, refused
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2,
    authentication_pb2,
    cluster_pb2_grpc,
    codes_pb2,
    leases_pb2,
    people_pb2,
    phones_pb2,
    phones_pb2_grpc,
    settings_pb2,
)
from watchword.v1 import self_service_pb2 as portal

__all__ = ["node", "people"]  # fixtures


async def test_from_the_mail_to_a_working_app(people: People) -> None:
    await people.add("anna", mail="anna@example.org", language="de")
    (mail,) = await people.mails()
    assert (mail.kind, len(mail.link_secret)) == (people_pb2.MAIL_KIND_ENROLMENT, 32)
    link = portal.Link(secret=mail.link_secret, browser=b"b" * 16)
    for _ in range(3):  # a scanner looks
        seen = await people.ask(people.portal.GetLink, portal.GetLinkRequest, link=link)
        assert (seen.user_id, seen.language) == ("anna", "de")

    session = await people.press(mail.link_secret, b"b" * 16)
    own = await people.own(session)
    assert (own.user_id, own.proof, list(own.devices)) == ("anna", authentication_pb2.PROOF_LINK, [])
    assert own.may.devices
    assert own.may.passkeys
    assert not own.may.recovery_codes  # nothing yet that they could stand in for
    assert await people.press(mail.link_secret, b"c" * 16) == b""  # another browser
    assert await people.press(mail.link_secret, b"b" * 16)  # closed on the way, and begun again

    otp = await people.add_app(session, "My phone")
    assert await people.press(mail.link_secret, b"b" * 16) == b""
    people.pass_time(30)
    verified = await people.ask(
        people.frontend.Verify, authentication_pb2.VerifyRequest, user_id="anna", passcode=people.code(otp)
    )
    assert (verified.decision, verified.method) == (authentication_pb2.DECISION_ACCEPT, authentication_pb2.PROOF_CODE)
    codes = await people.ask(people.portal.IssueOwnRecoveryCodes, portal.IssueOwnRecoveryCodesRequest, session=session)
    own = await people.own(session)
    assert [(each.name, each.type, each.enabled) for each in own.devices] == [
        ("My phone", portal.DEVICE_TYPE_APP, True)
    ]
    assert (own.recovery_codes, len(codes.codes)) == (10, 10)
    assert [each.changed[0] for each in await people.mails()] == ["device"]


async def test_an_enrollment_sends_one_notice_and_hides_no_other_change(people: People) -> None:
    async def notices() -> list[str]:
        return sorted(each.device_change or each.changed[0] for each in await people.mails())

    session, otp = await enrolled(people)
    assert await notices() == ["added"], "the first notice must not wait"
    await people.add_app(session, "Tablet")
    assert await notices() == []
    tablet = next(each.token_id for each in (await people.own(session)).devices if each.name == "Tablet")
    await people.ask(people.portal.RemoveDevice, portal.RemoveDeviceRequest, session=session, token_id=tablet)
    assert await notices() == ["removed"]
    people.pass_time(30)
    other = (await people.open(user_id="anna", passcode=people.code(otp))).session
    await password(people, other, "right")
    await people.add_app(other)
    await people.add_app(other)
    await people.ask(people.portal.IssueOwnRecoveryCodes, portal.IssueOwnRecoveryCodesRequest, session=other)
    assert await notices() == ["added", "added", "recovery_codes"], "a change was not reported"


async def test_each_authenticator_of_a_user_has_a_label_of_its_own(people: People) -> None:
    await people.add("anna", mail="anna@example.org")
    (mail,) = await people.mails()
    session = await people.press(mail.link_secret, b"b" * 16)
    add_own = partial(
        people.ask, people.portal.AddDevice, portal.AddDeviceRequest, session=session, type=portal.DEVICE_TYPE_APP
    )
    abandoned, repeated = await add_own(), await add_own()
    assert [parse_uri(added.uri).name for added in (abandoned, repeated)] == ["anna", "anna"]

    await people.add_app(session, "My phone")
    by_operator = await people.ask(
        people.administration.AddToken,
        administration_pb2.AddTokenRequest,
        user_id="anna",
        type=administration_pb2.TOKEN_TYPE_TOTP,
    )
    for added in (by_operator, await add_own()):
        assert parse_uri(added.uri).name == f"anna ({added.token_id[:4]})"


async def test_a_session_ends_after_fifteen_minutes_or_at_once(people: People) -> None:
    session, _ = await enrolled(people)
    second = await people.press("x" * 32, b"b" * 16)
    assert second == b""
    people.pass_time(15 * 60 - 1)
    await people.own(session)
    people.pass_time(1)
    assert await refused(people.own(session)) == "SESSION_OVER"
    assert await refused(people.own(b"s" * 32)) == "SESSION_OVER"
    assert await refused(people.own(b"short")) == "session"


async def test_a_repeated_form_gets_the_same_session(people: People) -> None:
    session, otp = await enrolled(people)
    people.pass_time(30)
    form = {"user_id": "Anna", "passcode": people.code(otp), "request_id": "form-1"}
    first = await people.open(**form)
    assert first.session == (await people.open(**form)).session != session
    assert (first.user_id, first.method, first.confirmed) == ("anna", authentication_pb2.PROOF_CODE, False)
    await people.ask(people.portal.CloseSession, portal.CloseSessionRequest, session=first.session)
    assert await refused(people.own(first.session)) == "SESSION_OVER"
    assert not (await people.open(**form)).session
    await people.own(session)
    await people.ask(people.administration.DisableUser, administration_pb2.DisableUserRequest, user_id="anna")
    assert await refused(people.own(session)) == "SESSION_OVER"


async def test_wrong_codes_lock_the_portal_and_not_the_vpn(people: People) -> None:
    _, otp = await enrolled(people)
    people.pass_time(30)
    for number in range(5):
        assert not (await people.open(user_id="anna", passcode=f"00000{number}")).session
    assert not (await people.open(user_id="anna", passcode=people.code(otp))).session
    verified = await people.ask(
        people.frontend.Verify, authentication_pb2.VerifyRequest, user_id="anna", passcode=people.code(otp)
    )
    assert verified.decision == authentication_pb2.DECISION_ACCEPT


async def test_a_bypass_changes_nothing_without_the_password(people: People) -> None:
    """Otherwise a helpdesk could enrol its own phone as somebody else's."""
    await enrolled(people)
    issued = await people.ask(
        people.helpdesk.IssueBypass, codes_pb2.IssueBypassRequest, user_id="anna", reason="ticket 17"
    )
    opened = await people.open(user_id="anna", passcode=issued.passcode)
    assert (opened.method, opened.confirmed) == (authentication_pb2.PROOF_BYPASS, False)
    session = opened.session
    assert not any(value for _, value in (await people.own(session)).may.ListFields())
    token_id = (await people.own(session)).devices[0].token_id
    app, passkey = portal.DEVICE_TYPE_APP, portal.DEVICE_TYPE_PASSKEY
    for call in (
        people.ask(people.portal.AddDevice, portal.AddDeviceRequest, session=session, type=app),
        people.ask(people.portal.AddDevice, portal.AddDeviceRequest, session=session, type=passkey),
        people.ask(people.portal.RemoveDevice, portal.RemoveDeviceRequest, session=session, token_id=token_id),
        people.ask(people.portal.IssueOwnRecoveryCodes, portal.IssueOwnRecoveryCodesRequest, session=session),
        people.ask(people.portal.SetOwnPerson, portal.SetOwnPersonRequest, session=session, language="de"),
    ):
        assert await refused(call) == "PASSWORD_NEEDED"
    await password(people, session, "right")
    assert (await people.own(session)).confirmed
    await people.add_app(session)


async def password(people: People, session: bytes, end: str) -> bool:
    """Begin a try of the directory's password; it ends "right", "wrong" or "not asked". Whether it was allowed."""
    name = f"password-{people.requests}"
    begun = await people.ask(people.portal.BeginPassword, portal.BeginPasswordRequest, request_id=name, session=session)
    if begun.allowed and end != "wrong":
        outcomes = portal.FinishPasswordRequest
        outcome = outcomes.OUTCOME_RIGHT if end == "right" else outcomes.OUTCOME_NOT_ASKED
        finish = {"begin_request_id": name, "session": session, "outcome": outcome}
        await people.ask(people.portal.FinishPassword, portal.FinishPasswordRequest, **finish)
    return bool(begun.allowed)


async def test_fewer_wrong_passwords_are_tried_than_lock_the_directorys_account(people: People) -> None:
    session, otp = await enrolled(people)
    assert [await password(people, session, "not asked") for _ in range(5)] == [True] * 5
    allowed = [await password(people, session, "wrong") for _ in range(FIRST_SETTINGS.directory_lockout_threshold)]
    assert (allowed[:2], allowed[-1], await password(people, session, "right")) == ([True, True], False, False)
    people.pass_time(3_600)
    session = (await people.open(user_id="anna", passcode=people.code(otp))).session
    assert await password(people, session, "right")
    begun = await people.ask(people.portal.BeginPassword, portal.BeginPasswordRequest, user_id="anna")
    assert not begun.allowed  # without another proof, only somebody who can be called
    begun = await people.ask(people.portal.BeginPassword, portal.BeginPasswordRequest, user_id="nobody")
    assert not begun.allowed


async def test_a_phone_that_nobody_can_call_leaves_the_link_in_the_first_mail(people: People) -> None:
    """Calls are set up once their connector was at work, and an operator has opened a country."""
    phone = {"phone": "+493012345678", "method": people_pb2.METHOD_PHONE_CALL}
    opened = phones_pb2_grpc.PhonesStub(people.server.channel("operator")).SetCountries
    caller = cluster_pb2_grpc.ClusterStub(people.server.channel("caller"))
    links = []
    for name in ("anna", "ben", "carla", "dora"):
        if name == "ben":
            await people.ask(caller.AcquireLease, leases_pb2.AcquireLeaseRequest, name="voice", ttl_ms=3_600_000)
        if name == "carla":
            germany = phones_pb2.Country(country="DE", calls=True)
            await people.ask(opened, phones_pb2.SetCountriesRequest, countries=[germany])
        method = {"method": people_pb2.METHOD_OATH_TOKEN} if name == "dora" else {}
        await people.add(name, mail=f"{name}@example.org", **phone | method)
        (mail,) = await people.mails()
        assert mail.kind == people_pb2.MAIL_KIND_NEW_USER
        links.append(bool(mail.link_secret) and bool(await people.press(mail.link_secret, b"b" * 16)))
    assert links == [True, True, False, True]  # Dora may not be called


async def test_a_new_number_counts_after_its_text_was_read(people: People, server: RunningServer) -> None:
    session, _ = await enrolled(people)
    caller = cluster_pb2_grpc.ClusterStub(server.channel("caller"))
    await people.ask(caller.AcquireLease, leases_pb2.AcquireLeaseRequest, name="texts", ttl_ms=3_600_000)
    phones = phones_pb2_grpc.PhonesStub(server.channel("operator"))
    germany = phones_pb2.Country(country="DE", calls=True, texts=True, home=True)
    await people.ask(phones.SetCountries, phones_pb2.SetCountriesRequest, countries=[germany])
    own = await people.own(session)
    assert list(own.phone_methods) == [people_pb2.METHOD_TEXT_MESSAGE]

    async def begin(number: str) -> Any:
        fields = {"session": session, "number": number, "place": portal.PHONE_PLACE_FIRST}
        return await people.ask(people.portal.BeginPhone, portal.BeginPhoneRequest, method=3, **fields)

    async def confirm(challenge_id: str, code: str) -> bool:
        fields = {"session": session, "challenge_id": challenge_id, "code": code}
        return bool((await people.ask(people.portal.ConfirmPhone, portal.ConfirmPhoneRequest, **fields)).confirmed)

    assert await refused(begin("12")) == "number"
    challenge = await begin("0151 2345 4711")
    assert (challenge.decision, challenge.where) == (authentication_pb2.DECISION_CHALLENGE, "…4711")
    text = people.node.state.read(CHALLENGES, bytes.fromhex(challenge.challenge_id))
    assert text is not None
    verify = {"user_id": "anna", "passcode": text.answer}
    answer = await people.ask(people.frontend.Verify, authentication_pb2.VerifyRequest, **verify)
    assert answer.decision == authentication_pb2.DECISION_REJECT  # the number is nobody's yet
    assert not await confirm(challenge.challenge_id, "000000" if text.answer != "000000" else "111111")
    assert (await people.own(session)).phone == ""
    assert await confirm(challenge.challenge_id, f"{text.answer[:3]} {text.answer[3:]}")
    assert not await confirm(challenge.challenge_id, text.answer)
    own = await people.own(session)
    assert (own.phone, list(own.methods)) == (
        "…4711",
        [people_pb2.METHOD_OATH_TOKEN, people_pb2.METHOD_TEXT_MESSAGE],
    )
    assert [each.changed[0] for each in await people.mails()] == ["device"], "one enrollment sends one notice"
    set_own = {"session": session, "method": people_pb2.METHOD_TEXT_MESSAGE, "language": "fr"}
    await people.ask(people.portal.SetOwnPerson, portal.SetOwnPersonRequest, **set_own)
    own = await people.own(session)
    assert (own.method, own.language) == (people_pb2.METHOD_TEXT_MESSAGE, "fr")


async def test_the_pin_is_set_once_and_changed_by_who_knows_it(people: People) -> None:
    required = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=required)
    session, otp = await enrolled(people)
    own = await people.own(session)
    assert (own.needs_pin, own.has_pin, own.may.pin) == (True, False, True)

    async def set_pin(old: str, new: str) -> str:
        fields = {"session": session, "old_pin": old, "new_pin": new}
        answer = await people.ask(people.portal.SetOwnPin, portal.SetOwnPinRequest, **fields)
        return str(portal.SetOwnPinResponse.Outcome.Name(answer.outcome).removeprefix("OUTCOME_"))

    assert [await set_pin("", new) for new in ("12", "1113", "1234", "2468")] == [
        "NO_PIN",
        "REPEATED",
        "SEQUENTIAL",
        "SET",
    ]
    assert [await set_pin(old, "8642") for old in ("", "1357", "2468")] == ["WRONG", "WRONG", "SET"]
    assert await set_pin("8642", "2468") == "RECENT"
    people.pass_time(30)
    opened = await people.open(user_id="anna", passcode=f"8642{people.code(otp)}")
    assert (opened.method, opened.confirmed) == (authentication_pb2.PROOF_CODE, True)


async def test_it_was_not_me(people: People) -> None:
    session, otp = await enrolled(people)
    people.pass_time(30)
    other = (await people.open(user_id="anna", passcode=people.code(otp), client={"application": "portal"})).session
    signed_in = (await people.own(session)).sign_ins[0]
    assert (signed_in.accepted, signed_in.client.application) == (True, "portal")
    report = {"session": session, "at_ms": signed_in.at_ms}
    await people.ask(people.portal.ReportSignIn, portal.ReportSignInRequest, **report)
    assert (await people.own(session)).sign_ins[0].reported
    assert await refused(people.own(other)) == "SESSION_OVER"
    device = (await people.own(session)).devices[0].token_id
    removed = people.ask(people.portal.RemoveDevice, portal.RemoveDeviceRequest, session=session, token_id=device)
    assert await refused(removed) == "LAST_WAY"


async def test_the_helpdesk_sends_a_link_after_a_phone_was_lost(people: People) -> None:
    session, _ = await enrolled(people)
    await people.mails()

    async def send() -> None:
        await people.ask(people.helpdesk.SendEnrolment, codes_pb2.SendEnrolmentRequest, user_id="anna")

    assert await refused(send()) == "HAS_FACTOR"
    device = (await people.own(session)).devices[0].token_id
    await people.ask(people.helpdesk.DeleteToken, administration_pb2.DeleteTokenRequest, token_id=device)
    await send()
    (mail,) = await people.mails()
    assert await people.press(mail.link_secret, b"n" * 16)
    off = settings_pb2.Settings(self_enrolment=False)
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=off)
    assert await refused(send()) == "NOT_BY_ONESELF"
    assert await people.press(mail.link_secret, b"n" * 16) == b""


async def without_pin(people: People) -> tuple[Otp, portal.Link]:
    """Anna has an app when PINs become required, and the helpdesk sends her a link."""
    _, otp = await enrolled(people)
    required = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=required)
    people.pass_time(30)
    assert not (await people.open(user_id="anna", passcode=people.code(otp))).session
    await people.mails()
    await people.ask(people.helpdesk.SendEnrolment, codes_pb2.SendEnrolmentRequest, user_id="anna")
    (mail,) = await people.mails()
    assert mail.kind == people_pb2.MAIL_KIND_CHOOSE_PIN
    return otp, portal.Link(secret=mail.link_secret, browser=b"b" * 16)


async def test_a_link_for_a_pin_needs_a_code_and_sets_a_pin_and_nothing_else(people: People) -> None:
    otp, link = await without_pin(people)
    seen = await people.ask(people.portal.GetLink, portal.GetLinkRequest, link=link)
    assert (seen.user_id, seen.for_pin, list(seen.methods)) == ("anna", True, [people_pb2.METHOD_OATH_TOKEN])
    bypass = codes_pb2.IssueBypassRequest(user_id="anna", reason="1", request_id="bypass")
    code = (await people.helpdesk.IssueBypass(bypass)).passcode
    refused_proofs = ({"link": link}, {"pin_link": link, "passcode": "000000"}, {"pin_link": link, "passcode": code})
    for proof in refused_proofs:
        assert not (await people.open(**proof)).session, "the mailbox was enough"

    session = (await people.open(pin_link=link, passcode=people.code(otp))).session
    other = portal.Link(secret=link.secret, browser=b"c" * 16)
    assert not (await people.ask(people.portal.GetLink, portal.GetLinkRequest, link=other)).user_id
    (device,) = (await people.own(session)).devices
    may = (await people.own(session)).may
    assert may == portal.Permissions(pin=True), "the session may do more"
    for call, message, fields in (
        (people.portal.AddDevice, portal.AddDeviceRequest, {"type": portal.DEVICE_TYPE_APP}),
        (people.portal.AddDevice, portal.AddDeviceRequest, {"type": portal.DEVICE_TYPE_PASSKEY}),
        (people.portal.RemoveDevice, portal.RemoveDeviceRequest, {"token_id": device.token_id}),
        (people.portal.IssueOwnRecoveryCodes, portal.IssueOwnRecoveryCodesRequest, {}),
        (people.portal.IssueOwnActivation, portal.IssueOwnActivationRequest, {}),
        (people.portal.SetOwnPerson, portal.SetOwnPersonRequest, {"language": "fr"}),
        (people.portal.ReportSignIn, portal.ReportSignInRequest, {"at_ms": 1}),
    ):
        assert await refused(people.ask(call, message, session=session, **fields)) == "SESSION_OVER"

    chosen = {"session": session, "new_pin": "2468", "request_id": "chosen"}
    for _ in range(2):  # the button was pressed twice
        answer = await people.ask(people.portal.SetOwnPin, portal.SetOwnPinRequest, **chosen)
        assert answer.outcome == portal.SetOwnPinResponse.OUTCOME_SET
    assert not (await people.ask(people.portal.GetLink, portal.GetLinkRequest, link=link)).user_id
    people.pass_time(30)
    assert not (await people.open(pin_link=link, passcode=people.code(otp))).session
    assert (await people.open(user_id="anna", passcode=f"2468{people.code(otp)}")).session


async def test_who_has_only_a_phone_gets_a_text_by_a_link_for_a_pin(people: People, server: RunningServer) -> None:
    """The text is good for nothing else, although the person never typed a PIN for it. A call asks for a number."""
    caller = cluster_pb2_grpc.ClusterStub(server.channel("caller"))
    for name in ("texts", "voice"):
        await people.ask(caller.AcquireLease, leases_pb2.AcquireLeaseRequest, name=name, ttl_ms=3_600_000)
    phones = phones_pb2_grpc.PhonesStub(server.channel("operator"))
    germany = phones_pb2.Country(country="DE", calls=True, texts=True, home=True)
    await people.ask(phones.SetCountries, phones_pb2.SetCountriesRequest, countries=[germany])
    by_text = {"phone": "+4915123454711", "method": people_pb2.METHOD_TEXT_MESSAGE}
    by_call = people_pb2.Methods(methods=[people_pb2.METHOD_PHONE_CALL])
    await people.add("anna", mail="anna@example.org", allowed=by_call, **by_text)
    await people.mails()
    with_pin = people_pb2.PersonChange(user_id="anna", person=people_pb2.Person(pin_mode=True))
    await people.ask(people.people.PutPeople, people_pb2.PutPeopleRequest, changes=[with_pin])
    await people.ask(people.helpdesk.SendEnrolment, codes_pb2.SendEnrolmentRequest, user_id="anna")
    link = portal.Link(secret=(await people.mails())[-1].link_secret, browser=b"b" * 16)
    assert not (await people.open(link=link)).session

    called, begun = [
        await people.ask(people.portal.BeginByLink, portal.BeginByLinkRequest, link=link, method=method)
        for method in (people_pb2.METHOD_PHONE_CALL, people_pb2.METHOD_TEXT_MESSAGE)
    ]
    assert called.number, "somebody with the mailbox could have the person press #"
    text = people.node.state.read(CHALLENGES, bytes.fromhex(begun.challenge_id))
    assert text is not None
    verify = {"user_id": "anna", "passcode": text.answer}
    answer = await people.ask(people.frontend.Verify, authentication_pb2.VerifyRequest, **verify)
    assert answer.decision == authentication_pb2.DECISION_REJECT
    assert not (await people.open(challenge_id=begun.challenge_id)).session
    opened = await people.open(pin_link=link, passcode=text.answer)
    assert (opened.method, opened.confirmed) == (authentication_pb2.PROOF_TEXT_MESSAGE, False)


async def test_emails_know_reminders_the_links_expiry_and_the_device(people: People, node: DirectNode) -> None:
    await people.add("anna", mail="anna@example.org")
    (first,) = await people.mails()
    assert (first.reminder, first.link_expires_ms) == (False, node.now_ms + settings_with().self_link_ms)
    people.pass_time(8 * 24 * 3600)  # the first link has expired, and so has the lease
    people.epoch = 0
    await people.ask(people.administration.SendEnrolment, codes_pb2.SendEnrolmentRequest, user_id="anna")
    (second,) = await people.mails()
    assert (second.reminder, second.was_enrolled) == (True, False)
    await people.add_app(await people.press(second.link_secret, bytes(32)), "Pixel")
    (notice,) = await people.mails()
    assert (notice.device_change, notice.device_kind, notice.device_name) == ("added", "authenticator", "Pixel")


async def test_verifying_a_caller_reveals_neither_who_exists_nor_who_is_calling(people: People) -> None:
    async def prove(user_id: str, passcode: str, **account: str) -> portal.ProveCallerResponse:
        return await people.ask(
            people.portal.ProveCaller, portal.ProveCallerRequest, user_id=user_id, passcode=passcode, **account
        )

    desk, otp = phones_pb2_grpc.PhonesStub(people.server.channel("helpdesk")), Otp(bytes(range(20)), Algorithm.SHA1, 6)
    for name in ("anna", "ben"):
        await people.add(name)
    token = {"user_id": "anna", "type": administration_pb2.TOKEN_TYPE_TOTP, "secret": bytes(range(20))}
    await people.ask(people.administration.AddToken, administration_pb2.AddTokenRequest, **token)
    await people.ask(desk.BeginCallerCheck, phones_pb2.BeginCallerCheckRequest, user_id="anna")
    assert [await prove(name, "000000") for name in ("anna", "ben", "nobody")] == [portal.ProveCallerResponse()] * 3
    spelled = " ".join((await prove("a.miller", people.code(otp), account_name="anna")).word.lower())
    checked = await people.ask(
        desk.FinishCallerCheck, phones_pb2.FinishCallerCheckRequest, user_id="anna", word=spelled
    )
    assert checked.verified
