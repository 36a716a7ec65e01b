"""People from directories, files and operators: which value counts, when users are disabled, and which mail is sent."""

from itertools import permutations

import msgspec
import pytest

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from cluster.state.mail import reads as mail_reads
from cluster.state.mail.commands import FinishMail, Outcome, RetryMail, TakeMail
from cluster.state.mail.records import MAILS, MAILS_OF_A_USER_MAX, MailKind
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.commands import PinGenerated, SetPin
from cluster.state.sign_in.records import PINS
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.reads import list_tokens
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, MoveUser, Presence, PutUser
from cluster.state.users.reads import get_user
from cluster.state.users.records import Method, UserDetails
from tests.state.synchronised import (
    DIRECTORY,
    OTHER_PHONE,
    PHONE,
    PIN,
    directory_driver,
    driver_of,
    person,
    put,
    sync,
    user,
)
from tests.support.state.fixtures import Driver, reloaded, settings_with


@pytest.fixture
def driver() -> Driver:
    return directory_driver()


def refused(result: Result) -> tuple[Code, str]:
    assert not result.events
    return result.code, result.field


def mails(driver: Driver) -> list[tuple[MailKind, str, str]]:
    found, _ = mail_reads.list_mails(driver.state, b"", 100, failed=False)
    return [(mail.kind, mail.user_id, mail.to) for _, mail in found]


def test_a_user_is_added_changed_and_kept_as_the_directory_has_it(driver: Driver) -> None:
    added = sync(driver, phone=PHONE, mail="anna@example.org", method="2", pin_mode="1", group="staff")
    assert [event.kind for event in added.events] == ["user_added"]
    found = person(driver)
    assert (found.phone, found.mail, found.method, found.pin_mode) == (
        PHONE,
        "anna@example.org",
        Method.PHONE_CALL,
        True,
    )
    assert (found.source, found.source_id, found.group) == ("directory", "id-anna", "staff")
    assert not sync(driver, phone=PHONE).events, "nothing changed"
    assert [event.kind for event in sync(driver, phone="").events] == ["user_changed"]
    assert (person(driver).phone, person(driver).mail) == ("", "anna@example.org"), "what is not named stays"
    assert reloaded(driver.state).running_digest == driver.state.running_digest


def test_a_user_who_leaves_is_disabled_then_removed_and_may_return(driver: Driver) -> None:
    sync(driver, phone=PHONE)
    assert [event.kind for event in sync(driver, presence=Presence.LEFT).events] == ["user_left"]
    assert (user(driver).enabled, person(driver).left_ms) == (False, driver.now_ms)
    driver.now_ms += 5
    assert not sync(driver, presence=Presence.LEFT).events
    assert person(driver).left_ms == driver.now_ms - 5, "since when"
    sync(driver, enabled="1")
    assert (user(driver).enabled, person(driver).left_ms) == (True, 0)
    sync(driver, presence=Presence.LEFT)
    driver.run(EnableUser("anna"))
    sync(driver, presence=Presence.LEFT)
    assert user(driver).enabled, "an operator said so"
    assert [event.kind for event in sync(driver, presence=Presence.REMOVED).events] == ["user_deleted"]
    assert get_user(driver.state, "anna", driver.now_ms) is None
    assert person(driver) == UserDetails()
    assert sync(driver, presence=Presence.REMOVED).code is Code.OK, "it is so"


def test_disabling_a_user_who_had_left_counts_as_leaving_now(driver: Driver) -> None:
    """An operator had enabled the user after she left. When she is disabled again, her time starts again."""
    for ends in (
        DisableUser("anna"),
        PutUser("anna", follow_source=True),
        PutUser("anna", values=(("enabled", "0"),)),
    ):
        sync(driver)
        sync(driver, presence=Presence.LEFT)
        driver.run(EnableUser("anna"))
        driver.now_ms += 1_000
        assert driver.run(ends).code is Code.OK
        assert (user(driver).enabled, person(driver).left_ms) == (False, driver.now_ms), ends
        sync(driver, presence=Presence.REMOVED)


def test_a_connector_changes_only_its_own_users_and_only_under_its_lease(driver: Driver) -> None:
    driver.run(AddUser("berta"))
    source = (Code.FAILED_PRECONDITION, "source")
    assert refused(sync(driver, "berta", Presence.REMOVED)) == source
    assert refused(sync(driver, "berta", Presence.LEFT)) == source
    assert sync(driver, "berta").code is Code.OK, "found in the directory: kept from now on"
    namesake = PutUser("berta", lease="directory", epoch=1, source_id="id-another")
    assert refused(driver.run(namesake, client=DIRECTORY)) == (Code.FAILED_PRECONDITION, "source_id")
    other = PutUser("berta", lease="mail", epoch=1)
    assert refused(driver.run(other, client=DIRECTORY)) == source
    assert refused(driver.run(PutUser("carl"), client=DIRECTORY)) == (Code.INVALID_ARGUMENT, "lease")
    lost = PutUser("carl", lease="directory", epoch=2)
    assert refused(driver.run(lost, client=DIRECTORY)) == (Code.FAILED_PRECONDITION, "lease_lost")
    driver.now_ms += 3_600_000
    assert refused(sync(driver, "carl")) == (Code.FAILED_PRECONDITION, "lease_lost")


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("phone", "030 123"),
        ("phone", "+0301234567"),
        ("phone", "+493012345678x"),
        ("mail", "anna"),
        ("mail", "a@b@c"),
        ("mail", "a@" + "b" * 254),
        ("language", "de_DE"),
        ("method", "9"),
        ("pin_mode", "yes"),
        ("group", "g" * 129),
        ("enabled", ""),
    ],
)
def test_an_invalid_value_changes_nothing(driver: Driver, field: str, value: str) -> None:
    assert refused(put(driver, **{field: value})) == (Code.INVALID_ARGUMENT, field)
    assert get_user(driver.state, "anna", 0) is None


def test_an_unknown_field_is_refused(driver: Driver) -> None:
    assert refused(put(driver, source="me")) == (Code.INVALID_ARGUMENT, "person")
    twice = PutUser("anna", values=(("group", "a"), ("group", "b")))
    assert refused(driver.run(twice)) == (Code.INVALID_ARGUMENT, "person")
    assert refused(put(driver, presence=Presence.EXISTING)) == (Code.NOT_FOUND, "user_id")
    assert refused(put(driver, presence=Presence.LEFT)) == (Code.INVALID_ARGUMENT, "presence")
    put(driver)
    assert refused(put(driver, presence=Presence.NEW)) == (Code.ALREADY_EXISTS, "user_id")


def test_a_new_name_keeps_what_belongs_to_the_user(driver: Driver) -> None:
    sync(driver, phone=PHONE)
    token_id = driver.add_hotp("anna")
    driver.verify("anna", "000000")

    def renamed(to: str, former: str = "anna", source_id: str = "id-anna") -> Result:
        command = PutUser(to, Presence.ANY, (("group", "staff"),), "directory", 1, source_id, former_user_id=former)
        return driver.run(command, client=DIRECTORY)

    driver.run(AddUser("berta"))
    assert refused(renamed("berta")) == (Code.ALREADY_EXISTS, "user_id"), "nobody gets another one's tokens"
    assert refused(renamed("anna.b", "berta")) == (Code.FAILED_PRECONDITION, "source")
    assert refused(renamed("anna.b", source_id="id-carl")) == (Code.FAILED_PRECONDITION, "source")
    events = [(event.kind, event.user_id) for event in renamed("anna.b").events]
    assert events == [("user_renamed", "anna"), ("user_renamed", "anna.b"), ("user_changed", "anna.b")]
    assert get_user(driver.state, "anna", driver.now_ms) is None
    assert (person(driver, "anna.b").phone, person(driver, "anna.b").group) == (PHONE, "staff")
    (moved,) = list_tokens(driver.state, "anna.b")
    assert (moved.token_id, moved.user_id, user(driver, "anna.b").failures) == (token_id, "anna.b", 1)
    assert [event.kind for event in renamed("anna.b").events] == [], "once more is once"
    assert reloaded(driver.state).running_digest == driver.state.running_digest


# Mails


@pytest.mark.parametrize(
    ("values", "kind", "pin"),
    [
        ({"phone": PHONE, "method": "2", "pin_mode": "1"}, MailKind.NEW_USER, PIN.pin),
        ({"phone": PHONE, "method": "2"}, MailKind.NEW_USER, ""),
        ({"phone": PHONE, "method": "1", "pin_mode": "1"}, MailKind.NEW_USER, ""),  # for tokens, oath_pin decides
        ({"method": "2", "pin_mode": "1"}, MailKind.ENROLMENT, ""),
    ],
)
def test_an_added_user_gets_one_mail(driver: Driver, values: dict[str, str], kind: MailKind, pin: str) -> None:
    put(driver, welcome=True, mail="a@b", **values)
    ((_, mail),) = mail_reads.list_mails(driver.state, b"", 9, failed=False)[0]
    assert (mail.kind, mail.to, mail.pin) == (kind, "a@b", pin)
    kept = driver.state.read(PINS, b"anna")
    assert (kept is not None and kept.must_change) is bool(pin)
    put(driver, welcome=True, group="x")
    assert len(mails(driver)) == 1


def test_for_tokens_a_pin_is_drawn_where_it_is_required() -> None:
    driver = driver_of(settings_with(oath_pin=OathPin.REQUIRED, pin_initial_kept=1))
    put(driver, welcome=True, mail="a@b", phone=PHONE, pin_mode="1")
    kept = driver.state.read(PINS, b"anna")
    assert kept is not None
    assert (kept.current, kept.must_change) == (PIN.hash, False)
    command = PutUser("berta", values=(("mail", "a@b"), ("phone", PHONE), ("pin_mode", "1")), welcome=True)
    assert refused(driver.run(command)) == (Code.STALE, "pin"), "the servicer thought that there was no need of one"


def test_a_user_with_a_new_token_gets_a_pin_once() -> None:
    driver = driver_of(settings_with(oath_pin=OathPin.REQUIRED))
    values = {"mail": "a@b", "method": "1", "pin_mode": "1"}
    put(driver, welcome=True, **values)
    put(driver, welcome=True, **values)
    assert [kind for kind, _, _ in mails(driver)] == [MailKind.ENROLMENT]
    assert driver.run(AddToken("anna", TokenType.HOTP, period_s=0), generated=bytes(40)).code is Code.OK
    put(driver, **values)
    assert len(mails(driver)) == 1, "nobody asked for it"
    for _ in range(2):
        put(driver, welcome=True, **values)
        driver.now_ms += 1
    found, _ = mail_reads.list_mails(driver.state, b"", 9, failed=False)
    assert sorted((mail.kind, mail.pin) for _, mail in found) == [
        (MailKind.ENROLMENT, ""),
        (MailKind.INITIAL_PIN, PIN.pin),
    ]


@pytest.mark.parametrize("phone", ["", PHONE])
@pytest.mark.parametrize("order", list(permutations(["phone", "token", "import"])))
def test_a_user_gets_one_first_mail_and_a_pin_if_needed(phone: str, order: tuple[str, ...]) -> None:
    """For any order of changes after a person was added with or without a phone number."""
    driver = driver_of(settings_with(oath_pin=OathPin.REQUIRED))
    values = {"mail": "a@b", "pin_mode": "1"}
    put(driver, welcome=True, phone=phone, **values)
    for event in (*order, "import"):
        driver.now_ms += 1
        if event == "phone":
            put(driver, phone=OTHER_PHONE)
        elif event == "token":
            assert driver.run(AddToken("anna", TokenType.HOTP, period_s=0), generated=bytes(40)).code is Code.OK
        else:
            put(driver, welcome=True, **values)
    found = [mail for _, mail in mail_reads.list_mails(driver.state, b"", 9, failed=False)[0]]
    assert [mail.kind for mail in found] == (
        [MailKind.NEW_USER] if phone else [MailKind.ENROLMENT, MailKind.INITIAL_PIN]
    )
    assert [mail.pin for mail in found if mail.pin] == [PIN.pin]


def test_disabled_users_and_users_without_an_address_get_no_mail(driver: Driver) -> None:
    put(driver, "anna", welcome=True, phone=PHONE)
    put(driver, "berta", welcome=True, phone=PHONE, mail="b@b", enabled="0")
    put(driver, "carl", phone=PHONE, mail="b@b")
    assert mails(driver) == []


def test_a_change_is_notified_to_the_old_and_the_new_address(driver: Driver) -> None:
    put(driver, mail="old@b", phone=PHONE, notify="1")
    put(driver, group="x")
    assert mails(driver) == []
    put(driver, mail="new@b")
    assert sorted(mails(driver)) == [(MailKind.UPDATED_USER, "anna", "new@b"), (MailKind.UPDATED_USER, "anna", "old@b")]
    put(driver, phone=OTHER_PHONE)
    assert len(mails(driver)) == 3


def as_mailer(driver: Driver, command: Command, request_id: str | None = None) -> Result:
    return driver.run(command, client=DIRECTORY, request_id=request_id)


def test_mail_is_taken_once_and_taken_again_by_the_next_holder(driver: Driver) -> None:
    for name in ("anna", "berta", "carl"):
        driver.now_ms += 1
        put(driver, name, welcome=True, mail="a@b", phone=PHONE)
    assert as_mailer(driver, TakeMail("mail", 1, 2), "first").code is Code.OK
    taken = mail_reads.list_begun_by(driver.state, "first", 1)
    assert [mail.user_id for _, mail in taken] == ["anna", "berta"], "the oldest"
    as_mailer(driver, TakeMail("mail", 1, 2), "second")
    assert [mail.user_id for _, mail in mail_reads.list_begun_by(driver.state, "second", 1)] == ["carl"]
    assert as_mailer(driver, FinishMail("mail", 1, taken[0][0], Outcome.SENT)).events[0].kind == "mail_sent"
    late = FinishMail("mail", 1, taken[0][0], Outcome.SENT)
    assert refused(as_mailer(driver, late)) == (Code.NOT_FOUND, "mail_id")
    driver.now_ms += 3_600_000  # the connector has failed
    as_mailer(driver, AcquireLease("mail", 60_000))
    assert refused(as_mailer(driver, late)) == (Code.FAILED_PRECONDITION, "lease_lost")
    assert [event.kind for event in driver.run(DeleteUser("carl")).events] == ["user_deleted"], "it may have been sent"
    again = as_mailer(driver, TakeMail("mail", 2, 5), "third")
    assert [event.kind for event in again.events] == ["mail_repeated"]
    assert [mail.user_id for _, mail in mail_reads.list_begun_by(driver.state, "third", 2)] == ["berta"]


def test_removed_users_get_no_mail_and_one_user_cannot_fill_the_outbox(driver: Driver) -> None:
    put(driver, phone=PHONE, mail="a@b", notify="1")
    put(driver, phone=OTHER_PHONE)
    for place in range(MAILS_OF_A_USER_MAX // 2):  # each change is notified to two addresses
        told = put(driver, mail=f"{place}@b")
    assert [event.kind for event in told.events] == ["user_changed", "mail_failed"]
    assert person(driver).mail == f"{place}@b", "the change is made all the same"
    assert len(mails(driver)) == MAILS_OF_A_USER_MAX - 1
    put(driver, "berta", welcome=True, mail="b@b", phone=PHONE)
    deleted = driver.run(DeleteUser("anna"))
    assert [event.kind for event in deleted.events] == ["user_deleted", *["mail_withheld"] * (MAILS_OF_A_USER_MAX - 1)]
    assert [user_id for _, user_id, _ in mails(driver)] == ["berta"]


@pytest.mark.parametrize("another_since", [False, True])
def test_a_mail_never_has_a_pin_that_was_replaced(driver: Driver, another_since: bool) -> None:
    put(driver, welcome=True, mail="a@b", phone=PHONE, method="2", pin_mode="1")
    driver.now_ms += 1
    if another_since:
        generated = msgspec.msgpack.encode(
            PinGenerated(PIN.hash.salt, msgspec.structs.replace(PIN.hash, salt=bytes(16)))
        )
        assert driver.run(SetPin("anna"), generated=generated).code is Code.OK
    as_mailer(driver, TakeMail("mail", 1, 1), "take")
    ((_, mail),) = mail_reads.list_begun_by(driver.state, "take", 1)
    assert mail.pin == ("" if another_since else PIN.pin)


def test_a_failed_mail_is_tried_again_until_it_is_given_up(driver: Driver) -> None:
    put(driver, welcome=True, mail="a@b", phone=PHONE)
    as_mailer(driver, TakeMail("mail", 1, 1))
    (key,) = driver.state.keys(MAILS)
    as_mailer(driver, FinishMail("mail", 1, key, Outcome.RETRY, 10_000, "no answer"))
    as_mailer(driver, TakeMail("mail", 1, 1), "early")
    assert not mail_reads.list_begun_by(driver.state, "early", 1)
    driver.now_ms += 10_000
    as_mailer(driver, TakeMail("mail", 1, 1), "due")
    assert mail_reads.list_begun_by(driver.state, "due", 1)
    failed = as_mailer(driver, FinishMail("mail", 1, key, Outcome.FAILED, error="refused"))
    assert failed.events[0].kind == "mail_failed"
    assert (mail_reads.count_waiting(driver.state), mail_reads.count_failed(driver.state)) == (0, 1)
    put(driver, mail="corrected@b")
    assert driver.run(RetryMail()).code is Code.OK
    assert (mail_reads.count_waiting(driver.state), mail_reads.count_failed(driver.state)) == (1, 0)
    as_mailer(driver, TakeMail("mail", 1, 1), "again")
    ((_, mail),) = mail_reads.list_begun_by(driver.state, "again", 1)
    assert (mail.to, mail.attempts, mail.error) == ("corrected@b", 0, "refused")


def test_a_mail_with_an_unknown_result_is_repeated_with_an_event(driver: Driver) -> None:
    put(driver, welcome=True, mail="a@b", phone=PHONE)
    as_mailer(driver, TakeMail("mail", 1, 1))
    (key,) = driver.state.keys(MAILS)
    as_mailer(driver, FinishMail("mail", 1, key, Outcome.UNCERTAIN, 10_000, "no answer"))
    driver.now_ms += 9_999
    assert not as_mailer(driver, TakeMail("mail", 1, 1), "early").events
    driver.now_ms += 1
    again = as_mailer(driver, TakeMail("mail", 1, 1), "due")
    assert [event.kind for event in again.events] == ["mail_repeated"]
    ((_, mail),) = mail_reads.list_begun_by(driver.state, "due", 1)
    assert mail.attempts == 1


def test_an_entry_with_a_new_id_keeps_its_user_only_if_the_connector_says_so(driver: Driver) -> None:
    sync(driver, phone=PHONE)
    driver.add_hotp("anna")

    def moved(former: str, lease: str = "directory", epoch: int = 1) -> Result:
        command = MoveUser("anna", lease=lease, epoch=epoch, source_id="new", former_source_id=former)
        return driver.run(command, client=DIRECTORY)

    assert refused(moved("id-carl")) == (Code.FAILED_PRECONDITION, "source_id")
    assert refused(moved("id-anna", "mail")) == (Code.FAILED_PRECONDITION, "source")
    assert refused(moved("id-anna", epoch=2)) == (Code.FAILED_PRECONDITION, "lease_lost")
    assert person(driver).source_id == "id-anna"
    assert [event.kind for event in moved("id-anna").events] == ["user_changed"]
    assert (person(driver).source_id, len(list_tokens(driver.state, "anna"))) == ("new", 1)
    assert (moved("id-anna").code, moved("id-anna").events) == (Code.OK, ()), "a repetition does no harm"
