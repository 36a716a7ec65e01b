"""What a long lock refuses, what ends it, and who is told. `tests/sign_in/test_guessing.py` tries every call."""

import pytest

from cluster.state.core.codec import pack
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.results import Next, Reason
from cluster.state.mail.records import LOCKOUT_NOTICES, MAILS, MailKind
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in import attempts, long_locks
from cluster.state.sign_in.commands import IssueBypass, Verify, VerifyWithoutPassword
from cluster.state.staff.commands import ApproveDevices, OpenConsoleByCode, SetUserRole
from cluster.state.tokens.commands import DeleteToken, DisableToken, ReportLost
from cluster.state.users.commands import UnlockUser
from cluster.state.users.reads import get_user
from cluster.state.users.records import Method
from factors import recovery
from factors.challenge import Outcome
from tests.support.state.accounts import CONSOLE, HOUR_MS, Accounts
from tests.support.state.fixtures import FRONTEND, reloaded
from tests.support.state.phones import PHONE

MINUTE_MS = 60_000


class Site(Accounts):
    def __init__(self):
        super().__init__(long_locks=1, lockout_window_ms=24 * HOUR_MS, self_code_alone=1)
        self.token = self.user("anna", mail="anna@example.org", phone=PHONE, method="2", allowed="3")

    def enter(self, code, kind=Verify, *, password=True):
        access = AccessContext("vpn", password=password and kind is Verify)
        packed = pack(kind("anna", code), request_id=self.draw(4).hex(), client=FRONTEND, access=access)
        return self.entry([packed])[0][0].reason

    def guess(self, times, kind=Verify, **how):
        """Each guess waits for the end of the lock. Afterward, only the long part of a lock is left."""
        for _ in range(times):
            while self.enter(f"{self.drawn:06}", kind, **how) is Reason.LOCKED:
                self.now_ms += 15 * MINUTE_MS
        self.now_ms += 15 * MINUTE_MS
        self.take_leases()

    @property
    def total(self):
        return len(long_locks.streak_of(self.state, b"anna").guesses)


@pytest.fixture
def site():
    return Site()


def test_each_lock_from_the_third_on_is_twice_as_long(site):
    minutes = []
    for _ in range(6):
        site.guess(5)
        minutes.append(15 + (attempts.locked_until_ms(reloaded(site.state), b"anna", 0) - site.now_ms) // MINUTE_MS)
    assert minutes == [15, 15, 30, 60, 120, 240]


def test_a_user_is_shown_as_locked_when_only_the_long_lock_is_left(site):
    site.guess(20)
    site.ok(IssueBypass("anna", 600, "ticket"), generated=bytes(16) + recovery.fingerprint("ABCD2345", bytes(16)))
    assert site.enter("ABCD2345") is Reason.ACCEPTED
    user = get_user(site.state, "anna", site.now_ms)
    assert (user.failures, user.locked) == (0, True)


def test_other_methods_work_and_clear_only_the_short_count(site):
    passkey = site.add_passkey(site.by_code("anna")).token_id
    site.ok(SetUserRole("anna", Role.HELPDESK))
    site.ok(ApproveDevices("anna", (passkey,)))
    site.guess(30, VerifyWithoutPassword)
    site.guess(20)
    assert not site.by_code("anna")
    assert site.in_console(passkey)
    site.ok(IssueBypass("anna", 600, "ticket"), generated=bytes(16) + recovery.fingerprint("ABCD2345", bytes(16)))
    assert [site.enter(each) for each in ("ABCD0000", "ABCD2345")] == [Reason.WRONG, Reason.ACCEPTED]
    assert not attempts.lockout_of(site.state, b"anna").failures_ms
    assert site.network.begin("anna", method=Method.TEXT_MESSAGE).reason is Reason.LOCKED
    assert site.network.report(site.network.begin("anna").token_id, Outcome.PRESSED) is Next.VERIFIED
    assert (site.enter(site.code("anna")), site.total) == (Reason.LOCKED, 20), "the streak has ended"


def test_a_right_pin_takes_back_only_the_wrong_pins(site):
    site.set_pin("anna")
    site.guess(2)
    site.network.begin("anna", pin_right=False)
    assert site.total == 3
    site.network.begin("anna", pin_right=True)
    assert site.total == 2


@pytest.mark.parametrize(
    ("command", "left"),
    [(UnlockUser("anna"), 0), (ReportLost("anna"), 0), (DeleteToken, 0), (DisableToken, 20)],
)
def test_what_starts_the_count_again(site, command, left):
    site.guess(20)
    site.ok(command(site.token) if callable(command) else command)
    assert site.total == left


def test_turning_the_setting_off_ends_the_locks_for_good(site):
    site.guess(20)
    site.ok(SetSettings((("long_locks", 0),)))
    site.guess(20)
    site.ok(SetSettings((("long_locks", 1),)))
    assert (site.total, site.enter(site.code("anna"))) == (0, Reason.ACCEPTED)


def test_a_repeated_passcode_counts_once_across_locks_and_stays_refused(site):
    site.add_totp("anna")
    start_ms, later = site.now_ms, site.totp(48 * 120)
    for _ in range(3):
        assert site.enter(later) is Reason.WRONG
        site.guess(4)
    site.now_ms = start_ms + 48 * HOUR_MS
    assert (site.totp(), site.enter(later), site.total) == (later, Reason.WRONG, 13), "a repeated guess"


@pytest.mark.parametrize("kind", [Verify, VerifyWithoutPassword])
def test_a_strangers_long_lock_spares_sign_ins_with_a_password(site, kind):
    site.guess(30, kind, password=False)
    assert site.enter(site.code("anna"), kind, password=False) is Reason.LOCKED
    assert [site.enter(each) for each in ("999999", site.code("anna"))] == [Reason.WRONG, Reason.ACCEPTED], "kept out"


def test_a_stranger_cannot_build_on_the_users_old_typos(site):
    site.guess(5)
    site.guess(14, password=False)
    assert site.enter("999999", password=False) is Reason.WRONG
    assert site.enter(site.code("anna")) is Reason.ACCEPTED, "kept out"


def test_a_strangers_ordinary_lock_allows_five_failures_after_the_password(site):
    assert {site.enter(f"{number:06}", password=False) for number in range(5)} == {Reason.WRONG}
    for number in range(5, 10):
        assert not site.state.count(LOCKOUT_NOTICES), "warned of a stolen password too early"
        assert site.enter(f"{number:06}") is Reason.WRONG
    assert (site.enter(site.code("anna")), site.state.count(LOCKOUT_NOTICES)) == (Reason.LOCKED, 1)


def test_that_gives_the_passwords_thief_only_five_more_guesses(site):
    site.guess(30, password=False)
    site.guess(5)
    assert site.enter(site.code("anna")) is Reason.LOCKED


def test_a_lock_without_a_password_is_told_once_a_day_and_leaves_the_daily_warning(site):
    def sent():
        mails = (site.state.read(MAILS, key) for key in site.state.keys(MAILS))
        return [each.changed for each in mails if each.kind is MailKind.LOCKED_OUT]

    site.guess(4, VerifyWithoutPassword)
    assert sent() == []
    site.guess(1, VerifyWithoutPassword)
    assert sent() == [("without_password",)]
    site.guess(15, VerifyWithoutPassword)
    site.guess(5)
    assert sent() == [("without_password",), ()]


def test_a_lock_from_words_spares_sign_ins_with_a_password_even_if_the_streaks_end(site):
    assert {site.enter(f"word{number}", password=False) for number in range(5)} == {Reason.WRONG}
    site.ok(SetSettings((("long_locks", 0),)))
    assert [site.enter(site.code("anna"), password=each) for each in (False, True)] == [Reason.LOCKED, Reason.ACCEPTED]


def test_guesses_at_the_portal_do_not_lock_staff_out_of_the_console(site):
    def in_console(code=""):
        return site.run(OpenConsoleByCode("anna", code or site.code("anna")), client=CONSOLE)

    site.ok(SetUserRole("anna", Role.OPERATOR))
    site.ok(ApproveDevices("anna", (site.token,)))
    site.guess(15, VerifyWithoutPassword)
    assert not site.by_code("anna")
    assert in_console().value, "a stranger at the portal has locked the console"

    site.ok(UnlockUser("anna"))
    assert [in_console(f"{number:06}").reason for number in range(6)][-2:] == [Reason.WRONG, Reason.LOCKED]
    assert in_console().reason is Reason.LOCKED, "guesses at the console have no limit"
    assert site.by_code("anna")
    site.ok(UnlockUser("anna"))
    assert in_console().value


def test_the_console_allows_no_further_guesses_at_a_user_without_a_role(site):
    site.guess(15, VerifyWithoutPassword)
    assert site.run(OpenConsoleByCode("anna", "000000"), client=CONSOLE).reason is Reason.LOCKED
