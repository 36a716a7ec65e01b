"""Phone numbers in lists of people: whole ones, and those with parts in other columns."""

import pytest

from connectors.imports.errors import Problem
from connectors.imports.users.mapping import UserMapping
from connectors.imports.users.rows import UserRow
from tests.support.imports.reading_files import only, read


@pytest.mark.parametrize(
    ("headings", "cells", "phone"),
    [
        ("Country Code,Phone,Extension", "49,1701234567,", "+491701234567"),  # Azure MFA Server
        ("Country Code,Phone,Extension", "1,2025550123,12", "+12025550123x12"),
        ("Country Code,Phone,Extension", '1,2025550123,"3,,4#"', "+12025550123x3,,4#"),
        ("Country Code,Phone,Extension", '1,2025550123,"3,4"', "+12025550123x3,4"),
        ("Country Code,Phone,Extension", "1,2025550123,@34", "+12025550123x@34"),
        ("Country Code,Phone,Extension", "43.0,6644619876.0,", "+436644619876"),  # pandas
        ("Country Code,Phone,Extension", "AT,0664 1234567,", "+436641234567"),
        ("Country Code,Phone,Extension", "49,+43 664 1234567,", "+436641234567"),
        ("Country Code,Phone,Extension", "Austria,0664 1234567,", "+436641234567"),
        ("Country Code,Phone,Extension", "Bavaria,0664 1234567,", None),
        ("countryCode,Phone,Extension", "40,0664 1234567,", None),  # Active Directory: Austria, not Romania
        ("Land,Telefon,Durchwahl", ",+49 30 1234567-0,123", None),
        ("Land,Telefon,Durchwahl", ",030 1234567-12,12", "+4930123456712"),
        ("Land,Telefon,Durchwahl", ",030 1234512,12", None),
        ("Land,Handy,Durchwahl", ",+49 170 1234567,123", "+491701234567"),
        ("Country Code,Phone (home),Extension", "49,30 1234567,12", "+49301234567"),
    ],
)
def test_parts_of_a_number_in_other_columns(headings: str, cells: str, phone: str | None) -> None:
    (found,) = read(f"user,{headings}\nanna,{cells}\n", UserMapping(country="DE"))
    assert (found.change.person.phone if isinstance(found, UserRow) else None) == phone


def test_a_fax_is_no_phone() -> None:
    text = "user,Phone 1 - Type,Phone 1 - Value,Phone 2 - Type\nanna,{},+493023125012,{}\n"
    for kinds, is_phone in (
        (("Work", "Home Fax"), True),
        (("Work Fax", ""), False),
        (("BusinessFax", ""), False),
        (("Halifax", ""), True),
        (("No fax", ""), True),
    ):
        (found,) = read(text.format(*kinds), UserMapping({"phone": "Phone 1 - Value"}))
        assert isinstance(found, UserRow) == is_phone


def test_a_number_that_is_a_formula_for_its_zeros() -> None:
    change = only('user,phone\n="00042",="03012345678"\n', UserMapping(country="DE"))
    assert (change.user_id, change.person.phone) == ("00042", "+493012345678")


@pytest.mark.parametrize("heading", ["Land", "Country/Region", "Telefon Vorwahl", "Area code"])
def test_half_a_number_is_refused(heading: str) -> None:
    """Its area code or its country is in another column."""
    text = f"user,{heading},phone\nanna,x,23125012\nberta,x,+493023125012\n"
    wrong, good = read(text, UserMapping(country="DE"))
    assert isinstance(wrong, Problem)
    assert isinstance(good, UserRow)


@pytest.mark.parametrize(
    ("country", "cell", "phone", "number"),
    [
        *(("DE", "DEU", "0171 2233441", "+491712233441"), ("", "Deutschland", "0171 2233441", "+491712233441")),
        *(("DE", "", "0171 2233441", "+491712233441"), ("DE", "Schweiz", "079 123 45 67", "+41791234567")),
        ("DE", "Austria", "030 23125012", "+493023125012"),  # which doesn't exist there
        ("DE", "Bayern", "0171 2233441", None),
    ],
)
def test_the_country_of_a_user_tells_that_of_the_number(
    country: str, cell: str, phone: str, number: str | None
) -> None:
    (found,) = read(f"user,Land,phone\nanna,{cell},{phone}\n", UserMapping(country=country))
    assert (found.change.person.phone if isinstance(found, UserRow) else None) == number


@pytest.mark.parametrize("cell", ["kein Handy", "---", "0", "k.A.", "?", "n/a", "brak"])
def test_who_has_no_phone(cell: str) -> None:
    assert not only(f"user,phone\nanna,{cell}\n").person.HasField("phone")


@pytest.mark.parametrize(
    ("area", "number", "phone"),
    [
        *(("030", "23125012", "+493023125012"), ("30", "231 250 12", "+493023125012")),
        *(("030", "030 23125012", "+493023125012"), ("", "0171 2233441", None)),
    ],
)
def test_an_area_code_in_another_column(area: str, number: str, phone: str | None) -> None:
    (found,) = read(f"user,Vorwahl,phone\nanna,{area},{number}\n", UserMapping(country="DE"))
    assert (found.change.person.phone if isinstance(found, UserRow) else None) == phone


def test_numbers_that_a_program_took_for_amounts() -> None:
    """One of them alone could be a number of Thailand. The column says that none is."""
    rows = "".join(f"user{number},{6642446075 + number}.0\n" for number in range(3))
    others = "".join(f"other{number},{6991846077 + number}.0\n" for number in range(4))
    found = read(f"user,phone\n{rows}{others}", UserMapping(country="AT"))
    assert isinstance(found[0], UserRow)
    assert found[0].change.person.phone == "+436642446075"
    assert not any(isinstance(each, UserRow) for each in read(f"user,phone\n{rows}", UserMapping(country="AT")))


@pytest.mark.parametrize("heading", ["Cellulare", "billing_phone"])
def test_italian_mobile_numbers_get_no_zero(heading: str) -> None:
    """Landlines there keep their 0 abroad, so a 0 before a mobile number makes it another person's."""
    numbers = [3314012345 + 91378 * number for number in range(8)]
    rows = "".join(f"user{number},{number}\n" for number in numbers)
    found = read(f"user,{heading}\n{rows}", UserMapping({"phone": heading}, country="IT"))
    assert [isinstance(each, UserRow) and each.change.person.phone for each in found] == [
        f"+39{number}" for number in numbers
    ]


def test_italian_landlines_get_their_zero_back() -> None:
    rows = "".join(f"user{number},{number}\n" for number in range(612345670, 612345675))
    found = read(f"user,phone\n{rows}", UserMapping(country="IT"))
    assert isinstance(found[0], UserRow)
    assert found[0].change.person.phone == "+390612345670"


def test_a_column_for_jobs_that_is_called_as_one_for_extensions() -> None:
    found = read("user,phone,Poste\nanna,+33146602895,Comptable\nben,+33144968296,Agent 2\n")
    assert [isinstance(each, UserRow) for each in found] == [True, True]


def test_a_mobile_number_has_no_last_digits_elsewhere() -> None:
    found = read("user,phone,Klappe\nanna,0664 1234567,12\nben,0732 7720,13\n", UserMapping(country="AT"))
    assert [isinstance(each, UserRow) for each in found] == [True, False]


@pytest.mark.parametrize("numbers", [("905321234567", "905321234568"), ("05321234567", "05321234568")])
def test_a_column_whose_numbers_lost_their_beginning_is_not_left_out(numbers: tuple[str, str]) -> None:
    found = read("user,Cep\n" + "".join(f"x{number},{number}\n" for number in numbers), UserMapping(country="TR"))
    assert [isinstance(each, UserRow) and each.change.person.phone for each in found] == [
        "+905321234567",
        "+905321234568",
    ]


@pytest.mark.parametrize(
    ("heading", "number", "country"),
    [
        *(("携帯電話", "090-1239-82{}", "JP"), ("手机", "131 2307 96{}", "CN"), ("Farsími", "611 12{}", "IS")),
        *(("No. HP", "0812-3456-78{}", "ID"), ("06-nummer", "06 123456{}", "NL"), ("Reach me", "087 12345{}", "IE")),
        *(("Numéro", "06 16 09 21 {}", "FR"), ("Nummer", "0151 262804{}", "DE"), ("Number", "07400 9197{}", "GB")),
    ],
)
def test_national_numbers_below_an_unknown_heading_need_a_country(heading: str, number: str, country: str) -> None:
    """They aren't left out only because nobody said the country."""
    domain = "firma.co.uk" if country == "GB" else f"firma.{country.lower()}"
    text = f"user,email,{heading}\n" + "".join(
        f"u{count},u{count}@{domain},{number.format(count)}\n" for count in range(10, 20)
    )
    found = read(text)
    assert all(isinstance(each, Problem) and "--country" in each.what for each in found)
    found = read(text, UserMapping(country=country))
    assert all(isinstance(each, UserRow) and each.change.person.phone for each in found)


@pytest.mark.parametrize(
    ("heading", "number"), [("Numéro", "06 16 09 21 {}"), ("Nummer", "0151 262804{}"), ("Number", "07400 9197{}")]
)
def test_a_column_number_has_phone_numbers_if_they_are_written_so(heading: str, number: str) -> None:
    """Although nothing in the file names a country."""
    rows = "".join(f"u{count},u{count}@example.org,{number.format(count)}\n" for count in range(10, 20))
    assert all(isinstance(each, Problem) and "--country" in each.what for each in read(f"user,email,{heading}\n{rows}"))


@pytest.mark.parametrize(
    ("heading", "number"), [("BSN", "1234567{}"), ("緊急連絡先", "06 123456{}"), ("Nummer", "00012{}")]
)
def test_columns_with_other_numbers_need_no_country(heading: str, number: str) -> None:
    rows = "".join(f"u{count},u{count}@firma.nl,{number.format(count)}\n" for count in range(10, 20))
    assert all(isinstance(each, UserRow) for each in read(f"user,email,{heading}\n{rows}"))


def test_a_number_that_was_rounded_and_written_out_again() -> None:
    rounded, meant = read("user,phone\nanna,4917630000000\nben,+4917630000000\n", UserMapping(country="DE"))
    assert (type(rounded), type(meant)) == (Problem, UserRow)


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
def test_mobile_numbers_as_users_of_that_country_have_them(country: str, cell: str, number: str) -> None:
    assert only(f"user,mobile\nanna,{cell}\n", UserMapping(country=country)).person.phone == number
