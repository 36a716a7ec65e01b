"""Lockouts and failure budgets count only guesses, and what they don't count is no free guess."""

import re

import pytest

from cluster.services.core.refusals import error_of_result
from cluster.services.problems.services import find_state_problems
from cluster.services.sign_in.restored_codes import explain_refused_resync
from cluster.state.core.records import Role
from cluster.state.core.results import Reason
from cluster.state.sessions.commands import OpenByCode
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in import attempts, failure_budget, problems
from cluster.state.sign_in.commands import IdentifyByCode, Verify, VerifyHidden, VerifyWithoutPassword
from cluster.state.sign_in.records import BUDGET_SHARES
from cluster.state.staff.commands import OpenConsoleByCode, ProveCallerByCode
from cluster.state.tokens.commands import ConfirmToken, DisableToken, ResyncToken
from tests.support.state.accounts import CLIENTS, CONSOLE, HOUR_MS, PORTAL, Accounts
from tests.support.state.fixtures import Driver, hotp
from tests.support.state.restored import restore
from tests.support.state.skipping import SHARED_CODE, SHARING_SECRETS, lose_token, skip_codes

FRONTEND = CLIENTS[Role.FRONTEND]
SIGN_INS = {
    "gateway": (Verify, FRONTEND),
    "ms-chap": (VerifyHidden, FRONTEND),
    "without password": (VerifyWithoutPassword, FRONTEND),
    "before the password": (IdentifyByCode, FRONTEND),
    "portal": (OpenByCode, PORTAL),
    "caller check": (ProveCallerByCode, PORTAL),
    "console": (OpenConsoleByCode, CONSOLE),
}


def new_cluster(budget=100):
    cluster = Accounts(failure_budget_hour=budget, console_code_alone=1)
    cluster.pass_time((HOUR_MS - cluster.now_ms % HOUR_MS) // 1000 + 1)
    cluster.add_user("anna")
    return cluster


def spent(cluster):
    return sum(count for _, count in failure_budget.list_failures(cluster.state, cluster.now_ms))


def is_counted(cluster):
    return attempts.has_failures(cluster.state, b"anna") or spent(cluster) > 0


def at_shop(cluster, name, code="000000"):
    return cluster.ok(VerifyWithoutPassword(name, code, "", "shop"), client=FRONTEND).reason


@pytest.mark.parametrize("entrance", [*SIGN_INS, "resync", "confirm"])
def test_the_first_thousand_skipped_codes_count_nowhere(entrance):
    def enter(counter):
        if entrance == "resync":
            return cluster.run(ResyncToken(token_id, hotp(counter), hotp(counter + 1))).field
        if entrance == "confirm":
            return cluster.run(ConfirmToken(token_id, hotp(counter))).field
        command, client = SIGN_INS[entrance]
        return cluster.run(command("anna", hotp(counter)), client=client, generated=cluster.draw(32)).reason

    cluster = new_cluster()
    token_id = cluster.add_hotp("anna", pending=entrance == "confirm")
    skip_codes(cluster, 700, token_id)
    skip_codes(cluster, 700, token_id)
    answers = {enter(counter) for counter in (0, 1, 99, 100, 699, 700, 998, 999)}
    assert not is_counted(cluster), "a skipped code was counted"
    assert answers == {{"resync": "skipped_codes", "confirm": "skipped_code"}.get(entrance, Reason.RESTORED)}
    enter(1000)
    assert is_counted(cluster), "the search has no end"


def test_a_slow_clock_is_told_how_long_its_codes_are_skipped():
    driver = Driver()
    driver.add_user("anna")
    token_id = driver.add_totp("anna")
    driver = restore(driver.state, driver.now_ms + 60_000).driver
    command = ResyncToken(token_id, driver.totp(-21), driver.totp(-20))
    error = explain_refused_resync(driver.state, command, error_of_result(driver.run(command)))
    assert not attempts.has_failures(driver.state, b"anna")
    minutes = int(re.search(r"has skipped these codes.* wait (\d+) minutes", str(error))[1])
    driver.pass_time(60 * (minutes - 3))
    assert driver.run(ResyncToken(token_id, driver.totp(-21), driver.totp(-20))).field == "skipped_codes"
    driver.pass_time(60 * 3)
    driver.ok(ResyncToken(token_id, driver.totp(-20), driver.totp(-19)))


def test_a_skipped_code_is_no_free_guess_of_a_resyncs_other_code():
    for pair in (("000000", hotp(1)), (hotp(0), "000000"), (hotp(0), hotp(20))):
        cluster = new_cluster()
        token_id = cluster.add_hotp("anna")
        skip_codes(cluster, 20, token_id)
        assert cluster.run(ResyncToken(token_id, hotp(3), hotp(7))).field == "skipped_codes"
        assert not is_counted(cluster)
        cluster.run(ResyncToken(token_id, *pair))
        assert is_counted(cluster), "a free guess"


@pytest.mark.parametrize("kind", ["skipped", "disabled"])
def test_a_code_that_never_counts_is_no_free_guess_of_another_token(kind):
    cluster = new_cluster()
    old_id = cluster.add_hotp("anna", SHARING_SECRETS[0])
    if kind == "skipped":
        skip_codes(cluster, 20, old_id)
    else:
        cluster.ok(DisableToken(old_id))
    cluster.add_hotp("anna", SHARING_SECRETS[1])
    assert at_shop(cluster, "anna", SHARED_CODE) in {Reason.RESTORED, Reason.DISABLED}, "a free guess"
    assert not is_counted(cluster)
    assert at_shop(cluster, "anna", hotp(1, SHARING_SECRETS[1])) is Reason.ACCEPTED


def test_a_late_or_retyped_code_costs_no_budget():
    cluster = new_cluster()
    cluster.add_totp("anna")
    reasons = [at_shop(cluster, "anna", cluster.totp(steps)) for steps in (-2, 0, 0)]
    assert reasons == [Reason.TOO_OLD, Reason.ACCEPTED, Reason.REPLAYED]
    assert not is_counted(cluster)


@pytest.mark.parametrize("name", ["nobody", "anna"])
@pytest.mark.parametrize("budget", [2, 100])
def test_one_name_cannot_use_up_the_budget(budget, name):
    cluster = new_cluster(budget)
    cluster.add_hotp("anna")
    cluster.user("ben")
    for number in range(120):
        at_shop(cluster, name, f"{number:06}")
    assert at_shop(cluster, "ben", cluster.code("ben")) is Reason.ACCEPTED, "others are kept out"
    assert spent(cluster) == min(5, budget - 1), "the budget tells which names exist"


def test_many_names_use_up_the_budget_and_it_is_named_until_it_ends():
    def named():
        found = problems.explain(cluster.state, "ben", cluster.now_ms, str).problems
        return [(each.detail, each.until_ms) for each in found if each.kind is problems.Kind.BUDGET_USED_UP]

    def status():
        return [each for each in find_state_problems(cluster.state, cluster.now_ms) if each.name == "failure_budget"]

    cluster = new_cluster(10)
    cluster.user("ben")
    end_ms = cluster.now_ms - cluster.now_ms % HOUR_MS + HOUR_MS
    for number in range(30):
        at_shop(cluster, f"name-{number}")
    assert at_shop(cluster, "ben", cluster.code("ben")) is Reason.LIMITED, "a code was examined beyond the budget"
    assert named() == [("shop", end_ms)], "the budget is not named"
    (problem,) = status()
    assert (problem.subject, problem.until_ms) == ("shop", end_ms)
    assert f"until {end_ms // HOUR_MS % 24:02}:00 UTC" in problem.text
    assert "failure_budget_hour" in problem.text

    cluster.ok(SetSettings((("failure_budget_hour", 11),)))
    assert (named(), status()) == ([], [])
    assert at_shop(cluster, "ben", cluster.code("ben")) is Reason.ACCEPTED, "refused attempts have used up the raise"
    at_shop(cluster, "nobody")
    assert named()
    cluster.pass_time(3600)
    assert (named(), status()) == ([], [])
    at_shop(cluster, "nobody")
    assert (spent(cluster), cluster.state.count(BUDGET_SHARES)) == (1, 1)


def test_names_beyond_the_tables_limit_always_count(monkeypatch):
    monkeypatch.setattr(failure_budget, "BUDGET_SHARES_MAX", 1)
    cluster = new_cluster()
    for name in ["first", "second"] * 10:
        at_shop(cluster, name)
    assert (spent(cluster), cluster.state.count(BUDGET_SHARES)) == (15, 1)


def test_a_token_that_is_added_again_after_a_recovery_skips_its_codes_without_a_lockout():
    cluster = new_cluster()
    lose_token(cluster, 4, 20)
    cluster.add_hotp("anna")
    assert {at_shop(cluster, "anna", hotp(counter)) for counter in range(5, 25)} == {Reason.RESTORED}
    assert not is_counted(cluster)
    assert at_shop(cluster, "anna", hotp(4)) not in {Reason.RESTORED, Reason.ACCEPTED}
    assert at_shop(cluster, "anna", hotp(25)) is Reason.ACCEPTED
