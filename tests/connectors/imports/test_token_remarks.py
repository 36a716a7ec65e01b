"""Lists in any language say that tokens are lost or returned: in remarks, in states, and by dates."""

from pathlib import Path

import pytest
from openpyxl import Workbook

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Layout
from connectors.imports.tokens.assignments import assignments_in, layout_of_users
from connectors.imports.tokens.files import Opening, TokenFile, read_tokens

ROWS = 8


def read(
    path: Path, heading: str, cells: dict[int, str], usual: str = "", *, ignore_remarks: bool = False
) -> TokenFile:
    """A list of tokens with a further column, whose `cells` are given by their lines."""
    rows = [f"{line};{line:02x}{'c8' * 19};60;{cells.get(line, usual)}\n" for line in range(2, ROWS + 2)]
    path.write_text(f"serial;secret;interval;{heading}\n" + "".join(rows))
    with SourceFile(path) as file:
        return read_tokens(file, Opening(ignore_remarks=ignore_remarks))


@pytest.mark.parametrize(
    "remark", ["lost 12/10/2026", "LOST - see ticket 4711", "perdu le 12/10", "zgubiony 2026-10-03", "紛失", "rubato"]
)
def test_a_remark_that_begins_with_a_known_word_refuses_the_token(tmp_path: Path, remark: str) -> None:
    wrong = [each.line for each in read(tmp_path / "list", "Remark", {4: remark}).found if isinstance(each, Problem)]
    assert wrong == [4]


@pytest.mark.parametrize(
    ("heading", "cells", "usual"),
    [
        ("Remark", {3: "nālesen 3/2", 5: "amekwisha rudisha"}, ""),  # in no known language
        ("Status", {3: "imepotea", 5: "imevunjika"}, "inatumika"),
        ("Imerudishwa", {3: "3/2/2026", 5: "5/2/2026"}, ""),
    ],
)
def test_what_few_tokens_have_is_shown_and_asked_about(
    tmp_path: Path, heading: str, cells: dict[int, str], usual: str
) -> None:
    found = read(tmp_path / "list", heading, cells, usual)
    assert len(found.questions) == 1
    assert found.questions[0].startswith(f'lines 3, 5: "{heading}"')
    assert all(f"{cell}: line {line}" in "".join(found.doubts) for line, cell in cells.items())
    assert not read(tmp_path / "list", heading, cells, usual, ignore_remarks=True).questions


@pytest.mark.parametrize(
    ("heading", "cells", "usual"),
    [("Status", {3: "new", 5: "in stock"}, "active"), ("Model", {3: "c100"}, "c200"), ("Box", {3: "2"}, "")],
)
def test_a_good_list_raises_no_question(tmp_path: Path, heading: str, cells: dict[int, str], usual: str) -> None:
    assert not read(tmp_path / "list", heading, cells, usual).questions


def test_a_list_without_rows(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("serial;secret;remark\n")
    with SourceFile(tmp_path / "list") as file:
        assert not read_tokens(file, Opening()).found


def test_a_remark_far_below_is_asked_about(tmp_path: Path) -> None:
    rows = "".join(f"{line};{line:04x}{'c8' * 18};60;{'imepotea' if line == 400 else ''}\n" for line in range(2, 500))
    (tmp_path / "list").write_text(f"serial;secret;interval;remark\n{rows}")
    with SourceFile(tmp_path / "list") as file:
        assert read_tokens(file, Opening()).questions[0].startswith("line 400: ")


@pytest.mark.parametrize("secret", ["c9" * 20, "c9c9 c9c9 c9c9 c9c9", "JBSWY3DPEHPK3PXP", "PUK: 1234"])
def test_no_note_quotes_a_secret(tmp_path: Path, secret: str) -> None:
    found = read(tmp_path / "list", "Remark", {3: secret})
    assert secret[-4:] not in "".join(found.doubts + found.questions)
    assert "Remark" in "".join(found.doubts)


def assigned(path: Path, text: str, serial: str, user: str = "", *, partial: bool = False) -> str:
    path.write_text(text)
    with SourceFile(path) as file:
        return assignments_in(file, partial=partial).user_of(serial, user)


def test_a_token_that_was_returned_goes_to_its_next_user(tmp_path: Path) -> None:
    text = "serial;user;remark\n1;anna;returned 3/2/2026\n1;berta;\n2;carl;zurück 1.2.26\n3;dora;\n"
    assert assigned(tmp_path / "who", text, "1") == "berta"
    assert not assigned(tmp_path / "who", text, "2", "carl"), "the file of tokens has its former user"


def test_the_other_lines_of_a_list_of_users_count_with_partial(tmp_path: Path) -> None:
    text = "serial,user\n1,anna\n2.6009E+12,berta\n2,carl\n2,dora\n"
    assert assigned(tmp_path / "who", text, "1", partial=True) == "anna"
    assert not assigned(tmp_path / "who", text, "2", partial=True), "two have it"
    with SourceFile(tmp_path / "who") as file:
        doubts = "".join(assignments_in(file, partial=True).doubts)
    assert "line 3: a spreadsheet has shortened" in doubts
    assert "line 5: line 4 gives the same token to somebody else" in doubts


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
        assert assignments_in(users, layout_of_users(tokens, Layout(sheet="issued"))).user_of("T1", "") == "berta"
        assert layout_of_users(users, Layout(sheet="Tokens")) == Layout(), "it is for the tokens"


def test_a_list_of_users_in_other_words(tmp_path: Path) -> None:
    text = "Tag;Holder;Issued\nT1;anna.berg;1.3.2026\nT2;ben.dahl;2.3.2026\nT3;carl.ek;2.3.2026\n"
    (tmp_path / "who").write_text(text.replace("Tag", "Serial no"))
    with SourceFile(tmp_path / "who") as file:
        users = assignments_in(file)
    assert users.user_of("T2", "") == "ben.dahl"
    assert 'who: user: taken from the column "Holder"' in users.doubts


@pytest.mark.parametrize("number", ["SN: T1", "S/N T1", "Serial no. T1", "t1"])
def test_a_label_before_a_serial_number_is_left_out(tmp_path: Path, number: str) -> None:
    assert assigned(tmp_path / "who", f"{number},anna\nT2,ben\n", "T1") == "anna"


def test_the_few_tokens_that_are_not_revoked_are_not_asked_about(tmp_path: Path) -> None:
    found = read(tmp_path / "list", "Revoked", {3: "0"}, "1")
    assert [each.line for each in found.found if not isinstance(each, Problem)] == [3]
    assert not found.questions
    assert not read(tmp_path / "list", "Lost", {2: "no", 5: "yes"}, "No").questions
