"""Which column is which field: a heading decides, and a guess only proposes."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from connectors.imports.errors import ColumnsNeeded, FileRefused, Problem
from connectors.imports.proposals import Unconfirmed
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import assignments_in
from connectors.imports.tokens.mentions import find_mentioned_settings
from connectors.imports.tokens.model import TokenDefaults, TokenFile, TokenMapping, settings_of
from connectors.imports.tokens.reading import read_tokens
from connectors.imports.users.mapping import UserMapping, read_users
from connectors.imports.users.rows import UserRows
from tests.support.imports.reading_files import accepting, mapped, only, read, saved, user_of
from watchword.v1.people_pb2 import Person

PHONE, OTHER = "+447400121274", "+447400120448"
SEEDS = [f"c{number}" * 20 for number in range(3)]


def unasked(text: str) -> Person:
    (row,) = UserRows(mapped(text))
    return row.change.person


@pytest.mark.parametrize(
    ("heading", "cell", "person"),
    [
        *((heading, PHONE, Person(phone=PHONE)) for heading in ("Mobile", "Phone (work)", "Diensthandy", "携帯電話")),
        ("Work Email", "a@x.test", Person(mail="a@x.test")),
        *(("Status", "Suspended", Person(enabled=False)), ("nsAccountLock", "TRUE", Person(enabled=False))),
        *((heading, PHONE, Person()) for heading in ("Deputy", "Team lead", "Buddy", "Site phone", "Customer hotline")),
        *(("Phone (manager)", PHONE, Person()), ("Handy Mutter", PHONE, Person()), ("Phone model", "Pixel", Person())),
        *(("Status", "married", Person()), ("Status", "Active until 2031", Person())),
        *(("MFA status", "Disabled", Person()), ("LockedOut", "TRUE", Person())),
    ],
)
def test_a_heading_decides_without_a_question(heading: str, cell: str, person: Person) -> None:
    assert unasked(f"user,{heading}\nanna,{cell}\n") == person


@pytest.mark.parametrize(
    ("heading", "cell", "name"),
    [
        ("Colleague", PHONE, "phone"),
        ("Kontakt", "a@x.test", "mail"),
        ("Newsletter status", "inactive", "enabled"),
        ("Parking suspended", "yes", "disabled"),
    ],
)
def test_contents_alone_only_lead_to_a_proposal(heading: str, cell: str, name: str) -> None:
    text = f"user,{heading}\nanna,{cell}\n"
    with pytest.raises(Unconfirmed) as raised:
        mapped(text)
    (proposal,) = raised.value.proposals
    assert proposal.value == f"{name}={heading}"
    assert mapped(text, answers={proposal: True}).table.columns == ("user", name)
    assert mapped(text, UserMapping({name: heading})).table.columns == ("user", name)
    assert mapped(text, answers={proposal: False}).table.columns == ("user", "")
    assert mapped(text, UserMapping(ignore_columns=True)).table.columns == ("user", "")


def test_usernames_below_an_unknown_heading_are_email_addresses_only_by_proposal() -> None:
    with pytest.raises(Unconfirmed, match="seem to be email addresses"):
        mapped("Account\nanna@x.test\n", UserMapping({"user": "Account"}))


def test_an_unclear_status_is_an_error() -> None:
    _, unclear = read("user,Status\nanna,Active\nben,Active until 2031\n")
    assert "--value enabled:WORD=no" in unclear.what


@pytest.mark.parametrize(
    "header", ["Employee,,Next of kin,\nuser,Phone,Name,Mobile", "user,Phone,Emergency contact,Mobile"]
)
def test_the_number_of_a_relative_is_not_the_users(header: str) -> None:
    assert unasked(f"{header}\nanna,{PHONE},Pat,{OTHER}\n").phone == PHONE


@pytest.mark.parametrize("heading", ["uid", "Login ID", "AD Account"])
def test_the_only_column_of_logins_is_used(heading: str) -> None:
    assert only(f"{heading},mail\nrosa,r@x.test\n").user_id == "rosa"


@pytest.mark.parametrize(
    ("headings", "row", "user"),
    [
        ("user_id,login_id,email", "S00{0},name{0},u{0}@x.test", "login_id"),
        ("User id,User name,email", "5f{0},Anna {0},u{0}@x.test", "email"),
        ("Kürzel,E-Mail", "k{0},u{0}@x.test", "Kürzel"),
    ],
)
def test_if_the_column_of_usernames_is_unclear_one_is_suggested(headings: str, row: str, user: str) -> None:
    with pytest.raises(ColumnsNeeded) as refused:
        mapped("\n".join((headings, *(row.format(count) for count in range(10, 20)))))
    assert refused.value.columns == {"user": user}


@pytest.mark.parametrize(
    ("heading", "cell", "has_left"),
    [
        *(("Notes", "resigned in May", True), ("Stato rapporto", "Cessato", True), ("Remark", "left 30.6.2020", True)),
        *(("Notes", cell, False) for cell in ("gekündigt zum 31.03.2060", "Covers for Jim who left", "left a message")),
        ("Last name", "Left", False),
    ],
)
def test_leavers_are_found_in_their_own_rows(heading: str, cell: str, has_left: bool) -> None:
    mapping = UserMapping(ignore_columns=True, disable_leavers=True)
    assert only(f"user,{heading}\nanna,{cell}\n", mapping).person.HasField("enabled") is has_left


@pytest.mark.parametrize(
    ("heading", "cell", "has_left"),
    [
        ("Expires", "Mar 3 2020", True),
        ("Austritt", "31.12.2020", True),
        ("Exit date", "TODAY", False),
        ("Exit date", "2099-01-01", False),
        ("Valid to", "31.12.9999", False),
        ("Password expires", "2020-01-01", False),
    ],
)
def test_a_past_exit_date_marks_a_leaver(heading: str, cell: str, has_left: bool) -> None:
    cell = cell.replace("TODAY", f"{datetime.now(UTC):%Y-%m-%d}")  # the day can change after the tests are collected
    person = only(f"user,{heading}\nanna,{cell}\n", UserMapping(disable_leavers=True)).person
    assert person.HasField("enabled") is has_left


def test_leavers_that_cannot_be_told_are_never_left_enabled(tmp_path: Path) -> None:
    mapping = UserMapping(disable_leavers=True)
    (unclear,) = read("user,Exit date\nanna,1/2/20\n", mapping)
    assert "cannot tell" in unclear.what
    with pytest.raises(FileRefused, match="is about leavers"):
        read("user,group\nanna,a\nben,a\nFormer employees\ncarl,a\n", mapping)
    file = saved(tmp_path / "a.xlsx", ["user", "anna"], Leavers=["gone"])
    with file, pytest.raises(FileRefused, match="is about leavers"):
        UserRows(read_users(file, mapping))


def tokens(path: Path, text: str, mapping: TokenMapping | None = None) -> TokenFile:
    path.write_text(text.format(*SEEDS))
    with SourceFile(path) as file:
        return read_tokens(file, mapping or TokenMapping())


@pytest.mark.parametrize(
    ("name", "text", "option"),
    [
        ("list", "serial,secret,Durée (s)\n1,{0},60\n", "column interval=Durée (s)"),
        ("list", "serial,secret,Kind\n1,{0},HOTP\n", "column type=Kind"),
        ("list", "serial,secret,Employee\n1,{0},anna@x.test\n", "column user=Employee"),
        ("list", "serial,Hemlighet\n1,{0}\n", "column secret=Hemlighet"),
        ("list", "# Feitian c200 with 60 s\n1,{0}\n", "interval 60"),
        ("list", "serial,Seed (8 digits)\n1,{0}\n", "digits 8"),
        ("list", "serial,secret,sha256\n1,{0},true\n", "algorithm SHA256"),
        ("hotp-replacements.csv", "serial,secret\n1,{0}\n", "type hotp"),
    ],
)
def test_a_guess_about_tokens_is_only_a_proposal(tmp_path: Path, name: str, text: str, option: str) -> None:
    with pytest.raises(Unconfirmed) as raised:
        tokens(tmp_path / name, text)
    (proposal,) = raised.value.proposals
    assert f"{proposal.option} {proposal.value}" == option
    (accepted,) = tokens(tmp_path / name, text, TokenMapping(answers={proposal: True})).found
    assert accepted.secret.hex() == SEEDS[0]
    if "secret=" not in option:
        (declined,) = tokens(tmp_path / name, text, TokenMapping(answers={proposal: False})).found
        if not isinstance(declined, Problem):  # a row is refused if an unused cell contradicts its settings
            assert (declined.user, *settings_of(declined).values()) == ("", "totp", "30", "6", "SHA1")
        assert accepted != declined


def test_a_remark_never_sets_an_interval(tmp_path: Path) -> None:
    text = "serial,secret,comment\n1,{0},call took 1 min\n2,{1},60 sec\n"
    first, second = tokens(tmp_path / "list", text).found
    assert (first.period_s, type(second)) == (30, Problem)
    assert "--interval 60" in second.what
    for mapping, period_s in (
        (TokenMapping(ignore_remarks=True), 30),
        (TokenMapping(defaults=TokenDefaults(interval="60")), 60),
    ):
        assert [each.period_s for each in tokens(tmp_path / "list", text, mapping).found] == [period_s] * 2


@pytest.mark.parametrize(
    ("text", "settings"),
    [
        ("TOTP, time step 60s, 6 digits", {"type": "totp", "interval": "60", "digits": "6"}),
        ("8-stellig, alle 30 Sekunden, HMAC-SHA256", {"digits": "8", "interval": "30", "algorithm": "SHA256"}),
        *((text, {}) for text in ("30/60 s", "HOTP/TOTP", "Event, 60 pcs, 18 digits", "key Ab3dEf9xYzQwErTy1+60s")),
    ],
)
def test_what_a_text_mentions(text: str, settings: dict[str, str]) -> None:
    assert find_mentioned_settings(text) == settings


def test_unclear_token_columns_are_asked_for_at_once(tmp_path: Path) -> None:
    with pytest.raises(ColumnsNeeded) as refused:
        tokens(tmp_path / "list", "serial,secret,Lifetime,Box,Mode\n1,{0},60,6,totp\n")
    assert refused.value.columns == {"interval": "Lifetime", "digits": "Box", "type": "Mode"}


def test_secrets_that_are_called_encrypted_are_refused(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="seem to be encrypted"):
        tokens(tmp_path / "list", "serial,Seed (encrypted)\n1,{0}\n")
    assert len(tokens(tmp_path / "list", "serial,Seed (unencrypted)\n1,{0}\n").found) == 1


def test_a_column_in_a_list_of_users_is_proposed_too(tmp_path: Path) -> None:
    with saved(tmp_path / "who", ["Serial;Holder;Issued", "T1;anna.berg;1.3.2026"]) as file:
        with pytest.raises(Unconfirmed, match="Holder"):
            assignments_in(file)
        assert user_of(accepting(lambda answers: assignments_in(file, answers=answers)), "T1") == "anna.berg"
