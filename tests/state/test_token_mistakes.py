"""Many deleted tokens cause an alert, and importing a token again reopens no code."""

import pytest

from cluster.state.core.results import Reason
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import DeleteToken, PutToken, ReportLost, ResyncToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import DeleteUser, UnlockUser
from factors.otp import Algorithm, Otp, code_at
from tests.support.state.accounts import Accounts
from tests.support.state.fixtures import FRONTEND, SECRET, hotp


class Site(Accounts):
    def put(self, period_s=0, **more):
        command = PutToken(
            "anna", TokenType.TOTP if period_s else TokenType.HOTP, period_s=period_s, secret=SECRET, **more
        )
        self.token = self.ok(command, generated=self.draw(30)[::-1]).token_id
        return self.state.read(TOKENS, self.token.encode())

    def again(self, **how):
        self.ok(DeleteToken(self.token))
        return self.put(**how)

    def accepts(self, code):
        self.ok(UnlockUser("anna"))
        return self.run(Verify("anna", code), client=FRONTEND).reason is Reason.ACCEPTED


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
