"""Why people can't sign in: each cause is found, the one to mend first stands first, and mending it helps."""

from collections.abc import Callable

import pytest

from cluster.state.challenges.commands import CountryRule, SetCountries
from cluster.state.clients.commands import AddClient, RevokeClient
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.mail.commands import Outcome
from cluster.state.sessions.commands import AddOwnApp, ConfirmOwnApp, OpenByCode
from cluster.state.sessions.records import LINKS
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass
from cluster.state.sign_in.one_time_codes import BYPASS_GENERATED_BYTES
from cluster.state.sign_in.problems import UNUSED_MS, Diagnosis, Kind, Remedy, explain
from cluster.state.tokens.commands import DeleteToken, DisableToken, EnableToken, PutToken, ResyncToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import (
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    Presence,
    PutUser,
    UnblockUser,
    UnlockUser,
)
from cluster.state.users.records import Method
from factors.challenge import Outcome as Reached
from factors.recovery import SALT_BYTES, fingerprint
from tests.state.portal import PORTAL, Portal
from tests.support.state.directory import Directory
from tests.support.state.fixtures import Driver, hotp, new_state
from tests.support.state.phones import ONE, PHONE, ROLES, Network, ready

VPN = "192.0.2.7"


def country_of(number: str) -> str:
    return "DE" if number.startswith("+49") else "XX"


def found(driver: Driver, user_id: str = "anna", *, has_quorum: bool = True) -> Diagnosis:
    return explain(driver.state, user_id, driver.now_ms, country_of, has_quorum=has_quorum)


def kinds(driver: Driver, user_id: str = "anna") -> list[Kind]:
    return [each.kind for each in found(driver, user_id).problems]


@pytest.fixture
def driver() -> Driver:
    """Anna, who has an app with which she signed in."""
    made = Driver()
    made.add_user("anna")
    made.add_totp("anna")
    assert made.verify("anna", made.totp()).reason is Reason.ACCEPTED
    return made


def test_who_can_sign_in_has_no_problem(driver: Driver) -> None:
    assert found(driver) == Diagnosis((), (Method.OATH_TOKEN,))


def test_the_reason_of_a_lock_says_where_the_wrong_codes_came_from(driver: Driver) -> None:
    driver.fail("anna", 5)
    locked, *others = found(driver).problems
    assert (locked.kind, locked.total, locked.times, others) == (Kind.LOCKED, True, 5, [])
    assert locked.at is not None
    assert (locked.at.application, locked.at.address) == ("vpn", VPN)
    assert locked.until_ms > driver.now_ms
    driver.run(UnlockUser("anna"))
    driver.pass_time(30)
    driver.verify("anna", driver.totp())
    assert kinds(driver) == []


def test_what_bars_a_user_comes_before_what_hinders_one_way(driver: Driver) -> None:
    driver.fail("anna", 5)
    driver.run(BlockUser("anna", 3600, "lost phone"))
    driver.run(DisableUser("anna"))
    assert kinds(driver) == [Kind.DISABLED, Kind.BLOCKED, Kind.LOCKED]
    blocked = found(driver).problems[1]
    assert (blocked.detail, blocked.by, blocked.remedies) == ("lost phone", "client/operator", (Remedy.UNBLOCK,))
    for mended in (EnableUser("anna"), UnblockUser("anna"), UnlockUser("anna")):
        assert driver.run(mended).code is Code.OK
    assert not any(each.total for each in found(driver).problems)


def test_without_a_quorum_nothing_else_helps(driver: Driver) -> None:
    away = found(driver, has_quorum=False)
    assert ([each.kind for each in away.problems], away.works) == ([Kind.CLUSTER], ())


@pytest.mark.parametrize(("asked", "same"), [("anna", ""), ("corp\\anna", "anna"), ("ben", "ben@example.org")])
def test_an_unknown_name_leads_to_the_one_with_another_domain(asked: str, same: str) -> None:
    driver = Driver()
    driver.add_user("ben@example.org")
    if asked != "anna":
        driver.add_user("anna")
    (unknown,) = found(driver, asked).problems
    assert (unknown.kind, unknown.detail) == (Kind.UNKNOWN, same)


def lapse(driver: Driver) -> None:
    driver.pass_time(UNUSED_MS // 1000 + 60)
    driver.fail("anna", 2)


CASES: dict[Kind, Callable[[Driver], object]] = {
    Kind.CODE_WRONG: lambda driver: driver.fail("anna", 1),
    Kind.CODE_REPEATED: lambda driver: driver.verify("anna", driver.totp()),
    Kind.TOKEN_OUT_OF_STEP: lapse,
    Kind.NO_PIN: lambda driver: driver.run(SetSettings((("oath_pin", 1),))),
    Kind.TOKEN_DISABLED: lambda driver: driver.run(DisableToken(driver.add_totp("anna", b"another secret, too"))),
    Kind.TOKEN_PENDING: lambda driver: driver.add_totp("anna", b"another secret, too", pending=True),
    Kind.NOT_SEEN: lambda driver: driver.pass_time(3600),
}


@pytest.mark.parametrize("kind", CASES)
def test_each_cause_is_found_alone(driver: Driver, kind: Kind) -> None:
    CASES[kind](driver)
    assert kinds(driver) == [kind]


def test_a_counter_that_ran_ahead_is_told_from_a_wrong_code() -> None:
    driver = Driver()
    driver.add_user("anna")
    token = driver.add_hotp("anna")
    for counter in (500, 501):
        driver.verify("anna", hotp(counter))
    out_of_step, *_ = found(driver).problems
    assert (out_of_step.kind, out_of_step.token_id) == (Kind.TOKEN_OUT_OF_STEP, token)
    assert (out_of_step.remedies[0], out_of_step.detail) == (Remedy.RESYNC_TOKEN, "counter")


def test_codes_of_another_entry_in_the_app_are_told_from_a_slip() -> None:
    driver = Driver()
    driver.add_user("anna")
    token = driver.add_totp("anna")
    driver.fail("anna", 1)
    assert found(driver).problems[0].detail == ""
    driver.fail("anna", 1)
    other, *_ = found(driver).problems
    assert (other.kind, other.detail, other.token_id) == (Kind.CODE_WRONG, "unused", token)


def test_the_device_of_the_latest_try_may_be_gone(driver: Driver) -> None:
    other = driver.add_totp("anna", b"another secret, too")
    driver.pass_time(300)
    too_old = driver.totp(-5, secret=b"another secret, too")
    assert driver.verify("anna", too_old).reason is Reason.TOO_OLD
    driver.run(DeleteToken(other))
    assert kinds(driver) == [Kind.TOKEN_OUT_OF_STEP]


def test_a_bypass_that_is_typed_again(driver: Driver) -> None:
    salt = bytes(SALT_BYTES)
    driver.run(IssueBypass("anna", 600, "lost phone"), generated=salt + fingerprint("ABCD2345", salt))
    assert driver.verify("anna", "ABCD2345").reason is Reason.ACCEPTED
    driver.fail("anna", 2)
    (again,) = found(driver).problems
    assert (again.kind, again.detail) == (Kind.CODE_WRONG, "once")


def test_calls_that_were_never_set_up() -> None:
    driver = Driver()
    driver.add_user("anna")
    driver.run(PutUser("anna", values=(("phone", PHONE), ("method", "2"), ("mail", "anna@example.org"))))
    never, *_ = found(driver).problems
    assert (never.kind, never.since_ms, never.remedies[0]) == (Kind.NO_CONNECTOR, 0, Remedy.SEND_LINK)


def test_a_device_that_is_the_only_one_and_disabled_is_the_whole_reason() -> None:
    driver = Driver()
    driver.add_user("anna")
    token = driver.add_totp("anna")
    driver.run(DisableToken(token))
    disabled = found(driver).problems[0]
    assert (disabled.kind, disabled.total, disabled.token_id) == (Kind.TOKEN_DISABLED, True, token)
    driver.run(EnableToken(token))
    assert found(driver).works == (Method.OATH_TOKEN,)


def test_nothing_to_sign_in_with_and_nowhere_to_send_a_link() -> None:
    driver = Driver()
    driver.add_user("anna")
    assert kinds(driver) == [Kind.NO_FACTOR, Kind.NO_MAIL]
    driver.run(PutUser("anna", values=(("mail", "anna@example.org"),)))
    assert kinds(driver) == [Kind.NO_FACTOR, Kind.LINK_OVER]
    assert found(driver).problems[0].remedies[0] is Remedy.SEND_LINK


def test_a_bypass_that_ended_unused() -> None:
    driver = Driver()
    driver.add_user("anna")
    driver.run(IssueBypass("anna", 60, "lost phone"), generated=bytes(BYPASS_GENERATED_BYTES))
    driver.pass_time(61)
    assert kinds(driver)[-1] is Kind.BYPASS_OVER


@pytest.fixture
def network() -> Network:
    """Anna is called. Her country is open, and the connector is at work."""
    made = Network()
    made.open("DE", home=True)
    made.connect(Method.PHONE_CALL)
    made.person("anna")
    return made


def test_a_call_works(network: Network) -> None:
    assert found(network.driver).works == (Method.PHONE_CALL,)
    assert kinds(network.driver) == [Kind.NOT_SEEN]


def test_only_a_phone_and_no_connector(network: Network) -> None:
    network.driver.pass_time(60)
    away = found(network.driver).problems[0]
    assert (away.kind, away.total, away.detail) == (Kind.NO_CONNECTOR, True, "voice")


def test_a_closed_country(network: Network) -> None:
    network.driver.run(SetCountries((CountryRule("DE", False, False, False),)))
    closed = found(network.driver).problems[0]
    assert (closed.kind, closed.total, closed.detail) == (Kind.COUNTRY_CLOSED, True, "DE")


def test_calls_that_were_ignored_pause_them(network: Network) -> None:
    for _ in range(3):
        begun = network.begin("anna", session=ONE)
        network.report(begun.token_id, Reached.NO_ANSWER)
        network.pass_time(15)
    assert kinds(network.driver) == [Kind.CALLS_PAUSED, Kind.CALL_NOT_REACHED]
    network.driver.run(UnlockUser("anna"))
    assert kinds(network.driver) == [Kind.CALL_NOT_REACHED]


def test_the_application_lost_its_certificate(driver: Driver) -> None:
    vpn = "watchword://" + "c0" * 16 + "/client/gateway"
    driver.run(AddClient("gateway", (Role.FRONTEND,), bytes(32), 10**10, 10**15))
    driver.pass_time(30)
    driver.verify("anna", driver.totp(), client=vpn)
    driver.run(RevokeClient("gateway"))
    (ended,) = found(driver).problems
    assert (ended.kind, ended.detail) == (Kind.CLIENT_ENDED, "gateway")


def test_from_the_mail_to_the_link() -> None:
    directory = Directory()
    assert kinds(directory) == [Kind.NO_FACTOR, Kind.MAIL_WAITS]
    mail_id = directory.take()
    assert kinds(directory) == [Kind.NO_FACTOR, Kind.LINK_UNUSED, Kind.MAIL_WAITS]
    directory.finish(mail_id, Outcome.SENT)
    assert kinds(directory) == [Kind.NO_FACTOR, Kind.LINK_UNUSED]


def test_mail_that_was_given_up_says_why() -> None:
    directory = Directory()
    directory.finish(directory.take(), Outcome.FAILED)
    failed = found(directory).problems[-1]
    assert (failed.kind, failed.detail) == (Kind.MAIL_FAILED, "refused")


def test_the_directory_decides_who_is_disabled() -> None:
    directory = Directory()
    directory.put(enabled="0")
    (disabled, *_) = found(directory).problems
    assert (disabled.kind, disabled.detail, disabled.remedies[0]) == (Kind.DISABLED, "ldap", Remedy.CHANGE_DIRECTORY)
    directory.put(Presence.LEFT)
    (left, *_) = found(directory).problems
    assert (left.kind, left.detail, left.since_ms) == (Kind.LEFT_DIRECTORY, "ldap", directory.now_ms)


def test_a_number_that_the_directory_changed_counts_a_day_later() -> None:
    directory = Directory()
    directory.put(phone=PHONE, method="2")
    directory.pass_time(2 * 24 * 3600)
    directory.epochs["ldap"] = directory.acquire("ldap")
    directory.put(phone="+493023125009")
    changed = next(each for each in found(directory).problems if each.kind is Kind.PHONE_CHANGED)
    assert (changed.detail, changed.until_ms) == (PHONE, directory.now_ms + 24 * 3600 * 1000)


def test_a_phone_that_may_be_neither_called_nor_texted_is_no_factor() -> None:
    """As after a group has lost its texts."""
    driver = Driver(new_state(roles=ROLES))
    driver.run(PutUser("anna", values=(("phone", PHONE), ("mail", "anna@example.org"), ("group", "sales"))))
    first, *_ = found(driver).problems
    assert (first.kind, first.detail, first.total) == (Kind.NO_FACTOR, "phone", True)
    assert first.remedies[0] is Remedy.SEND_LINK


def test_wrong_codes_of_a_device_that_was_right_before(driver: Driver) -> None:
    """As with a clock that is wrong by more than the cluster searches."""
    driver.pass_time(3600)
    driver.fail("anna", 2)
    (wrong,) = found(driver).problems
    assert (wrong.kind, wrong.detail, wrong.remedies[0]) == (Kind.CODE_WRONG, "again", Remedy.RESYNC_TOKEN)


def test_a_deleted_user_is_not_taken_for_a_mistyped_name(driver: Driver) -> None:
    driver.run(DeleteUser("anna"))
    (deleted,) = found(driver).problems
    assert (deleted.kind, deleted.since_ms, deleted.by) == (Kind.DELETED, driver.now_ms, "client/operator")


def test_bringing_a_device_into_step_mends_a_clock_that_is_far_off(driver: Driver) -> None:
    driver.pass_time(3600)
    late = [driver.totp(-24 + step) for step in range(2)]
    assert [driver.verify("anna", code).reason for code in late] == [Reason.WRONG] * 2
    (wrong,) = found(driver).problems
    driver.pass_time(60)
    assert driver.run(ResyncToken(wrong.token_id, driver.totp(-24), driver.totp(-23))).code is Code.OK
    driver.pass_time(60)
    assert driver.verify("anna", driver.totp(-24)).reason is Reason.ACCEPTED
    assert found(driver).problems == ()


def test_a_user_who_types_a_pin_on_the_phone_and_has_none() -> None:
    network = ready()
    network.person("anna", pin_mode="1", mail="anna@example.org")
    assert network.begin("anna").reason is Reason.NO_PIN
    missing, *_ = found(network.driver).problems
    assert (missing.kind, missing.total, missing.remedies[0]) == (Kind.NO_PIN, True, Remedy.SEND_PIN_LINK)


def test_a_number_with_an_extension_gets_no_texts() -> None:
    network = ready()
    network.person("anna", Method.TEXT_MESSAGE, f"{PHONE}x12", backup_phone="", allowed="")
    assert network.begin("anna").reason is Reason.NO_PHONE
    number, *_ = found(network.driver).problems
    assert (number.kind, number.total, number.detail) == (Kind.NO_PHONE, True, "extension")


def test_codes_of_a_colleagues_token_lead_to_the_number_on_it(driver: Driver) -> None:
    driver.add_user("ben")
    token = PutToken("ben", TokenType.TOTP, secret=b"the secret of a token", serial="GALT1001")
    assert driver.run(token, generated=bytes(10)).code is Code.OK
    driver.fail("ben", 2)
    other, *_ = found(driver, "ben").problems
    assert (other.kind, other.detail, other.remedies[:2]) == (
        Kind.CODE_WRONG,
        "serial",
        (Remedy.RESYNC_TOKEN, Remedy.ASSIGN_TOKEN),
    )


def test_a_link_ends_when_its_mail_went_to_a_wrong_address() -> None:
    """Somebody else may read that mail."""
    directory = Directory()
    directory.finish(directory.take(), Outcome.SENT)
    directory.put(mail="anna@example.net")
    assert (directory.state.count(LINKS), kinds(directory)) == (0, [Kind.NO_FACTOR, Kind.LINK_OVER])


def test_a_wrong_code_of_a_user_without_a_device_was_that_of_a_text() -> None:
    network = ready()
    assert network.begin("anna", method=Method.TEXT_MESSAGE).token_id
    assert network.driver.verify("anna", "000000").reason is Reason.WRONG
    wrong, *_ = found(network.driver).problems
    assert (wrong.kind, wrong.detail) == (Kind.CODE_WRONG, "text")


def test_an_abandoned_qr_code_is_no_problem_while_another_method_works() -> None:
    portal = Portal()
    session = portal.press(portal.link_of("anna"))
    first = portal.add_app(session).token_id
    assert Kind.TOKEN_PENDING in kinds(portal)
    portal.run(ConfirmOwnApp(session, first, portal.code_of(first), ""), client=PORTAL)
    assert portal.run(AddOwnApp(session), client=PORTAL, generated=bytes(range(30))).code is Code.OK
    assert Kind.TOKEN_PENDING not in kinds(portal)
    assert portal.run(OpenByCode("anna", "000000"), client=PORTAL).reason is Reason.WRONG
    assert Kind.TOKEN_PENDING in kinds(portal), "the wrong code may come from that app"


@pytest.fixture
def texted() -> Network:
    """Anna signs in with text messages."""
    made = ready()
    made.person("anna", Method.TEXT_MESSAGE)
    return made


def test_a_code_that_nobody_entered_is_shown_for_a_day(texted: Network) -> None:
    texted.begin("anna", address=VPN)
    sent_ms = texted.driver.now_ms
    for seconds in (0, 25 * 60):
        texted.pass_time(seconds)
        (unused,) = found(texted.driver).problems
        assert (unused.kind, unused.phone, unused.since_ms) == (Kind.TEXT_UNUSED, PHONE, sent_ms)
        assert unused.at is not None
        assert (unused.at.application, unused.at.address) == ("vpn", VPN)
    texted.driver.pass_time(24 * 3600)
    texted.connect(Method.TEXT_MESSAGE)
    (quiet,) = found(texted.driver).problems
    assert (quiet.kind, quiet.since_ms) == (Kind.NOT_SEEN, sent_ms)


def test_a_code_that_was_entered_is_no_problem(texted: Network) -> None:
    code = texted.challenge(texted.begin("anna").token_id).answer
    texted.pass_time(5)
    texted.driver.verify("anna", f"{(int(code) + 1) % 10**6:06}")
    (wrong,) = found(texted.driver).problems
    assert (wrong.kind, wrong.phone) == (Kind.CODE_WRONG, PHONE)
    assert texted.driver.verify("anna", code).reason is Reason.ACCEPTED
    assert kinds(texted.driver) == []


@pytest.mark.parametrize("outcome", [Reached.NO_LINE, Reached.INVALID_NUMBER, Reached.UNDELIVERABLE])
def test_a_refused_text_message_is_not_called_an_unanswered_call(texted: Network, outcome: Reached) -> None:
    texted.report(texted.begin("anna").token_id, outcome)
    (failed,) = found(texted.driver).problems
    assert (failed.kind, failed.phone) == (Kind.TEXT_FAILED, PHONE)
    assert failed.detail == outcome.name.lower().replace("_", " ")
