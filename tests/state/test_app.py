"""The authenticator app in the replicated state: activation, approvals, and everything that is refused."""

from typing import Final

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.app.commands import Activate, OpenVisit
from cluster.state.app.records import ACTIVATIONS, ACTIVATIONS_OF_A_USER_MAX, APP_DEVICES, Answer, Answered, is_listed
from cluster.state.challenges.commands import ReportJob
from cluster.state.challenges.reads import get_challenge, paused_until_ms, standing_of
from cluster.state.challenges.records import Expected
from cluster.state.clients.commands import AcquireLease
from cluster.state.core.results import Code, Decision, Reason, Result
from cluster.state.invariants import find_violations
from cluster.state.sessions.commands import OpenByCall
from cluster.state.sessions.records import OWN_ACCESS, SESSIONS
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import Exempt
from cluster.state.sign_in.reads import list_attempts
from cluster.state.tokens.commands import DeleteToken, DisableToken, EnableToken
from cluster.state.users.commands import DeleteUser, DisableUser, PutUser, UnlockUser
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.state.app_phones import CALLER, OTHER, PORTAL, PUSH, RELAY, App
from tests.support.state.fixtures import FRONTEND, OPERATOR, reloaded
from tests.support.state.restored import restore


def decision(app: App, question: str) -> Decision:
    challenge = get_challenge(app.state, bytes.fromhex(question), FRONTEND)
    return Decision.REJECT if challenge is None else standing_of(app.state, challenge, app.now_ms).decision


def kinds(result: Result) -> list[str]:
    return [event.kind for event in result.events]


# Activation


def test_a_code_makes_one_device() -> None:
    app = App()
    _, code = app.issue()
    first = app.activate(code, b"one", "first")
    assert first.reason is Reason.ACCEPTED
    assert app.activate(code, b"one", "first").token_id == first.token_id, "a repeated request has the same answer"
    again = app.activate(code, b"two", "second")
    assert (again.reason, again.token_id, kinds(again)) == (Reason.REPLAYED, "", ["app_refused"])
    assert app.state.count(APP_DEVICES) == 1


def test_a_code_works_for_ten_minutes() -> None:
    app = App()
    _, code = app.issue()
    app.pass_time(599)
    assert app.activate(code).token_id
    _, code = app.issue()
    app.pass_time(600)
    assert app.activate(code).reason is Reason.EXPIRED
    app.pass_time(120)
    app.raw()
    assert (app.state.count(ACTIVATIONS), app.state.count(OWN_ACCESS)) == (0, 0)


def test_a_user_has_five_open_codes_at_most() -> None:
    app = App()
    codes = [app.issue()[1] for _ in range(ACTIVATIONS_OF_A_USER_MAX + 1)]
    assert app.activate(codes[0]).reason is Reason.EXPIRED
    assert all(app.activate(code).token_id for code in codes[1:])


def test_who_may_not_sign_in_activates_nothing() -> None:
    app = App()
    _, code = app.issue()
    app.run(DisableUser("anna"))
    assert app.activate(code).reason is Reason.EXPIRED
    assert app.issue()[0].field == "user_state"


def test_without_an_address_there_is_no_app() -> None:
    app = App()
    device = app.device()
    assert app.run(SetSettings((("app_address", ""),))).code is Code.OK
    assert app.issue()[0].field == "no_app_address"
    assert app.begin().reason is Reason.NO_PHONE
    assert device


@pytest.mark.parametrize("address", ["https://example.org", "https://app.example.net", "https://xexample.org"])
def test_the_apps_address_is_apart_from_other_pages(address: str) -> None:
    assert App().run(SetSettings((("app_address", address),))).field == "app_address"


# Approvals


def test_an_approval_costs_two_commands() -> None:
    app = App()
    device, index = app.device(), app.state.position.index
    question = app.begin().token_id
    assert decision(app, question) is Decision.PENDING
    assert app.answer(device, question) is Answered.APPROVED
    assert decision(app, question) is Decision.ACCEPT
    assert app.state.position.index == index + 2
    (latest, *_) = list_attempts(app.state, "anna")
    assert (latest.token_id, latest.reason, latest.application) == (device, Reason.ACCEPTED, "vpn")
    assert list(find_violations(reloaded(app.state))) == []


def test_the_same_answer_has_the_same_result() -> None:
    app = App()
    device = app.device()
    for answer, number, expected in (
        (Answer.APPROVE, None, Answered.APPROVED),
        (Answer.APPROVE, "00", Answered.WRONG_NUMBER),
        (Answer.DECLINE, "", Answered.DECLINED),
        (Answer.NOT_ME, "", Answered.BLOCKED),
    ):
        question = app.begin(session=app.draw(16)).token_id
        assert [app.answer(device, question, answer, number=number) for _ in range(3)] == [expected] * 3
        assert decision(app, question) is (Decision.ACCEPT if expected is Answered.APPROVED else Decision.REJECT)
        app.pass_time(3600)


def test_a_wrong_number_ends_the_sign_in() -> None:
    app = App()
    device, question = app.device(), app.begin().token_id
    assert app.answer(device, question, number="00") is Answered.WRONG_NUMBER
    assert app.answer(device, question) is Answered.OVER, "the right one comes too late"
    assert decision(app, question) is Decision.REJECT
    assert list_attempts(app.state, "anna")[0].reason is Reason.WRONG


def test_an_answer_after_the_end_is_refused_with_an_event() -> None:
    app = App()
    device, question = app.device(), app.begin().token_id
    app.pass_time(60)
    late = app.answer_result(device, question)
    assert (int(late.token_id), kinds(late)) == (Answered.OVER, ["app_refused"])
    assert decision(app, question) is Decision.REJECT


def test_only_the_passkey_of_the_visits_device_approves() -> None:
    app = App()
    device, other, question = app.device(), app.device(), app.begin().token_id
    for wrong in ({"signed_by": other}, {"right": False}):
        refused = app.answer_result(device, question, **wrong)  # type: ignore[arg-type]
        assert (int(refused.token_id), kinds(refused)) == (Answered.NOT_SIGNED, ["app_refused"])
    assert app.answer(other, question) is Answered.APPROVED, "any device of the person may answer"
    assert app.answer(device, question) is Answered.OVER


def test_a_copy_of_a_passkey_that_counts_its_signatures_is_refused() -> None:
    app = App()
    device = app.device()
    app.signatures = 7
    assert app.answer(device, app.begin().token_id) is Answered.APPROVED
    question = app.begin(session=OTHER).token_id
    copied = app.answer_result(device, question)
    assert (int(copied.token_id), kinds(copied)) == (Answered.NOT_SIGNED, ["app_refused"])
    assert app.open_visit(device).reason is Reason.REPLAYED
    app.signatures = 8
    assert app.answer(device, question) is Answered.APPROVED
    assert app.open_visit(device).reason is Reason.REPLAYED


def test_a_device_answers_for_its_own_user_only() -> None:
    app = App()
    app.device()
    stranger, question = app.device("ben"), app.begin("anna").token_id
    for answer in Answer:
        assert app.answer(stranger, question, answer) is Answered.OVER
    assert decision(app, question) is Decision.PENDING


def test_who_declined_may_say_that_it_was_somebody_else() -> None:
    app = App()
    device, other, question = app.device(), app.device(), app.begin().token_id
    assert app.answer(device, question, Answer.DECLINE) is Answered.DECLINED
    assert app.answer(other, question, Answer.NOT_ME) is Answered.OVER
    told = app.answer_result(device, question, Answer.NOT_ME)
    assert (int(told.token_id), kinds(told)) == (Answered.BLOCKED, ["user_blocked", "challenge_ended"])
    assert app.begin(session=OTHER).reason is Reason.BLOCKED
    assert app.verify("anna", "123456").reason is Reason.BLOCKED


def test_approval_looks_at_the_user_again() -> None:
    app = App()
    device, question = app.device(), app.begin().token_id
    app.run(DisableUser("anna"))
    assert app.answer(device, question) is Answered.OVER
    assert decision(app, question) is Decision.REJECT


def test_the_later_screen_takes_the_place_of_the_earlier_one() -> None:
    """The number tells for which screen the person approves."""
    app = App()
    device, first = app.device(), app.begin().token_id
    second = app.begin(session=OTHER).token_id
    assert second != first
    assert app.answer(device, first) is Answered.OVER
    assert app.answer(device, second) is Answered.APPROVED


def test_without_numbers_two_screens_end_both_sign_ins() -> None:
    app = App(app_number=0)
    device, first = app.device(), app.begin(shows_number=False).token_id
    assert app.begin(session=OTHER, shows_number=False).reason is Reason.CONTESTED
    assert app.answer(device, first) is Answered.OVER
    assert app.begin(session=OTHER, shows_number=False).reason is Reason.NUMBER_NEEDED


def test_a_front_end_that_can_show_a_number_always_asks_for_it() -> None:
    app = App(app_number=0)
    app.device()
    question = get_challenge(app.state, bytes.fromhex(app.begin().token_id), FRONTEND)
    assert question is not None
    assert question.expected is Expected.NUMBER


def test_a_front_end_that_shows_no_number_is_refused() -> None:
    app = App()
    app.device()
    assert app.begin(shows_number=False).reason is Reason.NUMBER_NEEDED


def test_a_connector_cannot_answer() -> None:
    app = App()
    app.device()
    epoch = int(app.run(AcquireLease("push", 10_000), client=CALLER).token_id)
    question = app.begin().token_id
    for outcome in (Outcome.APPROVED, Outcome.DENIED, Outcome.FRAUD, Outcome.NO_LINE):
        command = ReportJob("push", epoch, bytes.fromhex(question), 1, outcome)
        assert app.run(command, client=CALLER).field == "outcome"
    assert decision(app, question) is Decision.PENDING


# The pause


@pytest.mark.parametrize("how", ["decline", "wrong number", "ignore", "cancel", "begin anew"])
def test_three_unanswered_questions_in_an_hour_pause_them(how: str) -> None:
    app = App()
    device = app.device()
    app.add_totp("anna")
    for _ in range(3):
        question = app.begin(session=app.draw(16)).token_id
        assert question
        if how == "decline":
            app.answer(device, question, Answer.DECLINE)
        elif how == "wrong number":
            app.answer(device, question, number="00")
        elif how == "ignore":
            app.pass_time(15 * 60)
        elif how == "cancel":
            app.cancel(question)
    assert app.begin(session=OTHER).reason is Reason.PAUSED
    assert paused_until_ms(app.state, "anna", app.now_ms) > app.now_ms
    assert app.verify("anna", app.totp()).reason is Reason.ACCEPTED, "codes work on"
    app.pass_time(3600)
    assert app.begin(session=OTHER).token_id


def test_approved_questions_and_those_for_which_a_code_was_typed_do_not_count() -> None:
    app = App()
    device = app.device()
    app.add_totp("anna")
    for _ in range(5):
        assert app.answer(device, app.begin(session=app.draw(16)).token_id) is Answered.APPROVED
        assert app.begin(session=app.draw(16)).token_id
        assert app.verify("anna", app.totp()).reason is Reason.ACCEPTED
        app.pass_time(60)
    assert paused_until_ms(app.state, "anna", app.now_ms) == 0


def test_unlocking_ends_the_pause() -> None:
    app = App()
    device = app.device()
    for _ in range(3):
        app.answer(device, app.begin(session=app.draw(16)).token_id, Answer.DECLINE)
    assert app.begin(session=OTHER).reason is Reason.PAUSED
    app.run(UnlockUser("anna"))
    assert app.begin(session=OTHER).token_id


# Visits and push messages


def test_a_device_has_one_visit() -> None:
    app = App()
    device = app.device()
    earlier = app.visits[device]
    assert app.open_visit(device).reason is Reason.ACCEPTED
    question, latest = app.begin().token_id, app.visits[device]
    app.visits[device] = earlier
    assert app.answer_result(device, question, Answer.DECLINE).field == "visit_over"
    app.visits[device] = latest
    assert app.answer(device, question, Answer.DECLINE) is Answered.DECLINED


def test_a_passkeys_answer_opens_one_visit() -> None:
    app = App()
    device = app.device()
    challenge = (app.now_ms // 60_000 + 5).to_bytes(4, "big") + b"c" * 28
    assert app.open_visit(device, challenge=challenge).token_id
    replayed = app.open_visit(device, challenge=challenge)
    assert (replayed.reason, kinds(replayed)) == (Reason.REPLAYED, ["app_refused"])
    assert app.open_visit(device, right=False).reason is Reason.WRONG
    app.pass_time(600)
    assert app.open_visit(device, challenge=challenge[:4] + b"d" * 28).reason is Reason.TOO_OLD


def test_a_device_that_is_disabled_or_deleted_does_nothing() -> None:
    app = App()
    device = app.device()
    other = app.device()
    question = app.begin().token_id
    app.run(DisableToken(device))
    assert app.answer_result(device, question).field == "visit_over"
    app.run(EnableToken(device))
    assert app.set_push(device).code is Code.OK
    app.run(DeleteToken(device))
    assert app.set_push(device).field == "visit_over"
    assert app.open_visit(device).reason is Reason.NO_TOKEN
    app.run(DeleteToken(other))
    assert app.begin(session=OTHER).reason is Reason.NO_PHONE


def test_a_push_address_is_https_at_a_listed_service() -> None:
    app = App()
    device = app.device()
    assert app.set_push(device, "https://evil.example.net/").field == "address"
    assert app.set_push(device, PUSH + "abc").code is Code.OK
    assert app.set_push(device, "").code is Code.OK


@pytest.mark.parametrize(
    "address",
    [
        "http://push.example.org/a",
        "https://push.example.org",
        "https://push.example.org:8443/a",
        "https://push.example.org@example.net/a",
        "https://example.net/https://push.example.org/",
        "https://xpush.example.org/a",
        "https://push.example.org/ä",
        "https://push.example.org/a b",
        "https://push.example.org/" + "a" * 1_000,
    ],
)
def test_other_push_addresses_are_refused(address: str) -> None:
    assert not is_listed(address, "push.example.org push.example.com")
    assert is_listed("https://eu.push.example.com/a?b=c", "push.example.org push.example.com")
    assert is_listed("https://localhost:8443/a", "localhost:8443")


def test_a_connector_reports_addresses_that_are_gone() -> None:
    app = App()
    device, other = app.device(), app.device()
    app.set_push(device, PUSH + "1")
    app.set_push(other, PUSH + "2")
    question = app.begin().token_id
    epoch = int(app.run(AcquireLease("push", 10_000), client=CALLER).token_id)
    assert app.forget_push(question, epoch + 1, PUSH + "1").field == "lease_lost"
    assert app.forget_push(question, epoch, PUSH + "1", PUSH + "3").code is Code.OK
    kept = [app.state.read(APP_DEVICES, each.encode()) for each in (device, other)]
    assert [each.push_address for each in kept if each] == ["", PUSH + "2"]


# What belongs to others


def test_an_approval_opens_one_session_and_is_remembered_at_its_gateway() -> None:
    app = App()
    device = app.device()
    question = app.begin().token_id
    app.answer(device, question)
    remembered = Exempt("anna", remembered_ms=60_000, application="vpn", address="192.0.2.7")
    assert app.run(remembered, client=FRONTEND).token_id == "remembered-call"
    assert app.run(OpenByCall(bytes.fromhex(question)), client=PORTAL).reason is Reason.EXPIRED, "another client's"
    assert app.state.count(SESSIONS) == 0


def test_who_has_the_app_and_no_codes_is_asked_there() -> None:
    app = App()
    app.device()
    assert app.begin(method=Method.UNSPECIFIED).token_id
    app.add_totp("anna")
    assert app.begin(session=OTHER, method=Method.UNSPECIFIED).reason is Reason.METHOD_NOT_ALLOWED


def test_a_pin_that_is_required_comes_first() -> None:
    app = App()
    app.device()
    app.run(PutUser("anna", values=(("pin_mode", "1"),)))
    assert app.begin().reason is Reason.NO_PIN


@pytest.mark.parametrize("client", [OPERATOR, FRONTEND, PORTAL, CALLER])
def test_only_a_relay_passes_answers_on(client: str) -> None:
    app = App()
    for command in (Activate(bytes(28), b"c", "d"), OpenVisit("t", bytes(32))):
        assert app.run(command, client=client).code is Code.PERMISSION_DENIED
        assert app.run(command, client=RELAY).code is not Code.PERMISSION_DENIED
    assert app.issue(client=RELAY)[0].code is Code.PERMISSION_DENIED


STEPS: Final = (
    "issue", "activate", "visit", "begin", "elsewhere", "approve", "mistype", "decline", "not me", "cancel", "push",
    "remove", "delete", "unlock", "wait", "later",
)  # fmt: skip


@settings(max_examples=60, deadline=None)
@given(st.lists(st.tuples(st.sampled_from(STEPS), st.sampled_from(("anna", "ben"))), max_size=30))
def test_the_invariants_hold_whatever_users_do(steps: list[tuple[str, str]]) -> None:
    app = App()
    codes, devices, questions = {"anna": b"", "ben": b""}, {"anna": "", "ben": ""}, {"anna": "", "ben": ""}
    for step, who in steps:
        device, question = devices[who], questions[who]
        match step:
            case "issue":
                codes[who] = app.issue(who)[1]
            case "activate":
                devices[who] = app.activate(codes[who]).token_id or device
            case "visit":
                app.open_visit(device)
            case "begin" | "elsewhere":
                session = app.draw(16) if step == "elsewhere" else who.encode().ljust(16)
                questions[who] = app.begin(who, session).token_id or question
            case "approve":
                app.answer_result(device, question)
            case "mistype":
                app.answer_result(device, question, number="00")
            case "decline":
                app.answer_result(device, question, Answer.DECLINE)
            case "not me":
                app.answer_result(device, question, Answer.NOT_ME)
            case "cancel":
                app.cancel(question)
            case "push":
                if device:
                    app.set_push(device)
            case "remove":
                app.run(DeleteToken(device))
            case "delete":
                app.run(DeleteUser(who))
                app.add_user(who)
            case "unlock":
                app.run(UnlockUser(who))
            case "wait":
                app.pass_time(45)
            case "later":
                app.pass_time(1_000)
    assert list(find_violations(app.state)) == []
    assert reloaded(app.state).running_digest == app.state.running_digest
    assert list(find_violations(restore(app.state, app.now_ms).driver.state)) == []


def test_a_restore_keeps_devices_and_drops_codes_and_questions() -> None:
    app = App()
    device, question = app.device(), app.begin().token_id
    app.issue()
    after = restore(app.state, app.now_ms).driver
    assert [after.state.count(table) for table in (APP_DEVICES, ACTIVATIONS)] == [1, 0]
    assert list(find_violations(after.state)) == []
    restored = App()
    restored.state, restored.visits, restored.now_ms, restored.requests = after.state, app.visits, after.now_ms, 10**6
    restored.drawn = 10**6
    assert restored.answer(device, question) is Answered.OVER
    assert restored.answer(device, restored.begin().token_id) is Answered.APPROVED
