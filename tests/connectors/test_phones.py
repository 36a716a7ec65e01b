"""Phone numbers as people, spreadsheets and other programs write them. No digit may ever be wrong."""

import phonenumbers
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from connectors.phones import NoPhoneNumber, e164, phone_number


@pytest.mark.parametrize(
    ("text", "country", "number"),
    [
        # Spreadsheets take away a plus, or a zero.
        ("491701234567", "DE", "+491701234567"),
        ("4915112345678", "DE", "+4915112345678"),
        ("493012345678", "DE", "+493012345678"),
        ("4922112345678", "DE", "+4922112345678"),
        ("436641234567", "AT", "+436641234567"),
        ("41791234567", "CH", "+41791234567"),
        ("33612345678", "FR", "+33612345678"),
        ("393331234567", "IT", "+393331234567"),
        ("12025550123", "US", "+12025550123"),
        ("2025550123", "US", "+12025550123"),
        ("(11) 96123-4567", "BR", "+5511961234567"),
        ("13123079604", "CN", "+8613123079604"),  # with a + before it, in Chicago
        ("131 2307 9604", "CN", "+8613123079604"),
        ("030 123 456.00", "DE", "+493012345600"),
        ("9123456780", "IN", "+919123456780"),
        ("22123456", "BE", "+3222123456"),
        ("123456700", "FR", "+33123456700"),
        ("1701234567", "DE", "+491701234567"),
        # Programs take it for a measure.
        ("+491701234567.0", "", "+491701234567"),
        ("491701234567.0", "DE", "+491701234567"),
        ("491701234567,0", "DE", "+491701234567"),
        ("41791234567.000000", "CH", "+41791234567"),
        ("1.701.234.567,00", "DE", "+491701234567"),
        ("4.91701234567E+11", "DE", "+491701234567"),
        ("491.701.234.567", "DE", "+491701234567"),
        # People write it in many ways.
        ("+49 (0)30 12345678", "", "+493012345678"),
        ("0171/1234567", "DE", "+491711234567"),
        ("Tel.: 030 12345678;", "DE", "+493012345678"),
        ("tel:+49-30-12345678", "", "+493012345678"),
        ("+49\u00a030\u201112345678", "", "+493012345678"),
        ("\u202a+49 30 12345678\u202c", "", "+493012345678"),
        ("０３０ 12345678", "DE", "+493012345678"),
        ("01.23.45.67.00", "FR", "+33123456700"),
        ("030 12345678 App. １２", "DE", "+493012345678x12"),
        ("(11) 3456-7890 r. 21", "BR", "+551134567890x21"),
        ("01 42 68 53 00 p. 215", "FR", "+33142685300x215"),
        ("01 42 68 53 00 (p.\u00a0215)", "FR", "+33142685300x215"),
        ("+1 212 555 0143,,204", "", "+12125550143x204"),
        ("tel:+14258828010;ext=8010", "", "+14258828010"),
        ("tel:+14258828000;ext=8010", "", "+14258828000x8010"),
        ('["+1 2125552369"]', "", "+12125552369"),
        ("+34 912 345 678 (ext. 5)", "", "+34912345678x5"),
        ("+46 8 123 456 78 ankn. 12", "", "+46812345678x12"),
        ("692123456", "FR", "+262692123456"),
        ("+14258828010x8010", "", "+14258828010x8010"),
        ("'+49 170 1234567'", "", "+491701234567"),
        ("201012345678+", "", "+201012345678"),
    ],
)
def test_a_number_is_read_as_it_is_meant(text: str, country: str, number: str) -> None:
    assert phone_number(text, country) == number


@pytest.mark.parametrize(
    ("text", "country", "why"),
    [
        ("23125012", "DE", "area code missing"),  # in Berlin; with a 0 before it, in Dortmund
        ("5123456", "AT", "area code missing"),
        ("0491701234567", "DE", "country's code 49 in it twice"),
        ("+49 49 170 1234567", "", "country's code 49 in it twice"),
        ("4921123456", "DE", "country's code 49"),  # Düsseldorf without a plus, or Emden without its 0
        ("49151234567", "DE", "country's code 49"),  # a digit is missing, or this is in Leer
        ("33612345678", "DE", "country's code 33"),
        ("01/51234 DW 56", "AT", "is a part of the number"),
        ("33612345678", "CH", "of another country"),
        ("(202) 555-0143", "DE", "of another country"),  # in Washington; with a 0 before it, in Wuppertal
        ("030 12345-10 - 19", "DE", "two numbers"),
        ("030 12345678 12", "DE", "an extension"),
        ("089 2345678 (12)", "DE", "an extension"),
        ("+39 (0)312 3455866", "", "does the \\(0\\) belong"),  # a mobile number, or in Italy's north
        ("4930107426", "BR", "country's code 49"),
        ("491701234567", "", "name the country"),
        ("0171 1234567 / 030 1234567", "DE", "two numbers"),
        ("0171 1234567, 0172 1234567", "DE", "two numbers"),
        ("030 1234567/68", "DE", "two numbers"),
        ("+49 171 1234567 +49 30 123456", "", "two numbers"),
        ("4,91701E+11", "DE", "has shortened"),
        ("4.9170123457E+11", "DE", "has shortened"),
        ("491701234567.5", "DE", "fraction"),
        ("+49 89 123456.0", "", "zeros at its end"),  # a switchboard
        ("+4989123456.000", "", "zeros at its end"),
        ("-2603879", "DE", "subtraction"),
        ("6", "", "not a phone number"),
        ("0171 HALLO12", "DE", "not a phone number"),
        ("1-800-FLOWERS", "US", "not a phone number"),
        ("O171 1234567", "DE", "not a phone number"),
        ("0171 12E4567", "DE", "not a phone number"),
        ("2026-12-21T00:00:00", "DE", "not a phone number"),
        ("020 7946 0958", "UK", "no country UK"),
        ("110", "DE", "no such phone number"),
        ("+0151 23456789", "DE", "no such phone number"),
    ],
)
def test_what_could_be_another_number_is_refused(text: str, country: str, why: str) -> None:
    with pytest.raises(NoPhoneNumber, match=why):
        phone_number(text, country)


@pytest.mark.parametrize("kind", [phonenumbers.PhoneNumberType.MOBILE, phonenumbers.PhoneNumberType.FIXED_LINE])
def test_the_quick_way_gives_what_the_library_does(kind: int) -> None:
    """For each country, also with a national prefix that doesn't belong there."""
    for region in phonenumbers.SUPPORTED_REGIONS:
        sample = phonenumbers.example_number_for_type(region, kind)
        if sample is None:
            continue
        national = str(sample.national_number)
        for text in (f"+{sample.country_code}{prefix}{national}" for prefix in ("", "0", "1", "8")):
            number = phonenumbers.parse(text.replace("+521", "+52"), None)  # Mexico's former prefix
            written = phonenumbers.format_number(number, phonenumbers.PhoneNumberFormat.E164)
            is_usable = phonenumbers.is_valid_number(number) and 7 <= len(written) - 1 <= 15
            assert e164(text, "") == (written if is_usable else None), text


@settings(max_examples=150, deadline=None)
@given(
    st.sampled_from(["DE", "AT", "CH", "FR", "IT", "GB", "PL", "US"]),
    st.sampled_from([phonenumbers.PhoneNumberType.MOBILE, phonenumbers.PhoneNumberType.FIXED_LINE]),
    st.integers(0, 99999),
    st.sampled_from(["{}", "{}.0", "'{}", "{},0", " {} ", "{};"]),
    st.booleans(),
)
def test_a_number_that_lost_its_plus_is_never_another_one(
    country: str, kind: int, end: int, written: str, has_plus: bool
) -> None:
    sample = phonenumbers.example_number_for_type(country, kind)
    assert sample is not None
    whole = phonenumbers.format_number(sample, phonenumbers.PhoneNumberFormat.E164)
    number = f"{whole[:-5]}{end:05}"
    try:
        found = phone_number(written.format(number if has_plus else number[1:]), country)
    except NoPhoneNumber:
        return
    assert found == number


def test_a_digit_behind_a_whole_mobile_number_may_be_a_footnote() -> None:
    for text in ("+49 171 1234567 2", "0171 1234567 2"):
        assert e164(text, "DE") is None
    assert [e164(text, "DE") for text in ("+49 30 123456 0", "0171 123456 7")] == ["+49301234560", "+491711234567"]


def test_an_italian_landline_that_a_spreadsheet_has_made_a_mobile_number() -> None:
    with pytest.raises(NoPhoneNumber, match="lost its 0"):
        phone_number("341234567", "IT")
    assert [phone_number(text, "IT") for text in ("3412345678", "335 123456")] == ["+393412345678", "+39335123456"]


@pytest.mark.parametrize(
    "text",
    [
        *("+41 44 668 18 00 P. 0791234567", "+151 23456789", "Tel. +151 23456789", "+49 89 123456-0 (-12) "),
        *("030 234567 (8-12)", "+49 89 2123456 (-115)", "030 234567 [8.30]", "030 23456 (8-9) (1-2)"),
    ],
)
def test_digits_that_would_be_another_number(text: str) -> None:
    with pytest.raises(NoPhoneNumber):
        phone_number(text, "DE")
