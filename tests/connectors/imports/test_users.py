"""People in CSV: valid and invalid rows, and export."""

import csv
import io
import re
from pathlib import Path
from unicodedata import normalize

import pytest
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st

from cluster.services.core.fields import user_id
from cluster.services.users.user_details import detail_values
from cluster.state.users.fields import FIELDS
from connectors.imports.errors import FileRefused, Problem, Skipped
from connectors.imports.tables.source import LINE_CHARACTERS_MAX, SourceFile
from connectors.imports.users.export import header, lines_of
from connectors.imports.users.fields import FIELDS as COLUMNS
from connectors.imports.users.fields import is_username
from connectors.imports.users.mapping import UserMapping
from connectors.imports.users.rows import UserRow
from tests.support.imports.reading_files import PLAIN, only, read
from watchword.names import is_visible
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people

GIVEN = ("phone", "mail", "group", "method", "pin_mode")


@pytest.mark.parametrize(
    ("headings", "cells", "name"),
    [
        ("Name [displayName] Required,First name [givenName],Last name [surname]", "Dr. Berg,Anna,Berg", "Dr. Berg"),
        ("Last Name [Required],First Name [Required]", "van  Berg, Anna ", "Anna van Berg"),
        ("givenName,sn", "-,Berg", "Berg"),
        ("Vorname,Nachname", "#NV,", None),
        ("First name,Name", "Anna,Berg", None),
        ("Manager [displayName],First name (manager),Last name (manager)", "Otto Tal,Otto,Tal", None),
        ("First name,Last name,Surname", "Anna,Berg,Tal", None),
    ],
)
def test_full_names_as_entra_id_and_google_write_them(headings: str, cells: str, name: str | None) -> None:
    text = f"user,{headings}\nanna,{cells}\n"
    assert only(text).person == people.Person(display_name=name)
    assert only(text, UserMapping(ignore_columns=True)).person == people.Person()


def test_headings_in_other_languages_and_of_other_things() -> None:
    change = only(
        "Nom d'utilisateur;Téléphone (fax);Cellulare;Mail (manager);Activé\nanna;1;+393381234567;b@x.test;FAUX\n"
    )
    assert change.person == people.Person(phone="+393381234567", enabled=False)


@pytest.mark.parametrize(
    ("heading", "cell", "enabled"),
    [
        *(("Account disabled", "TRUE", False), ("Inaktiv", "nein", True), ("active", "Inactive", False)),
        *(("is_active", "1", True), ("is_active", "0", False)),
        *(("userAccountControl", "66048", True), ("userAccountControl", "514", False)),
        *(("userAccountControl", "514.0", False), ("Gesperrt", "x", False)),  # Active Directory, by csvde
    ],
)
def test_who_may_sign_in(heading: str, cell: str, enabled: bool) -> None:
    assert only(f"user,{heading}\nanna,{cell}\n").person == people.Person(enabled=enabled)


def test_a_column_that_is_needed_is_not_left_out() -> None:
    """Whatever its heading is. Managers' numbers, and people's other names, are not needed."""
    text = "login,Rufnr. Diensthandy,Kontakt,Employment status\nanna,030 23125012,a@x.test,Active\n"
    person = people.Person(phone="+493023125012", mail="a@x.test", enabled=True)
    assert only(text, UserMapping(country="DE")).person == person
    assert only(text, UserMapping(ignore_columns=True)).person == people.Person()
    assert only(
        "samaccountname,upn,Manager phone\nanna,a@x.test,+493023125012\n", UserMapping({"user": "samaccountname"})
    )


def test_of_several_numbers_the_mobile_one_is_used() -> None:
    """That of the firm, if there is a private one, too. What isn't clear is asked."""
    text = "login,telephoneNumber,mobilePhone,Handy privat\nanna,+493023125012,+491712233441,+491712233449\n"
    assert only(text).person.phone == "+491712233441"
    with pytest.raises(FileRefused, match="2 columns for phone"):
        read("login,Phone,Telephone\nanna,+493023125012,+493023125013\n")
    with pytest.raises(FileRefused, match='--column phone="Home line"'):
        read("login,Home line\nanna,+493023125012\n")


def test_what_the_firm_gives_is_used_if_there_is_nothing_else() -> None:
    """A mobile number rather than another one."""
    text = "login,Telefon dienstlich,Diensthandy,Work Email\nanna,+493023125012,+491712233441,a@x.test\n"
    assert only(text).person == people.Person(phone="+491712233441", mail="a@x.test")
    assert (
        only(text.replace("login", "login,phone").replace("anna", "anna,+493023125013")).person.phone == "+493023125013"
    )


def test_of_two_columns_the_one_that_is_empty_is_left_out() -> None:
    assert only("user,Mobile,Phone\nanna,+491712233441,\n").person.phone == "+491712233441"


def test_names_that_are_mail_addresses() -> None:
    assert only("Official address,group\nanna@x.test,a\n", UserMapping({"user": "Official address"})).person.mail
    named = UserMapping({"user": "upn", "mail": "upn"})
    assert only("upn,group\nanna@x.test,a\n", named).person.mail, "as the person says"
    for heading in ("user", "Email Address [Required]"):
        change = only(f"{heading},group\nanna@x.test,staff\n", UserMapping({"user": heading}))
        assert (change.user_id, change.person.mail) == ("anna@x.test", "" if heading == "user" else "anna@x.test")


@pytest.mark.parametrize(
    "name",
    [
        *("anna*", "anna 1)", "• anna", "1. anna", "- anna", "@anna", "#anna", "N.N.", "anna / ben", "anna & ben"),
        *("anna?", "CN=Anna Berg,DC=x", "anna@x.test b@x.test", "anna;ben"),
    ],
)
def test_a_cell_with_more_than_a_name_is_refused(name: str) -> None:
    wrong, right = read(f'user,group\n"{name}",staff\n"\'{name}",staff\n')
    assert isinstance(wrong, Problem)
    assert isinstance(right, UserRow)
    assert right.change.user_id == name


def test_an_initial_at_the_end_of_a_name() -> None:
    assert only('user,group\n"Berg, Anna M.",staff\n').user_id == "Berg, Anna M."


def test_a_full_name_among_short_ones_is_refused() -> None:
    rows = "".join(f"user{number},staff\n" for number in range(11))
    assert isinstance(read(f"user,group\n{rows}Anna Berg,staff\n")[-1], Problem)
    assert isinstance(read(f"user,group\n{rows}Anna Berg,staff\nBen Tal,staff\n")[-1], UserRow)


def test_the_number_of_users_in_a_group_is_no_user() -> None:
    found = read("team,user,phone\nSales,1001,+493023125012\nSales total,1,\nIT,1002,\n")
    assert [isinstance(each, UserRow) for each in found] == [True, False, True]


def test_turkish_headings_in_capitals() -> None:
    assert only("KULLANICI ADI;E-POSTA\nanna;a@x.test\n").person.mail == "a@x.test"


def test_columns_that_contradict_each_other() -> None:
    (found,) = read("user,enabled,disabled\nanna,yes,yes\n")
    assert isinstance(found, Problem)


@pytest.mark.parametrize("section", ["Sales", "The sales team", "IT (Berlin)"])
def test_the_title_of_a_section_is_no_user(section: str) -> None:
    """People have a last name here, which isn't used."""
    found = read(f"user,name,phone\nanna,Berg,+493023125012\nberta,Tal,\n{section},,\ncarl,See,\n")
    assert [isinstance(each, UserRow) for each in found] == [True, True, False, True]


def test_a_turned_table_is_refused() -> None:
    with pytest.raises(FileRefused, match="transpose the table"):
        read("user,anna,berta\nphone,+493023125012,\nmail,a@x.test,b@x.test\n")


def test_a_name_that_lost_its_zeros_is_refused() -> None:
    found = read("user,group\n00042,a\n43,b\nanna,c\n'44,d\n123456,e\n")
    assert [isinstance(each, UserRow) for each in found] == [True, False, True, True, True]


def test_two_tables_in_one_file() -> None:
    text = "user,phone,backup phone\nanna,+493023125012,\n"
    assert len(read(f"{text}{text}")) == 2, "the same person again"
    with pytest.raises(FileRefused, match="line 3 is a header with another order"):
        read(f"{text}user,backup phone,phone\nberta,+493023125012,\n")
    with pytest.raises(FileRefused, match="line 3 is a second header"):
        read("user,group\nanna,staff\nLogin,Gruppe\nberta,staff\n")


def test_columns_become_fields_and_empty_cells_are_left_out() -> None:
    change = only(
        "user,phone,backup_phone,mail,language,method,pin_mode,group,notify,enabled,display_name\r\n"
        "anna,+49 30 12345678 ext. 12,-,anna@example.org,de-AT,Phone call,yes,,no,TRUE\r\n"
    )
    assert change.person == people.Person(
        phone="+493012345678x12",
        backup_phone="",
        mail="anna@example.org",
        language="de-AT",
        method=people.METHOD_PHONE_CALL,
        pin_mode=True,
        notify=False,
        enabled=True,
    )
    assert not change.person.HasField("group")
    assert not change.welcome


@pytest.mark.parametrize("delimiter", [",", ";", "\t"])
def test_other_programs_headers_are_recognised(delimiter: str) -> None:
    text = delimiter.join(("UserPrincipalName", "Phone Number", "Login shell")) + "\n"
    text += delimiter.join(('"anna"', "030 12345678", "/bin/sh"))
    reading = UserMapping({"group": "login SHELL"}, country="DE", welcome=True)
    assert only(text, reading) == people.PersonChange(
        user_id="anna", person=people.Person(phone="+493012345678", group="/bin/sh"), welcome=True
    )


def test_problems_name_every_error_and_quote_no_value() -> None:
    found = read(
        "user,phone,mail,pin_mode\n"
        "anna,99,anna,maybe\n"
        '\n"berta",,,\n'
        ",,,\n"
        '"ca\nrl",,,\n'
        "dora,,\n"
        "e\u200bve,,,\n"
        "f\ufffd,,,\n"
    )
    assert [(each.line, isinstance(each, UserRow)) for each in found] == [
        (2, False),
        (4, True),
        (6, False),
        (8, True),
        (9, False),
        (10, False),
    ]
    first = found[0]
    assert isinstance(first, Problem)
    assert all(name in first.what for name in ("phone: ", "mail: ", "pin_mode: "))
    assert not any(value in first.what for value in ("anna", "99", "maybe"))


@pytest.mark.parametrize(
    ("text", "reading", "complaint"),
    [
        ("", PLAIN, "the file is empty"),
        ("phone\n1\n", PLAIN, "no column for user"),
        ("anna,+493012345678\n", PLAIN, "the file has no header"),
        ("user,upn\n", PLAIN, "2 columns for user"),
        ("user,phone,,user,phone\n", PLAIN, "two tables side by side"),
        ("user\n", UserMapping({"phone": "Telefon"}), 'has no column "Telefon"'),
    ],
)
def test_a_file_without_users_is_refused(text: str, reading: UserMapping, complaint: str) -> None:
    with pytest.raises(FileRefused, match=complaint):
        read(text, reading)


CELLS = st.text(max_size=40) | st.sampled_from(["-", "=1+1", "+493012345678", "a@b", "de", "yes", "\u200d", "ß" * 200])


@settings(max_examples=150, deadline=None)
@given(st.lists(CELLS, min_size=len(COLUMNS), max_size=len(COLUMNS)))
def test_the_cluster_accepts_every_valid_row(cells: list[str]) -> None:
    """Otherwise an import could stop in the middle: invalid rows must be found before anything is changed."""
    text = io.StringIO(newline="")
    csv.writer(text).writerows([list(COLUMNS), cells])
    for found in read(text.getvalue()):
        if isinstance(found, UserRow):
            user_id(found.change.user_id)
            for name, value in detail_values(found.change.person):
                assert FIELDS[name].parse(value) is not None


@pytest.mark.parametrize(
    ("cell", "name"),
    [
        ("anna\u00a0 berg", "anna berg"),
        ("anna\u2013lena", "anna-lena"),
        ("anna\u2011lena", "anna-lena"),
        ("\ufeffanna\u200b", "anna"),
        ("ju\u0308rgen", "jürgen"),
        ("ａｎｎａ", "anna"),
        ("“anna”", "anna"),
        ("'anna'", "anna"),
        ("100045.0", "100045"),
        ("'100045.0", "100045.0"),  # marked as text
        ("'total", "total"),
        ("o'brien", "o'brien"),
        ("1e3", "1e3"),
        ("1,0E+05", None),
        ("1,00045E+11", None),
        ("100.045", None),
        ("01. Mrz", None),
        ("Mar-01", None),
        ("3.Jan", None),
        ("maj-05", None),
        ("12:30:00", None),
        ("01.03.2026 12:30", None),
        ("1.5", None),
        ("WAHR", None),
        ("m?ller", None),
        ("m&uuml;ller", None),
        ("m=C3=BCller", None),
        (r"m\u00fcller", None),
        ("\u0430nna", None),  # the first letter is Cyrillic
        ("#anna", None),
        ("'#anna", "#anna"),
        ("'anna", None),
        ("X'6ac3b67267'", "jörg"),  # as csvde exports it
        ("System.Object[]", None),
        ("Ergebnis", None),
        ("01.03.2026", None),
        ("anna @example.org", None),
        ("SMTP:anna@example.org", None),
        ("anna@example.org;", None),
        ("Summe", None),
        ("Total: 12", None),
        (r"corp\\anna", None),  # MySQL doubles backslashes
        ("?!?", None),
        ("NULL", None),
        ("Page 1 of 2", None),
        ("Only for use within the company", None),
        ("0", None),  # as many as there are rows above it, or a formula's
        ("d’arcy", "d'arcy"),
    ],
)
def test_one_user_has_one_name(cell: str, name: str | None) -> None:
    """However a spreadsheet or a word processor has written it. What could be another person is a problem."""
    (found,) = read(f'user,group\n"{cell}",\n')
    assert (found.change.user_id if isinstance(found, UserRow) else None) == name


def test_staff_numbers_whose_digits_are_grouped() -> None:
    """If there are short ones, too: others may have their points anyway."""
    names = [each.change.user_id for each in read("user\n983\n1.056\n2.001\n") if isinstance(each, UserRow)]
    assert names == ["983", "1056", "2001"]
    assert not [each for each in read("user\n10.056\n12.001\n") if isinstance(each, UserRow)]


@pytest.mark.parametrize(
    ("heading", "cell", "enabled"),
    [
        *(
            ("enabled", "PRAVDA", True),
            ("enabled", "EPÄTOSI", False),
            ("enabled", "T", True),
            ("enabled", "DOĞRU", True),
        ),
        *(("enabled", "im Ruhestand", False), ("enabled", "LOCKED_OUT", True), ("Gesperrt", "30.6.2026", None)),
        *(("enabled", "Notice Period", True), ("enabled", "Primary Owner", True), ("enabled", "Cessato", False)),
        *(("enabled", "Bypass", None), ("enabled", "Active until 2031", None)),
    ],
)
def test_yes_and_no_of_other_programs(heading: str, cell: str, enabled: bool | None) -> None:
    (found,) = read(f"user,{heading}\nanna,{cell}\n")
    assert (found.change.person.enabled if isinstance(found, UserRow) else None) == enabled


def test_addresses_as_exchange_and_google_list_them() -> None:
    cell = "smtp:a@y.test+SMTP:anna@x.test+smtp:b@y.test"
    assert only(f"user,mail\nanna,{cell}\n").person.mail == "anna@x.test"
    heading = "Email Address [Required]"
    assert only(f"{heading},group\nanna@x.test,a\n", UserMapping({"user": heading, "mail": heading})).person.mail


def test_an_error_names_the_heading_of_the_file() -> None:
    (found,) = read("Login,Diensthandy\nanna,x\n", UserMapping({"phone": "Diensthandy"}))
    assert isinstance(found, Problem)
    assert found.what.startswith('phone ("Diensthandy"): ')


@pytest.mark.parametrize(
    ("cell", "mail"),
    [
        *((cell, "anna@example.org") for cell in ("SMTP:anna@example.org", "mailto:anna@example.org")),
        *((cell, "anna@example.org") for cell in ("'anna@example.org'", "anna@example.org;", "<anna@example.org>")),
        ("Anna <anna@example.org>", "anna@example.org"),
        ("o'brien@example.org", "o'brien@example.org"),
        ("anna@example.org; berta@example.org", None),
        ("anna@example.org (old)", None),
        ("anna @example.org", None),
        ("anna@example..org", None),
        ("anna(at)example.org", None),
        ("j?rg@example.org", None),
    ],
)
def test_an_address_has_nothing_around_it(cell: str, mail: str | None) -> None:
    (found,) = read(f'user,mail\nanna,"{cell}"\n')
    assert (found.change.person.mail if isinstance(found, UserRow) else None) == mail


NAMES = st.text(max_size=8) | st.from_regex(r"'*[-=+@0-9.,/ eE\u2013\u00a0\u201ca]{1,8}", fullmatch=True)


@pytest.mark.long
@settings(max_examples=100, deadline=None)
@given(NAMES.map(str.strip).filter(is_username), NAMES.map(str.strip))
@example("mar1", "'0123")
@example("100045.0", "1,5E+11")
@example("j\u00c3\u00bcrgen", "#N/A")
@example("anna\u2013lena", "\u201ca\u201d")
@example("dito", "dito")
@example("0 0", "")
def test_exported_users_are_read_back_unchanged(name: str, group: str) -> None:
    """Also the names that an import would correct, since earlier releases have imported them as they were."""
    name, group = normalize("NFC", name), normalize("NFC", group)
    assume(any(map(str.isalnum, name)) and is_visible(group) and group != "-")
    user = administration.User(user_id=name, person=people.Person(group=group), state=administration.USER_STATE_ENABLED)
    text = header() + lines_of([user])
    assert text.startswith("\ufeff"), "or Excel garbles umlauts"
    assert not any(cell.startswith(("=", "+", "-", "@", "\t", "\r")) for cell in [*csv.reader(io.StringIO(text))][-1])
    change = only(text)
    assert (change.user_id, change.person.group) == (name, group)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_encodings_of_spreadsheets(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "people.csv"
    path.write_text("user\nänna 😀\n", encoding=encoding)
    with SourceFile(path) as source:
        assert list(source.lines()) == list(source.lines()) == ["user\n", "änna 😀\n"]


def test_only_regular_text_files_are_read(tmp_path: Path) -> None:
    def refused(name: str, data: bytes, complaint: str) -> None:
        (tmp_path / name).write_bytes(data)
        with SourceFile(tmp_path / name) as source, pytest.raises(FileRefused, match=complaint):
            list(source.lines())

    refused("people.xlsx", b"PK\x03\x04rest", "a ZIP archive")
    refused("people.csv.gz", b"\x1f\x8brest", "an archive")
    refused("long.csv", b"x" * (LINE_CHARACTERS_MAX + 1), "a line of more than")
    (tmp_path / "link.csv").symlink_to(tmp_path / "long.csv")
    for name in ("link.csv", "none.csv", "."):
        with pytest.raises(FileRefused):
            SourceFile(tmp_path / name)


def test_a_file_that_changes_during_reading_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "people.csv"
    path.write_text("user\nanna\n")
    with SourceFile(path) as source:
        lines = source.lines()
        next(lines)
        with path.open("a") as more:
            more.write("berta\n")
        with pytest.raises(FileRefused, match="changed while it was read"):
            list(lines)


def test_an_exported_user_is_read_back_unchanged() -> None:
    person = people.Person(
        phone="+493012345678x12",
        mail="=anna@example.org",
        group='"staff", -x',
        method=people.METHOD_APP,
        pin_mode=True,
    )
    user = administration.User(user_id="@anna", person=person, state=administration.USER_STATE_DISABLED)
    text = header() + lines_of([user])
    assert not re.search(r"(?:^|,)\"?[=+@-]", text, re.MULTILINE)
    change = only(text)
    assert change.user_id == "@anna"
    assert change.person == people.Person(
        **{name: getattr(person, name) for name in GIVEN}, notify=False, enabled=False
    )


@pytest.mark.parametrize(
    ("cell", "name"),
    [
        ("le\u00adgrand", "legrand"),
        ("satoーk", "sato-k"),
        ("o′brien", "o'brien"),
        ("d´arc", "d'arc"),
        ('"1,00,045"', ""),
        ('"12,34,567.00"', ""),
    ],
)
def test_a_name_is_the_one_that_is_meant_or_refused(cell: str, name: str) -> None:
    _, _, row = read(f"user,group\nanna,a\nberta,a\n{cell},a\n")
    assert (row.change.user_id if isinstance(row, UserRow) else "") == name


def test_a_name_with_a_fraction_has_lost_its_zeros_too() -> None:
    assert [isinstance(row, UserRow) for row in read("user\n00123\n00124\n125.0\n")] == [True, True, False]


@pytest.mark.parametrize(
    ("name", "is_refused"),
    [("\u0430.sokolov", True), ("orlov_\u0441", True), ("\u0430.соколов", False), ("иванова.it", False)],
)
def test_an_initial_that_only_looks_latin(name: str, is_refused: bool) -> None:
    assert isinstance(read(f"user,group\n{name},a\n")[0], UserRow) is not is_refused


def test_a_second_line_of_headings_is_left_out() -> None:
    """SuccessFactors writes one for programs, and one for people."""
    found = read(
        "LASTNAME,USERNAME,EMAIL,CELL_PHONE\nLast Name,Username,Email,Cell Phone\nBerg,anna,a@x.test,+493012345678\n"
    )
    assert [type(each) for each in found] == [Skipped, UserRow]


def test_a_total_of_members_is_left_out() -> None:
    found = read(
        "Name,First name,email\nBerg,Anna,a@x.test\nTal,Otto,o@x.test\nTotal,2 members,\n",
        UserMapping({"user": "email"}),
    )
    assert [type(each) for each in found] == [UserRow, UserRow, Skipped]


def test_a_shifted_row_is_called_so() -> None:
    (row,) = read("user,name,mail,phone,room\nanna,Berg, Anna,anna@x.test,+447400121274\n")
    assert "shifted" in str(row)


@pytest.mark.parametrize(
    ("cell", "mail"),
    [("'anna@x.test", "anna@x.test"), *((f"{sign}nna@x.test", None) for sign in ("•a", "%20a", "\u0430"))],
)
def test_signs_before_an_address(cell: str, mail: str | None) -> None:
    (row,) = read(f"user,mail\nanna,{cell}\n")
    assert (row.change.person.mail if isinstance(row, UserRow) else None) == mail


@pytest.mark.parametrize("mark", ['""""', "dito", "Wie oben"])
def test_a_ditto_mark_is_refused(mark: str) -> None:
    _, ditto = read(f"user,phone\nanna,+493023125012\nberta,{mark}\n")
    assert "ditto mark" in ditto.what


def test_an_export_has_all_local_groups_in_a_column_of_their_own() -> None:
    user = administration.User(user_id="anna", person=people.Person(group="Sales"), local_groups=["Sales", "VPN"])
    text = header() + lines_of([user])
    (row,) = csv.DictReader(io.StringIO(text))
    assert (row["group"], row["local_groups"], only(text).person.group) == ("Sales", "'Sales; VPN", "Sales")
