"""Numbers that may be another person's: those of relatives and managers, and those of another country."""

from pathlib import Path

import pytest

from connectors.imports.errors import ColumnsNeeded, FileRefused, LeftOut, Problem
from connectors.imports.people.column_choice import doubts_about_columns
from connectors.imports.people.reading import PersonRow, Reading, headings_of
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import table_in_lines
from connectors.phones import NoPhoneNumber, phone_number
from tests.connectors.imports.test_people import only, read
from tests.connectors.imports.test_people_surroundings import checked

OWN, OTHER = "+447400121274", "+447400120448"


def questions(text: str) -> list[str]:
    return doubts_about_columns(table_in_lines(text.splitlines, headings_of(Reading())), (), "")


def doubted(text: str, country: str) -> dict[int, str]:
    rows = (row for row in read(text, Reading(country=country)) if isinstance(row, PersonRow))
    return {row.line: doubt for row in rows for doubt in row.doubts if doubt.startswith("phone")}


@pytest.mark.parametrize("group", ["Next of kin", "Line manager", "Notfallkontakt", "Previous"])
@pytest.mark.parametrize("own", ["Phone", "Mobile"])
def test_columns_below_another_person_are_not_used(group: str, own: str) -> None:
    person = only(f"Employee,,{group},,\nUsername,{own},Name,Mobile,Email\nanna,{OWN},Pat,{OTHER},pat@x.test\n").person
    assert (person.phone, person.mail) == (OWN, "")


@pytest.mark.parametrize("title", ["Former staff,", "Manager:,Pat Chef", "List,Acme Holding"])
def test_a_title_is_no_group_of_columns(title: str) -> None:
    assert only(f"{title}\nUsername,Mobile\nanna,{OWN}\n").person.phone == OWN


@pytest.mark.parametrize(
    ("header", "where"),
    [
        ("Karyawan,,Kerabat,\nuser,Phone,Name,Mobile", 'below "Kerabat"'),
        ("user,Phone,Manager,Mobile", 'behind "Manager"'),
        ("user,Desk,Emergency contact,Mobile", 'behind "Emergency contact"'),
        ("user,Phone,Kerabat,Mobile", 'behind "Kerabat"'),
        ("user,Desk,Manager,Mobile", ""),
        ("user,Phone,Fax,Mobile", ""),
        ("Staff,,,\nuser,Phone,Name,Mobile", ""),
    ],
)
def test_a_number_beside_another_person_is_asked_about(header: str, where: str) -> None:
    found = questions(f"{header}\nanna,{OWN},Pat,{OTHER}\n")
    assert [question.partition(";")[0] for question in found] == [f'phone: "Mobile" is {where}'] * bool(where)


@pytest.mark.parametrize(
    ("heading", "home", "abroad", "says"),
    [
        ("Kontor", "Danmark", "Norge", '"Kontor"'),
        ("Afd.", "Aarhus", "Oslo office", '"Afd."'),
        ("Company", "Acme A/S", "Acme Norge AS", '"Company"'),
        ("Site", "DK", "NO", '"Site"'),
        ("Path", "OU=Odense", "OU=Bergen", '"Path"'),
        ("mail", "anna@x.dk", "ben@x.no", "the address"),
        ("Nationality", "Denmark", "Norway", ""),
        ("Last name", "Berg", "Bergen", ""),
        ("Paid", "YES", "NO", ""),
        ("Office", "Aarhus", "Berlin", ""),  # where there is no such number
    ],
)
def test_a_number_that_the_persons_country_has_too(heading: str, home: str, abroad: str, says: str) -> None:
    text = f"user,mobile,{heading}\nanna,34 41 73 05,{home}\nben,20 61 97 69,{abroad}\ncarl,+45 20619768,{abroad}\n"
    found = doubted(text.replace("20 61", "40 61") if abroad != "Berlin" else text, "DK")
    assert [*found] == [3] * bool(says)
    assert all(f"numbers of NO, as {says} says" in doubt for doubt in found.values())


def test_countries_as_titles_of_sections() -> None:
    text = "user,mobile\nFrance,\nanna,06 12 34 72 33\nNetherlands,\nben,06 12348727\nadmin,\n"
    assert [row.line for row in read(text, Reading(country="FR")) if isinstance(row, LeftOut)] == [2, 4]
    assert [*doubted(text, "FR")] == [5]


@pytest.mark.parametrize("cells", ["0664/0000000,", "0664 9999999,", ",keine@keine.at", ",no-email@x.test"])
def test_what_stands_for_no_number_or_address(cells: str) -> None:
    (row,) = read(f"user,phone,mail\nanna,{cells}\n", Reading(country="AT"))
    assert isinstance(row, PersonRow)
    assert any("stand for none" in doubt for doubt in row.doubts)


def test_a_japanese_list_with_wide_digits(tmp_path: Path) -> None:
    wide = "090-1234-0998".translate({code: code + 0xFEE0 for code in b"-0123456789"})
    (tmp_path / "list").write_bytes(f"氏名,ユーザーID,携帯電話\n山田 太郎,taro,{wide}\n".encode("cp932"))
    with SourceFile(tmp_path / "list", "", "JP") as file:
        assert only("".join(file.lines()), Reading(country="JP")).person.phone == "+819012340998"


def test_argentine_mobile_numbers_need_their_9() -> None:
    with pytest.raises(NoPhoneNumber, match=r"\+54 9"):
        phone_number("11 23457311", "AR")


def test_first_names_are_not_proposed_for_signing_in() -> None:
    with pytest.raises(ColumnsNeeded) as raised:
        read("First Name,Work Email,Recovery Email\nLars,l.novak@x.test,lars@y.test\nTina,t.berg@x.test,tina@y.test\n")
    assert raised.value.columns == {"user": "Work Email"}


def test_an_empty_cell_among_those_that_say_yes() -> None:
    rows = read("user,group,On board\nanna,a,Yes\nben,a,\ncarl,a,Yes\n")
    assert [row.line for row in rows if isinstance(row, PersonRow) and "nothing here" in "".join(row.doubts)] == [3]


@pytest.mark.parametrize(
    ("country", "cell", "number"),
    [
        *(("MX", "+52 1 55 1234 5463", "+525512345463"), ("MX", "044 55 1234 5463", "+525512345463")),
        ("FR", "06 92 12 34 56", "+262692123456"),
        ("IN", "98765 43212", "+919876543212"),
        ("HU", "6301234451", "+36301234451"),
        ("TR", "5321234339", "+905321234339"),  # or a landline in Cuba
    ],
)
def test_mobile_numbers_as_people_of_that_country_have_them(country: str, cell: str, number: str) -> None:
    assert only(f"user,mobile\nanna,{cell}\n", Reading(country=country)).person.phone == number


def test_parents_numbers_are_not_the_pupils() -> None:
    assert only(f"Login,Handy Mutter\nanna,{OTHER}\n").person.phone == ""


def test_a_shifted_row_is_called_so() -> None:
    (row,) = read(f"user,name,mail,phone,room\nanna,Berg, Anna,anna@x.test,{OWN}\n")
    assert "shifted" in str(row)


def test_a_number_that_is_written_as_in_another_country() -> None:
    rows = "".join(f"user{number},078 123 75 5{number}\n" for number in range(6))
    found = doubted(f"user,mobile\n{rows}vera,07 81 23 45 67\nerik,0781239797\n", "CH")
    assert [*found] == [8]
    assert "numbers of FR, as the way they are written says" in found[8]


def test_numbers_below_an_unknown_heading_are_named(tmp_path: Path) -> None:
    work = checked(tmp_path, ["login;SĐT;Badge", "anna;912310255;100200301", "ben;912336674;100200302"])
    assert [note for note in work.notes if note.startswith("lines 2, 3: no number")] == [
        'lines 2, 3: no number is taken, although "SĐT" may have one; if so, say --column phone=HEADING'
    ]


@pytest.mark.parametrize("mail", ["anna@x.test#mailto:anna@x.test#", "anna@x.test (work)"])
def test_what_programs_and_people_leave_in_cells(mail: str) -> None:
    change = only(f"user,phone,mail\nanna\u00ad,TBD,{mail}\n")
    assert (change.user_id, change.person.HasField("phone"), change.person.mail) == ("anna", False, "anna@x.test")


@pytest.mark.parametrize(
    ("cell", "has_left"), [("Dec 31, 2049 12:00:00 AM EST", False), ("Q3/2049", False), ("Mar 3, 2025", True)]
)
def test_a_later_end_makes_no_leaver(cell: str, has_left: bool) -> None:
    first, *_ = read(f"user;Expires\nanna;{cell}\nben;\ncarl;\n", Reading(disable_leavers=True))
    assert isinstance(first, PersonRow)
    assert first.change.person.HasField("enabled") == has_left


@pytest.mark.parametrize(
    ("cell", "mail"),
    [("'anna@x.test", "anna@x.test"), *((f"{sign}nna@x.test", None) for sign in ("•a", "%20a", "\u0430"))],
)
def test_signs_before_an_address(cell: str, mail: str | None) -> None:
    (row,) = read(f"user,mail\nanna,{cell}\n")
    assert (row.change.person.mail if isinstance(row, PersonRow) else None) == mail


def test_periods_that_have_ended(tmp_path: Path) -> None:
    rows = [f"user{year};x;02.01.2020 - 30.06.{year}" for year in (2048, 2025, 2049)]
    (doubt,) = checked(tmp_path, ["login;group;Einsatz", *rows]).doubts
    assert doubt.startswith('line 3: "Einsatz" is not used, and has a past date')


def test_a_file_that_a_spreadsheet_has_opened_in_another_encoding() -> None:
    assert only("ï»¿user,mail\nanna,a@x.test\n").user_id == "anna"


def test_a_second_table_with_another_heading_for_users() -> None:
    with pytest.raises(FileRefused, match="line 3 is another header"):
        read(f"user,mobile,mail\nanna,{OWN},a@x.test\nResponsable,Courriel,Portable\n")


@pytest.mark.parametrize("heading", ["Emergency contact", "Personne à prévenir"])
def test_a_persons_own_number_goes_before_that_behind_a_relative(heading: str) -> None:
    assert only(f"user,Phone,{heading},Mobile\nanna,{OWN},Pat,{OTHER}\n").person.phone == OWN


@pytest.mark.parametrize(
    ("heading", "usual", "other"),
    [("deleted_at", "\\N", "2025-03-01 10:00:00"), ("pwdAccountLockedTime", "", "000001010000Z")],
)
def test_marks_of_databases_and_directories(tmp_path: Path, heading: str, usual: str, other: str) -> None:
    rows = [f"user{number};x;{cell}" for number, cell in enumerate((usual, other, usual, usual))]
    assert checked(tmp_path, [f"login;group;{heading}", *rows]).doubts[0].startswith(f'line 3: "{heading}"')


def test_a_name_that_programs_write_for_nothing() -> None:
    assert "write an apostrophe" in str(read("user,group\nnan,x\n"))


@pytest.mark.parametrize("title", ["Staff list, exported by Account Manager", "Liste,Werk Sachsen-Anhalt,,"])
def test_a_title_with_a_comma_takes_no_column_away(title: str) -> None:
    person = only(f"{title}\nuser,phone,enabled\nanna,{OWN},no\n").person
    assert (person.phone, person.HasField("enabled")) == (OWN, True)


def test_a_state_counts_also_to_the_right_of_another_persons_columns() -> None:
    assert only("Employee,Manager,\nuser,Name,enabled\nanna,Pat,no\n").person.HasField("enabled")


def test_ordinary_rows_that_have_something_of_a_header_or_a_title() -> None:
    text = f"user,phone,Role,Type,Office\nanna,{OWN},x,y,\nben,12,User,Mobile,\nJSmith,,,,\n"
    text += "carl,07400 120448,x,y,Bern ()\ndora,,,,\nemil,+447400120449,,,\n"
    assert [type(row) for row in read(text, Reading(country="GB"))] == [PersonRow, Problem, *[PersonRow] * 4]


def test_addresses_that_several_people_have_below_an_unknown_heading() -> None:
    (question,) = questions("user,Atasan\nanna,pat@x.test\nben,pat@x.test\ncarl,kim@x.test\n")
    assert question.startswith('mail: the addresses below "Atasan" are shared')


@pytest.mark.parametrize(
    ("heading", "usual", "other"), [("Is Frozen", "0", "1"), ("Soft deletion time stamp", "", "2025-03-01")]
)
def test_marks_beside_a_state_that_says_yes(tmp_path: Path, heading: str, usual: str, other: str) -> None:
    rows = [f"user{number};yes;{cell}" for number, cell in enumerate((usual, other, usual, usual))]
    assert checked(tmp_path, [f"login;enabled;{heading}", *rows]).doubts[0].startswith(f'line 3: "{heading}"')


def test_a_subtotal_and_a_name_that_is_still_to_come() -> None:
    subtotal, pending = read(f"user,phone\nSubtotal Madrid,2\npending,{OWN}\n")
    assert isinstance(subtotal, LeftOut)
    assert isinstance(pending, PersonRow)
    assert pending.doubts
