"""Rows that can be imported, but that a person should look at."""

from __future__ import annotations

import io

import pytest

from connectors.imports.errors import LeftOut
from connectors.imports.people.doubtful_rows import NO_PERSON, NOT_REACHED
from connectors.imports.people.duplicate_rows import SHARED, without_duplicates
from connectors.imports.people.odd_cells import JOINED, LONE_NUMBER
from connectors.imports.people.places import note_on_places
from connectors.imports.people.reading import PersonRow, Reading, headings_of, people_in
from connectors.imports.tables.encodings import encoding_of
from connectors.imports.tables.table import table_in_lines
from tests.connectors.imports.test_people import read


def doubtful(text: str, *, user: str = "") -> dict[int, str]:
    reading = Reading({"user": user} if user else {}, country="DE")
    table = table_in_lines(lambda: io.StringIO(text, newline=""), headings_of(reading), reading.layout)
    rows = without_duplicates(people_in(table, reading), b"key")
    found = [each for each in rows if isinstance(each, PersonRow)]
    return {each.line: "; ".join(each.doubts) for each in found if each.doubts}


@pytest.mark.parametrize(
    "row",
    [
        *("Porch,030 23125019,", "Spare SIM,030 23125019,a@x.test", "Ward 7,030 23125019,ward@x.test"),
        *("Ann and Ben Tal,030 23125019,ann@x.test", "Tal Ann + Ben,030 23125019,tal@x.test"),
        "Northern Star,030 23125019,bridge@x.test",
    ],
)
def test_who_is_no_single_person(row: str) -> None:
    people = "Anna Berg,030 23125012,a.berg@x.test\nOtto Müller,,o.mueller@x.test\nEva Lang,030 23125013,lang@x.test\n"
    assert list(doubtful(f"Name,Phone,Mail\n{people}{row}\n", user="Name")) == [5]


def test_a_column_of_addresses_that_was_sorted_without_the_others() -> None:
    text = "login,name,mail\nx1,Eva Lang,anna.berg@x.test\nx2,Anna Berg,eva.lang@x.test\nx3,Otto Tal,otto.tal@x.test\n"
    assert list(doubtful(text)) == [2, 3]


def test_short_lists() -> None:
    assert list(doubtful('Name\n"eva, fritz"\nhans\n', user="Name")) == [2]
    assert list(doubtful("user,mail\nan na,anna@x.test\nben,ben@x.test\ncarl,carl@x.test\n")) == [2]


def test_what_accounts_of_people_have() -> None:
    text = "login,given name,mail\nanna,Anna,a@x.test\notto,Otto,o@x.test\nbackup7,,backup@x.test\nben7,Ben,b@x.test\n"
    assert list(doubtful(text)) == [4]


@pytest.mark.parametrize(
    ("heading", "usual", "cell"),
    [
        *(("Remark", "", "ausgeschieden 30.6."), ("Baja", "", "2026-06-30"), ("Austritt", "31.12.9999", "30.06.2026")),
        *(("Stato", "in servizio", "cessato"), ("Status", "Vollzeit", "inactive")),
        *(
            ("Uwagi", "", "zwolniona"),
            ("Left?", "", "x"),
            ("Belépés", "igen", "nem"),
            ("Zugang", "ja", "nein"),
            ("Situación", "Activo", "Jubilado"),
        ),
    ],
)
def test_who_has_left(heading: str, usual: str, cell: str) -> None:
    """Also far below the rows by which the columns are understood."""
    rows = "".join(f"user{number};{usual}\n" for number in range(100))
    found = doubtful(f"login;{heading}\n{rows}otto;{cell}\n")
    assert list(found) == [102]
    assert f'"{heading}" is not used' in found[102]


def test_people_with_the_same_number_or_address() -> None:
    text = "login,phone,mail\neva,030 23125012,eva@x.test\nina,030 23125013,ina@x.test\nelang,030 23125014,Eva@x.test\n"
    found = doubtful(f"{text}karl,030 23125013,\n")
    assert [line for line, doubts in found.items() if SHARED in doubts] == [4, 5]


def test_what_is_usual_is_not_doubted() -> None:
    rows = "".join(
        f"user{number};Anna {letter}. Berg;{number % 3 or ''};Sales;anna{number}@x.test;{1960 + number}-03-04\n"
        for number, letter in enumerate("ABCDEFGHIJKLMNOPQRSTUVWXYZ" * 2)
    )
    assert not doubtful(f"login;Name;Fax;Station;Mail;Birthday\n{rows}")
    text = "user,first name,last name,second name,title,mail\neva,Eva,Lang,Tal,Clerk,eva@x.test\n"
    assert not doubtful(f"{text}ina,Ina,Roth,,Head clerk,ina@x.test\nben,Ben,Berg,See,,ben@x.test\n")


def test_a_mark_for_those_who_may_sign_in() -> None:
    assert "enabled: an empty cell" in doubtful("login;Aktiv\nanna;✓\notto;\n")[3]


def test_who_has_left_beside_who_may_sign_in() -> None:
    """Those who may not sign in anyway are not named, and neither are other remarks."""
    rows = "anna;yes;;x\notto;yes;30.6.2026;\neva;no;30.6.2026;\nkarl;yes;;\n"
    assert list(doubtful(f"login;enabled;Austritt;Parkplatz\n{rows}")) == [3]
    assert not doubtful("login;Password expires\nanna;2027-01-01\notto;2027-02-01\n")


def test_each_remark() -> None:
    assert list(doubtful("login;Notiz\nanna;Schlüssel 4\notto;\neva;verst. 3/26\nkarl;\n")) == [2, 4]


def test_a_word_among_other_values() -> None:
    assert list(doubtful("login;Action\nanna;add\notto;delete\neva;change\n")) == [3]
    assert list(doubtful("login;Desk\nanna;phone\notto;left in May\neva;keys\n")) == [3]


def test_a_mobile_number_of_another_country() -> None:
    assert list(doubtful("login,Handy\nanna,0171 2233441\njoost,0612345678\nmarek,+48223456789\n")) == [3]
    assert not doubtful("login,Phone\nanna,0171 2233441\njoost,0612345678\n")
    rows = "anna,0171 2233441\notto,0171 2233442\neva,0171 2233443\n"
    assert list(doubtful(f"login,Phone\n{rows}joost,0612345678\n")) == [5]


def test_a_number_that_the_country_of_the_person_has_too() -> None:
    rows = "anna,Deutschland,0171 2233441\nurs,CHE,079 123 45 67\neva,Schweiz,+41 79 123 45 68\n"
    assert list(doubtful(f"login,Land,Phone\n{rows}")) == [3]


def test_who_has_left_by_a_name_or_several_groups() -> None:
    text = 'login,Display name,group\nanna,Anna Berg,a\notto,zz_ausgeschieden Otto Tal,a\neva,Eva Lang,"a, b"\n'
    assert list(doubtful(text)) == [3, 4]


def test_what_most_have_may_be_wrong_for_all() -> None:
    """Such as in a list of all people since the beginning."""
    rows = "".join(
        f"user{number};{'Cessato' if number % 3 else 'Presente'};{number}.3.2020\n" for number in range(1, 13)
    )
    assert list(doubtful(f"login;Stato rapporto;Assunto\n{rows}")) == [2, 3, 5, 6, 8, 9, 11, 12]


def test_addresses_with_initials() -> None:
    text = "login,Name,mail\njm,Jörg Müller,jm@x.test\nanna,Anna Berg,anna@x.test\notto,Otto Tal,xy@x.test\n"
    assert list(doubtful(text)) == [4]


def test_headings_and_totals_in_a_list_of_names_alone() -> None:
    assert list(doubtful("Login\na.berg\nUsername\no.tal\ne.lang\nm.roth\nJami\n合計数\n")) == [3, 7, 8]
    assert list(doubtful("Login\nAnna\nOtto\nUsername\nEva\n")) == [4]


def test_a_doubtful_row_that_says_the_same_again_is_left_out() -> None:
    text = "user,mail\nanne\u202fd’arcy,anne@x.test\nben,ben@x.test\ncarl,carl@x.test\neva,eva@x.test\n"
    reading = Reading()
    table = table_in_lines(
        lambda: io.StringIO(f"{text}anne d'arcy,anne@x.test\n"), headings_of(reading), reading.layout
    )
    assert isinstance([*without_duplicates(people_in(table, reading), b"key")][-1], LeftOut)


def test_accounts_of_systems_and_the_example_row_of_a_form() -> None:
    people = "".join(f"{name},{name}@x.test\n" for name in ("a.berg", "o.tal", "e.lang"))
    assert list(doubtful(f"user,mail\n{people}krbtgt,\nmsol_4f2a,\nxq7,\n")) == [5, 6, 7]
    assert list(doubtful(f"user,mail\nfornamn.efternamn,fornamn.efternamn@x.test\n{people}")) == [2]


def test_a_file_that_was_cut_and_got_a_line_end_later() -> None:
    mails = "user,mail\nanna,anna@x.co.uk\nben,ben@x.co.uk\ncarl,carl@x.co"
    phones = "user,phone\nanna,+436640761192\nben,+436642619503\ncarl,+4366493629"
    for cut, rest in ((mails, ".uk"), (phones, "46")):
        assert list(doubtful(f"{cut}\n")) == [4]
        assert not doubtful(f"{cut}{rest}\n")


@pytest.mark.parametrize(
    ("user", "mail", "what"),
    [
        *(("anna", f"anna@{domain}", "the domain") for domain in ("firma.de1", "frima.de", "firmade", "firma.de_")),
        *(("anna", f"{local}@firma.de", "almost the same") for local in ("1.anna", "_anna", "ann")),
        *((user, "", "come along") for user in ("b'anna'", "_anna_", "1.anna", "annaÂ", "NA")),
        *((user, "x@firma.de", "come along") for user in ("nan.nan", "anna.None", "David. Costa")),
        ("wakat", "", "one person"),
        *((user, "x@firma.de", "written .0") for user in ("E100047.0", "100045.0@firma.de")),
        *((user, "x@firma.de", "come along") for user in ("jean--luc", "EOF0002")),
        ("x1", "ed/eva@firma.de", "a slash"),
        ("EOF", "eof@firma.de", "one person"),
        ("neil", "o''neil@firma.de", "two apostrophes"),
        ("ak", "ak_mail.test#EXT#@firma.de", "a guest in Entra ID"),
        ("4711081547110810", "x@firma.de", "rounded"),
        ("anna", "anna＠firma.de", ""),
        ("anna", "[anna@firma.de](mailto:anna@firma.de)", ""),
        *(("anna", mail, "") for mail in ("anna@firma.at", "anna@it.firma.de")),
        ("İsmail", "", "İ is not the same"),
        ("x17", "mailtosven@firma.de", "a label"),
        ("o'neil", "o'neil@firma.de", ""),
    ],
)
def test_a_cell_with_a_part_too_few_or_too_many(user: str, mail: str, what: str) -> None:
    others = "".join(f"{name},{name}@firma.de\n" for name in ("otto", "eva", "max"))
    found = doubtful(f"user,mail\n{others}{user},{mail}\n").get(5, "")
    assert what in found if what else not found


def test_staff_numbers_that_may_have_lost_their_zeros() -> None:
    assert list(doubtful("user,group\n9999.0,a\n10000.0,a\n10001.0,a\n")) == [2]


def test_placeholders_and_rounded_numbers_as_names() -> None:
    people = "".join(f"{name},+49301234567{len(name)}\n" for name in ("ann", "otto", "maria"))
    assert list(doubtful(f"user,phone\n{people}pendiente,-\n100045000000,+493012345670\n")) == [5, 6]


def test_initials_in_an_address_belong_to_the_name() -> None:
    assert not doubtful("user,mail\njkowalski,jk@x.test\nanowak,an@x.test\neva,eva@x.test\notto,otto@x.test\n")


@pytest.mark.parametrize("mark", ["ï»¿", "ď»ż", "п»ї"])
def test_a_garbled_mark_is_no_part_of_a_heading(mark: str) -> None:
    assert not doubtful(f"{mark}user,phone\nanna,Mob. +46 73 123 45 68\n")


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
    assert (row.change.user_id if isinstance(row, PersonRow) else "") == name


def test_numbers_that_all_end_with_zeros_may_be_rounded() -> None:
    assert list(doubtful("user,phone\nanna,491701230000\nberta,491761230000\ncarl,491511234567\n")) == [2, 3]
    assert not doubtful("user,phone\nanna,491701230000\nberta,491761234567\ncarl,491511234567\n")


def test_a_name_with_a_fraction_has_lost_its_zeros_too() -> None:
    assert [isinstance(row, PersonRow) for row in read("user\n00123\n00124\n125.0\n")] == [True, True, False]


def test_a_file_that_ends_within_a_letter_is_utf8() -> None:
    data = "user\nanna\njö".encode()[:-1]
    assert encoding_of(data, [data], "DE") == "utf-8"


def test_a_person_without_a_number_is_not_taken_for_a_room() -> None:
    text = "user,phone\nanna.berg,0171 2345678\ndora.jung,\nben.tal,0171 2345679\nmeeting.room,\n"
    assert doubtful(text) == {3: NOT_REACHED, 5: NO_PERSON}


def test_the_numbers_of_rows_say_nothing_of_people() -> None:
    assert doubtful(",user,phone\n0,anna,0171 2345678\n1,ben,0171 2345679\n") == {}


def test_the_footer_of_a_report_is_left_out() -> None:
    footer = (
        '"Active Users"\n"Copyright (c) 2026 Example, inc. All rights reserved."\n"Confidential, do not distribute."\n'
    )
    text = f'"Username","Email"\n"anna","anna@x.test"\n"ben","ben@x.test"\n\n{footer}'
    table = table_in_lines(lambda: io.StringIO(text, newline=""), headings_of(Reading()))
    assert [type(each) for each in people_in(table, Reading())] == [PersonRow] * 2 + [LeftOut] * 3
    assert doubtful(text) == {}


def test_what_is_no_person_in_a_list_of_names() -> None:
    assert doubtful("user\nanna.berg\nben.taluser\ncarl.lang\n3\n") == {3: JOINED, 5: LONE_NUMBER}
    assert (
        doubtful("user\n1\n2\n3\n")
        == doubtful("user\nmhauser\nben\n")
        == doubtful("user\nCORP\\anna\nCORP\\ben\n")
        == {}
    )


@pytest.mark.parametrize(
    ("row", "is_noted"), [("8015551234,Mysuru", True), ("+918015551234,Mysuru", False), ("8015551234,Boston", False)]
)
def test_a_place_that_is_not_known_may_be_abroad(row: str, is_noted: bool) -> None:
    text = f"user,mobile,location\nanna,415-555-2671,Austin\nben,{row}\n"
    table = table_in_lines(text.splitlines, headings_of(Reading()))
    assert ('if "location" has places abroad' in note_on_places(table, "US")) is is_noted


def test_a_row_in_one_cell_that_ends_with_a_full_stop_is_no_sentence() -> None:
    rows = ("user, phone, company", "anna, +491701234567, Acme Ltd.", "ben, +491701234568, Beta Inc.")
    table = table_in_lines(lambda: [f'"{row}"\n' for row in rows], headings_of(Reading()))
    assert [type(each) for each in people_in(table, Reading())] == [PersonRow] * 2


@pytest.mark.parametrize("group", ["NA", "Not assigned", "(keine Angabe)", "k.A.", "?", "Nord"])
def test_a_group_that_stands_for_none(group: str) -> None:
    assert ("stand for none" in doubtful(f"user,group\nanna,staff\nben,{group}\n").get(3, "")) is (group != "Nord")


def test_addresses_beside_short_logins() -> None:
    people = "user,mail\nanna,anna@x.test\nben,ben@x.test\n"
    assert doubtful(f"{people}jdoe,jane.doe@x.test\n") == {}
    assert "accents" in doubtful(f"{people}jurgen,jürgen@x.test\n")[4]


def test_a_person_whose_name_is_a_word_for_the_total() -> None:
    assert doubtful("user,phone\nanna,0171 2345678\nsuma,\nben,0171 2345679\nSuma,\n") == {3: NOT_REACHED}


def test_the_decimals_of_other_numbers_make_the_last_one_no_short_one() -> None:
    assert doubtful("user,phone\nanna,491712345678.0\nben,491712345679.0\ncarl,491712345670\n") == {}


@pytest.mark.parametrize("word", ["folgt", "inasubiri"])
def test_a_word_in_place_of_a_login_that_is_still_to_come(word: str) -> None:
    """In any language, since the other logins are like their addresses."""
    people = "hmaier,h.maier@x.test\nkwolf,k.wolf@x.test\nmroth,m.roth@x.test\n"
    assert list(doubtful(f"user,mail\n{people}{word},l.bauer@x.test\nmkelly,mary@x.test\nkwolf2,wolf2@x.test\n")) == [5]


@pytest.mark.parametrize(
    ("name", "is_refused"),
    [("\u0430.sokolov", True), ("orlov_\u0441", True), ("\u0430.соколов", False), ("иванова.it", False)],
)
def test_an_initial_that_only_looks_latin(name: str, is_refused: bool) -> None:
    assert isinstance(read(f"user,group\n{name},a\n")[0], PersonRow) is not is_refused


def test_a_label_that_is_joined_to_an_address() -> None:
    assert "label" in doubtful("user,mail\njdoe,Email-jane.doe@x.test\n")[2]


def test_zeros_that_only_another_column_has_kept() -> None:
    assert "with zeros at the beginning" in doubtful("user,Personalnummer\n42,00042\n43,00043\n")[2]


def test_a_last_number_that_is_shorter_than_those_of_a_like_network() -> None:
    """Also if it is valid: a German mobile number without its last digit often is."""
    assert "is it complete" in doubtful("user,phone\nanna,+49 176 23456789\nben,+49 171 2345678\n")[3]


def test_a_number_from_abroad_that_a_spreadsheet_has_grouped_like_the_others() -> None:
    reading = Reading(country="US")
    _, abroad = read("user,mobile,location\namy,(202) 555-0143,Washington\nraj,(984) 523-4567,Bengaluru\n", reading)
    assert "numbers of IN" in abroad.doubts[0]
