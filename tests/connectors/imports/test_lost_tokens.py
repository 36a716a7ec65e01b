"""Tokens that a file marks as lost or returned: in columns, in titles, and in other sheets."""

from pathlib import Path

import pytest
from openpyxl import Workbook

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Layout
from connectors.imports.tokens.assignments import Assignments, assignments_in, layout_of_users
from connectors.imports.tokens.model import TokenFile, TokenMapping
from connectors.imports.tokens.reading import read_tokens
from tests.support.imports.reading_files import saved, user_of

HEADER = "serial;secret;interval;user"
ROWS = [f"700{number};{f'c{number}' * 20};60;user{number}" for number in range(1, 5)]


def read(path: Path, lines: list[str], opening: TokenMapping | None = None, **sheets: list[str]) -> TokenFile:
    with saved(path / "list", lines, **sheets) as file:
        return read_tokens(file, opening or TokenMapping())


def assigned(path: Path, lines: list[str], **sheets: list[str]) -> Assignments:
    with saved(path / "who", lines, **sheets) as file:
        return assignments_in(file)


def users(found: TokenFile) -> list[str | None]:
    """None for a token that is refused."""
    return [None if isinstance(each, Problem) else each.user for each in found.found]


@pytest.mark.parametrize("title", ["LOST / DO NOT USE", "Verlorene Token:", "Jetons perdus", "# defective", "紛失"])
def test_tokens_below_a_title_for_lost_ones_are_refused(tmp_path: Path, title: str) -> None:
    lines = [HEADER, ROWS[0], title, *ROWS[1:3], "Spare", ROWS[3]]
    assert users(read(tmp_path, lines)) == ["user1", None, None, "user4"]
    assert None not in users(read(tmp_path, lines, TokenMapping(ignore_remarks=True)))
    assert None in users(read(tmp_path, lines, TokenMapping(ignore_columns=True))), "that is about headings"


def test_returned_tokens_go_into_stock(tmp_path: Path) -> None:
    assert users(read(tmp_path, [HEADER, ROWS[0], "Returned", ROWS[1]])) == ["user1", ""]
    lines = [
        f"{HEADER};Date in;Return by",
        f"{ROWS[0]};;1.3.2027",
        f"{ROWS[1]};1.3.2026;",
        f"{ROWS[2]};;returned broken",
    ]
    found = read(tmp_path, lines)
    assert users(found) == ["user1", "", None]
    assert 'line 3: these tokens get no user, since the column "Date in" marks them as returned' in found.notes


def test_sections_in_a_list_of_users(tmp_path: Path) -> None:
    for lines in (["serial;user", "7001;anna", "Lost", "7002;ben"], ["user;serial", "anna;7001", "Lost", "ben;7002"]):
        found = assigned(tmp_path, lines)
        assert user_of(found, "7001", "") == "anna"
        with pytest.raises(ValueError, match="as lost"):
            user_of(found, "7002", "ben")


def test_words_in_the_place_of_a_user(tmp_path: Path) -> None:
    names = ("LOST", "anna (lost)", "rikki", "ben (returned)")
    rows = [f"{row.rpartition(';')[0]};{name}" for row, name in zip(ROWS, names, strict=True)]
    assert users(read(tmp_path, [HEADER, *rows])) == [None, None, "rikki", ""]


def test_a_log_of_who_had_which(tmp_path: Path) -> None:
    events = [
        "1;anna;issued",
        "1;anna;returned",
        "2;ben;issued",
        "2;;Reported lost",
        "3;carl;issued",
        "3;carl;returned",
        "3;dora;issued",
    ]
    found = assigned(tmp_path, ["serial;user;event", *events])
    assert [user_of(found, serial, "") for serial in "13"] == ["", "dora"]
    with pytest.raises(ValueError, match="as lost"):
        user_of(found, "2", "")


def test_a_token_that_was_never_confirmed_is_refused(tmp_path: Path) -> None:
    assert users(read(tmp_path, [f"{HEADER};confirmed", f"{ROWS[0]};True", f"{ROWS[1]};False"])) == ["user1", None]


def test_a_token_that_its_user_got_again(tmp_path: Path) -> None:
    log = ["serial;user;action", "7001;anna;issued", "7001;anna;returned"]
    assert user_of(assigned(tmp_path, log), "7001", "") == ""
    assert user_of(assigned(tmp_path, [*log, log[1]]), "7001", "") == "anna"


@pytest.mark.parametrize(
    ("cell", "user"), [*((cell, "anna") for cell in ("☐", "not yet", "0000-00-00", "2026-01-05")), ("2026-03-05", "")]
)
def test_what_says_that_a_token_has_not_come_back(tmp_path: Path, cell: str, user: str) -> None:
    who = assigned(tmp_path, ["Serial;User;Date out;Date in", f"7001;anna;2026-02-01;{cell}"])
    assert user_of(who, "7001", "") == user


def test_a_token_that_went_to_somebody_else_does_not_stay_with_its_first_user(tmp_path: Path) -> None:
    who = assigned(tmp_path, ["Serial;User;Returned;Issued;To", "7001;anna;2024-01-17;2025-08-04;ben"])
    assert user_of(who, "7001", "") == ""


def test_a_sheet_of_the_list_of_users_can_be_chosen(tmp_path: Path) -> None:
    book = Workbook()
    for name, user in (("Old", "anna"), ("Issued", "berta")):
        sheet = book.create_sheet(name)
        sheet.append(["Serial", "User"])
        sheet.append(["T1", user])
    book.save(tmp_path / "who.xlsx")
    (tmp_path / "tokens").write_text("serial,secret\n")
    with SourceFile(tmp_path / "tokens") as tokens, SourceFile(tmp_path / "who.xlsx") as users:
        with pytest.raises(FileRefused, match="--sheet"):
            assignments_in(users)
        assert user_of(assignments_in(users, layout_of_users(tokens, Layout(sheet="issued"))), "T1", "") == "berta"
        assert layout_of_users(users, Layout(sheet="Tokens")) == Layout(), "it is for the tokens"


@pytest.mark.parametrize(
    ("heading", "cell", "user"),
    [
        *(("Remark", cell, None) for cell in ("lost 12/10/2026", "LOST - see ticket 4711", "perdu le 12/10", "紛失")),
        *(("Remark", cell, "user1") for cell in ("replaces the lost one", "lost 3/23, found again", "battery removed")),
        *(("Status", "Defekt", None), ("active", "False", None), ("Lost", "x", None), ("Lost", "no", "user1")),
        *(("Gesperrt seit", "1.3.2026", None), ("Remark", "zurück 1.2.26", "")),
        *(("Return date", "2099-06-30", "user1"), ("Return date", "2020-06-30", "")),
    ],
)
def test_a_column_marks_a_token(tmp_path: Path, heading: str, cell: str, user: str | None) -> None:
    lines = [f"{HEADER};{heading}", f"{ROWS[0]};{cell}"]
    assert users(read(tmp_path, lines)) == [user]
    assert users(read(tmp_path, lines, TokenMapping(ignore_remarks=True))) == ["user1"]


def test_a_title_or_a_sheet_marks_tokens(tmp_path: Path) -> None:
    assert users(read(tmp_path, ["Lost tokens", HEADER, *ROWS])) == [None] * 4
    assert None not in users(read(tmp_path, ["Please report each lost token to us", HEADER, *ROWS]))
    found = read(tmp_path, [HEADER, *ROWS[:2]], Lost=["Serial;Replaced by", "7001;7002"])
    assert users(found) == [None, "user2"]
    with pytest.raises(ValueError, match="as lost"):
        user_of(assigned(tmp_path, ["serial;user", "7001;anna"], Lost=["Serial", "7002"]), "7002")


def test_with_partial_a_token_with_two_users_gets_none(tmp_path: Path) -> None:
    with saved(tmp_path / "who", ["serial,user", "1,anna", "2,carl", "2,dora"]) as file:
        found = assignments_in(file, partial=True)
    assert (user_of(found, "1"), user_of(found, "2", "carl")) == ("anna", "")
