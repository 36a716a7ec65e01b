"""Excel files: what a person sees in the cells is what is read."""

import zipfile
from collections.abc import Callable, Sequence
from datetime import date
from io import BytesIO
from pathlib import Path

import pytest
import xlsxwriter
from openpyxl import Workbook
from openpyxl.styles import Font
from openpyxl.worksheet.worksheet import Worksheet

from connectors.imports.errors import FileRefused
from connectors.imports.tables import workbooks
from connectors.imports.tables.source import SourceFile
from tests.connectors.imports.table_rows import read


def saved(fill: Callable[[Worksheet], None], *others: str) -> bytes:
    """A workbook whose second sheet is filled; the others stay nearly empty."""
    book = Workbook()
    assert book.active is not None
    book.active.append(["How to fill in the list"])
    fill(book.create_sheet("People"))
    for other in others:
        fill(book.create_sheet(other))
    data = BytesIO()
    book.save(data)
    return data.getvalue()


def people(sheet: Worksheet) -> None:
    sheet.append(["People, as of May"])
    sheet.append([])
    sheet.append([None, "user", "phone", "group"])
    sheet.append([None, "anna", 491701234567, "Süd"])
    sheet.append([None, 100045, 491701234567.0, True])
    sheet.append([None, 123, 301234567, date(2026, 12, 21)])
    sheet["B6"].number_format = "00000"
    sheet["C6"].number_format = '"+"0'
    sheet.append([None, 45, 301234567])
    sheet["B7"].number_format = '"P-"00-00'
    sheet["C7"].number_format = "#,##0"


def test_cells_are_read_as_they_are_shown(tmp_path: Path) -> None:
    assert read(tmp_path / "people.xlsx", saved(people)) == [
        ("anna", "491701234567", "Süd"),
        ("100045", "491701234567", "TRUE"),
        ("00123", "+301234567", "2026-12-21T00:00:00"),
        ("P-00-45", "301234567", ""),
    ]


@pytest.mark.parametrize(
    ("form", "number", "shown"),
    [
        ("[$-407]00000", 45, "00045"),  # a German postal code
        ("00000;[Red]-00000", 45, "00045"),
        ("00000_ ", 45, "00045"),
        ("[>999]0;00000", 45, "00045"),
        ("[>999]0;00000", 1045, "1045"),
        ("[<=9999999]###\\-####;\\(###\\)\\ ###\\-####", 2025550123, "(202) 555-0123"),
        (";;;", 45, ""),
        ("#,##0.00", 45, "45"),
        ("General", 45, "45"),
    ],
)
def test_formats_of_numbers(tmp_path: Path, form: str, number: int, shown: str) -> None:
    def formatted(sheet: Worksheet) -> None:
        sheet.append(["user", "phone"])
        sheet.append(["anna", number])
        sheet["B2"].number_format = form

    assert read(tmp_path / "people.xlsx", saved(formatted)) == [("anna", shown)]


def test_what_a_user_sees_is_what_is_read(tmp_path: Path) -> None:
    def edited(sheet: Worksheet) -> None:
        people(sheet)
        sheet["D4"] = "S\u00fcd_x000D_"  # as Excel writes a carriage return
        sheet.merge_cells("D4:D6")
        sheet["C5"].font = Font(strike=True)

    merged, struck, *others = read(tmp_path / "people.xlsx", saved(edited))
    assert merged == ("anna", "491701234567", "S\u00fcd")
    assert struck == "phone: this is struck out; delete it, or remove the strikethrough"
    assert [row[2] for row in others] == ["S\u00fcd", ""]

    def hidden(sheet: Worksheet) -> None:
        people(sheet)
        sheet.column_dimensions["C"].hidden = True

    with pytest.raises(FileRefused, match='the column "phone" is hidden'):
        read(tmp_path / "people.xlsx", saved(hidden))


def test_lines_of_a_csv_file_in_one_column(tmp_path: Path) -> None:
    def pasted(sheet: Worksheet) -> None:
        for line in ("user;phone;group", 'anna;491701234567;"Sales; EMEA"', "berta;;"):
            sheet.append([line])

    assert read(tmp_path / "people.xlsx", saved(pasted)) == [("anna", "491701234567", "Sales; EMEA"), ("berta", "", "")]


def test_a_formula_may_have_an_empty_text(tmp_path: Path) -> None:
    """Excel writes the value of each formula, also if there is nothing to see."""

    def computed(sheet: Worksheet) -> None:
        sheet.append(["user", "phone"])
        sheet.append(["anna", "=D9"])

    data, written = saved(computed), BytesIO()
    with zipfile.ZipFile(BytesIO(data)) as before, zipfile.ZipFile(written, "w") as after:
        for part in before.namelist():
            after.writestr(part, before.read(part).replace(b'<c r="B2">', b'<c r="B2" t="str">'))
    assert read(tmp_path / "people.xlsx", written.getvalue()) == [("anna", "")]


def test_a_sheet_of_choices_is_no_table(tmp_path: Path) -> None:
    book = Workbook()
    assert book.active is not None
    people(book.active)
    choices = book.create_sheet("Choices")
    choices.append(["group"])
    choices.append(["Süd"])
    data = BytesIO()
    book.save(data)
    assert len(read(tmp_path / "people.xlsx", data.getvalue())) == 4


def test_hidden_rows_are_not_imported_unseen(tmp_path: Path) -> None:
    def filtered(sheet: Worksheet) -> None:
        people(sheet)
        sheet.row_dimensions[5].hidden = True

    found = read(tmp_path / "people.xlsx", saved(filtered))
    assert found[1] == "this row is hidden; unhide or delete it"
    assert len(found) == 4


def test_long_numbers_formulas_and_errors_are_problems(tmp_path: Path) -> None:
    def wrong(sheet: Worksheet) -> None:
        sheet.append(["user", "phone"])
        sheet.append([1234567890123456789, ""])
        sheet.append(["=A1", ""])  # without a value, since no spreadsheet has computed it
        sheet.append(["anna", "#N/A"])

    long, formula, error = read(tmp_path / "people.xlsx", saved(wrong))
    assert long == ("1.23456789012346E+18", ""), "as Excel shows it; a reader of names refuses it"
    assert "user: this is a formula" in formula
    assert "phone: this is a spreadsheet error" in error


def test_one_of_several_tables_has_to_be_chosen(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="the sheets People, Former: choose one with --sheet"):
        read(tmp_path / "people.xlsx", saved(people, "Former"))


def test_what_is_no_usable_workbook_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refused(data: bytes, complaint: str) -> None:
        with pytest.raises(FileRefused, match=complaint):
            read(tmp_path / "people.xlsx", data)

    data = saved(people)
    archive = BytesIO()
    with zipfile.ZipFile(archive, "w") as written:
        written.writestr("people.csv", "user\n")
    refused(archive.getvalue(), "a ZIP archive, not an Excel file")
    refused(data[: len(data) // 2], "is damaged")
    refused(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "an old Excel file, or one with a password")
    monkeypatch.setattr(workbooks, "UNPACKED_BYTES_MAX", 1_000)
    refused(data, "too large")


def with_texts(texts: Sequence[str], cells: Sequence[int], first_row: int = 2) -> bytes:
    """A workbook with these shared strings. Below the heading `user`, each row has one, given by its index."""
    data, written = BytesIO(), BytesIO()
    with xlsxwriter.Workbook(data, {"in_memory": True}) as book:
        book.add_worksheet().write(0, 0, "user")
    strings = "".join(f"<si><t>{text}</t></si>" for text in texts)
    rows = "".join(
        f'<row r="{row}"><c r="A{row}" t="s"><v>{index + 1}</v></c></row>' for row, index in enumerate(cells, first_row)
    )
    with zipfile.ZipFile(data) as before, zipfile.ZipFile(written, "w", zipfile.ZIP_DEFLATED) as after:
        for part in before.namelist():
            xml = before.read(part).decode()
            after.writestr(
                part, xml.replace("</sst>", f"{strings}</sst>").replace("</sheetData>", f"{rows}</sheetData>")
            )
    return written.getvalue()


def test_a_workbook_that_expands_too_much_is_refused_before_it_is_parsed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    data = with_texts(["a" * 30_000] * 200, range(200))
    monkeypatch.setattr("openpyxl.load_workbook", lambda *_, **__: pytest.fail("the workbook was parsed"))
    with pytest.raises(FileRefused, match="expands to more than 100 times its size"):
        read(tmp_path / "people.xlsx", data)


@pytest.mark.parametrize(
    ("length", "rows", "first_row", "complaint"),
    [
        (32_768, 1, 2, "line 2 has a cell with more than 32,767 characters"),
        (30_000, 200, 2, "expands to more than 100 times its size"),
        (4, 1, 2_000, "more than 1,000 rows"),
    ],
)
def test_cells_have_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, length: int, rows: int, first_row: int, complaint: str
) -> None:
    monkeypatch.setattr(workbooks, "ROWS_MAX", 1_000, raising=False)
    assert read(tmp_path / "people.xlsx", with_texts(["a" * 32_767], [0])) == [("a" * 32_767,)]
    with pytest.raises(FileRefused, match=complaint):
        read(tmp_path / "people.xlsx", with_texts(["a" * length], [0] * rows, first_row))


@pytest.mark.parametrize("piece_bytes", [1 << 20, 1_500])
def test_formatted_rows_behind_the_last_value_are_not_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, piece_bytes: int
) -> None:
    def formatted(sheet: Worksheet) -> None:
        sheet.append(["user", "group"])
        sheet.append(["anna", "Sales"])
        sheet["A500"] = "ben"
        for row in range(3, 2_000):
            sheet.cell(row, 2).number_format = "@"

    monkeypatch.setattr(workbooks, "PIECE_BYTES", piece_bytes)
    assert read(tmp_path / "users.xlsx", saved(formatted)) == [("anna", "Sales"), ("ben", "")]
    with SourceFile(tmp_path / "users.xlsx", "") as source:
        assert max(number for number, _ in workbooks.Workbook(source).rows("People")) == 500
