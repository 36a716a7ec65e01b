"""What stands around the tokens of a list: titles of sections, remarks below it, and other sheets."""

from pathlib import Path

import pytest
from openpyxl import Workbook

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in
from connectors.imports.tokens.files import Opening, TokenFile, read_tokens
from connectors.imports.tokens.found import FoundToken

HEADER = "serial;secret;interval;user"
ROWS = [f"700{number};{f'c{number}' * 20};60;user{number}" for number in range(1, 5)]


def saved(path: Path, lines: list[str], **sheets: list[str]) -> SourceFile:
    """A text file or, with further sheets, a workbook."""
    path.write_text("\n".join(lines) + "\n")
    if sheets:
        book = Workbook()
        for name, rows in {"Tokens": lines, **sheets}.items():
            sheet = book.create_sheet(name)
            for row in rows:
                sheet.append(row.split(";"))
        book.save(path)
    return SourceFile(path)


def read(path: Path, lines: list[str], opening: Opening | None = None, **sheets: list[str]) -> TokenFile:
    with saved(path / "list", lines, **sheets) as file:
        return read_tokens(file, opening or Opening())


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
    assert None not in users(read(tmp_path, lines, Opening(ignore_remarks=True)))
    assert None in users(read(tmp_path, lines, Opening(ignore_others=True))), "that is about headings"


def test_a_title_above_the_header_is_about_all(tmp_path: Path) -> None:
    assert users(read(tmp_path, ["Lost tokens", HEADER, *ROWS])) == [None] * 4
    found = read(tmp_path, ["Please report each lost token to us", HEADER, *ROWS])
    assert None not in users(found)
    assert found.questions[0].startswith("line 1 speaks of what is lost")


def test_a_title_that_is_not_understood_is_asked_about(tmp_path: Path) -> None:
    found = read(tmp_path, [HEADER, ROWS[0], "Zilizopotea", ROWS[1], "Total:;2"])
    assert users(found) == ["user1", "user2"]
    assert found.questions[0].startswith('titles: line 3 ("Zilizopotea"); if')
    assert 'left out, since they have no token: line 5 ("Total: 2")' in found.doubts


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
    assert 'tokens that were returned, as the column "Date in" says, get no user: line 3' in found.doubts


def test_a_title_says_the_codes_of_its_section(tmp_path: Path) -> None:
    rows = [row.replace(";60;", ";") for row in ROWS]
    found = read(tmp_path, ["serial;secret;user", "Old: 60 seconds", rows[0], "New: 8 digits, 30 s", rows[1]])
    assert [(each.period_s, each.digits) for each in found.found if isinstance(each, FoundToken)] == [(60, 6), (30, 8)]


def test_remarks_below_the_list_are_asked_about(tmp_path: Path) -> None:
    found = read(tmp_path, [HEADER, *ROWS, "Note: 7002 went missing", "All codes have 8 digits"])
    assert [question.partition(";")[0] for question in found.questions] == [
        "line 3: line 6 names these tokens",
        "line 7 says digits 8, but 6 is taken",
    ]


def test_other_sheets_are_understood_or_asked_about(tmp_path: Path) -> None:
    found = read(
        tmp_path,
        [HEADER, *ROWS],
        Lost=["Serial;Replaced by", "7001;7002"],
        Historia=["Serial;What", "7003;imepotea"],
        Info=["OTP length:;8"],
    )
    assert users(found) == [None, "user2", "user3", "user4"]
    assert {each.digits for each in found.found if isinstance(each, FoundToken)} == {8}
    assert [question.partition(" is not")[0] for question in found.questions] == [
        'line 3: the sheet "Lost"',
        'line 4: the sheet "Historia"',
    ]
    assert 'sheets that are not imported: "Lost", "Historia", "Info"' in found.doubts


@pytest.mark.parametrize("count", [2, 12, 20])
@pytest.mark.parametrize("heading", ["Imerudishwa", "Report"])
def test_a_column_that_only_some_have_is_asked_about_however_many(tmp_path: Path, count: int, heading: str) -> None:
    rows = [f"70{line:02};user{line};1.1.2024;{'2.2.2026' if line < count else ''}" for line in range(30)]
    (question,) = assigned(tmp_path, [f"serial;user;Imetolewa;{heading}", *rows]).questions
    assert f'"{heading}" is not used' in question


def test_sections_in_a_list_of_users(tmp_path: Path) -> None:
    for lines in (["serial;user", "7001;anna", "Lost", "7002;ben"], ["user;serial", "anna;7001", "Lost", "ben;7002"]):
        found = assigned(tmp_path, lines)
        assert found.user_of("7001", "") == "anna"
        with pytest.raises(ValueError, match="nobody should use it"):
            found.user_of("7002", "ben")


def test_a_token_that_was_moved_to_a_sheet_of_lost_ones(tmp_path: Path) -> None:
    found = assigned(tmp_path, ["serial;user", "7001;anna", ";ben"], Lost=["Serial", "7002"])
    assert "who: left out, since these users have no serial number: line 3" in found.doubts
    with pytest.raises(ValueError, match="nobody should use it"):
        found.user_of("7002", "")


def test_a_sheet_of_lost_tokens_without_their_numbers(tmp_path: Path) -> None:
    assert read(tmp_path, [HEADER, *ROWS], Lost=["Who", "Anna Berg"]).questions[0].startswith('the sheet "Lost"')


def test_words_in_the_place_of_a_user(tmp_path: Path) -> None:
    names = ("LOST", "anna (lost)", "rikki", "ben (returned)")
    rows = [f"{row.rpartition(';')[0]};{name}" for row, name in zip(ROWS, names, strict=True)]
    assert users(read(tmp_path, [HEADER, *rows])) == [None, None, "rikki", ""]


def test_no_remark_hides_behind_many_others(tmp_path: Path) -> None:
    remarks = [*30 * ["WFH", "", ""], "not returned", "dog ate it"]
    rows = [f"{line};{line:04x}{'c8' * 18};60;user{line};{remark}" for line, remark in enumerate(remarks, 2)]
    first, second = read(tmp_path, [f"{HEADER};Notes", *rows]).questions
    assert first.startswith('line 92: "Notes" is not used, and says "not returned"')
    assert '89, 93: "Notes" is not used, and says "WFH" (line 2), "dog ate it" (line 93)' in second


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
    assert [found.user_of(serial, "") for serial in "13"] == ["", "dora"]
    with pytest.raises(ValueError, match="nobody should use it"):
        found.user_of("2", "")


@pytest.mark.parametrize(
    ("header", "page"),
    [
        ("N° de série;Clé secrète;Période", "cp1252"),
        ("Серийный номер;Секретный ключ;№", "cp1251"),
        ("序列号;密钥;时间间隔", "gbk"),
    ],
)
def test_known_headings_tell_the_encoding(tmp_path: Path, header: str, page: str) -> None:
    (tmp_path / "list").write_text(f"{header}\n{ROWS[0].rpartition(';')[0]}\n", encoding=page)
    with SourceFile(tmp_path / "list") as file:
        assert users(read_tokens(file, Opening(ignore_others=True))) == [""]
        assert file.encoding == page


def test_a_question_shows_the_remarks(tmp_path: Path) -> None:
    found = read(tmp_path, [f"{HEADER};Notes", f"{ROWS[0]};lost 3/23, found again", f"{ROWS[1]};WFH", f"{ROWS[2]};"])
    assert None not in users(found)
    assert [question.partition(" says ")[2].partition(";")[0] for question in found.questions] == [
        '"lost 3/23, found again"',
        '"WFH"',
    ]


def test_a_remark_below_says_the_interval_that_the_list_lacks(tmp_path: Path) -> None:
    found = read(tmp_path, ["serial;secret", f"7001;{'c8' * 20}", "All tokens change every 60 seconds"])
    assert found.questions == ["line 3 says interval 60, but 30 is taken; if the line is right, say --interval 60"]


@pytest.mark.parametrize(("heading", "usual", "other"), [("In/Out", "out", "in"), ("Still has it?", "yes", "no")])
def test_exceptions_below_any_heading_are_asked_about(tmp_path: Path, heading: str, usual: str, other: str) -> None:
    rows = [f"700{number};user{number};{cell}" for number, cell in enumerate((usual, other, usual, usual))]
    (question,) = assigned(tmp_path, [f"serial;user;{heading}", *rows]).questions
    assert f'line 3: "{heading}" is not used, and says "{other}"' in question


def test_a_token_that_was_never_confirmed_is_refused(tmp_path: Path) -> None:
    assert users(read(tmp_path, [f"{HEADER};confirmed", f"{ROWS[0]};True", f"{ROWS[1]};False"])) == ["user1", None]


@pytest.mark.parametrize("quote", ["", '"'])
def test_rows_that_a_spreadsheet_had_in_one_cell_beside_empty_ones(tmp_path: Path, quote: str) -> None:
    lines = [f"{quote}{line.replace(';', ',')}{quote};;" for line in (HEADER, *ROWS[:2])]
    assert users(read(tmp_path, lines)) == ["user1", "user2"]


def test_blocks_are_no_table(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="one value on each line"):
        read(tmp_path, [line for number in "12" for line in (f"Serial: 700{number}", f"Seed: {number * 40}", "")])


def test_a_list_without_a_header_beside_which_somebody_has_written(tmp_path: Path) -> None:
    tokens = [row.rpartition(";")[0] for row in ROWS]
    found = read(tmp_path, [f"{tokens[0]};anna.berg;", f"{tokens[1]};ben.dahl;lost", f"{tokens[2]};;8 digits"])
    assert users(found) == ["anna.berg", None, ""]
    assert [each.digits for each in found.found if isinstance(each, FoundToken)] == [6, 8]
    assert users(read(tmp_path, [f"anna@x.test;{tokens[0]};Token2;C202"])) == ["anna@x.test"]
    with pytest.raises(FileRefused, match="no header"):
        read(tmp_path, [f"{token};8" for token in tokens])  # digits, or a counter


def test_a_token_that_its_user_got_again(tmp_path: Path) -> None:
    log = ["serial;user;action", "7001;anna;issued", "7001;anna;returned"]
    assert assigned(tmp_path, log).user_of("7001", "") == ""
    assert assigned(tmp_path, [*log, log[1]]).user_of("7001", "") == "anna"
