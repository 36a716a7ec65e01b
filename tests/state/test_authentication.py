"""Verify: which codes are accepted, why others are refused, which attempts count, and which codes are used up."""

import pytest

import factors.otp
from cluster.state.core import features
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import Verify, VerifyWithoutPassword
from cluster.state.sign_in.reads import list_attempts
from cluster.state.sign_in.records import TALLIES
from cluster.state.tokens.commands import AddToken, DisableToken
from cluster.state.tokens.reads import get_token
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import DisableUser, EnableUser, UnlockUser
from cluster.state.users.reads import get_user
from factors.otp import Algorithm, Otp, code_at
from tests.support.state.fixtures import FRONTEND, OPERATOR, SECRET, Driver, hotp, new_state, settings_with

OTHER = b"abcdefghijklmnopqrst"
MINUTE = 60


@pytest.fixture
def driver() -> Driver:
    made = Driver()
    made.add_user("anna")
    return made


def fail(driver: Driver, times: int) -> list[Reason]:
    return driver.fail("anna", times)


def failures(driver: Driver) -> int:
    view = get_user(driver.state, "anna", driver.now_ms)
    assert view is not None
    return view.failures


def test_a_right_code_is_accepted_once(driver: Driver) -> None:
    token_id = driver.add_totp("anna")
    first = driver.verify("anna", driver.totp())
    assert (first.code, first.decision, first.reason, first.token_id) == (
        Code.OK,
        Decision.ACCEPT,
        Reason.ACCEPTED,
        token_id,
    )
    again = driver.verify("anna", driver.totp())
    assert (again.code, again.decision, again.reason) == (Code.OK, Decision.REJECT, Reason.REPLAYED)


@pytest.mark.parametrize("algorithm", list(Algorithm))
@pytest.mark.parametrize("digits", [6, 8])
@pytest.mark.parametrize("period_s", [15, 30, 60, 300])
def test_every_kind_of_totp_signs_in(driver: Driver, algorithm: Algorithm, digits: int, period_s: int) -> None:
    driver.add(AddToken("anna", TokenType.TOTP, algorithm, digits, period_s, secret=SECRET))
    code = code_at(Otp(SECRET, algorithm, digits), driver.now_ms // 1000 // period_s)
    assert driver.verify("anna", code).decision is Decision.ACCEPT


def test_a_code_with_spaces_is_the_same_code(driver: Driver) -> None:
    driver.add_totp("anna")
    code = driver.totp()
    assert driver.verify("anna", f" {code[:3]} {code[3:]}").decision is Decision.ACCEPT
    for typed in (code, f"{code[:3]}-{code[3:]}"):
        assert driver.verify("anna", typed).reason is Reason.REPLAYED


def test_hotp_moves_past_the_code_and_all_before_it(driver: Driver) -> None:
    token_id = driver.add_hotp("anna", counter=5)
    assert driver.verify("anna", hotp(8)).decision is Decision.ACCEPT
    for counter in (8, 7, 6, 5):
        assert driver.verify("anna", hotp(counter)).reason is Reason.REPLAYED
    token = get_token(driver.state, token_id)
    assert token is not None
    assert token.counter == 9
    assert token.last_used_ms == driver.now_ms


def test_hotp_looks_ten_counters_ahead(driver: Driver) -> None:
    driver.add_hotp("anna")
    assert driver.verify("anna", hotp(11)).reason is Reason.WRONG
    assert driver.verify("anna", hotp(10)).decision is Decision.ACCEPT


def test_drift_is_remembered(driver: Driver) -> None:
    token_id = driver.add_totp("anna")
    for drift in (1, 2, 3):
        assert driver.verify("anna", driver.totp(drift)).decision is Decision.ACCEPT
        driver.pass_time(60)
    token = get_token(driver.state, token_id)
    assert token is not None
    assert token.drift_steps == 3
    driver.pass_time(240)
    assert driver.verify("anna", driver.totp(-2)).reason is Reason.TOO_OLD
    assert driver.verify("anna", driver.totp(5)).reason is Reason.WRONG


def test_codes_that_are_typed_late_lock_nobody_out(driver: Driver) -> None:
    """Codes that are typed late look like those of a slow clock. The code of the present step still works."""
    token_id = driver.add_totp("anna")
    for drift in (-1, -2, 0):
        driver.pass_time(120)
        assert driver.verify("anna", driver.totp(drift)).decision is Decision.ACCEPT
    token = get_token(driver.state, token_id)
    assert token is not None
    assert token.drift_steps == 0


def test_an_earlier_step_of_the_window_is_spent_with_a_later_one(driver: Driver) -> None:
    driver.add_totp("anna")
    assert driver.verify("anna", driver.totp(1)).decision is Decision.ACCEPT
    for offset in (0, -1):
        assert driver.verify("anna", driver.totp(offset)).reason is Reason.REPLAYED


def test_an_unused_code_of_a_while_ago_is_too_old(driver: Driver) -> None:
    driver.add_totp("anna")
    assert driver.verify("anna", driver.totp(-3)).reason is Reason.TOO_OLD


def test_an_unknown_user_leaves_an_event_and_no_record(driver: Driver) -> None:
    def kept() -> list[tuple[str, bytes, bytes]]:
        """All records but those that are forgotten, and the number of sign-ins in each hour."""
        return [each for each in driver.state.records() if not each[0].startswith(("request", TALLIES.name))]

    before = kept()
    result = driver.verify("nobody", "123456")
    assert (result.code, result.decision, result.reason) == (Code.OK, Decision.REJECT, Reason.UNKNOWN_USER)
    assert [(event.kind, event.user_id, event.reason) for event in result.events] == [
        ("verify", "nobody", Reason.UNKNOWN_USER)
    ]
    assert kept() == before


def test_every_rejection_takes_the_work_of_a_wrong_code(monkeypatch: pytest.MonkeyPatch, driver: Driver) -> None:
    computed: list[int] = []
    codes = factors.otp.codes

    def counting(otp: Otp, first: int, count: int) -> list[int]:
        computed.append(max(0, count))
        return codes(otp, first, count)

    def cost(user_id: str, token_id: str = "") -> int:
        computed.clear()
        driver.verify(user_id, "000000", token_id=token_id)
        return sum(computed)

    driver.add_totp("anna")
    driver.add_user("no-token")
    driver.add_user("disabled")
    driver.add_totp("disabled")
    driver.run(DisableUser("disabled"))
    monkeypatch.setattr(factors.otp, "codes", counting)
    wrong = cost("anna")
    assert wrong == 8
    assert {cost("nobody"), cost("no-token"), cost("disabled"), cost("anna", "another")} == {wrong}
    fail(driver, 5)
    assert cost("anna") == wrong


def test_a_disabled_user_is_refused_and_nothing_is_spent(driver: Driver) -> None:
    driver.add_totp("anna")
    driver.run(DisableUser("anna"))
    for _ in range(6):
        assert driver.verify("anna", driver.totp()).reason is Reason.DISABLED
    driver.run(EnableUser("anna"))
    assert driver.verify("anna", driver.totp()).decision is Decision.ACCEPT


def test_without_an_active_token_nothing_is_accepted_or_counted(driver: Driver) -> None:
    assert driver.verify("anna", "123456").reason is Reason.NO_TOKEN
    pending = driver.add_totp("anna", pending=True)
    assert driver.verify("anna", driver.totp()).reason is Reason.NO_TOKEN
    assert driver.verify("anna", driver.totp(), token_id=pending).reason is Reason.NO_TOKEN
    disabled = driver.add_totp("anna", OTHER)
    driver.run(DisableToken(disabled))
    assert driver.verify("anna", "123456").reason is Reason.NO_TOKEN
    assert driver.verify("anna", driver.totp(secret=OTHER)).reason is Reason.NO_TOKEN, "it looks like a wrong code"
    assert driver.verify("anna", driver.totp(secret=OTHER), token_id=disabled).reason is Reason.DISABLED
    assert failures(driver) == 0


def test_right_codes_of_a_disabled_token_lock_nobody_out(driver: Driver) -> None:
    """Also for a user who has another token."""
    driver.add_hotp("anna")
    old = driver.add_hotp("anna", OTHER)
    driver.run(DisableToken(old))
    refused = [driver.verify("anna", hotp(counter, OTHER)) for counter in range(6)]
    assert {(each.reason, each.token_id) for each in refused} == {(Reason.DISABLED, old)}
    assert failures(driver) == 0
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT


def test_only_the_named_token_accepts(driver: Driver) -> None:
    first = driver.add_totp("anna")
    second = driver.add_totp("anna", OTHER)
    assert driver.verify("anna", driver.totp(), token_id=second).reason is Reason.WRONG
    assert driver.verify("anna", driver.totp(), token_id=first).token_id == first
    assert driver.verify("anna", driver.totp(secret=OTHER)).token_id == second
    driver.add_user("ben")
    assert driver.verify("ben", driver.totp(), token_id=first).reason is Reason.NO_TOKEN


def add_with_same_codes(driver: Driver) -> str:
    """Earlier versions have let a user have one secret twice, with and without a last zero byte."""
    with pytest.MonkeyPatch.context() as former_version:
        former_version.setattr(features, "CODES_BY_SECRET", 127)
        return driver.add_hotp("anna", SECRET + b"\0", counter=0)


def test_a_code_used_with_one_token_is_not_taken_by_another_that_shows_it_too(driver: Driver) -> None:
    """Equal secrets are refused at enrolment, but different secrets can be the same key."""
    first = driver.add_hotp("anna", counter=0)
    # This secret gives the same codes: RFC 2104 pads a key with zeros.
    second = add_with_same_codes(driver)
    result = driver.verify("anna", hotp(0))
    assert result.decision is Decision.ACCEPT
    for token_id in ("", first, second):
        assert driver.verify("anna", hotp(0), token_id=token_id).reason is Reason.REPLAYED


def test_a_code_one_token_knows_as_used_is_a_replay_whatever_others_say(driver: Driver) -> None:
    driver.add_hotp("anna", counter=9)
    add_with_same_codes(driver)
    assert driver.verify("anna", hotp(8)).reason is Reason.REPLAYED


def test_five_failures_lock_and_the_right_code_is_refused_and_not_spent(driver: Driver) -> None:
    driver.add_hotp("anna")
    assert fail(driver, 5) == [Reason.WRONG] * 5
    assert driver.verify("anna", hotp(0)).reason is Reason.LOCKED
    driver.pass_time(15 * MINUTE - 1)
    assert driver.verify("anna", hotp(0)).reason is Reason.LOCKED
    driver.pass_time(1)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT


def test_failures_without_a_password_lock_only_such_sign_ins(driver: Driver) -> None:
    driver.add_hotp("anna")

    def apart(passcode: str) -> Reason:
        return driver.run(VerifyWithoutPassword("anna", passcode), client=FRONTEND).reason

    assert [apart(f"{number:06}") for number in range(5)] == [Reason.WRONG] * 5
    assert apart(hotp(0)) is Reason.LOCKED
    view = get_user(driver.state, "anna", driver.now_ms)
    assert view is not None
    assert (view.locked, view.locked_apart_until_ms) == (False, driver.now_ms + 15 * MINUTE * 1000)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT
    assert apart(hotp(1)) is Reason.LOCKED, "another sign-in is no proof about this one"
    driver.run(UnlockUser("anna"), client=OPERATOR)
    assert apart(hotp(0)) is Reason.REPLAYED, "a code counts once everywhere"
    assert apart(hotp(1)) is Reason.ACCEPTED


def test_the_failure_that_locks_says_so_in_an_event(driver: Driver) -> None:
    driver.add_hotp("anna")
    fail(driver, 4)
    result = driver.verify("anna", "wrong", request_id="the-fifth")
    assert [(event.kind, event.client, event.request_id) for event in result.events] == [
        ("verify", FRONTEND, "the-fifth"),
        ("user_locked", FRONTEND, "the-fifth"),
    ]
    assert [event.kind for event in driver.verify("anna", "wrong").events] == ["verify"]


def test_attempts_while_locked_do_not_prolong_the_lock(driver: Driver) -> None:
    driver.add_hotp("anna")
    fail(driver, 5)
    for _ in range(14):
        driver.pass_time(MINUTE)
        assert fail(driver, 3) == [Reason.LOCKED] * 3
    driver.pass_time(MINUTE)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT


def test_a_replay_counts_as_a_failure(driver: Driver) -> None:
    driver.add_hotp("anna")
    assert driver.verify("anna", hotp(4)).decision is Decision.ACCEPT
    driver.pass_time(2 * MINUTE)
    assert [driver.verify("anna", hotp(counter)).reason for counter in range(5)] == [Reason.REPLAYED] * 5
    assert driver.verify("anna", hotp(5)).reason is Reason.LOCKED


def test_codes_and_answers_that_are_delayed_lock_nobody_out() -> None:
    """An overloaded service takes a code only when the gateway sends it again, or its answer comes too late."""
    driver = Driver(new_state(settings_with(lockout_failures=1)))
    driver.add_user("anna")
    driver.add_totp("anna")
    for _ in range(10):
        typed = driver.totp()
        driver.pass_time(2 * MINUTE)
        assert driver.verify("anna", typed).reason is Reason.TOO_OLD
        assert driver.verify("anna", typed := driver.totp()).reason is Reason.ACCEPTED, "a late code has counted"
        driver.pass_time(MINUTE)
        assert driver.verify("anna", typed).reason is Reason.REPLAYED
    assert driver.fail("anna", 2) == [Reason.WRONG, Reason.LOCKED]


def test_a_repeated_passcode_is_one_failure(driver: Driver) -> None:
    """A VPN client sends its accepted code again at each renegotiation."""
    driver.add_totp("anna")
    accepted = driver.totp()
    assert driver.verify("anna", accepted).decision is Decision.ACCEPT
    for _ in range(20):
        driver.pass_time(MINUTE // 6)
        assert driver.verify("anna", f"{accepted[:3]} {accepted[3:]}").reason is Reason.REPLAYED
    assert failures(driver) == 1
    assert fail(driver, 3) == [Reason.WRONG] * 3
    assert driver.verify("anna", accepted).reason is Reason.REPLAYED
    assert failures(driver) == 4
    assert driver.verify("anna", driver.totp()).decision is Decision.ACCEPT


def test_a_repeated_guess_does_not_become_right(driver: Driver) -> None:
    """Otherwise one guess, repeated at each time step, would be as good as many, and no lock would stop it."""
    token_id = driver.add_totp("anna")
    guess = driver.totp(6)
    assert driver.verify("anna", guess).reason is Reason.WRONG
    driver.pass_time(6 * 30)
    assert driver.verify("anna", guess).reason is Reason.WRONG
    assert failures(driver) == 1
    assert driver.verify("anna", guess, token_id=token_id).decision is Decision.ACCEPT, "another question"


def test_a_passcode_that_failed_counts_again_after_its_failure_has_faded(driver: Driver) -> None:
    driver.ok(SetSettings((("long_locks", 0),)))  # they count until a success, so nothing fades
    driver.add_hotp("anna")
    for _ in range(3):
        assert driver.verify("anna", "000000").reason is Reason.WRONG
        assert failures(driver) == 1
        driver.pass_time(24 * 60 * MINUTE)
        assert failures(driver) == 0


def test_before_command_version_6_each_repetition_counts() -> None:
    driver = Driver(new_state(command_version=5))
    driver.add_user("anna")
    driver.add_hotp("anna")
    assert [driver.verify("anna", "000000").reason for _ in range(6)] == [Reason.WRONG] * 5 + [Reason.LOCKED]


def test_an_accepted_sign_in_clears_the_count(driver: Driver) -> None:
    driver.add_hotp("anna")
    fail(driver, 4)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT
    assert failures(driver) == 0
    fail(driver, 4)
    assert driver.verify("anna", hotp(1)).decision is Decision.ACCEPT


def test_failures_fade(driver: Driver) -> None:
    driver.add_hotp("anna")
    fail(driver, 4)
    driver.pass_time(24 * 60 * MINUTE)
    assert failures(driver) == 0
    fail(driver, 4)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT


def test_failures_count_over_all_tokens_of_a_user_and_no_other(driver: Driver) -> None:
    first = driver.add_hotp("anna")
    second = driver.add_hotp("anna", OTHER)
    driver.add_user("ben")
    driver.add_hotp("ben")
    for token_id in (first, second, first, second, ""):
        driver.fail("anna", 1, token_id=token_id)
    assert driver.verify("anna", hotp(0)).reason is Reason.LOCKED
    assert driver.verify("ben", hotp(0)).decision is Decision.ACCEPT


def test_unlocking_clears_lock_and_count(driver: Driver) -> None:
    driver.add_hotp("anna")
    fail(driver, 5)
    assert driver.run(UnlockUser("anna")).code is Code.OK
    fail(driver, 4)
    assert driver.verify("anna", hotp(0)).decision is Decision.ACCEPT
    assert driver.run(UnlockUser("anna")).code is Code.OK


@pytest.mark.parametrize("passcode", ["", " - ", "١٢٣٤٥٦", "abcdef", "12345", "1234567", "\x00", "😀"])
def test_other_text_counts_as_a_wrong_code(driver: Driver, passcode: str) -> None:
    driver.add_totp("anna")
    assert driver.verify("anna", passcode).reason is Reason.WRONG
    assert failures(driver) == 1


@pytest.mark.parametrize(
    ("command", "field"),
    [
        (Verify("", "1"), "user_id"),
        (Verify("a" * 257, "1"), "user_id"),
        (Verify("anna", "1" * 129), "passcode"),
        (Verify("anna", "1", "", "ä" * 65), "client.application"),
        (Verify("anna", "1", "", "", "1" * 65), "client.address"),
    ],
)
def test_a_command_beyond_its_limits_is_refused_and_counts_nothing(driver: Driver, command: Verify, field: str) -> None:
    result = driver.run(command, client=FRONTEND)
    assert (result.code, result.field, result.decision) == (Code.INVALID_ARGUMENT, field, Decision.NONE)
    assert failures(driver) == 0
    assert list_attempts(driver.state, "anna") == ()


def test_the_last_ten_attempts_are_kept(driver: Driver) -> None:
    token_id = driver.add_hotp("anna")
    driver.verify("anna", "wrong")
    for counter in range(9):
        driver.pass_time(1)
        driver.verify("anna", hotp(counter))
    driver.pass_time(1)
    driver.verify("anna", "wrong")
    attempts = list_attempts(driver.state, "anna")
    assert len(attempts) == 10
    assert (attempts[0].reason, attempts[0].decision, attempts[0].token_id) == (Reason.WRONG, Decision.REJECT, "")
    assert (attempts[0].at_ms, attempts[0].client) == (driver.now_ms, FRONTEND)
    assert (attempts[0].application, attempts[0].address) == ("vpn", "192.0.2.7")
    assert {(each.reason, each.decision, each.token_id) for each in attempts[1:]} == {
        (Reason.ACCEPTED, Decision.ACCEPT, token_id)
    }
    assert [each.at_ms for each in attempts] == sorted((each.at_ms for each in attempts), reverse=True)
