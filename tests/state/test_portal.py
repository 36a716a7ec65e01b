"""The state of portals: whatever people do there, the invariants hold, and a restore drops links and sessions."""

from typing import Final

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.sessions.commands import (
    CloseSession,
    ConfirmOwnApp,
    CountPassword,
    OpenByCode,
    OpenByLink,
    OpenForPin,
    OwnPinFacts,
    RemoveDevice,
    SendEnrollment,
    SetOwnPin,
)
from cluster.state.sessions.records import LINKS, OWN_ACCESS, SESSIONS, SESSIONS_OF_A_USER_MAX
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import ImportPin, PinGenerated, RehashPin, SetPin
from cluster.state.sign_in.records import PinHash
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.state.portal import BROWSER, MAILER, PORTAL, Portal
from tests.support.state import phones
from tests.support.state.fixtures import FRONTEND, OPERATOR, Driver, new_state, reloaded
from tests.support.state.restored import restore

PIN: Final = PinHash(bytes(16), bytes(32), 8, 1, 1)
encode: Final = msgspec.msgpack.encode


STEPS: Final = (
    *("press", "other", "app", "confirm", "remove", "close", "code", "password", "send", "wait", "later"),
    *("require", "for pin", "pin"),
)


@settings(max_examples=60, deadline=None)
@given(st.lists(st.tuples(st.sampled_from(STEPS), st.sampled_from(("anna", "ben"))), max_size=30))
def test_the_invariants_hold_whatever_users_do(steps: list[tuple[str, str]]) -> None:
    portal = Portal()
    session, app = dict.fromkeys(("anna", "ben"), b""), dict.fromkeys(("anna", "ben"), "")
    for step, who in steps:
        match step:
            case "press":
                session[who] = portal.press(portal.link_of(who)) or session[who]
            case "other":
                portal.press(portal.link_of(who), b"x" * 16)
            case "app":
                app[who] = portal.add_app(session[who]).token_id or app[who]
            case "confirm":
                portal.run(ConfirmOwnApp(session[who], app[who], portal.code_of(app[who])), client=PORTAL)
            case "remove":
                portal.run(RemoveDevice(session[who], app[who]), client=PORTAL)
            case "close":
                portal.run(CloseSession(session[who]), client=PORTAL)
            case "code":
                opened = portal.run(OpenByCode(who, portal.code_of(app[who])), client=PORTAL)
                session[who] = bytes.fromhex(opened.token_id) or session[who]
            case "password":
                portal.run(CountPassword(session[who], who), client=PORTAL)
            case "send":
                portal.run(SendEnrollment(who))
                portal.take()
            case "require":
                portal.run(SetSettings((("oath_pin", 1),)))
            case "for pin":
                code = portal.code_of(app[who])
                opened = portal.run(OpenForPin(who, code, link=portal.link_of(who), browser=BROWSER), client=PORTAL)
                session[who] = bytes.fromhex(opened.token_id) or session[who]
            case "pin":
                portal.run(SetOwnPin(session[who]), client=PORTAL, generated=encode(OwnPinFacts(b"", True, False, PIN)))
            case "wait":
                portal.pass_time(31)
            case "later":
                portal.pass_time(8 * 24 * 3600)
    assert list(find_violations(portal.state)) == []
    assert reloaded(portal.state).running_digest == portal.state.running_digest


def test_a_link_for_a_pin_ends_when_an_operator_sets_it() -> None:
    portal = Portal()
    session = portal.press(portal.link_of("anna"))
    app = portal.add_app(session).token_id
    portal.run(ConfirmOwnApp(session, app, portal.code_of(app)), client=PORTAL)
    portal.run(SetSettings((("oath_pin", 1),)))
    assert portal.run(SendEnrollment("anna")).code is Code.OK
    portal.take()
    assert portal.link_of("anna")
    assert portal.run(SetPin("anna", must_change=False), generated=encode(PinGenerated(b"", PIN))).code is Code.OK
    assert portal.link_of("anna") == b""


@pytest.mark.parametrize("was_used", [False, True])
def test_a_link_replaces_an_imported_pin_until_its_first_use(was_used: bool) -> None:
    portal = Portal()
    session = portal.press(portal.link_of("anna"))
    app = portal.add_app(session).token_id
    portal.run(ConfirmOwnApp(session, app, portal.code_of(app)), client=PORTAL)
    portal.run(SetSettings((("oath_pin", 1),)))
    imported = PinHash(b"i" * 16, b"h" * 32, 64, 3, 4)
    assert portal.run(ImportPin("anna", imported)).code is Code.OK
    assert portal.run(SendEnrollment("anna")).code is Code.OK
    portal.take()
    portal.pass_time(31)
    opened = portal.run(
        OpenForPin("anna", portal.code_of(app), link=portal.link_of("anna"), browser=BROWSER), client=PORTAL
    )
    if was_used:
        portal.run(RehashPin("anna"), client=PORTAL, generated=encode(PinGenerated(imported.salt, imported)))
    facts = encode(OwnPinFacts(imported.salt, False, False, PIN))
    result = portal.run(SetOwnPin(bytes.fromhex(opened.token_id)), client=PORTAL, generated=facts)
    assert (result.reason is Reason.ACCEPTED) != was_used
    assert portal.run(SendEnrollment("anna")).field == "has_factor"


def test_a_user_has_eight_sessions_at_most() -> None:
    portal = Portal()
    opened = [portal.press(portal.link_of("anna")) for _ in range(SESSIONS_OF_A_USER_MAX + 2)]
    assert [portal.state.read(SESSIONS, each) is not None for each in opened] == [False] * 2 + [True] * 8


def test_what_expires_is_deleted() -> None:
    portal = Portal()
    portal.press(portal.link_of("anna"))
    portal.pass_time(17 * 60)
    portal.raw()
    assert (portal.state.count(SESSIONS), portal.state.count(LINKS)) == (0, 2)
    portal.pass_time(7 * 24 * 3600 + 120)
    portal.raw()
    assert (portal.state.count(LINKS), portal.state.count(OWN_ACCESS)) == (0, 0)


def test_a_restore_drops_links_and_sessions() -> None:
    portal = Portal()
    assert portal.press(portal.link_of("anna"))
    after = restore(portal.state, portal.now_ms).driver.state
    assert [after.count(table) for table in (SESSIONS, LINKS, OWN_ACCESS)] == [0, 0, 0]
    assert list(find_violations(after)) == []


@pytest.mark.parametrize("client", [OPERATOR, MAILER])
def test_only_a_portal_opens_sessions(client: str) -> None:
    portal = Portal()
    assert portal.run(OpenByLink(portal.link_of("anna"), BROWSER), client=client).code is Code.PERMISSION_DENIED


def test_a_portal_calls_a_user_three_times_in_fifteen_minutes() -> None:
    network = phones.Network(Driver(new_state(phones.settings(), phones.ROLES | {FRONTEND: [Role.PORTAL]})))
    network.open("DE")
    network.connect(Method.PHONE_CALL)
    network.person("anna")

    def call(session: bytes) -> Reason:
        begun = network.begin("anna", session * 16, shows_number=True)
        if begun.token_id:
            network.report(begun.token_id, Outcome.PRESSED)
        network.pass_time(20)
        return begun.reason

    assert [call(each) for each in (b"1", b"2", b"3", b"4")] == [Reason.NONE] * 3 + [Reason.LIMITED]
    network.pass_time(15 * 60)
    assert call(b"5") is Reason.NONE
