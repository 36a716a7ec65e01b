"""The counts of sign-ins by hour: what is counted, how many there may be, and when they go."""

import pytest
from msgspec.msgpack import encode

from cluster.services.audit.event_source import EventRecord
from cluster.services.core.slices import run_at_once
from cluster.services.staff.history import sign_ins_among
from cluster.state.challenges.commands import BeginFacts, TryPhone
from cluster.state.core.results import Reason
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import tallies
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import TALLIES
from cluster.state.sign_in.tallies import HOURS_KEPT, Tally, hours_kept, list_for_hour
from cluster.state.users.commands import AddUser
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.support.state.fixtures import FRONTEND, START_MS, Driver, new_state, reloaded
from tests.support.state.phones import PHONE, Network

HOUR_MS = 3600 * 1000
FIRST_MS = START_MS // HOUR_MS * HOUR_MS


def kept(driver: Driver) -> list[Tally]:
    return [each for hour_ms in hours_kept(driver.now_ms) for each in list_for_hour(driver.state, hour_ms)]


def counts(driver: Driver) -> list[tuple[Reason, Proof, str, int]]:
    return [each[1:] for each in kept(driver)]


def test_sign_ins_are_counted_by_reason_method_and_application() -> None:
    driver = Driver()
    driver.add_user("anna")
    driver.add_totp("anna")
    driver.verify("anna", driver.totp())
    driver.fail("anna", 3)
    driver.run(Verify("anna", "000000", "", "portal"), client=FRONTEND)
    driver.verify("nobody", "123456")
    assert sorted(counts(driver)) == [
        (Reason.ACCEPTED, Proof.CODE, "vpn", 1),
        (Reason.WRONG, Proof.NONE, "portal", 1),
        (Reason.WRONG, Proof.NONE, "vpn", 3),
        (Reason.UNKNOWN_USER, Proof.NONE, "vpn", 1),
    ]
    assert counts(reloaded_driver(driver)) == counts(driver)


def reloaded_driver(driver: Driver) -> Driver:
    other = Driver(reloaded(driver.state))
    other.now_ms = driver.now_ms
    return other


def test_a_call_is_counted_when_it_ends() -> None:
    network = Network()
    network.open("DE", home=True)
    network.connect(Method.PHONE_CALL)
    network.person("anna")
    begun = network.begin("anna").token_id
    assert counts(network.driver) == []
    network.report(begun, Outcome.PRESSED)
    assert counts(network.driver) == [(Reason.ACCEPTED, Proof.PHONE_CALL, "vpn", 1)]


def test_verifying_a_phone_number_is_no_sign_in() -> None:
    network = Network()
    network.open("DE", home=True)
    network.connect(Method.PHONE_CALL)
    facts = encode(BeginFacts(bytes(32), ((PHONE, "DE"),)))
    network.report(network.driver.run(TryPhone(PHONE, Method.PHONE_CALL), generated=facts).token_id, Outcome.PRESSED)
    assert counts(network.driver) == []
    ended = [
        EventRecord(1, "", "challenge_ended", reason="ACCEPTED", pseudonym=user, application=application)
        for user, application in (("", ""), ("aa", "helpdesk"), ("aa", "vpn"))
    ]
    assert run_at_once(sign_ins_among(network.driver.state, ended, "")) == ended[2:]


def test_former_hours_go() -> None:
    driver = Driver()
    driver.add_user("anna")
    driver.add_totp("anna")
    for _ in range(HOURS_KEPT + 3):
        driver.fail("anna", 1)
        driver.pass_time(3600)
    hours = [each.hour_ms for each in kept(driver)]
    assert hours == [FIRST_MS + each * HOUR_MS for each in range(4, HOURS_KEPT + 3)]
    assert driver.state.count(TALLIES) <= HOURS_KEPT + 1


def test_many_applications_are_counted_together(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tallies, "TALLIES_MAX", 3)
    driver = Driver()
    driver.add_user("anna")
    for number in range(6):
        driver.run(Verify("anna", "000000", "", f"application {number}"), client=FRONTEND)
    assert [(each.application, each.number) for each in kept(driver)] == [
        ("", 3),
        *((f"application {number}", 1) for number in range(3)),
    ]


def test_a_cluster_that_has_nodes_of_the_first_release_counts_nothing() -> None:
    driver = Driver(new_state(command_version=5))
    driver.run(AddUser("anna"))
    driver.verify("anna", "000000")
    assert driver.state.count(TALLIES) == 0
