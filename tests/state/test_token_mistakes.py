"""Many deleted tokens cause an alert, and importing a token again reopens no code."""

from hashlib import sha1

import pytest

from cluster.state.core import features
from cluster.state.core.results import Code, Reason
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import (
    AddToken,
    AssignToken,
    DeleteToken,
    PutClassifiedToken,
    ReportLost,
    ResyncToken,
    UnassignToken,
)
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import DeleteUser, RestoreUser, UnlockUser
from factors.otp import Algorithm, Otp, code_at
from tests.support.state.accounts import Accounts
from tests.support.state.fixtures import FRONTEND, SECRET, hotp


class Site(Accounts):
    def put(self, period_s=0, user_id="anna", secret=SECRET, **more):
        """Import a token with --revive, as the manual's cure does."""
        command = PutClassifiedToken(
            user_id,
            TokenType.TOTP if period_s else TokenType.HOTP,
            period_s=period_s,
            secret=secret,
            revives=True,
            **more,
        )
        self.token = self.ok(command, generated=self.draw(30)[::-1]).token_id
        return self.state.read(TOKENS, self.token.encode())

    def again(self, **how):
        self.ok(DeleteToken(self.token))
        return self.put(**how)

    def accepts(self, code, user_id="anna"):
        self.ok(UnlockUser(user_id))
        return self.run(Verify(user_id, code), client=FRONTEND).reason is Reason.ACCEPTED


@pytest.fixture
def site():
    (made := Site()).add_user("anna")
    return made


@pytest.mark.parametrize("way", ["token", "phone", "user"])
def test_a_used_code_stays_used_after_each_import(site, way):
    site.put()
    assert site.accepts(hotp(0))
    for _ in range(2):
        site.ok({"token": DeleteToken(site.token), "phone": ReportLost("anna"), "user": DeleteUser("anna")}[way])
        if way == "user":
            site.add_user("anna")
        site.put()
        assert not site.accepts(hotp(0))
    assert site.accepts(hotp(1))


@pytest.mark.parametrize("serial", ["", "old"])
@pytest.mark.parametrize("by_import", [False, True])
def test_a_token_from_stock_refuses_the_codes_of_the_one_that_it_replaces(site, serial, by_import):
    site.put(user_id="", serial="new")
    site.put(serial=serial)
    assert site.accepts(hotp(0))
    site.ok(UnassignToken(serial) if serial else DeleteToken(site.token))
    if by_import:
        site.put(serial="new")
    else:
        site.ok(AssignToken("new", "anna"))
    assert not site.accepts(hotp(0)), "used codes: an assignment has reopened one"
    assert site.accepts(hotp(1))


LONG_SECRET = SECRET * 4


@pytest.mark.parametrize(
    ("first", "second"),
    [(SECRET, SECRET + bytes(1)), (SECRET + bytes(12), SECRET), (LONG_SECRET, sha1(LONG_SECRET).digest())],
    ids=["added zero byte", "removed zero bytes", "hashed"],
)
def test_secrets_that_hmac_treats_alike_share_their_used_codes(site, first, second):
    otp = Otp(first, Algorithm.SHA1, 6)
    site.put(secret=first)
    assert site.accepts(code_at(otp, 0))
    duplicate = AddToken("anna", TokenType.HOTP, period_s=0, secret=second)
    assert site.run(duplicate, generated=site.draw(30)).code is Code.ALREADY_EXISTS, "used codes: one works twice"
    site.again(secret=second)
    assert [site.accepts(code_at(otp, counter)) for counter in (0, 1)] == [False, True]


def test_the_records_of_the_former_version_keep_their_meaning(site, monkeypatch):
    with monkeypatch.context() as former_version:
        former_version.setattr(features, "CODES_BY_SECRET", 127)
        site.put(secret=SECRET + bytes(1))
        assert site.accepts(hotp(0))
        site.put(secret=SECRET + bytes(1), counter=5000)
    assert site.again().counter == 1


@pytest.mark.parametrize("into_stock", [UnassignToken("old"), DeleteUser("anna")], ids=["unassigned", "user deleted"])
def test_a_wrong_counter_of_the_former_version_can_be_cured_from_stock(site, monkeypatch, into_stock):
    with monkeypatch.context() as former_version:
        former_version.setattr(features, "CODES_BY_SECRET", 127)
        site.put(serial="old")
        assert site.accepts(hotp(0))
        site.put(serial="old", counter=5000)
    site.ok(into_stock)
    assert site.again(user_id="", serial="old").counter == 1


def test_tokens_that_are_assigned_together_count_separately_also_after_their_users_return(site):
    site.ok(SetSettings((("deleted_users_days", 30),)))
    site.add_user("ben")
    site.put()
    site.put(user_id="ben")
    assert all(site.accepts(hotp(counter)) for counter in (0, 9, 18))
    site.pass_time(1)
    for command in (DeleteUser("anna"), DeleteUser("ben"), RestoreUser("anna"), RestoreUser("ben")):
        site.ok(command)
    assert [site.accepts(hotp(0), "ben"), site.accepts(hotp(18))] == [True, False]


def test_a_token_that_returns_refuses_what_its_secret_has_accepted_in_stock(site):
    site.ok(SetSettings((("deleted_users_days", 30),)))
    site.put()
    site.put(user_id="", serial="spare")
    site.ok(DeleteUser("anna"))
    site.ok(ResyncToken(site.token, hotp(3), hotp(4)))
    site.ok(RestoreUser("anna"))
    assert [site.accepts(hotp(4)), site.accepts(hotp(5))] == [False, True]


def test_an_import_only_advances_a_counter_and_a_wrong_one_can_be_cured(site):
    site.put(counter=9000)
    assert site.again().counter == 0
    site.ok(ResyncToken(site.token, hotp(20), hotp(21)))
    assert site.again().counter == 22
    assert site.accepts(hotp(22))
    assert [site.put(counter=each).counter for each in (460, 30, 9000)] == [460, 460, 9000]
    assert site.again().counter == 23
    site.put(counter=460)
    assert site.accepts(hotp(460))
    assert site.again().counter == 461


def test_a_time_based_code_stays_used_and_a_wrong_period_can_be_cured(site):
    site.put(period_s=30)
    assert site.accepts(site.totp())
    site.again(period_s=30)
    assert not site.accepts(site.totp())
    site.again(period_s=60)
    assert site.accepts(code_at(Otp(SECRET, Algorithm.SHA1, 6), site.now_ms // 60_000))


def test_a_clock_that_was_ahead_is_cured_and_its_codes_stay_used(site):
    site.put(period_s=30)
    site.ok(ResyncToken(site.token, site.totp(20), site.totp(21)))
    assert all(site.accepts(site.totp(each)) for each in (22, 23))
    site.again(period_s=30)
    refused = []
    for step in range(30):
        refused += [] if site.accepts(site.totp()) else [step]
        site.pass_time(30)
    assert refused == [20, 21, 22, 23]


def test_many_deletions_and_losses_cause_one_alert_an_hour(site):
    for _ in range(2):
        alerts = []
        for count in range(1, 25):
            site.put()
            result = site.ok(DeleteToken(site.token) if count % 2 else ReportLost("anna"))
            alerts += (count for each in result.events if each.kind == "many_tokens_deleted")
        assert alerts == [11]
        site.pass_time(3600)
