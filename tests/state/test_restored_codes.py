"""Promise 2 after a disaster: a restored cluster accepts no code that was ever accepted before.

People sign in, a backup is made, and they sign in again. The later sign-ins are lost. Then the restored state gets all
used codes again, in any order and at any later time. The promise covers HOTP tokens that moved by no more than the
jump, and TOTP tokens whose clocks run at the right speed.
"""

from dataclasses import dataclass, field, replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.apply import State
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.restored_state import COUNTER_JUMP, Options
from cluster.state.tokens.commands import AddToken, ResyncToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import UnlockUser
from factors.otp import Algorithm, Otp, code_at
from tests.support.state.fixtures import Driver, new_state, reloaded, settings_with
from tests.support.state.restored import restore
from tests.support.state.user_details import Desk

HOTP_SECRET, TOTP_SECRET = b"12345678901234567890", b"abcdefghijklmnopqrst"
PERIOD_S = 30
USER = "anna"


@dataclass
class Person:
    """A person with two tokens, a list of recovery codes, and a bypass."""

    desk: Desk
    hotp_id: str
    totp_id: str
    clock_ahead_ms: int
    counter: int = 0
    recovery: list[str] = field(default_factory=list)
    bypass: str = ""
    used: list[str] = field(default_factory=list)
    pairs: list[tuple[str, str, str]] = field(default_factory=list)

    @property
    def driver(self) -> Driver:
        return self.desk.driver

    def hotp(self) -> str:
        self.counter += 1
        return code_at(Otp(HOTP_SECRET, Algorithm.SHA1, 8), self.counter - 1)

    def totp(self) -> str:
        step = (self.driver.now_ms + self.clock_ahead_ms) // (1000 * PERIOD_S)
        return code_at(Otp(TOTP_SECRET, Algorithm.SHA1, 8), step)

    def show(self, code: str) -> None:
        if self.driver.verify(USER, code).decision is Decision.ACCEPT:
            self.used.append(code)


def new_user(clock_ahead_ms: int) -> Person:
    driver = Driver(new_state(settings_with(lockout_failures=100)))
    driver.add_user(USER)
    hotp_id = driver.add(AddToken(USER, TokenType.HOTP, period_s=0, secret=HOTP_SECRET, digits=8))
    totp_id = driver.add(AddToken(USER, TokenType.TOTP, period_s=PERIOD_S, secret=TOTP_SECRET, digits=8))
    person = Person(Desk(driver), hotp_id, totp_id, clock_ahead_ms)
    person.recovery = list(person.desk.recovery_codes(USER))
    return person


def act(person: Person, action: tuple[str, int]) -> None:
    kind, number = action
    match kind:
        case "hotp":
            for _ in range(number % 3):
                person.hotp()  # a code that is never used
            person.show(person.hotp())
        case "totp":
            person.driver.pass_time(number)
            person.show(person.totp())
        case "recovery":
            person.show(person.recovery[number % len(person.recovery)])
        case "bypass":
            told = person.desk.bypass(USER, 600)
            assert isinstance(told, str)
            person.bypass = told
        case "use bypass" if person.bypass:
            person.show(person.bypass)
        case "resync":
            pair = person.hotp(), person.hotp()
            if person.driver.run(ResyncToken(person.hotp_id, *pair)).code is Code.OK:
                person.used.extend(pair)
                person.pairs.append((person.hotp_id, *pair))


actions = st.lists(
    st.tuples(
        st.sampled_from(["hotp", "totp", "totp", "recovery", "bypass", "use bypass", "resync"]), st.integers(0, 120)
    ),
    max_size=12,
)


def accepted_again(backup: State, person: Person, now_ms: int, waits: list[int], options: Options) -> list[str]:
    """The used codes that the restored state accepts. Each is tried at some later time."""
    again = restore(reloaded(backup), now_ms, options).driver
    found = [" ".join(pair) for pair in person.pairs if again.run(ResyncToken(*pair)).code is Code.OK]
    for wait_s in [0, *waits]:
        again.pass_time(wait_s)
        for code in person.used:
            again.run(UnlockUser(USER))
            if again.verify(USER, code).decision is Decision.ACCEPT:
                found.append(code)
    return found


@settings(max_examples=60, deadline=None)
@given(
    st.integers(-59_000, 59_000),
    actions,
    actions,
    st.integers(0, 200),
    st.lists(st.integers(0, 90), max_size=4),
)
def test_no_code_that_was_ever_accepted_is_accepted_again(
    clock_ahead_ms: int, before: list[tuple[str, int]], lost: list[tuple[str, int]], later_s: int, waits: list[int]
) -> None:
    person = new_user(clock_ahead_ms)
    for action in before:
        act(person, action)
    backup, counter = reloaded(person.driver.state), person.counter
    for action in lost:
        if person.counter - counter > COUNTER_JUMP - 4:
            break
        act(person, action)
    now_ms = person.driver.now_ms + 1000 * later_s
    assert not accepted_again(backup, person, now_ms, waits, Options())
    works_again(person, restore(backup, now_ms).driver)


def works_again(person: Person, again: Driver) -> None:
    """New codes are accepted: of the counter after the jump, and of a later time step."""
    again.run(UnlockUser(USER))
    with_driver = replace(person, desk=replace(person.desk, driver=again))
    again.pass_time(5 * PERIOD_S)
    shown = with_driver.totp()
    if abs(person.clock_ahead_ms) < 1000 * PERIOD_S:
        assert again.verify(USER, shown, token_id=person.totp_id).decision is Decision.ACCEPT
    for _ in range(COUNTER_JUMP):
        with_driver.hotp()
    codes = [with_driver.hotp() for _ in range(2)]
    assert again.run(ResyncToken(person.hotp_id, *codes)).code is Code.OK
    assert again.verify(USER, with_driver.hotp()).decision is Decision.ACCEPT


def test_it_would_be_seen_if_a_restore_closed_nothing() -> None:
    """The property would fail otherwise: without the jump, and with one-time codes kept, used codes work again."""
    person = new_user(0)
    backup = reloaded(person.driver.state)
    act(person, ("hotp", 0))
    act(person, ("recovery", 3))
    unsafe = Options(counter_jump=0, keep_one_time_codes=True)
    assert accepted_again(backup, person, person.driver.now_ms, [], unsafe) == person.used
    assert len(person.used) == 2


def test_a_clock_between_two_steps_ahead_is_covered_though_it_was_never_seen_before_the_backup() -> None:
    person = new_user(55_000)
    person.driver.now_ms = (person.driver.now_ms // 30_000 + 1) * 30_000
    backup = reloaded(person.driver.state)
    for wait_s in (2, 8):  # first one step ahead, which is within the window, and then two
        act(person, ("totp", wait_s))
    assert len(person.used) == 2
    assert not accepted_again(backup, person, person.driver.now_ms, [30, 30], Options())


@pytest.mark.parametrize("lost", range(COUNTER_JUMP + 1))
def test_who_presses_five_times_between_tries_gets_in_without_a_failure(lost: int) -> None:
    """What docs/restore.md tells people, however many of their sign-ins were lost."""
    person = new_user(0)
    backup = reloaded(person.driver.state)
    for _ in range(lost):
        person.show(person.hotp())
    again = restore(backup, person.driver.now_ms).driver
    for _ in range(COUNTER_JUMP // 5 + 1):
        result = again.verify(USER, person.hotp())
        if result.decision is Decision.ACCEPT:
            return
        assert result.reason is Reason.RESTORED
        for _ in range(5):
            person.hotp()
    pytest.fail("the person does not get in")
