"""What anyone can begin at a portal: calls that can't disturb other applications, and a budget for failures."""

import pytest

from cluster.state.challenges import challenge_ends
from cluster.state.challenges.commands import BeginChallenge
from cluster.state.challenges.records import Expected
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Next, Reason
from cluster.state.sessions import sessions
from cluster.state.sessions.commands import CountPassword, OpenByCall, OpenByCode, PasswordStep
from cluster.state.sessions.records import SESSIONS
from cluster.state.sign_in import failure_budget
from cluster.state.sign_in.commands import VerifyWithoutPassword
from cluster.state.sign_in.records import FAILURE_BUDGETS
from cluster.state.tokens import passkeys
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.support.state.accounts import CLIENTS, PORTAL, Accounts
from tests.support.state.fixtures import reloaded
from tests.support.state.phones import BACKUP, PHONE

BOTH = pytest.mark.parametrize(("version", "is_weak"), [(6, True), (7, False)])
FRONTEND = CLIENTS[Role.FRONTEND]
HOME, ELSEWHERE = "192.0.2.7", "198.51.100.9"


def with_carla(version=7, **settings):
    cluster = Accounts(version, **settings)
    cluster.user("carla", phone=PHONE, method="2", allowed="3")
    return cluster


def by_call(cluster, call):
    return bytes.fromhex(cluster.ok(OpenByCall(bytes.fromhex(call)), client=PORTAL).token_id)


@BOTH
def test_a_portals_call_asks_for_the_number_and_is_one_proof(version, is_weak):
    cluster = with_carla(version)
    call = cluster.begin("carla").token_id
    asked = cluster.network.challenge(call)
    assert (asked.expected, asked.application) == ((Expected.HASH, "VPN") if is_weak else (Expected.NUMBER, "portal"))
    assert cluster.network.report(call, Outcome.PRESSED) is Next.VERIFIED
    assert (cluster.add_passkey(by_call(cluster, call)).code is Code.OK) is is_weak, "a call alone added a passkey"


def test_a_call_after_the_pin_is_two_proofs():
    cluster = with_carla()
    cluster.set_pin("carla")
    call = cluster.begin("carla", pin_right=True).token_id
    cluster.network.report(call, Outcome.PRESSED)
    assert cluster.state.read(SESSIONS, by_call(cluster, call)).confirmed


@BOTH
@pytest.mark.parametrize("method", [Method.APP, Method.PHONE_CALL])
def test_a_portal_cannot_pause_the_vpn(version, is_weak, method):
    cluster = with_carla(version)
    cluster.activate(cluster.activation("carla"))
    for _ in range(3):
        begun = cluster.begin("carla", method=method).token_id
        if method is Method.PHONE_CALL:
            cluster.network.report(begun, Outcome.HUNG_UP)
        cluster.pass_time(61)
    assert cluster.begin("carla", method=method).reason in (Reason.PAUSED, Reason.LIMITED), "the portal has no limit"
    assert (cluster.begin("carla", FRONTEND, method).reason is Reason.PAUSED) is is_weak, "the VPN is paused"


@BOTH
def test_a_portal_cannot_use_up_the_calls_of_the_vpn(version, is_weak):
    cluster = with_carla(version, reach_user_hour=2, reach_number_hour=2, reach_country_hour=2)
    for _ in range(2):
        cluster.network.report(cluster.begin("carla").token_id, Outcome.PRESSED)
    assert cluster.begin("carla").reason is Reason.LIMITED
    assert (cluster.begin("carla", FRONTEND).reason is Reason.LIMITED) is is_weak, "the VPN has no calls left"


@BOTH
def test_a_portals_call_yields_to_that_of_the_vpn(version, is_weak):
    cluster = with_carla(version)
    call = cluster.begin("carla", FRONTEND).token_id
    assert cluster.begin("carla").reason is Reason.CONTESTED
    assert (cluster.network.report(call, Outcome.PRESSED) is Next.OVER) is is_weak, "the portal ended the VPN's call"
    assert cluster.begin("carla").token_id
    assert (cluster.begin("carla", FRONTEND).reason is Reason.CONTESTED) is is_weak


@pytest.mark.parametrize(("version", "application", "calls"), [(10, "wiki", 3), (11, "wiki", 5), (11, "portal", 3)])
def test_the_portals_limit_spares_applications_in_the_same_process(version, application, calls):
    cluster, begun = with_carla(version, clients={PORTAL: [Role.PORTAL, Role.FRONTEND]}), 0
    for _ in range(5):
        if call := cluster.begin("carla", application=application).token_id:
            cluster.network.report(call, Outcome.PRESSED)
            begun += 1
    assert begun == calls


@pytest.mark.parametrize(
    ("version", "application", "is_locked"), [(10, "wiki", False), (11, "wiki", True), (11, "portal", False)]
)
def test_a_lockout_at_the_vpn_holds_at_applications_in_the_portals_process(version, application, is_locked):
    cluster = with_carla(version, clients={PORTAL: [Role.PORTAL, Role.FRONTEND]})
    for wrong in range(10):
        cluster.verify("carla", f"{wrong:06}")
    assert cluster.begin("carla", FRONTEND).reason is Reason.LOCKED
    assert (cluster.begin("carla", application=application).reason is Reason.LOCKED) is is_locked


def exhausted():
    """A cluster whose portal has had its three failures, each for another name."""
    cluster = with_carla(failure_budget_hour=3)
    assert cluster.by_code("carla", HOME)
    cluster.user("dora")
    events = []
    for name in ("dora", "nobody", "carla"):
        events += cluster.ok(OpenByCode(name, "000000", "", f"app of {name}", ELSEWHERE), client=PORTAL).events
    assert [each.subject for each in events if each.kind == "failure_budget_exhausted"] == ["portal"]
    return cluster


def test_guessing_across_users_ends_with_the_budget():
    cluster = exhausted()
    assert not cluster.by_code("dora", ELSEWHERE), "a code was examined beyond the budget"
    assert not cluster.by_code("dora", HOME), "the address is another user's"
    assert dict(failure_budget.list_failures(cluster.state, cluster.now_ms)) == {"portal": 5}
    cluster.pass_time(3600)
    assert cluster.by_code("dora", ELSEWHERE), "the refused code was not used up"
    cluster.by_code("dora", code="000001")
    assert cluster.state.count(FAILURE_BUDGETS) == 1


def test_pins_are_not_guessed_beyond_the_budget():
    cluster = exhausted()
    cluster.set_pin("carla")
    assert cluster.begin("carla", pin_right=True, address=ELSEWHERE).reason is Reason.LIMITED, "a PIN was examined"
    assert cluster.begin("carla", pin_right=True, address=HOME).token_id


def test_passkeys_passwords_known_addresses_and_other_applications_still_work():
    cluster = exhausted()
    cluster.set_pin("carla")
    session = cluster.by_code("carla", HOME)
    assert cluster.confirm_by_pin(session, "carla") is Reason.ACCEPTED
    assert cluster.by_passkey(cluster.add_passkey(session).token_id).decision is Decision.ACCEPT
    text = cluster.network.challenge(cluster.begin("carla", method=Method.TEXT_MESSAGE).token_id)
    assert cluster.by_code("carla", ELSEWHERE, text.answer), "a text message after the password"
    assert cluster.verify("dora", cluster.code("dora")).decision is Decision.ACCEPT
    other = VerifyWithoutPassword("dora", cluster.code("dora"), "", "wiki", ELSEWHERE)
    assert cluster.ok(other, client=FRONTEND).decision is Decision.ACCEPT


def test_an_address_is_known_for_thirty_days():
    cluster = with_carla(failure_budget_hour=1)
    assert cluster.by_code("carla", HOME)
    assert cluster.by_code("carla", "unknown")
    for days, is_known in ((0, True), (31, False)):
        cluster.pass_time(days * 24 * 3600)
        cluster.by_code("nobody", code="000000")
        assert not cluster.by_code("carla", "unknown"), "a text that is no address is known"
        assert bool(cluster.by_code("carla", HOME)) is is_known


def test_a_pin_after_the_password_is_outside_the_budget():
    cluster = exhausted()
    cluster.set_pin("carla")
    cluster.ok(CountPassword(b"", "carla"), client=PORTAL)
    cluster.ok(CountPassword(b"", "carla", PasswordStep.RIGHT, f"request-{cluster.requests}"), client=PORTAL)
    assert cluster.begin("carla", pin_right=True, address=ELSEWHERE).token_id
    cluster.pass_time(300)
    assert cluster.begin("carla", pin_right=True, address=ELSEWHERE).reason is Reason.LIMITED


def test_a_portal_cannot_fill_the_table_of_challenges(monkeypatch):
    monkeypatch.setattr(challenge_ends, "EARLIER_CHALLENGES_MAX", 2)
    cluster = with_carla()
    cluster.user("dora", phone=BACKUP, method="2")
    assert cluster.begin("carla").token_id
    command = BeginChallenge("dora", bytes(16), Method.PHONE_CALL, True)
    refused = cluster.run(command, client=PORTAL, generated=cluster.network.facts("dora"))
    assert refused.field == "challenges_max", "the portal took the last place"
    assert cluster.begin("dora", FRONTEND).token_id


@pytest.mark.parametrize(
    ("module", "limit"), [(sessions, "SESSIONS_MAX"), (passkeys, "SPENT_MAX")], ids=["SESSIONS_MAX", "SPENT_MAX"]
)
def test_a_portal_leaves_sessions_and_passkey_challenges_for_the_console(monkeypatch, module, limit):
    monkeypatch.setattr(module, limit, 8)
    cluster = Accounts(self_code_alone=1)
    cluster.user("olga", Role.OPERATOR)
    cluster.set_pin("olga")
    cluster.confirm_by_pin(session := cluster.by_code("olga"), "olga")
    passkey = cluster.add_passkey(session).token_id
    cluster.state = reloaded(cluster.state)
    refusals = [cluster.by_passkey(passkey).field for _ in range(7)]
    assert refusals == [""] * 5 + [limit.lower()] * 2, "the portal has more than its share"
    assert cluster.in_console(passkey)
