"""Lists of people as other programs export them."""

from pathlib import Path

import pytest

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.users import export
from connectors.imports.users.mapping import UserMapping, read_users
from connectors.imports.users.rows import UserRow
from tests.support.imports.reading_files import only, read
from watchword.v1 import people_pb2 as people


def test_exports_of_workday_and_microsoft_365() -> None:
    headings = "user,Phone - Primary Work,Proxy addresses,MFAStatus,SignInStatus"
    person = only(
        f"{headings}\nanna,+1 (312) 622-3740 (Mobile),smtp:a@b.example+SMTP:anna@example.org,Disabled,Allowed\n"
    ).person
    assert (person.phone, person.mail, person.enabled) == ("+13126223740", "anna@example.org", True)


def test_a_login_with_a_domain_is_not_the_address_if_there_is_one() -> None:
    text = "profile.login,profile.email\ndadams@corp.example.org,david.adams@example.org\n"
    assert only(text, UserMapping({"user": "profile.login"})).person.mail == "david.adams@example.org"


@pytest.mark.parametrize(
    ("heading", "other", "kind"),
    [("Status", "yes", Problem), ("Status", "F", UserRow), ("enabled", "yes", UserRow)],
)
def test_t_may_stand_for_terminated(heading: str, other: str, kind: type) -> None:
    assert type(read(f"user,{heading}\nanna,T\nben,{other}\n", UserMapping({"enabled": heading}))[0]) is kind


def test_recipients_of_a_mail_are_called_so() -> None:
    with pytest.raises(FileRefused, match="list of recipients"):
        read("Anna Berg <anna@example.org>; Ben Dahl <ben@example.org>; Ek, Carl <carl@example.org>\n")


def test_a_name_with_a_space_among_others_without() -> None:
    def last(header: str, name: str) -> object:
        rows = "".join(f"{each},,,a@example.org\n" for each in (*(f"user{number}" for number in range(20)), name))
        found = read(header + rows)[-1]
        return found.change.user_id if isinstance(found, UserRow) else None

    assert last("user,phone,backup_phone,mail\n", "mary smith") is None
    assert last("user,phone,backup_phone,mail\n", "'mary smith") == "mary smith", "as the refusal advises"
    assert last(export.header(), "mary smith") == "mary smith"


def test_a_plus_as_csvde_writes_it() -> None:
    assert only("user,mobile\nanna,\\+49 171 1234567\n").person.phone == "+491711234567"


@pytest.mark.parametrize("headings", ["user.primaryPhone,user.mobilePhone", "telephoneNumber,mobilePhone"])
def test_the_heading_tells_the_mobile_number_if_the_numbers_cannot(headings: str) -> None:
    assert only(f"user,{headings}\nanna,+13127449964,+16177264126\n").person.phone == "+16177264126"


def test_the_country_code_beside_a_number() -> None:
    text = "Username,{},Primary Phone\nanna,44,7728654415\n"
    assert only(text.format("Primary Country Code"), UserMapping(country="US")).person.phone == "+447728654415"
    assert type(read(text.format("Work dial code"), UserMapping(country="US"))[0]) is Problem


def test_methods_and_modes_in_the_words_of_azure_mfa_server() -> None:
    rows = read("user,method,PIN Mode\nanna,Mobile App,Standard\nben,Text Message,OTP + PIN\ncarl,Pigeon,PIN\n")
    assert [row.change.person for row in rows if isinstance(row, UserRow)] == [
        people.Person(method=people.METHOD_APP, pin_mode=False),
        people.Person(method=people.METHOD_TEXT_MESSAGE, pin_mode=True),
    ]


@pytest.mark.parametrize(
    ("heading", "cell", "language"),
    [
        *(("profile.locale", "de_DE", "de-DE"), ("Text Message Language", "fr", "fr")),
        *(("locale", "Floor 2", ""), ("Programming Language", "Go", "")),
    ],
)
def test_languages_in_columns_of_other_programs(heading: str, cell: str, language: str) -> None:
    assert only(f"user,{heading}\nanna,{cell}\n").person.language == language


@pytest.mark.parametrize(
    "address", ["-anna@example.org", "anna@example.org-", "SMTP%3Aanna@example.org", "#¡REF!", "anna@exam..."]
)
def test_an_email_address_with_stray_characters_is_refused(address: str) -> None:
    assert isinstance(read(f"user,mail\nanna,{address}\n")[0], Problem)


def test_a_list_of_addresses_as_powershell_prints_it() -> None:
    (found,) = read('user,EmailAddresses\nanna,"{smtp:a@other.test, SMTP:anna@x.test}"\n')
    assert found.change.person.mail == "anna@x.test"


def test_a_name_with_two_decimals() -> None:
    assert read("user;mail\n200451,00;a@x.test\n")[0].change.user_id == "200451"


def test_the_ends_of_lines_as_excel_writes_them_into_cells() -> None:
    found = only("user,mail\nanna_x000D_,anna@x.test_x000D_\n")
    assert (found.user_id, found.person.mail) == ("anna", "anna@x.test")


@pytest.mark.parametrize("cell", ["{0}<br>", "{0}<mailto:{0}>", "{0} <{0}>", "Anna <{0}<mailto:{0}>>;"])
def test_an_address_from_a_web_page_or_a_mail(cell: str) -> None:
    assert only(f"user,mail\nanna,{cell.format('anna@x.test')}\n").person.mail == "anna@x.test"


def test_what_stands_in_angle_brackets_behind_an_address_is_not_its_domain() -> None:
    assert isinstance(read("user,mail\nanna,anna@x.test<td>\n")[0], Problem)


def test_an_export_that_has_broken_off() -> None:
    _, last = read("user,mail\nanna,anna@x.test\nORA-03113: end-of-file on communication channel\n")
    assert "seems to have failed" in last.what


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"user;phone\r\n" + b"anna;\r\n" * 1_000 + "ben;+491712345678\r\n".encode("utf-16-le"), "PowerShell's >>"),
        (b"user;phone\r\n" + "ben;+491712345678\r\n".encode("utf-16-le"), "PowerShell's >>"),
        (b'"ClassId2e4f51ef21dd47e99d3c952918aff9cd","pageHeaderEntry"\r\n"033ecb2bc07a4d43",\r\n', "Format-Table"),
    ],
    ids=["long", "short", "layout"],
)
def test_mistakes_with_powershell_are_named(tmp_path: Path, data: bytes, cause: str) -> None:
    (path := tmp_path / "people.csv").write_bytes(data)
    with SourceFile(path) as file, pytest.raises(FileRefused, match=cause):
        read_users(file, UserMapping())


def test_a_column_beside_a_table_that_excel_had_in_one_column() -> None:
    with pytest.raises(FileRefused, match='a semicolon follows the heading "enabled"'):
        read("user,mail,enabled;Bemerkung\neva,eva@x.test,yes;\ntom,tom@x.test,no;\n")
    assert only("user\tPhone; old\neva\t\n").user_id == "eva"


def test_the_empty_cells_of_a_pivot_table() -> None:
    assert not only("user,group\nanna,(Blank)\n").person.HasField("group")


def test_a_formula_that_was_not_finished_is_no_group() -> None:
    (found,) = read("user,group\nanna,Loading...\n")
    assert isinstance(found, Problem)
    assert "had not finished this formula" in found.what


@pytest.mark.parametrize("above", ["", "#TYPE System.String\n"])
def test_texts_that_went_through_export_csv(above: str) -> None:
    with pytest.raises(FileRefused, match="the lengths of texts"):
        read(f'{above}"Length"\n"6"\n"7"\n')


def test_a_remark_with_somebody_elses_address_is_no_address() -> None:
    assert isinstance(read("user;mail\nanna;ask the manager (boss@x.test)\n")[0], Problem)


def test_groups_with_an_ampersand_and_an_address_from_access() -> None:
    person = only("user,group,mail\nanna,R&D;VPN,anna@x.test#http://anna@x.test#\n").person
    assert (person.group, person.mail) == ("R&D;VPN", "anna@x.test")


def test_the_example_for_an_unknown_word_lets_nobody_in() -> None:
    assert "disabled:WORD=yes" in read("user,disabled\nanna,-1\n")[0].what
    assert "enabled:WORD=no" in read("user,enabled\nanna,-1\n")[0].what
