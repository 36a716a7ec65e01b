"""Tables as people, Windows and spreadsheets save them are read alike, or refused with the cause."""

from __future__ import annotations

import csv
import io
from pathlib import Path
from typing import Literal

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from connectors.imports.errors import FileRefused
from connectors.imports.tables.encodings import encoding_of
from connectors.imports.tables.headings import Headings
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Layout, read_table
from tests.connectors.imports.table_rows import read

PLAIN = "user,phone,group\nanna,+49 30 12345678,Süd\nberta,,staff\n"
EXPECTED = [("anna", "+49 30 12345678", "Süd"), ("berta", "", "staff")]


@pytest.mark.parametrize(
    "data",
    [
        *(PLAIN.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252")),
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
        PLAIN.encode() + bytes(300),
        PLAIN.replace("group\n", "group\n----,-----,-----\n").encode(),
        PLAIN.replace("\n", "\r").encode("mac_roman"),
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
    assert read(tmp_path / "people.csv", data, encoding=encoding if encoding == "cp1252" else "") == rows


@pytest.mark.parametrize(
    ("names", "encoding", "country", "is_certain"),
    [
        # `is_certain`: no other code page gives names, so the country needn't be known.
        ("łukasz paweł", "cp1250", "PL", True),
        ("jiří lukáš", "cp1250", "CZ", True),
        ("šárka žofie", "iso8859-2", "CZ", True),
        ("miloš müller", "cp1252", "DE", False),
        ("kārlis jānis", "cp1257", "LV", False),
        ("hernández", "cp1252", "DE", False),
        ("õnne ülle", "cp1257", "EE", False),
        ("ayşe çağrı", "cp1254", "TR", True),
        ("jörg jürgen", "mac_roman", "DE", True),
        ("jörg jürgen", "cp850", "DE", True),
        ("黄艳磊 黄玉涛", "gbk", "CN", False),  # or Korean names
        ("hélène françois søren joão simões", "cp1252", "FR", True),
        ("françois", "cp1252", "FR", False),
        ("иванов петрова", "cp1251", "RU", False),
    ],
)
def test_names_are_not_read_with_letters_of_other_countries(
    tmp_path: Path, names: str, encoding: str, country: str, is_certain: bool
) -> None:
    data = "\r\n".join(["user", *names.split(), ""]).encode(encoding)
    if is_certain:
        assert read(tmp_path / "people.csv", data) == [(name,) for name in names.split()]
    else:
        with pytest.raises(FileRefused, match="--encoding"):
            read(tmp_path / "people.csv", data)
    with SourceFile(tmp_path / "people.csv", country=country) as source:
        assert "".join(source.lines()).split()[1:] == names.split()


@pytest.mark.parametrize(("name", "encoding"), [("Питу Мувеби", "cp1251"), ("卸瞭表ゥゥザサ", "cp932")])
def test_names_of_another_script_than_the_countrys_are_not_guessed(tmp_path: Path, name: str, encoding: str) -> None:
    (tmp_path / "people.csv").write_bytes(f"user\n{name}\n".encode(encoding))
    with SourceFile(tmp_path / "people.csv", country="DE") as source, pytest.raises(FileRefused, match="--encoding"):
        list(source.lines())


@pytest.mark.parametrize(("name", "encoding", "country"), [("십기뉘", "cp949", "JP"), ("müller", "cp1252", "CN")])
def test_names_are_not_read_as_east_asian_ones(tmp_path: Path, name: str, encoding: str, country: str) -> None:
    (tmp_path / "people.csv").write_bytes(f"user\n{name}\n".encode(encoding))
    with SourceFile(tmp_path / "people.csv", country=country) as source, pytest.raises(FileRefused, match="--encoding"):
        list(source.lines())


@pytest.mark.parametrize("beside", ["+371 20123456", "+37120123456;x@x.test", "janis@firma.lv"])
def test_other_columns_tell_the_country(tmp_path: Path, beside: str) -> None:
    data = f"user;beside\r\njānis;{beside}\r\n".encode("cp1257")
    (tmp_path / "people.csv").write_bytes(data)
    with SourceFile(tmp_path / "people.csv") as source:
        assert source.encoding == "cp1257"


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


def test_the_operator_can_say_how_to_read_a_file(tmp_path: Path) -> None:
    path = tmp_path / "people.csv"
    assert read(path, "user\nj\u00fcrgen\n".encode("cp850"), encoding="cp850") == [("jürgen",)]
    with SourceFile(path, country="PL") as source:
        path.write_bytes("user\nbo\u017cena\n".encode("cp1250"))
        assert source.encoding == "cp1250", "the code page of Excel in that country"
    assert read(path, b"user\nphone,user\n1,anna\n", Layout(header_line=2)) == [("1", "anna")]
    assert read(path, b"user/mail\nanna/x,y@z\n", Layout("/")) == [("anna", "x,y@z")]


def test_french_text_is_not_taken_for_arabic_and_a_named_encoding_is_not_doubted(tmp_path: Path) -> None:
    text = "N° de série;user;Clé secrète\n1;anna;modèle programmable\n"
    (tmp_path / "a.csv").write_text(text, encoding="cp1252")
    for encoding, doubts in (("", 1), ("cp1252", 0)):
        with SourceFile(tmp_path / "a.csv", encoding) as file:
            table = read_table(file, Headings({"user": ()}, ("user",)))
            assert len([doubt for doubt in table.notes() if "Windows-1252" in doubt]) == doubts


def test_letters_of_other_countries_are_not_taken_for_western_ones() -> None:
    def encoding(text: str, page: str) -> str | None:
        return encoding_of(text.encode(page), [text.encode(page)])

    assert encoding("user;phone\nayşe.doğan;+491712492949\n", "cp1254") is None
    assert encoding("user;phone\njiří.dvořák;+491712492949\n", "cp1250") is None
    assert encoding("user;phone\ngergő.szűcs;+491712492949\n", "cp1250") is None
    assert encoding("user;Móvil\n#¡REF!;+34612899692\n", "cp1252") == "cp1252"
    assert encoding("user;mail\nsøren;s@x.com\nanna;a@x.com\nnovak;n@x.cz\n", "cp1252") != "cp1250"
    assert encoding("Kullanıcı Adı;Cep\ntom;+905322396424\n", "cp1254") == "cp1254"
    assert encoding("user;phone\nþórður;+3546111234\n", "cp1252") == "cp1252"


@pytest.mark.parametrize("end", [b"", b"\r\n"])
def test_a_file_whose_end_was_never_copied(tmp_path: Path, end: bytes) -> None:
    (tmp_path / "list").write_bytes(b"user,phone\r\nanna,+48601066140\r\nben,+4860" + bytes(400) + end)
    with SourceFile(tmp_path / "list") as file:
        _, last = read_table(file, Headings({"user": (), "phone": ()})).rows()
    assert "NUL bytes" in last.what


def test_a_spool_file_with_spaces_loses_only_its_last_lines(tmp_path: Path) -> None:
    data = b"user phone\n---- -----\nanna +4930901820\nSQL> ben +4930901821\n\n2 rows selected.\n\nSQL> spool off\n"
    anna, ben = read(tmp_path / "people.lst", data, Layout("space"))
    assert (anna, "3 cells" in ben) == (("anna", "+4930901820"), True)


def test_a_file_that_ends_within_a_letter_is_utf8() -> None:
    data = "user\nanna\njö".encode()[:-1]
    assert encoding_of(data, [data], "DE") == "utf-8"


@pytest.mark.parametrize(
    ("heading", "usual", "last"),
    [("mail", "{}@acme.com", "carl@acme.co"), ("enabled", "yes", ""), ("phone", "+49305550102{1}", "+4930555010")],
)
def test_a_truncated_last_cell_is_refused(tmp_path: Path, heading: str, usual: str, last: str) -> None:
    rows = "".join(f"{name},{usual.format(name, len(name))}\n" for name in ("anna", "ben"))
    text = f"user,{heading}\n{rows}carl,{last}"
    assert "may be truncated" in read(tmp_path / "list", text.encode())[-1]
    assert read(tmp_path / "list", f"{text}\n".encode())[-1] == ("carl", last)
