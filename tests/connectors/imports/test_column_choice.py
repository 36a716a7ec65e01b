"""Notes about columns that seem to be better than those that are used."""

from __future__ import annotations

import io

import pytest

from connectors.imports.errors import ColumnsNeeded
from connectors.imports.people.column_choice import doubts_about_columns
from connectors.imports.people.reading import PersonRow, Reading, headings_of
from connectors.imports.tables.table import table_in_lines
from tests.connectors.imports.test_people import read


def doubts(text: str, **columns: str) -> list[str]:
    reading = Reading(columns, ignore_others=True, country="DE")
    table = table_in_lines(lambda: io.StringIO(text, newline=""), headings_of(reading), reading.layout)
    return [doubt.rpartition("say ")[2] for doubt in doubts_about_columns(table, reading.columns, reading.country)]


def test_better_columns_are_named() -> None:
    text = "Benutzer;Kennung;Telefon;Mobil dienstlich\nAnna Berg;aberg;030 23125010;0171 2233441\n"
    text += "Otto Tal;otal;030 23125011;0171 2233442\n"
    assert doubts(text) == ['--column user="Kennung"', '--column phone="Mobil dienstlich"']
    assert not doubts(text, user="Benutzer", phone="Telefon"), "as the person says"


def test_good_columns_are_not_doubted() -> None:
    """Also if a list has private numbers, those of others, or last names beside full ones."""
    text = "user;Nachname;Telefon;Handy privat;Handy Chef\nAnna Berg;Berg;030 23125010;0171 2233441;0171 2233449\n"
    (doubt,) = doubts(f"{text}Otto Tal;Tal;030 23125011;0171 2233442;0171 2233449\n")
    assert doubt == 'user: "user" has full names; do people type these to sign in?'
    assert not doubts("user;Kennung;Telefon;Fax\naberg;x1;0171 2233441;030 23125010\notal;x2;0171 2233442;\n")


@pytest.mark.parametrize(
    ("heading", "number"), [("login_id", "S004{}"), ("Sign-in name", "1{}"), ("username", "U0{}Q")]
)
def test_the_number_of_a_record_is_not_taken_if_there_is_a_login(heading: str, number: str) -> None:
    rows = "".join(f"{number.format(count)},name{count},u{count}@x.test\n" for count in range(10, 20))
    with pytest.raises(ColumnsNeeded) as refused:
        read(f"user_id,{heading},email\n{rows}")
    assert refused.value.columns == {"user": heading}
    assert isinstance(read(f"user_id,last_login,email\n{rows}".replace("name", "2026-01-"))[0], PersonRow)


@pytest.mark.parametrize(
    ("headings", "row", "user"),
    [
        ("ID,user_login,user_email,display_name", "{0},name{0},u{0}@x.test,Anna {0}", "user_login"),  # WordPress
        ("User id,User name,email", "5f{0},Anna {0},u{0}@x.test", "email"),  # Atlassian, with full names
    ],
)
def test_the_command_to_copy_has_the_column_that_people_sign_in_with(headings: str, row: str, user: str) -> None:
    with pytest.raises(ColumnsNeeded) as refused:
        read("\n".join((headings, *(row.format(count) for count in range(10, 20)))))
    assert refused.value.columns == {"user": user}


@pytest.mark.parametrize("heading", ["uid", "Login ID", "logon_id", "AD Account"])
def test_the_only_column_for_signing_in_is_taken(heading: str) -> None:
    rows = read(f"{heading},mail,nsAccountLock\nrosa,r@x.test,\nsven,s@x.test,TRUE\ntina,t@x.test,FALSE\n")
    found = [(row.change.user_id, row.change.person.enabled) for row in rows if isinstance(row, PersonRow)]
    assert ([name for name, _ in found], found[1:]) == (["rosa", "sven", "tina"], [("sven", False), ("tina", True)])


@pytest.mark.parametrize(
    "text",
    [
        "Windows Name,mail\nPC-A,a@x.test\n",
        "uid,mail\nu1001,r@x.test\nu1002,s@x.test\n",
        "uid,Login ID,mail\na,b,c@x.test\n",
    ],
)
def test_a_column_that_may_have_numbers_of_records_is_asked_about(text: str) -> None:
    with pytest.raises(ColumnsNeeded):
        read(text)
