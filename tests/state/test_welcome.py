"""The first mail to a person, if it could not be sent when the person was added, and one mail for each change."""

from itertools import permutations

import msgspec
import pytest

from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.mail.reads import list_mails
from cluster.state.mail.records import MailKind
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.commands import PinGenerated, SetPin
from cluster.state.sign_in.records import PinHash
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import DeleteUser, EnableUser, InitialPin, PutUser
from tests.support.state.fixtures import OPERATOR, Driver, new_state, reloaded, settings_with

PIN = InitialPin("274915", PinHash(b"salt of 16 bytes", bytes(32), 8, 1, 1))
PHONE = "+493012345678"


def driver_of(oath_pin: OathPin = OathPin.REQUIRED) -> Driver:
    return Driver(new_state(settings_with(oath_pin=oath_pin), {OPERATOR: [Role.OPERATOR]}))


def put(driver: Driver, *, welcome: bool = False, **values: str) -> None:
    driver.now_ms += 1
    command = PutUser("anna", values=tuple(sorted(values.items())), welcome=welcome)
    assert driver.run(command, generated=msgspec.msgpack.encode(PIN)).code is Code.OK


def told(driver: Driver) -> list[tuple[MailKind, str, str]]:
    """The mails in their order: purpose, address, PIN."""
    return [(mail.kind, mail.to, mail.pin) for _, mail in list_mails(driver.state, b"", 9, failed=False)[0]]


@pytest.mark.parametrize("order", list(permutations([{"mail": "a@b"}, {"enabled": "1"}, {"phone": PHONE}])))
@pytest.mark.parametrize("oath_pin", OathPin)
def test_the_first_mail_waits_until_it_can_be_sent(order: tuple[dict[str, str], ...], oath_pin: OathPin) -> None:
    driver = driver_of(oath_pin)
    put(driver, welcome=True, enabled="0", notify="1", pin_mode="1")
    known: set[str] = set()
    for values in order:
        assert told(driver) == []
        put(driver, welcome="phone" in values, **values)
        driver.state = reloaded(driver.state)
        known |= values.keys()
        if known >= {"mail", "enabled"}:
            break
    pin = PIN.pin if oath_pin is OathPin.REQUIRED else ""
    first = (MailKind.NEW_USER, "a@b", pin) if "phone" in known else (MailKind.ENROLMENT, "a@b", "")
    assert told(driver) == [first]
    put(driver, welcome=True, enabled="0")
    put(driver, welcome=True, enabled="1")
    assert told(driver) == [first], "who comes back is not new"


def test_a_user_who_has_a_token_meanwhile_is_not_asked_to_enroll() -> None:
    driver = driver_of()
    put(driver, welcome=True, pin_mode="1")
    assert driver.run(AddToken("anna", TokenType.HOTP, period_s=0), generated=bytes(40)).code is Code.OK
    put(driver, mail="a@b")
    assert told(driver) == [(MailKind.NEW_USER, "a@b", PIN.pin)]


def test_a_changed_pin_is_notified_even_before_the_first_mail() -> None:
    """The PIN may have been changed by another person. `watchword user enable` sends no first mail."""
    driver = driver_of()
    put(driver, welcome=True, mail="a@b", enabled="0", notify="1")
    driver.run(EnableUser("anna"))
    assert driver.run(SetPin("anna"), generated=msgspec.msgpack.encode(PinGenerated(b"", PIN.hash))).code is Code.OK
    assert told(driver) == [(MailKind.UPDATED_USER, "a@b", "")]


def test_one_change_gives_one_mail_and_one_to_the_former_address() -> None:
    driver = driver_of()
    put(driver, welcome=True, mail="old@b", notify="1", pin_mode="1")
    put(driver, welcome=True, mail="new@b", phone=PHONE)
    assert sorted(told(driver)[1:]) == [
        (MailKind.UPDATED_USER, "old@b", ""),
        (MailKind.INITIAL_PIN, "new@b", PIN.pin),
    ]


def test_the_first_mail_comes_with_the_next_change_after_enabling() -> None:
    driver = driver_of()
    put(driver, welcome=True, mail="a@b", phone=PHONE, pin_mode="1", enabled="0")
    driver.run(EnableUser("anna"))
    assert told(driver) == []
    put(driver, mail="a@b")
    assert told(driver) == [(MailKind.NEW_USER, "a@b", PIN.pin)]
    driver = driver_of()
    put(driver, welcome=True)
    driver.run(DeleteUser("anna"))
    put(driver)
    put(driver, mail="a@b")
    assert told(driver) == []


@pytest.mark.parametrize(
    ("oath_pin", "values", "gets_one"),
    [
        (OathPin.REQUIRED, {}, True),
        (OathPin.REQUIRED, {"method": "1", "pin_mode": "0"}, True),
        (OathPin.OFF, {"method": "1", "pin_mode": "1"}, False),
        (OathPin.OFF, {"method": "3", "pin_mode": "1"}, True),
        (OathPin.OFF, {"method": "3"}, False),
    ],
)
def test_everybody_gets_a_pin_if_sign_ins_need_one(oath_pin: OathPin, values: dict[str, str], gets_one: bool) -> None:
    driver = driver_of(oath_pin)
    put(driver, welcome=True, mail="a@b", phone=PHONE, **values)
    assert told(driver) == [(MailKind.NEW_USER, "a@b", PIN.pin if gets_one else "")]
