"""What lists say of people besides their columns: in remarks, titles and other sheets."""

import asyncio
from pathlib import Path

import pytest
from openpyxl import Workbook
from openpyxl.styles import Color, Font

from connectors.imports.errors import Problem
from connectors.imports.people import listing
from connectors.imports.people.findings import FOR_LEAVERS
from connectors.imports.people.import_run import PeopleImport
from connectors.imports.people.reading import BELOW_LEAVERS, PersonRow, Reading
from connectors.imports.tables.source import SourceFile
from tests.connectors.imports.test_people import read
from tests.connectors.imports.test_token_surroundings import saved
from watchword.v1.administration_pb2 import User

STAFF = ["login;First name;Last name", "aberg;Anna;Berg", "bdahl;Ben;Dahl", "cek;Anna;Ek"]


def checked(path: Path, lines: list[str], **sheets: list[str]) -> PeopleImport:
    with saved(path / "people", lines, **sheets) as source:
        work = PeopleImport(source, Reading(), pytest.fail, lambda _what, _done: None)
        asyncio.run(work.check())
    return work


@pytest.mark.parametrize(
    ("sheet", "rows"),
    [
        ("Leavers", ["Who", "Berg, Anna"]),
        ("2026", ["Nachname;Vorname;Austritt", "Berg;Anna;1.3."]),
        ("Misc", ["a", "b", "c", "aberg;resigned"]),
    ],
)
def test_people_in_a_sheet_of_leavers_are_asked_about(tmp_path: Path, sheet: str, rows: list[str]) -> None:
    work = checked(tmp_path, STAFF, **{sheet: rows})
    assert work.doubts == [
        f'line 2: the sheet "{sheet}" is not imported, but seems to say that these people have left',
        FOR_LEAVERS,
    ]


def test_other_sheets_are_named(tmp_path: Path) -> None:
    work = checked(tmp_path, STAFF, Birthdays=["Who;When", "Anna Berg;1.3."])
    assert (work.doubts, work.notes[-1]) == ([], 'sheets that are not imported: "Birthdays"')


def test_a_title_about_leavers(tmp_path: Path) -> None:
    assert checked(tmp_path, ["Ausgeschiedene Mitarbeiter", *STAFF]).doubts[0].startswith("line 1 speaks of people")


def test_remarks_are_asked_about_however_many_rows_have_one(tmp_path: Path) -> None:
    rows = [f"user{number};Van {number}" for number in range(8)]
    (doubt,) = checked(tmp_path, ["login;Notes", *rows, "anna;moved to Arup"]).doubts
    assert doubt.startswith('lines 2, 3, 4, 5, 6, 7, 8, 9, 10: "Notes" is not used')


@pytest.mark.parametrize(
    ("heading", "usual", "other"), [("Stat", "A", "T"), ("Term", "", "2024-02-04"), ("archived", "False", "True")]
)
def test_leavers_are_asked_about_however_many_they_are(tmp_path: Path, heading: str, usual: str, other: str) -> None:
    rows = [f"user{number};x;{other if number < 6 else usual}" for number in range(20)]
    doubt = checked(tmp_path, [f"login;group;{heading}", *rows]).doubts[0]
    assert doubt.startswith(f'lines 2, 3, 4, 5, 6, 7: "{heading}" is not used')


def test_descriptions_that_nobody_else_has_are_asked_about(tmp_path: Path) -> None:
    (doubt,) = checked(tmp_path, ["login;Description", "anna;Clerk", "ben;Clerk", "carl;see HR"]).doubts
    assert doubt.startswith('line 4: "Description" is not used')


def test_no_doubtful_row_hides_behind_many_others(tmp_path: Path) -> None:
    rows = [f"user{line};x;{'' if line == 40 else f'Van {line}'}" for line in range(2, 200)]
    assert checked(tmp_path, ["login;group;Notes", *rows]).doubts[0].startswith("lines 2-39, 41-199: ")


@pytest.mark.parametrize(
    ("heading", "cell", "is_leaver"),
    [
        ("Notes", "Baja", True),
        ("Name", "zz_Anna Berg", True),  # so that she is last in the directory
        ("Notes", "resigned during maternity leave", True),
        ("Notes", "gekündigt zum 31.03.2020", True),
        ("Notes", "gekündigt zum 31.03.2060", False),
        ("Notes", "Baja por maternidad", False),
        ("On Leave", "Yes", False),
    ],
)
def test_who_has_not_left_yet_is_no_leaver(tmp_path: Path, heading: str, cell: str, *, is_leaver: bool) -> None:
    doubts = checked(tmp_path, [f"login;group;{heading}", f"anna;x;{cell}", "ben;x;", "carl;x;"]).doubts
    assert (doubts[0][:7], FOR_LEAVERS in doubts) == ("line 2:", is_leaver)


@pytest.mark.parametrize(
    ("heading", "cell", "is_later"),
    [
        ("New Cell", "312 509 8333", True),
        ("Neue E-Mail", "anna.ek@example.org", True),
        ("Bemerkung", "neue Nr. 0151 2345678", True),
        ("Neu seit", "01.03.2026", False),
        ("Office", "312 509 8333", False),
    ],
)
def test_a_later_number_in_another_column(tmp_path: Path, heading: str, cell: str, *, is_later: bool) -> None:
    doubts = checked(
        tmp_path, [f"login;mobile;mail;{heading}", f"anna;+491701234567;anna@example.org;{cell}", "ben;+491711234567;;"]
    ).doubts
    assert (
        f'line 2: "{heading}" is not used, and may have a later number or address than is taken' in doubts
    ) == is_later


def test_people_who_are_locked_out_elsewhere(tmp_path: Path) -> None:
    (doubt,) = checked(tmp_path, ["login;Status", "anna;Active", "ben;Locked Out"]).doubts
    assert doubt.startswith("line 3: enabled: these people may sign in")


@pytest.mark.parametrize(
    ("headings", "cells"),
    [
        ("ObjectGUID;Room", "0b1c2d3e-dead-4f60-8a7b-c26dead61f16;"),
        ("Notes;Room", "Oficina planta baja;"),
        ("Termination Date;Rehire Date", "2020-01-31;2022-03-01"),
    ],
)
def test_what_only_looks_like_a_leaver(tmp_path: Path, headings: str, cells: str) -> None:
    assert (
        FOR_LEAVERS
        not in checked(tmp_path, [f"login;group;{headings}", f"anna;x;{cells}", "ben;x;;", "carl;x;;"]).doubts
    )


@pytest.mark.parametrize(
    ("cell", "font", "doubt"),
    [
        ("C2", Font(strike=True), "their names are struck out"),
        ("D2", Font(strike=True), "a cell that is not used is struck out"),
        ("A2", Font(color=Color(theme=0, tint=-0.35)), "these rows have a colour"),
        ("A2", Font(color=Color(indexed=10)), "these rows have a colour"),
    ],
)
def test_rows_that_are_struck_or_greyed_out(tmp_path: Path, cell: str, font: Font, doubt: str) -> None:
    book = Workbook()
    assert book.active is not None
    for line in STAFF:
        book.active.append([*line.split(";"), "Room"])
    book.active[cell].font = font
    book.save(tmp_path / "people.xlsx")
    with SourceFile(tmp_path / "people.xlsx") as source:
        work = PeopleImport(source, Reading(), pytest.fail, lambda _what, _done: None)
        asyncio.run(work.check())
    assert work.doubts[0].startswith(f"line 2: {doubt}")


def test_a_title_that_is_not_understood_is_asked_about(tmp_path: Path) -> None:
    def doubts(title: str) -> list[str]:
        return checked(tmp_path, ["login;Last name;group", "anna;Berg;x", title, "ben;Dahl;x", "Page 1 of 1"]).doubts

    assert doubts("Wafanyakazi wa zamani")[0].startswith('titles: line 3 ("Wafanyakazi wa zamani"); if')
    for title in ("Leavers Wafanyakazi wa zamani", "EX-STAFF"):
        assert doubts(title) == [f"line 4: {BELOW_LEAVERS}", FOR_LEAVERS]


@pytest.mark.parametrize(
    ("heading", "cells", "lines"),
    [
        ("Atbrīvošanas datums", ["", "", "11.03.2026", "12.03.2026"], "lines 4, 5"),
        ("UFLAG", ["0", "0", "64", "0"], "line 4"),
        ("Ghi chú", ["", "", "Đã nghỉ việc", ""], "line 4"),
        ("Notes", ["", "Covers for Jim who left", "", ""], "line 3"),
    ],
)
def test_exceptions_below_any_heading_are_asked_about(
    tmp_path: Path, heading: str, cells: list[str], lines: str
) -> None:
    rows = [f"user{number};x;{cell}" for number, cell in enumerate(cells)]
    (doubt,) = checked(tmp_path, [f"login;group;{heading}", *rows]).doubts
    assert doubt.startswith(f'{lines}: "{heading}" is not used, and says something special')


def test_a_group_among_the_users_of_a_directory_is_asked_about(tmp_path: Path) -> None:
    rows = ["login;objectClass;userAccountControl", "anna;user;512", "ben;user;512", "vpn;group;"]
    assert checked(tmp_path, rows).doubts[0].startswith('line 4: "objectClass"')


def test_our_export_with_numbers_of_several_lengths_as_names() -> None:
    text = listing.header() + listing.lines_of([User(user_id="000087"), User(user_id="987")])
    assert [row.change.user_id for row in read(text[1:]) if isinstance(row, PersonRow)] == ["000087", "987"]


REACHED = ["login;job;mail", *(f"{name};Nurse;{name}@x.test" for name in ("anna", "berta", "carl", "dora"))]


def test_rows_without_a_number_or_an_address_are_asked_about(tmp_path: Path) -> None:
    assert checked(tmp_path, [*REACHED, "nikt;Nurse;", "brak;Nurse;"]).doubts[0].startswith("lines 6, 7: these rows")


def test_the_example_of_a_form_is_asked_about(tmp_path: Path) -> None:
    assert "to be an example" in checked(tmp_path, [*REACHED, "emil;Nurse;emil@example.com"]).doubts[0]


def test_a_title_with_a_capital_among_names_without_one(tmp_path: Path) -> None:
    work = checked(tmp_path, [*REACHED, "Sous-total;4;", "Ex-colaboradores;;", "emil;Nurse;emil@x.test"])
    assert work.doubts == [f"line 8: {BELOW_LEAVERS}", FOR_LEAVERS]


def test_marks_of_many_leavers(tmp_path: Path) -> None:
    work = checked(tmp_path, ["login;group;Archived", "a1;x;", "a2;x;", "a3;x;", "a4;x;x", "a5;x;x"])
    assert (work.doubts[0][:11], work.doubts[1:]) == ("lines 5, 6:", [FOR_LEAVERS])


@pytest.mark.parametrize(
    ("heading", "usual", "last"),
    [
        ("mail", "{}@acme.com", "carl@acme.co"),
        ("enabled", "yes", ""),
        ("mail", "{}@acme.co.uk", "carl@acme.co"),
        ("phone", "+49305550102{1}", "+4930555010"),
    ],
)
def test_a_last_cell_that_is_cut(tmp_path: Path, heading: str, usual: str, last: str) -> None:
    rows = "".join(f"{name},{usual.format(name, len(name))}\n" for name in ("anna", "ben"))
    for end, lines in (("", [4]), ("\n", [])):
        (tmp_path / "list").write_text(f"user,{heading}\n{rows}carl,{last}{end}")
        problems: list[Problem] = []
        with SourceFile(tmp_path / "list") as source:
            work = PeopleImport(source, Reading(), problems.append, lambda _what, _done: None)
            asyncio.run(work.check())
        assert [problem.line for problem in problems] == lines
        assert not any(doubt.startswith("line 3") for doubt in work.doubts)


@pytest.mark.parametrize("name", ["130.451,00", '"130,451.00"'])
def test_a_name_that_a_spreadsheet_shows_as_an_amount(name: str) -> None:
    assert "grouped the digits" in str(read(f"user;group\n{name};x\n"))
