"""Challenges in the replicated state: calls, texts, sessions, leases, PINs."""

import pytest

from cluster.state import invariants
from cluster.state.challenges.commands import ReturnLease
from cluster.state.challenges.reads import get_challenge, standing_of
from cluster.state.challenges.records import CHALLENGES
from cluster.state.clients.commands import AcquireLease, ReleaseLease
from cluster.state.core.results import Code, Decision, Next, Reason, Result
from cluster.state.mail.records import MAILS
from cluster.state.sign_in.reads import list_attempts
from cluster.state.users.blocks import is_blocked
from cluster.state.users.commands import BlockUser, DeleteUser, DisableUser, PutUser, SetGroupMethods, UnblockUser
from cluster.state.users.reads import get_details
from cluster.state.users.records import PHONE_DELAY_MS, Method
from factors.challenge import Outcome, State
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state, reloaded
from tests.support.state.phones import BACKUP, CALLER, CONNECTOR, ONE, OTHER, PHONE, ROLES, Network, ready, settings
from tests.support.state.restored import restore
from tests.support.state.user_details import Desk


def decision(network: Network, challenge_id: str, client: str = FRONTEND) -> tuple[Decision, Reason]:
    state = network.driver.state
    challenge = get_challenge(state, bytes.fromhex(challenge_id), client)
    return (
        (Decision.REJECT, Reason.EXPIRED) if challenge is None else standing_of(state, challenge, network.driver.now_ms)
    )


def test_a_call_with_hash_signs_in_and_costs_two_commands() -> None:
    network = ready()
    index = network.driver.state.position.index
    begun = network.begin("anna")
    assert (begun.reason, decision(network, begun.token_id)) == (Reason.NONE, (Decision.PENDING, Reason.NONE))
    assert network.report(begun.token_id, Outcome.PRESSED) is Next.VERIFIED
    assert decision(network, begun.token_id) == (Decision.ACCEPT, Reason.ACCEPTED)
    assert network.driver.state.position.index == index + 2
    (latest, *_) = list_attempts(network.driver.state, "anna")
    assert (latest.token_id, latest.client, latest.application) == ("phone-call", FRONTEND, "vpn")
    assert decision(network, begun.token_id, OPERATOR) == (Decision.REJECT, Reason.EXPIRED), "told to its client only"
    network.pass_time(61)
    assert decision(network, begun.token_id) == (Decision.REJECT, Reason.EXPIRED), "an acceptance is told for a minute"
    assert list(invariants.find_violations(reloaded(network.driver.state))) == []


def test_a_busy_phone_is_followed_by_the_backup_phone() -> None:
    network = ready()
    call = network.begin("anna").token_id
    assert network.report(call, Outcome.BUSY) is Next.ELSEWHERE
    challenge = network.challenge(call)
    assert (challenge.state, challenge.attempt, challenge.phone.number) == (State.CALLING_BACKUP, 2, BACKUP)
    assert network.report(call, Outcome.PRESSED, attempt=1) is Next.OVER, "a late report about the first phone"
    assert network.report(call, Outcome.PRESSED) is Next.VERIFIED
    assert list_attempts(network.driver.state, "anna")[0].note == "busy (486), then backup phone: pressed"


def test_who_hangs_up_has_said_no() -> None:
    network = ready()
    call = network.begin("anna").token_id
    assert network.report(call, Outcome.HUNG_UP) is Next.REFUSED
    assert decision(network, call) == (Decision.REJECT, Reason.DENIED)
    assert network.begin("anna").token_id == call, "a gateway that asks again at once makes no phone ring"
    network.pass_time(11)
    assert network.begin("anna").token_id != call


def test_a_repeated_request_and_the_same_session_ring_no_phone_again() -> None:
    network = ready()
    first = network.begin("anna", request_id="once")
    assert network.begin("anna", request_id="once").token_id == first.token_id
    assert network.begin("anna").token_id == first.token_id
    assert network.report(first.token_id, Outcome.PRESSED) is Next.VERIFIED
    assert network.begin("anna").token_id == first.token_id, "the gateway's next server gets the same acceptance"
    assert network.driver.state.count(CHALLENGES) == 1


def test_another_session_at_the_same_moment_ends_both() -> None:
    """One of the two people at the screens is not the one with the phone."""
    network = ready()
    first = network.begin("anna", ONE).token_id
    assert network.begin("anna", OTHER).reason is Reason.CONTESTED
    assert network.report(first, Outcome.PRESSED) is Next.OVER
    assert decision(network, first) == (Decision.REJECT, Reason.CONTESTED)
    assert network.begin("anna", OTHER).reason is Reason.NUMBER_NEEDED, "from now on a call proves the screen"
    shown = network.begin("anna", OTHER, shows_number=True)
    assert len(network.challenge(shown.token_id).answer) == 2
    assert network.report(shown.token_id, Outcome.PRESSED, right=False) is Next.AGAIN
    assert network.report(shown.token_id, Outcome.PRESSED) is Next.VERIFIED
    network.pass_time(3600)
    assert network.begin("anna", b"3" * 16).token_id


def test_a_connector_that_lost_its_lease_accepts_nobody() -> None:
    network = ready()
    call = network.begin("anna").token_id
    old = network.epochs["voice"]
    network.driver.pass_time(10)
    assert decision(network, call) == (Decision.REJECT, Reason.CONNECTOR_LOST)
    network.connect(Method.PHONE_CALL)
    assert isinstance(network.report(call, Outcome.PRESSED, epoch=old), Result)
    assert network.report(call, Outcome.PRESSED) is Next.OVER, "nor does the next one accept the old call"
    assert network.begin("anna").token_id == call, "the same session is told so, and its phone does not ring again"
    assert network.begin("anna", OTHER).token_id != call


def test_a_node_returns_the_lease_of_a_broken_stream_unless_it_was_renewed() -> None:
    network = ready()
    call = network.begin("anna").token_id
    until_ms, epoch = network.driver.now_ms + 10_000, network.epochs["voice"]
    node = f"watchword://{CLUSTER_ID}/node/{'0a' * 16}"
    for wrong in (ReturnLease("voice", epoch, until_ms - 1), ReturnLease("voice", epoch + 1, until_ms)):
        assert network.driver.run(wrong, client=node).events == ()
    assert decision(network, call) == (Decision.PENDING, Reason.NONE)
    assert network.driver.run(ReturnLease("voice", epoch, until_ms), client=node).events
    assert decision(network, call) == (Decision.REJECT, Reason.CONNECTOR_LOST)


def test_nobody_but_callers_gets_their_leases_and_reports() -> None:
    network = ready()
    call = network.begin("anna").token_id
    released = network.driver.run(ReleaseLease("voice", network.epochs["voice"]), client=CALLER)
    assert released.code is Code.OK
    assert network.driver.run(AcquireLease("voice", 10_000), client=CONNECTOR).field == "lease_role"
    assert network.driver.run(AcquireLease("mail", 10_000), client=CALLER).field == "lease_role"
    denied = network.report(call, Outcome.PRESSED, client=CONNECTOR)
    assert isinstance(denied, Result)
    assert denied.code is Code.PERMISSION_DENIED


@pytest.mark.parametrize(
    "change", [DisableUser("anna"), BlockUser("anna", 0, "lost"), PutUser("anna", values=(("phone", BACKUP),))]
)
def test_acceptance_looks_at_the_user_again(change: DisableUser | BlockUser | PutUser) -> None:
    network = ready(command_version=6)  # from version 7 on, these changes end the call at once
    call = network.begin("anna").token_id
    assert network.driver.run(change).code is Code.OK
    assert network.report(call, Outcome.PRESSED) is Next.REFUSED
    assert decision(network, call)[0] is Decision.REJECT


def test_a_texted_code_is_one_more_code_that_works_once() -> None:
    network = ready()
    text = network.begin("anna", method=Method.TEXT_MESSAGE)
    code = network.challenge(text.token_id).answer
    assert decision(network, text.token_id) == (Decision.CHALLENGE, Reason.NONE)
    wrong = f"{(int(code) + 1) % 10**6:06}"
    assert network.driver.verify("anna", wrong).reason is Reason.WRONG
    accepted = network.driver.verify("anna", code)
    assert (accepted.reason, accepted.token_id) == (Reason.ACCEPTED, "text-message")
    assert network.driver.verify("anna", code).decision is Decision.REJECT
    assert decision(network, text.token_id)[0] is Decision.REJECT, "Verify told the acceptance: nobody else gets it"


def test_a_text_is_sent_again_with_the_same_code_once_a_minute() -> None:
    network = ready()
    first = network.begin("anna", method=Method.TEXT_MESSAGE).token_id
    code = network.challenge(first).answer
    assert network.begin("anna", method=Method.TEXT_MESSAGE).token_id == first
    other = network.challenge(network.begin("anna", OTHER, Method.TEXT_MESSAGE).token_id)
    assert (other.answer, other.epoch) == (code, 0), "the person has the code already: no second text"
    network.pass_time(60)
    again = network.challenge(network.begin("anna", OTHER, Method.TEXT_MESSAGE).token_id)
    assert (again.answer, again.epoch, again.attempt) == (code, network.epochs["texts"], 2)
    network.pass_time(100)
    last = network.challenge(network.begin("anna", OTHER, Method.TEXT_MESSAGE).token_id)
    assert (last.answer != code, last.attempt) == (True, 1), "too little time is left for the old code"
    assert network.driver.verify("anna", code).reason is Reason.WRONG
    assert network.driver.verify("anna", last.answer).reason is Reason.ACCEPTED


def test_a_text_outlives_its_connector_and_not_its_time() -> None:
    network = ready()
    code = network.challenge(network.begin("anna", method=Method.TEXT_MESSAGE).token_id).answer
    network.driver.pass_time(299)
    before = reloaded(network.driver.state)
    assert network.driver.verify("anna", code).reason is Reason.ACCEPTED
    network.driver.state = before
    network.driver.pass_time(1)
    assert network.driver.verify("anna", code).decision is Decision.REJECT


def test_a_code_that_is_typed_instead_ends_the_call() -> None:
    network = ready()
    network.driver.add_totp("anna")
    call = network.begin("anna").token_id
    assert network.driver.verify("anna", network.driver.totp()).reason is Reason.ACCEPTED
    assert network.report(call, Outcome.PRESSED) is Next.OVER


def test_fraud_blocks_every_sign_in_until_it_is_lifted() -> None:
    network = ready()
    network.driver.add_totp("anna")
    assert network.report(network.begin("anna").token_id, Outcome.FRAUD) is Next.REFUSED
    assert network.driver.verify("anna", network.driver.totp()).reason is Reason.BLOCKED
    assert network.begin("anna", OTHER).reason is Reason.BLOCKED
    assert is_blocked(network.driver.state, b"anna", network.driver.now_ms + 89 * 24 * 3600 * 1000)
    assert not is_blocked(network.driver.state, b"anna", network.driver.now_ms + 90 * 24 * 3600 * 1000)
    assert network.driver.run(UnblockUser("anna")).code is Code.OK
    assert network.driver.verify("anna", network.driver.totp()).reason is Reason.ACCEPTED


def test_a_restore_drops_texted_codes_and_keeps_blocks() -> None:
    network = ready()
    network.person("ben")
    assert network.driver.run(BlockUser("ben", 3600, "lost")).code is Code.OK
    text = network.begin("anna", method=Method.TEXT_MESSAGE).token_id
    code = network.challenge(text).answer
    restored = restore(network.driver.state, network.driver.now_ms).driver
    assert restored.verify("anna", code).reason is not Reason.ACCEPTED, "it may have been used after the backup"
    assert is_blocked(restored.state, b"ben", restored.now_ms)


def test_a_pin_by_phone_is_a_pin() -> None:
    """Three wrong ones end the call, and each counts as a failure."""
    network = ready(oath_pin=1, lockout_failures=4)
    assert network.begin("anna").reason is Reason.NO_PIN
    desk = Desk(network.driver)
    desk.set_pin("anna", "2468")
    call = network.begin("anna").token_id
    assert network.challenge(call).pin
    assert network.report(call, Outcome.PRESSED, pin_right=False, request_id="same") is Next.AGAIN
    assert network.report(call, Outcome.PRESSED, pin_right=True, request_id="same") is Next.AGAIN, "tells nothing new"
    assert network.report(call, Outcome.PRESSED, pin_right=False) is Next.AGAIN
    assert network.report(call, Outcome.PRESSED, pin_right=False) is Next.REFUSED
    second = network.begin("anna", OTHER).token_id
    assert network.report(second, Outcome.PRESSED, pin_right=False) is Next.REFUSED, "the fourth failure locks"
    assert network.begin("anna", b"3" * 16).reason is Reason.LOCKED


def test_a_pin_at_the_screen_is_checked_before_a_phone_rings() -> None:
    network = ready()
    network.person("ben", Method.TEXT_MESSAGE, pin_mode="1")
    Desk(network.driver).set_pin("ben", "2468")
    assert network.begin("ben").reason is Reason.PIN_MISSING
    assert network.begin("ben", pin_right=False).reason is Reason.WRONG
    assert network.begin("anna", pin_right=False).reason is Reason.NO_PIN, "she has none, so any would be right"
    assert [attempt.reason for attempt in list_attempts(network.driver.state, "ben")] == [Reason.WRONG]
    text = network.begin("ben", pin_right=True).token_id
    assert network.driver.verify("ben", network.challenge(text).answer).reason is Reason.ACCEPTED


def test_a_text_can_be_answered_if_that_is_on() -> None:
    off = ready()
    assert off.report(off.begin("anna", method=Method.TEXT_MESSAGE).token_id, Outcome.REPLIED) is Next.OVER
    network = ready(text_replies=1)
    text = network.begin("anna", method=Method.TEXT_MESSAGE).token_id
    assert network.report(text, Outcome.REPLIED, right=False) is Next.AGAIN
    assert network.report(text, Outcome.REPLIED) is Next.VERIFIED
    assert decision(network, text) == (Decision.ACCEPT, Reason.ACCEPTED)
    assert network.report(text, Outcome.REPLIED) is Next.OVER, "the answer came twice"
    code = network.challenge(text).answer
    assert network.driver.verify("anna", code).reason is not Reason.ACCEPTED, "the code was used"


def test_nobody_elses_sign_in_is_accepted_by_an_answer() -> None:
    """Whoever has the password may begin before or after the person. The person answers one text."""
    network = ready(text_replies=1)
    first = network.begin("anna", ONE, Method.TEXT_MESSAGE).token_id
    assert network.begin("anna", OTHER, Method.TEXT_MESSAGE).reason is Reason.CONTESTED
    assert network.report(first, Outcome.REPLIED) is Next.OVER
    again = network.begin("anna", b"3" * 16, Method.TEXT_MESSAGE).token_id
    assert network.report(again, Outcome.REPLIED) is Next.OVER, "for an hour, the code is typed at the screen"
    assert network.driver.verify("anna", network.challenge(again).answer).reason is Reason.ACCEPTED


def test_only_allowed_methods_and_reachable_phones() -> None:
    network = ready()
    network.person("ben", Method.OATH_TOKEN)
    network.person("carl", phone="+490001234567")
    network.person("dora", phone="+15551234567")
    network.person("erin", Method.TEXT_MESSAGE, f"{PHONE}x12")
    assert network.begin("ben", method=Method.PHONE_CALL).reason is Reason.METHOD_NOT_ALLOWED
    assert network.begin("carl").reason is Reason.NO_PHONE
    assert network.begin("dora").reason is Reason.COUNTRY_CLOSED
    assert network.begin("erin").reason is Reason.NO_PHONE, "an extension gets no texts"
    assert network.begin("nobody").reason is Reason.UNKNOWN_USER
    assert network.begin("anna", method=Method.APP).reason is Reason.NO_PHONE


def test_methods_of_a_group() -> None:
    network = ready()
    network.person("ben", Method.OATH_TOKEN, group="Staff; Sales")
    network.person("cleo", Method.OATH_TOKEN, group="Staff", further_groups="Cycling; Sales")
    assert network.begin("ben", method=Method.TEXT_MESSAGE).reason is Reason.METHOD_NOT_ALLOWED
    assert network.driver.run(SetGroupMethods("Sales", (Method.TEXT_MESSAGE,))).code is Code.OK
    assert network.begin("ben", method=Method.TEXT_MESSAGE).token_id
    assert network.begin("cleo", method=Method.TEXT_MESSAGE).token_id
    assert network.begin("cleo", OTHER, method=Method.PHONE_CALL).reason is Reason.METHOD_NOT_ALLOWED
    for wrong in (SetGroupMethods("", (Method.APP,)), SetGroupMethods("Sales", (Method.OATH_TOKEN,))):
        assert network.driver.run(wrong).code is Code.INVALID_ARGUMENT
    assert network.driver.run(SetGroupMethods("Sales", ())).code is Code.OK
    assert network.begin("ben", OTHER, method=Method.TEXT_MESSAGE).reason is Reason.METHOD_NOT_ALLOWED


def test_a_directorys_number_counts_after_a_day_and_is_told_at_once() -> None:
    network = ready()
    lease = network.driver.run(AcquireLease("directory", 3_600_000), client=CONNECTOR).token_id
    managed = PutUser(
        "ben",
        values=(("phone", PHONE), ("method", "2"), ("mail", "ben@example.org")),
        lease="directory",
        epoch=int(lease),
    )
    assert network.driver.run(managed, client=CONNECTOR).code is Code.OK
    changed = PutUser("ben", values=(("phone", BACKUP),), lease="directory", epoch=int(lease))
    assert network.driver.run(changed, client=CONNECTOR).code is Code.OK
    assert network.driver.state.count(MAILS) == 1
    assert network.challenge(network.begin("ben").token_id).phone.number == PHONE
    network.driver.pass_time(PHONE_DELAY_MS // 1000)
    network.connect(Method.PHONE_CALL)
    assert network.challenge(network.begin("ben", OTHER).token_id).phone.number == BACKUP
    assert network.driver.run(PutUser("ben", values=(("phone", PHONE),))).code is Code.OK
    network.cancel(network.begin("ben", OTHER).token_id)
    assert network.challenge(network.begin("ben", b"3" * 16).token_id).phone.number == PHONE, "an operator's: at once"


def test_a_deleted_user_leaves_nothing() -> None:
    network = ready()
    network.begin("anna")
    assert network.driver.run(DeleteUser("anna")).code is Code.OK
    assert network.driver.state.count(CHALLENGES) == 0
    assert list(invariants.find_violations(network.driver.state)) == []


def test_challenges_are_forgotten() -> None:
    network = ready()
    network.begin("anna", method=Method.TEXT_MESSAGE)
    network.driver.pass_time(12 * 60 + 1)
    network.driver.add_user("ben")
    assert network.driver.state.count(CHALLENGES) == 0


def test_settings_decide_what_is_typed() -> None:
    assert ready(call_expects=2).begin("anna").token_id
    network = ready(call_expects=3)
    shown = network.challenge(network.begin("anna", shows_number=True).token_id)
    hidden = ready(call_expects=3)
    named = hidden.challenge(hidden.begin("anna").token_id)
    assert (len(shown.answer), len(named.answer)) == (2, 1)
    assert settings().call_expects == 2


def test_a_cluster_of_the_first_release_answers_as_it_did() -> None:
    """Its nodes know neither the new fields nor the rule that a directory's number waits."""
    driver = Driver(new_state(settings(), ROLES, command_version=5))
    later = (("allowed", "3"), ("further_groups", "staff"), ("phone", f"{PHONE}x,12#"), ("method", "5"))
    for name, text in later:
        refused = driver.run(PutUser("anna", values=((name, text),)))
        assert (refused.code, refused.field) == (
            Code.INVALID_ARGUMENT,
            name if name in {"phone", "method"} else "person",
        )
    epoch = int(driver.run(AcquireLease("voice", 3_600_000), client=CONNECTOR).token_id)
    for phone in (PHONE, BACKUP):
        command = PutUser("anna", values=(("phone", phone), ("mail", "a@b")), lease="voice", epoch=epoch)
        assert driver.run(command, client=CONNECTOR).code is Code.OK
    assert get_details(driver.state, "anna").phones_at(driver.now_ms) == (BACKUP,)
    assert driver.state.count(MAILS) == 0
