"""Events name the source address of a sign-in and the fields of a change, from command version 7 on."""

import msgspec
import pytest

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Result
from cluster.state.sessions.commands import OpenByCall, OpenByCode, OpenByLink
from cluster.state.sign_in.commands import VerifyPasskey
from cluster.state.staff.commands import OpenConsoleByCode
from cluster.state.users.commands import MoveUser, PutUser
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.state import portal as portal_state
from tests.state import staff
from tests.support.state import phones
from tests.support.state.fixtures import FRONTEND, OPERATOR, Driver, new_state, settings_with

ADDRESS = "203.0.113.7"


def addresses(result: Result) -> dict[str, str]:
    return {event.kind: event.address for event in result.events}


def changes(result: Result) -> list[tuple[str, ...]]:
    return [getattr(event, "changed", ()) for event in result.events if event.kind == "user_changed"]


def test_sessions_in_the_portal_and_the_console_have_the_address() -> None:
    desk = staff.Desk()
    code = desk.totp(secret=staff.SECRETS["user"])
    opened = desk.run(OpenByCode("user", code, address=ADDRESS), client=staff.PORTAL)
    assert addresses(opened) == {"verify": ADDRESS, "session_opened": ADDRESS}
    code = desk.totp(secret=staff.SECRETS["anna"])
    opened = desk.run(OpenConsoleByCode("anna", code, address=ADDRESS), client=staff.CONSOLE)
    assert addresses(opened) == {"verify": ADDRESS, "console_opened": ADDRESS}


def test_a_link_has_the_address() -> None:
    portal = portal_state.Portal()
    command = OpenByLink(portal.link_of("anna"), portal_state.BROWSER, address=ADDRESS)
    assert addresses(portal.run(command, client=portal_state.PORTAL)) == {
        "link_used": ADDRESS,
        "session_opened": ADDRESS,
    }


def test_a_call_and_its_session_have_the_address() -> None:
    network = phones.Network(Driver(new_state(phones.settings(), phones.ROLES | {FRONTEND: [Role.PORTAL]})))
    network.open("DE")
    network.connect(Method.PHONE_CALL)
    network.person("anna")
    begun = network.begin("anna", shows_number=True, address=ADDRESS)
    assert addresses(begun) == {"challenge_begun": ADDRESS}
    network.report(begun.token_id, Outcome.PRESSED)
    opened = network.driver.run(OpenByCall(bytes.fromhex(begun.token_id), address=ADDRESS), client=FRONTEND)
    assert addresses(opened) == {"session_opened": ADDRESS}


def test_a_passkey_has_the_address() -> None:
    command = VerifyPasskey("anna", "token", bytes(32), address=ADDRESS)
    result = Driver().run(command, client=FRONTEND, generated=msgspec.msgpack.encode((False,)))
    assert addresses(result) == {"verify": ADDRESS}


@pytest.mark.parametrize(("version", "address"), [(6, ""), (7, "192.0.2.7")])
def test_a_lockout_has_the_address_of_the_last_attempt(version: int, address: str) -> None:
    driver = Driver(new_state(settings_with(version, lockout_failures=3), command_version=version))
    driver.add_user("anna")
    driver.add_hotp("anna")
    driver.fail("anna", 2)
    assert addresses(driver.verify("anna", "000000"))["user_locked"] == address


def test_a_change_names_its_fields_and_not_their_values() -> None:
    driver = Driver()
    driver.run(PutUser("anna", values=(("group", "sales"), ("phone", "+493023125001"))))
    values = (("phone", "+493023125002"), ("group", "sales"), ("mail", "new@example.org"))
    result = driver.run(PutUser("anna", values=values))
    assert changes(result) == [("mail", "phone")]
    packed = msgspec.msgpack.encode(result.events)
    assert not any(value in packed for value in (b"3023125", b"example.org"))


def test_changes_by_a_directory_name_their_fields() -> None:
    driver = Driver(new_state(roles={OPERATOR: [Role.CONNECTOR]}))
    epoch = int(driver.run(AcquireLease("directory", 60_000)).token_id)
    driver.run(PutUser("anna", lease="directory", epoch=epoch, source_id="1"))
    values = (("phone", "+493023125002"),)
    moved = MoveUser("anna", values=values, lease="directory", epoch=epoch, source_id="2", former_source_id="1")
    assert changes(driver.run(moved)) == [("source_id",), ("phone",)]
