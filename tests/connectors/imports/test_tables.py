"""Tables as people, Windows and spreadsheets save them are read alike, or refused with the cause."""

import csv
import io
from pathlib import Path
from typing import Literal

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Layout
from tests.connectors.imports.table_rows import read

PLAIN = "user,phone,group\nanna,+49 30 12345678,Süd\nberta,,staff\n"
EXPECTED = [("anna", "+49 30 12345678", "Süd"), ("berta", "", "staff")]


@pytest.mark.parametrize(
    "data",
    [
        *(PLAIN.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16")),
        f"\ufeff{PLAIN}".encode("utf-16-be"),
        *(PLAIN.replace(",", separator).encode() for separator in ";\t|"),
        *(PLAIN.replace("\n", end).encode() for end in ("\r\n", "\r", "\n\n", "\n , ,\n")),
        PLAIN.rstrip().encode(),
        f"sep=;\n{PLAIN}".replace(",", ";").encode(),
        f'"People, as of May",,\n,,\n{PLAIN}'.encode(),
        f'The "people" of\n"May" 2026\n{PLAIN}'.encode(),
        f"#TYPE Selected.ADUser\n{PLAIN}".encode(),
        PLAIN.replace("\n", ",\n").encode(),
        PLAIN.replace("\n", ",,,\n").encode(),
        PLAIN.replace("user", "User ").replace("phone", " Phone-Number").replace("group", "“GROUP”").encode(),
        PLAIN.replace("berta,,staff", '"berta",, "staff"').replace("Süd", "“Süd”").encode(),
        PLAIN.replace("anna,+49 30 12345678,Süd", '"anna,""+49 30 12345678"",Süd"').encode(),
        f"{PLAIN}user,phone,group\n".encode(),
        f"{PLAIN}\ufeffuser,phone,group\n".encode(),
        f"{PLAIN}\x1a".encode(),
        PLAIN.replace("group\n", "group\n----,-----,-----\n").encode(),
        b",user,phone,group\n0,anna,+49 30 12345678,S\xc3\xbcd\n1,berta,,staff\n",
        b"user,phone,group,PK\nanna,+49 30 12345678,S\xc3\xbcd,1\nberta,,staff,2\n",
    ],
)
def test_a_table_saved_in_other_ways_is_the_same(tmp_path: Path, data: bytes) -> None:
    assert read(tmp_path / "people.csv", data) == EXPECTED


FRAMED = """\
mysql> SELECT * FROM people;
+-------+-----------------+-------+
| user  | phone           | group |
+-------+-----------------+-------+
| anna  | +49 30 12345678 | Süd   |
| berta | NULL            | staff |
+-------+-----------------+-------+
2 rows in set (0.00 sec)

mysql> exit
"""
ALIGNED = """\
 user  |      phone      | group
-------+-----------------+-------
 anna  | +49 30 12345678 | Süd
 berta |                 | staff
(2 rows)

Time: 0.345 ms
"""


@pytest.mark.parametrize(
    "text",
    [
        FRAMED,
        ALIGNED,
        ALIGNED.replace("(2 rows)", "(2 Zeilen)").replace("|", "│").replace("-+-", "─┼─"),
        "| user | phone | group |\n|---|:---:|---|\n|anna|+49 30 12345678|Süd|\n|berta||staff|\n",
        f"{PLAIN}(2 rows)\n".replace(",", "|"),
        f"{PLAIN}\n2 rows selected.\n",
    ],
)
def test_tables_as_database_programs_print_them(tmp_path: Path, text: str) -> None:
    assert read(tmp_path / "people.txt", text.encode()) == EXPECTED


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        (ALIGNED.replace("anna  |", "anna +|"), "line 3 has only a part of a value"),  # psql's mark for a line break
        (ALIGNED.replace(" berta |", ".berta |"), "line 4 has only a part of a value"),  # and for a wrapped line
        (f"{FRAMED}{FRAMED.replace('group', 'title')}", "line 13 begins another table"),
        ("-[ RECORD 1 ]--\nuser  | anna\nphone | \n", r"\copy (SELECT …) TO 'people.csv' CSV HEADER"),
        ("*************************** 1. row ***************************\nuser: anna\n", "mysql --batch --raw"),
    ],
)
def test_printed_tables_that_cannot_be_read(tmp_path: Path, text: str, complaint: str) -> None:
    with pytest.raises(FileRefused) as refused:
        read(tmp_path / "people.txt", text.encode())
    assert complaint in str(refused.value)


WORDS = st.text("abcxyzäöüß 0123456789,;|\t'\"", min_size=1, max_size=12).map(lambda text: f"m{text.strip()}m")


@settings(max_examples=120, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    rows=st.lists(st.tuples(WORDS, WORDS | st.just(""), WORDS | st.just("")), min_size=1, max_size=5),
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "cp1252"]),
    separator=st.sampled_from(",;\t|"),
    end=st.sampled_from(["\n", "\r\n", "\r"]),
    quoting=st.sampled_from([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]),
    above=st.lists(st.sampled_from([[], ["People"], ["", ""], ["As of", "May"]]), max_size=3),
    between=st.lists(st.sampled_from([[], ["", "", ""], [" "]]), max_size=2),
    more=st.integers(0, 2),
    has_end=st.booleans(),
)
def test_any_mix_of_ways_to_save_a_table_is_read_alike(
    tmp_path: Path,
    rows: list[tuple[str, ...]],
    encoding: str,
    separator: str,
    end: str,
    quoting: Literal[0, 1],
    above: list[list[str]],
    between: list[list[str]],
    more: int,
    has_end: bool,
) -> None:
    text = io.StringIO(newline="")
    writer = csv.writer(text, delimiter=separator, lineterminator=end, quoting=quoting)
    writer.writerows([*above, ["user", "phone", "group", *[""] * more], *between])
    writer.writerows([*row, *[""] * more] for row in rows)
    data = text.getvalue().removesuffix("" if has_end else end).encode(encoding)
    assert read(tmp_path / "people.csv", data, encoding=encoding if encoding in {"cp1252", "utf-16-le"} else "") == rows


@pytest.mark.parametrize(
    ("name", "codec", "named"),
    [
        ("jürgen", "cp1252", "cp1252"),
        ("jürgen", "cp1252", "ANSI"),
        ("jürgen", "cp850", "dos"),
        ("jürgen", "mac_roman", "mac"),
        ("łukasz", "cp1250", "windows-1250"),
        ("šárka", "iso8859-2", "latin2"),
        ("иванов", "cp1251", "cp1251"),
        ("黄艳磊", "gbk", "gbk"),
        ("jürgen", "utf-16-le", "utf-16-le"),
    ],
)
def test_an_encoding_is_never_guessed(tmp_path: Path, name: str, codec: str, named: str) -> None:
    data = f"user\r\nanna\r\n{name}\r\n".encode(codec)
    with pytest.raises(FileRefused, match=r"of people\.csv (is not valid UTF-8|has NUL).* --encoding"):
        read(tmp_path / "people.csv", data)
    assert read(tmp_path / "people.csv", data, encoding=named) == [("anna",), (name,)]


@pytest.mark.parametrize("codec", ["utf-8-sig", "utf-16"])
def test_a_byte_order_mark_overrides_the_named_encoding(tmp_path: Path, codec: str) -> None:
    assert read(tmp_path / "people.csv", PLAIN.encode(codec), encoding="cp1252") == EXPECTED


@pytest.mark.parametrize(
    ("end", "encoding", "cause"),
    [
        (b"j\xf6rg\r\n", "", "is not valid UTF-8"),
        ("jö".encode()[:-1], "", "is not valid UTF-8"),
        (b"j\x81rg\r\n", "cp1252", "is not valid CP1252"),
        ("ben\r\n".encode("utf-16-le"), "", "has NUL characters"),
        (b"be" + bytes(400), "cp1252", "has NUL characters"),
    ],
)
def test_a_refusal_names_the_line_also_far_into_a_file(tmp_path: Path, end: bytes, encoding: str, cause: str) -> None:
    data = b"user\r\n" + b"anna\r\n" * 30_000 + end
    with pytest.raises(FileRefused, match=f"line 30002 of people.csv {cause}"):
        read(tmp_path / "people.csv", data, encoding=encoding)


@pytest.mark.parametrize("codec", ["utf-8", "utf-16"])
@pytest.mark.parametrize("piece_bytes", [1, 2, 3, 7])
def test_lines_do_not_depend_on_where_a_piece_ends(
    codec: str, piece_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("connectors.imports.tables.source.TEXT_PIECE_BYTES", piece_bytes)
    lines = ["ä😀\r\n", "\r\n", "b\u2028\x85c\r", "d\n", "e"]
    with SourceFile(Path("list"), data="".join(lines).encode(codec)) as file:
        assert list(file.lines()) == lines


@pytest.mark.parametrize(
    ("data", "complaint"),
    [
        (b"", "the file is empty"),
        (b"\n \n", "the file is empty"),
        (b"\n\nThe people\n\nKennung,Desk\nanna,x\n", "the header seems to be line 5"),
        (b"anna,+493012345678\n", "the file has no header"),
        (b"Kennung,PrimarySmtpAddress\nanna,anna@x.test\n", "the header seems to be line 1"),
        (b"user:phone\nanna:+493012345678\n", "use --separator :"),
        (b"slot user phone\n1 anna +493012345678\n", "use --separator space"),
        (b"alexanderhoffmann,Sales\nanna,Sales\n", "the file has no header"),
        (b"Kennung,phone\nanna,1\n", 'no column for user: "Kennung", "phone": name it with --column user='),
        (b"user,fone,mobile\n", None),
        (b"user,groups\nanna,x\n", '"groups" may be meant for group'),
        (b"sAMAccountName,UPN\n", 'columns for user: "sAMAccountName", "UPN": choose one with --column user='),
        (b'user\n"anna\n', "line 2, the last one, ends within quotation marks"),
        (b'[{"user": "anna"}]', "this is JSON"),
        (b"dn: CN=anna\nuser: anna\n", "this is LDIF"),
        (b'ID;PWXL;N;E\r\nC;Y1;X1;K"Login"\r\n', "an old exchange format"),
        (b'TABLE\r\n0,1\r\n"EXCEL"\r\n', "an old exchange format"),
        (b"SamAccountName Title\n-------------- -----\nanna           x\n", "separated by spaces only"),
        (b"STAFF   ROOM\nanna    x\n", "separated by spaces only"),
        (b"SamAccountName : anna\nmobile         : x\n", "one value on each line"),
        (b'"Berg, Anna",anna@x.test,Active\nName,Contact,State\n', "the file has no header"),
        (b"anna,+493023125012\nuser,phone\nberta,+493023125013\n", "line 1 is above the header in line 2"),
        (b"PK\x03\x04rest", "damaged, or not an Excel file"),
        (b"\x1f\x8brest", "is an archive"),
        ("user\nk\u0101rlis\n".encode("cp1257"), "name its encoding with --encoding"),
    ],
)
def test_what_is_no_table_is_refused_with_the_cause(tmp_path: Path, data: bytes, complaint: str | None) -> None:
    if complaint is None:
        assert read(tmp_path / "people.csv", data) == []
        return
    with pytest.raises(FileRefused) as refused:
        read(tmp_path / "people.csv", data)
    assert complaint in str(refused.value)


@pytest.mark.parametrize(
    ("row", "complaint"),
    [
        ("#N/A,,", "a spreadsheet error"),
        ("#NV,,", "a spreadsheet error"),
        ("anna,,#NAME?", "group: this is a spreadsheet error"),
        ("anna,#NOM?,", "phone: this is a spreadsheet error"),
        ("anna,#DIV/0!,", "phone: this is a spreadsheet error"),
        ("anna,########,", "phone: this is a spreadsheet error"),
        ('"=""anna""",,', "user: this is a formula"),
        ("jÃ¼rgen,,", "letters were garbled"),
        ("jĂĽrgen,,", "letters were garbled"),
        ("j√ºrgen,,", "letters were garbled"),
        ("wa³êsa,,", "a word contains a symbol"),
        ("anna,,,x", "the row has 4 cells, and the header has 3"),
        ('anna,,"a\nberta,,b\ncarl,,c"', "a cell contains further rows"),
        ("berta,+49", "the last line has no line break and lacks cells"),
    ],
)
def test_a_row_without_values_of_its_own_is_a_problem(tmp_path: Path, row: str, complaint: str) -> None:
    (what,) = read(tmp_path / "people.csv", f"user,phone,group\n{row}".encode())
    assert isinstance(what, str)
    assert complaint in what


def test_a_cell_with_a_terminals_colors_is_refused(tmp_path: Path) -> None:
    (problem,) = read(tmp_path / "people.csv", b"user,group\nanna,\x1b[32mstaff\x1b[0m\n")
    assert "escape codes" in problem


def test_the_operator_can_say_how_to_read_a_file(tmp_path: Path) -> None:
    path = tmp_path / "people.csv"
    assert read(path, "user\nj\u00fcrgen\n".encode("cp850"), encoding="cp850") == [("jürgen",)]
    assert read(path, b"user\nphone,user\n1,anna\n", Layout(header_line=2)) == [("1", "anna")]
    assert read(path, b"user/mail\nanna/x,y@z\n", Layout("/")) == [("anna", "x,y@z")]


def test_a_spool_file_with_spaces_loses_only_its_last_lines(tmp_path: Path) -> None:
    data = b"user phone\n---- -----\nanna +4930901820\nSQL> ben +4930901821\n\n2 rows selected.\n\nSQL> spool off\n"
    anna, ben = read(tmp_path / "people.lst", data, Layout("space"))
    assert (anna, "3 cells" in ben) == (("anna", "+4930901820"), True)


@pytest.mark.parametrize(
    ("heading", "usual", "last"),
    [("mail", "{}@acme.com", "carl@acme.co"), ("enabled", "yes", ""), ("phone", "+49305550102{1}", "+4930555010")],
)
def test_a_truncated_last_cell_is_refused(tmp_path: Path, heading: str, usual: str, last: str) -> None:
    rows = "".join(f"{name},{usual.format(name, len(name))}\n" for name in ("anna", "ben"))
    text = f"user,{heading}\n{rows}carl,{last}"
    assert "may be truncated" in read(tmp_path / "list", text.encode())[-1]
    assert read(tmp_path / "list", f"{text}\n".encode())[-1] == ("carl", last)
