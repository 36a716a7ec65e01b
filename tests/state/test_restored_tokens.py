"""Deleting and restoring tokens: what returns, for whom, and what never does."""

import pytest
from msgspec.structs import replace

from cluster.state.app.records import ACTIVATIONS, APP_DEVICES
from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.break_in.records import BREAK_IN, BreakIn
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.core.store import SINGLE
from cluster.state.invariants import find_violations
from cluster.state.mail.records import MAILS, MailKind
from cluster.state.restored_state import Options
from cluster.state.sessions.commands import RemoveDevice, SendEnrollment
from cluster.state.sessions.records import LINKS
from cluster.state.settings.commands import SetSettings
from cluster.state.staff.commands import ApproveDevices, SetUserRole
from cluster.state.tokens import restorable_tokens, restoring
from cluster.state.tokens.commands import (
    AssignToken,
    DeleteToken,
    DisableToken,
    EraseToken,
    PutClassifiedToken,
    ReportLost,
    RestoreToken,
)
from cluster.state.tokens.records import TOKENS, TokenStatus, TokenType
from cluster.state.tokens.restoring import RestoreObstacle
from cluster.state.users.commands import BlockUser, DeleteUser, EnableUser, ForgetUser, PutUser, RestoreUser
from cluster.state.users.deleted_users import DAY_MS
from cluster.state.users.records import RESTORABLE_TOKENS
from tests.support.state.accounts import CLIENTS, HELPDESK, PORTAL, Accounts, person
from tests.support.state.fixtures import SECRET, hotp, reloaded
from tests.support.state.phones import PHONE
from tests.support.state.restored import restore


class Company(Accounts):
    """Anna is synchronized, and has used the first code of her token `token_id`."""

    def __init__(self, **settings):
        super().__init__(**{"deleted_users_days": 30, "keep_deleted_tokens": 1, "self_code_alone": 1} | settings)
        self.from_directory("anna", mail="anna@example.org")
        self.token_id = self.add_hotp("anna")
        assert self.reason(0) is Reason.ACCEPTED
        self.deleted_ms = {}

    def reason(self, counter, user_id="anna"):
        return self.verify(user_id, hotp(counter)).reason

    def token(self, token_id):
        return self.state.read(TOKENS, token_id.encode())

    def delete(self, token_id, **more):
        self.now_ms += 1
        self.ok(DeleteToken(token_id), **more)
        self.deleted_ms[token_id] = self.state.position.stamp_ms

    def restore(self, token_id, *, by_id=True, **more):
        return self.run(RestoreToken(token_id, self.deleted_ms.get(token_id, self.now_ms), by_id), **more)

    def is_restored(self, token_id, **more):
        return self.restore(token_id, **more).code is Code.OK

    def obstacle(self, token_id):
        kept = restorable_tokens.find(self.state, token_id)
        return restoring.obstacle_to(self.state, kept, is_chosen_by_id=False)

    def hardware(self, user_id, serial="S1", secret=b"h" * 20, revives=False):
        command = PutClassifiedToken(user_id, TokenType.HOTP, period_s=0, secret=secret, serial=serial, revives=revives)
        return self.ok(command, generated=self.draw(9) + b"h").token_id

    def operator_in_console(self):
        self.user("olga", Role.OPERATOR)
        passkey = self.add_passkey(self.by_code("olga")).token_id
        self.ok(ApproveDevices("olga", (passkey,)))
        assert self.in_console(passkey)
        return person("olga")

    def holds_no_deleted_token(self):
        return self.state.count(RESTORABLE_TOKENS) == 0


@pytest.fixture
def site():
    site = Company()
    yield site
    assert list(find_violations(reloaded(site.state))) == []


def test_the_token_returns_as_it_was_and_its_used_codes_stay_used(site):
    timed_id = site.add_totp("anna", b"t" * 20)
    used_code = site.totp(secret=b"t" * 20)
    assert site.verify("anna", used_code).reason is Reason.ACCEPTED
    before = {token_id: site.token(token_id) for token_id in (site.token_id, timed_id)}
    for token_id in before:
        site.delete(token_id)
    assert site.reason(1) is not Reason.ACCEPTED

    for token_id, token in before.items():
        result = site.restore(token_id, by_id=False)
        assert [(event.kind, event.user_id, event.token_id) for event in result.events] == [
            ("token_restored", "anna", token_id)
        ]
        assert site.token(token_id) == token
        assert site.restore(token_id).field == "deleted_token"
    assert site.verify("anna", used_code).reason is Reason.REPLAYED
    assert site.reason(0) is Reason.REPLAYED
    assert site.reason(1) is Reason.ACCEPTED


def test_a_restored_token_refuses_what_its_secret_has_accepted_under_another_id(site):
    site.user("ben")
    twin_id = site.add_hotp("ben", SECRET)
    site.delete(site.token_id)
    assert site.reason(3, "ben") is Reason.ACCEPTED
    site.delete(twin_id)
    assert site.is_restored(site.token_id)
    assert site.reason(3) is not Reason.ACCEPTED
    assert site.reason(4) is Reason.ACCEPTED


def test_a_token_does_not_return_once_its_secret_was_assigned_from_stock(site):
    site.user("ben")
    site.hardware("", secret=SECRET + bytes(1))
    site.delete(site.token_id)
    site.ok(AssignToken("S1", "ben"))
    assert site.reason(1, "ben") is Reason.ACCEPTED
    assert not site.is_restored(site.token_id), "used codes: those of its successor work again"


def test_tokens_with_one_secret_return_with_their_own_counters(site):
    site.user("ben")
    twin_id = site.add_hotp("ben", SECRET)
    assert site.reason(9, "ben") is Reason.ACCEPTED
    for token_id in (twin_id, site.token_id):
        site.delete(token_id)
    assert [site.is_restored(token_id) for token_id in (twin_id, site.token_id)] == [True, True]
    assert site.reason(1) is Reason.ACCEPTED, "used codes: a token has the counter of another"
    assert site.reason(9, "ben") is Reason.REPLAYED


def test_passkeys_apps_and_hardware_tokens_return(site):
    passkey_id = site.add_passkey(site.by_code("anna")).token_id
    app_id = site.activate(site.activation("anna"))
    app_device = site.state.read(APP_DEVICES, app_id.encode())
    token_ids = [passkey_id, app_id, site.hardware("anna"), site.hardware("", "S2", b"s" * 20)]
    before = [site.token(token_id) for token_id in token_ids]
    for token_id in token_ids:
        site.delete(token_id)
    for token_id in token_ids:
        assert site.is_restored(token_id, by_id=False)
    assert [site.token(token_id) for token_id in token_ids] == before
    assert site.state.read(APP_DEVICES, app_id.encode()) == app_device
    assert site.by_passkey(passkey_id).reason is Reason.ACCEPTED
    site.ok(AssignToken("S2", "anna"))


def test_only_an_operators_certificate_restores(site):
    in_console = site.operator_in_console()
    site.delete(site.token_id, client=HELPDESK)
    others = [client for role, client in CLIENTS.items() if role is not Role.OPERATOR]
    for client in (*others, in_console):
        assert site.restore(site.token_id, client=client).code is Code.PERMISSION_DENIED
    assert not RestoreToken.ACCESS.key
    assert site.is_restored(site.token_id)


@pytest.mark.parametrize("removal", ["final", "console", "owner", "lost", "upgraded", "no retention"])
def test_a_final_removal_keeps_nothing(removal):
    site = Company(keep_deleted_tokens=int(removal != "upgraded"), deleted_users_days=30 * (removal != "no retention"))
    if removal == "final":
        site.ok(EraseToken(site.token_id))
    elif removal == "console":
        site.delete(site.token_id, client=site.operator_in_console())
    elif removal == "owner":
        site.add_totp("anna", b"t" * 20)
        site.ok(RemoveDevice(site.by_code("anna"), site.token_id), client=PORTAL)
    elif removal == "lost":
        site.ok(ReportLost("anna"))
    else:
        site.delete(site.token_id)
    assert site.token(site.token_id) is None
    assert site.holds_no_deleted_token(), "the token was kept"


def test_an_unconfirmed_token_is_not_kept(site):
    site.delete(site.add_hotp("anna", b"p" * 20, pending=True))
    assert site.holds_no_deleted_token()


def report_a_loss_under_a_new_name(site):
    site.from_directory("anne", former="anna")
    site.ok(ReportLost("anne"))


def report_a_loss_as_a_namesake(site):
    site.ok(DeleteUser("anna"))
    site.add_user("anna")
    site.ok(ReportLost("anna"))


def report_a_loss_after_the_directory_has_added_the_account_again(site):
    site.ok(DeleteUser("anna"))
    command = PutUser("anne", 0, (), "directory", site.network.epochs["directory"], "id-anna")
    site.ok(command, client=CLIENTS[Role.CONNECTOR])
    site.ok(ReportLost("anne"))


def forget_the_user(site):
    site.ok(DeleteUser("anna"))
    site.ok(ForgetUser("anna"))


def wait_for_the_retention(site):
    site.now_ms += 30 * DAY_MS
    site.add_user("ben")


def turn_the_setting_off(site):
    site.ok(SetSettings((("keep_deleted_tokens", 0),)))
    site.ok(SetSettings((("keep_deleted_tokens", 1),)))


LATER_EVENTS = {
    "loss": lambda site: site.ok(ReportLost("anna"), client=HELPDESK),
    "loss_after_rename": report_a_loss_under_a_new_name,
    "loss_of_namesake": report_a_loss_as_a_namesake,
    "loss_of_same_account": report_a_loss_after_the_directory_has_added_the_account_again,
    "final": lambda site: site.ok(EraseToken(site.token_id), client=HELPDESK),
    "added_again": lambda site: site.add_hotp("anna"),
    "imported_again": lambda site: site.hardware("", secret=SECRET, revives=True),
    "break_in": lambda site: site.ok(ChangeBreakIn(Step.RECORD)),
    "forgotten": forget_the_user,
    "expired": wait_for_the_retention,
    "turned_off": turn_the_setting_off,
}


@pytest.mark.parametrize("event", LATER_EVENTS)
def test_a_later_event_erases_the_deleted_token(site, event):
    site.delete(site.token_id)
    assert not site.holds_no_deleted_token()
    LATER_EVENTS[event](site)
    assert site.holds_no_deleted_token(), "the token was kept"
    assert not site.is_restored(site.token_id)


def test_a_secret_that_another_user_has_lost_does_not_return(site):
    site.user("ben")
    site.add_hotp("ben", SECRET)
    site.delete(site.token_id)
    site.ok(ReportLost("ben"))
    assert not site.is_restored(site.token_id), "the lost secret has returned"


def test_other_users_losses_and_erasures_leave_the_token_alone(site):
    site.ok(DeleteUser("anna"))
    site.now_ms += 1
    token_id = site.user("anna")
    site.user("ben")
    site.delete(token_id)
    site.ok(ReportLost("ben"))
    site.ok(ForgetUser("anna"))  # the earlier user with that name
    site.now_ms += 30 * DAY_MS - 1000
    assert site.is_restored(token_id)


@pytest.mark.parametrize("is_failover", [False, True])
def test_a_restore_of_the_cluster_or_a_failover_erases_deleted_tokens(site, is_failover):
    site.delete(site.token_id)
    restored = restore(site.state, site.now_ms + 1000, Options(failover=is_failover))
    assert restored.driver.state.count(RESTORABLE_TOKENS) == 0, "the token was kept"


def test_nothing_from_before_the_new_keys_of_a_break_in_returns(site):
    site.now_ms += 1
    break_in = BreakIn(site.now_ms, has_new_kek=True, keys_ms=site.now_ms)
    site.state = site.state.copy(replaced=[BREAK_IN.name], records=[(BREAK_IN.name, SINGLE, BREAK_IN.encode(break_in))])
    site.now_ms += 1
    new_id = site.user("ben")
    site.delete(new_id)
    assert not site.is_restored(new_id), "a token has returned during the break-in"

    site.ok(ChangeBreakIn(Step.ACCEPT))
    site.delete(site.token_id)
    assert not site.is_restored(site.token_id), "an exposed token has returned"
    assert site.is_restored(new_id)


def test_no_token_is_kept_after_a_break_in_that_was_accepted_without_new_keys(site):
    site.ok(ChangeBreakIn(Step.RECORD))
    site.ok(ChangeBreakIn(Step.ACCEPT))
    site.now_ms += 1
    site.delete(site.user("ben"))
    assert site.holds_no_deleted_token()


def test_the_token_follows_its_user_and_never_goes_to_a_namesake(site):
    site.delete(site.token_id)
    site.from_directory("anne", former="anna")
    site.add_user("anna")
    site.ok(DeleteUser("anne"))
    site.add_user("anne")
    assert not site.is_restored(site.token_id), "a namesake has got the token"
    assert site.obstacle(site.token_id) is RestoreObstacle.USER_DELETED

    site.ok(DeleteUser("anne"))
    permanent_id = restorable_tokens.find(site.state, site.token_id).permanent_id
    site.ok(RestoreUser("anne", permanent_id))
    site.ok(EnableUser("anne"))
    assert site.is_restored(site.token_id, by_id=False)
    assert site.reason(1, "anne") is Reason.ACCEPTED


def test_staff_are_restored_only_by_id_and_need_a_new_approval(site):
    site.operator_in_console()
    passkey_id = site.add_passkey(site.by_code("olga")).token_id
    site.ok(ApproveDevices("olga", (passkey_id,)))
    approved = site.token(passkey_id)
    site.delete(passkey_id)
    assert site.run(EraseToken(passkey_id), client=HELPDESK).code is Code.PERMISSION_DENIED
    assert site.obstacle(passkey_id) is RestoreObstacle.STAFF
    assert not site.is_restored(passkey_id, by_id=False)
    assert site.is_restored(passkey_id)
    assert approved.approved
    assert site.token(passkey_id) == replace(approved, approved=False)
    assert not site.in_console(passkey_id)


def test_a_user_who_became_staff_after_the_preview_is_refused(site):
    site.delete(site.token_id)
    assert site.obstacle(site.token_id) is None
    site.ok(SetUserRole("anna", Role.HELPDESK))
    assert site.restore(site.token_id, by_id=False).field == "not_restorable"


@pytest.mark.parametrize("method", ["app", "token from the stock", "phone"])
def test_a_user_who_has_enrolled_again_is_restored_only_by_id(site, method):
    site.hardware("")
    site.delete(site.token_id)
    site.add_totp("anna", b"p" * 20, pending=True)
    assert site.obstacle(site.token_id) is None
    if method == "app":
        site.add_totp("anna", b"t" * 20)
    elif method == "phone":
        site.ok(PutUser("anna", values=(("phone", PHONE), ("method", "2"))))
    else:
        site.ok(AssignToken("S1", "anna"))
    assert site.obstacle(site.token_id) is RestoreObstacle.ENROLLED_AGAIN
    assert not site.is_restored(site.token_id, by_id=False)
    assert site.is_restored(site.token_id)


def test_what_has_changed_since_can_keep_a_token_out(site):
    passkey_id = site.add_passkey(site.by_code("anna")).token_id
    hardware_id = site.hardware("anna")
    for token_id in (passkey_id, hardware_id, site.token_id):
        site.delete(token_id)
    site.hardware("anna", secret=b"o" * 20)
    site.ok(SetSettings((("app_address", ""), ("passkey_domain", "example.com"), ("tokens_per_user_max", 1))))
    expected = {
        passkey_id: RestoreObstacle.PASSKEY_DOMAIN,
        hardware_id: RestoreObstacle.SERIAL_TAKEN,
        site.token_id: RestoreObstacle.TOO_MANY_TOKENS,
    }
    for token_id, obstacle in expected.items():
        assert site.obstacle(token_id) is obstacle
        assert site.restore(token_id).field == "not_restorable"


def test_a_confirmation_does_not_undo_a_later_deletion(site):
    site.delete(site.token_id)
    shown = RestoreToken(site.token_id, site.deleted_ms[site.token_id], is_chosen_by_id=True)
    site.ok(shown)
    site.delete(site.token_id)
    assert site.run(shown).field == "deleted_token"


def test_a_restore_undoes_no_revocation(site):
    session = site.by_code("anna")
    disabled_id = site.hardware("anna")
    site.ok(DisableToken(disabled_id))
    site.delete(site.token_id)
    site.delete(disabled_id)
    assert site.is_restored(disabled_id)
    assert site.token(disabled_id).status is TokenStatus.DISABLED
    assert site.is_restored(site.token_id)
    assert not site.is_open(session)

    site.delete(site.token_id)
    site.ok(BlockUser("anna", 600, "fraud"))
    assert site.is_restored(site.token_id)
    assert site.reason(2) is Reason.BLOCKED


@pytest.mark.parametrize("is_link_sent", [False, True])
def test_the_user_is_told_and_the_setup_link_ends(site, is_link_sent):
    site.delete(site.token_id)
    site.ok(SendEnrollment("anna"))
    site.activation("anna")
    if is_link_sent:
        site.mails()
        assert site.state.count(LINKS) == 1
    earlier_mails = set(site.state.keys(MAILS))
    assert site.is_restored(site.token_id)

    (notice,) = (site.state.read(MAILS, key) for key in set(site.state.keys(MAILS)) - earlier_mails)
    assert (notice.kind, notice.to, notice.device[0]) == (MailKind.UPDATED_USER, "anna@example.org", "added")
    assert MailKind.ENROLMENT not in [mail.kind for mail in site.mails()]
    assert site.state.count(LINKS) == 0
    assert site.state.count(ACTIVATIONS) == 0


def test_the_kept_tokens_are_limited(site, monkeypatch):
    monkeypatch.setattr(restorable_tokens, "KEPT_PER_USER_MAX", 2)
    monkeypatch.setattr(restorable_tokens, "RESTORABLE_TOKENS_MAX", 3)
    token_ids = [site.add_hotp("anna", bytes([number]) * 20) for number in range(3)]
    token_ids += [site.user("ben"), site.user("carla")]
    for token_id in token_ids:
        site.delete(token_id)
    assert [site.is_restored(token_id) for token_id in token_ids] == [False, True, True, True, False]
