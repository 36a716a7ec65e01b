"""Converts phone numbers, as users and spreadsheets write them, to the E.164 format that the cluster uses.

A wrong digit would reach another person, so an ambiguous number is refused with a question.
"""

import re
from collections.abc import Sequence
from functools import cache
from typing import Any, Final

import phonenumbers
from phonenumbers import NumberParseException, PhoneNumber

from connectors.exponents import written_out
from connectors.messages import by_place, worded

# The cluster's limits; some countries have valid numbers beyond them.
DIGITS_MIN: Final = 7
DIGITS_MAX: Final = 15
EXTENSION_DIGITS_MAX: Final = 11
DIGITS_BEFORE_MIN: Final = 5  # a second number can't begin within this many characters
NATIONAL_DIGITS_MAX: Final = 11  # without the country code; no country assigns longer numbers to subscribers
LOCAL_DIGITS_MAX: Final = 8  # without the area code
CHARACTERS_MAX: Final = 200  # of a cell that holds one number
USUAL_CHARACTERS_MAX: Final = 14  # including the + and the country code

KINDS: Final = (
    *("fixed_line", "mobile", "voip", "personal_number", "toll_free", "premium_rate", "shared_cost"),
    *("pager", "uan", "voicemail"),
)
_USUAL: Final = re.compile(r"\+[1-9][0-9 -]{6,24}")
_INVISIBLE: Final = re.compile(r"[\0\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]")
# Full-width characters from East Asian keyboards. Other digit forms, such as superscripts, don't count as digits.
_WIDE: Final = str.maketrans({"\u30fc": "-", **{chr(0xFEE0 + code): chr(code) for code in b"()+-./0123456789"}})
_LABEL: Final = re.compile(
    r"(?:tel|telefon|telephone|phone|mob|mobil|mobile|mobiltelefon|handy|cell?|gsm|tlf|tél|callto|m(?=:)|t(?=:)"
    r"|móvil|celular|cellulare|portable|mobiel|tel[eé]fono|téléphone|telefoon)\b[\s.:]*",
    re.IGNORECASE,
)
# Harmless labels next to a number. Other words may mean that it is not the user's number.
_BESIDE: Final = re.compile(
    r"^(?:privat|private|home|work|office|dienstl(?:ich|\.)?|geschäftl(?:ich|\.)?)[\s.:]+(?=[\d+(])"
    r"|(?<=\d)\s*\(?\b(?:privat|private|perso|pro|home|work|office|dienstl(?:ich|\.)?|geschäftl(?:ich|\.)?)\)?$",
    re.IGNORECASE,
)
# p. (poste) and r. (ramal) count only before a few digits: before a whole number, p. means privat or portable.
_EXTENSION: Final = re.compile(
    r"(.*\d[\s)]*?)[\s,;(-]*(?:;ext=|extension|extn?\.?|x|#|int\.?|app\.?|apparat|poste|anexo|ramal|interno|toestel|wew\.?|доб\.?"
    r"|ankn\.?|anknytning|tst\.?|lokal|klapka|[pr]\.(?=[\s:.]*\d{1,5}\)?$)|mellék|dahili"
    r"|内線|分机|,,(?=\d{1,6}$))"  # the commas are dialing pauses, as in a phone's contacts
    r"[\s:.]*(\d+)\)?",
    re.IGNORECASE | re.DOTALL,
)
# Teams and Skype for Business repeat the last digits of a direct number as its extension, for internal calls.
_REPEATED: Final = re.compile(r"(\d{3,6});ext=\1$", re.IGNORECASE)
_LINKED: Final = re.compile(r"([^<>]*[^<> ]) ?<tel:([^<>]+)>")  # a number with its link, as Outlook writes it
_PLUS_FOR_ZERO: Final = re.compile(r"\+1\d\d[ /-]\d")  # +151 23456789, written for 0151 23456789, would be in Texas
_SWITCHBOARD: Final = re.compile(r"\d-0 ?\(?-\d{1,5}\)?$")  # as in German letters: 123456-0 (-12)
_LIST_OF_ONE: Final = re.compile(r"""\[["']([^"']+)["']\]""")  # as exports write businessPhones of Entra ID
# German words for a direct-dial suffix, which is dialed as a part of the number.
_DIRECT: Final = re.compile(r"\d[\s,;/()-]*(?:durchwahl|dw|klappe|kl)\b", re.IGNORECASE)
_LAST_DIGITS: Final = re.compile(r"\s\d{1,4}$")
_BRACKET: Final = re.compile(r"[(\[]")
_DIGIT_ALONE: Final = re.compile(r"(?<=\d{4})\s\d$")  # perhaps a footnote
_EXPONENT: Final = re.compile(r"[+-]?\d+(?:[.,]\d+)?\s*E\s*\+?\d+", re.IGNORECASE)
_DECIMAL: Final = re.compile(r"(.*\d{6})[.,](\d{1,2})|(\+?[1-9]\d{6,})[.,](0+)", re.DOTALL)
_AMOUNT: Final = re.compile(r"[1-9]\d?\d?([.,' \u00a0\u202f])\d{3}(?:\1\d{3})+(?!\1)(?=[.,]0+$)")  # 1.701.234.567,00
_DIFFERENCE: Final = re.compile(r"-[1-9]\d{2,10}")  # what Excel makes of +49-171-2603757
_PUNCTUATED: Final = re.compile(r"\+?[\d\s()\[\]/.,;|+\u2010-\u2015\u2212-]+")
# Between two numbers, or the ends of a range such as 030 12345-10 - 19.
_BETWEEN: Final = re.compile(r"[/,;|+\n\r]|\.\.|(?:(?<=-\d)|(?<=-\d\d)|(?<=-\d\d\d)) [-\u2010-\u2015] ")
# Until 2019, Mexican mobile numbers had the prefix 1 from abroad, and 044 or 045 within the country.
_FORMER_MEXICAN: Final = re.compile(r"^521(?=\d{10}$)")
_FORMER_IN_MEXICO: Final = re.compile(r"^04[45](?=\d{10}$)")
_AS_IN_INDIA: Final = re.compile(r"[6-9]\d{4}[ -]\d{5}")  # Indian mobile numbers are written without a 0
_AS_IN_AMERICA: Final = re.compile(r"\+ ?\((\d{3})\) ?\d{3}[ .-]\d{4}")
_SHORT_IN_ITALY: Final = re.compile(r"3\d{8}")  # few mobile numbers have only nine digits
# these have their own country codes, but are dialed like domestic numbers
_SAME_PLAN: Final = {"FR": ("RE", "GP", "MQ", "GF", "YT")}

HOW: Final = worded("write it like +493012345678")
_NO_COUNTRY: Final = by_place(
    f"its country is not known: {HOW}; or name the country with --country",
    on_pages=worded("its country is not known: %(how)s; or enter the country when you upload the file", how=HOW),
)


class NoPhoneNumber(ValueError):
    """A text is not a phone number. The message says why, without quoting the text."""


class CountryUnknown(NoPhoneNumber):
    """A number has no country code, and no country was given."""


def e164(text: str, country: str) -> str | None:
    """Like `phone_number`, but return None if the text is not a phone number."""
    try:
        return phone_number(text, country)
    except NoPhoneNumber:
        return None


def phone_number(text: str, country: str) -> str:
    """Parse a number to a form like `+493012345678` or, with an extension, `+493012345678x12`. Raises NoPhoneNumber.

    `country` (ISO 3166, such as "DE") applies to numbers without a country code. It may be empty.
    """
    if _USUAL.fullmatch(text) and text[-2] != " " and not _explain_ambiguity(text):  # for speed
        digits = text.replace(" ", "").replace("-", "")
        if len(digits) <= USUAL_CHARACTERS_MAX and _is_plainly_valid(digits):
            return digits
    if len(text) > CHARACTERS_MAX:
        raise NoPhoneNumber(worded("this is not a phone number; %(how)s", how=_advise_on_format(country)))
    text = _INVISIBLE.sub("", text).translate(_WIDE).strip(" \t\n\r\"',;")
    if (linked := _LINKED.fullmatch(text)) and _digits(linked[1]) == _digits(linked[2].replace("%20", "")):
        text = linked[1]
    if listed := _LIST_OF_ONE.fullmatch(text):
        text = listed[1]
    if text.endswith("+") and "+" not in text[:-1]:
        text = f"+{text[:-1]}"  # as displayed in right-to-left text
    if _EXPONENT.fullmatch(text := written_out(text)):
        raise NoPhoneNumber(
            worded(
                "a spreadsheet has shortened this number; type it, or open the file from before with its column as text"
            )
        )
    text = _BESIDE.sub("", text[label.end() :] if (label := _LABEL.match(text)) else text)
    if why := _explain_ambiguity(text):
        raise NoPhoneNumber(why)
    extension = ""
    if found := _EXTENSION.fullmatch(text := _REPEATED.sub(r"\1", text)):
        text = found[1]
        extension = _digits(found[2])
        if len(extension) > EXTENSION_DIGITS_MAX:
            raise NoPhoneNumber(worded("the extension has more than %(limit)s digits", limit=EXTENSION_DIGITS_MAX))
    text = _without_decimals(text, country)
    if _DIFFERENCE.fullmatch(text):
        raise NoPhoneNumber(
            worded(
                "is this only an extension, or did a spreadsheet take the number for a subtraction? Type the whole "
                "number, with an apostrophe first"
            )
        )
    if not _PUNCTUATED.fullmatch(text) or len(_digits(text)) < len("110"):
        raise NoPhoneNumber(worded("this is not a phone number; %(how)s", how=_advise_on_format(country)))
    if any(_is_number(text[: found.start()], country) for found in _BETWEEN.finditer(text, DIGITS_BEFORE_MIN)):
        raise NoPhoneNumber(
            worded("are these two numbers? Write one, without / , ; or + within it, and x before an extension")
        )
    number = _number(text, country)
    _check_end(number, text, country)
    written = _e164(number)
    return f"{written}x{extension}" if extension else written


def _explain_ambiguity(text: str) -> str:
    """Explain why the digits of a text may not be the intended number. Returns "" if there is no such risk."""
    if _PLUS_FOR_ZERO.match(text):
        return worded("does the + stand for a 0? Then write the country's code after it, and otherwise +1 alone")
    if _SWITCHBOARD.search(text):
        return worded("does the last part take the place of the -0? Write all digits as they are dialed")
    if _DIRECT.search(text):
        return worded("a Durchwahl is a part of the number: write all digits as they are dialed from outside")
    return ""


def _without_decimals(text: str, country: str) -> str:
    """Remove the decimals that a program added by treating the number as a quantity. Raises NoPhoneNumber."""
    if amount := _AMOUNT.match(text):
        return _digits(amount[0])
    if not (decimal := _DECIMAL.fullmatch(text)):
        return text
    whole = decimal[1] or decimal[3]
    decimals = decimal[2] or decimal[4]
    if decimals.strip("0"):
        raise NoPhoneNumber(worded("this is a number with a fraction; %(how)s", how=_advise_on_format(country)))
    is_of_program = whole.removeprefix("+").isdecimal() and decimal[2]
    if not is_of_program and _is_number(whole, country) and _is_number(whole + decimals, country):
        raise NoPhoneNumber(worded("do the zeros at its end belong to it? Write it without a point or comma"))
    return whole


def _digits(text: str) -> str:
    """Extract all digits as 0 to 9, including Arabic and full-width ones."""
    return "".join(str(int(character)) for character in text if character.isdecimal())


def _number(text: str, country: str) -> PhoneNumber:
    """Parse a text that has only one possible meaning as a number. Raises NoPhoneNumber otherwise."""
    digits = _digits(text)
    if text.lstrip("([ ").startswith("+"):
        if (area := _AS_IN_AMERICA.fullmatch(text)) and int(area[1]) not in phonenumbers.COUNTRY_CODE_TO_REGION_CODE:
            raise NoPhoneNumber(worded("is the country's code missing, such as 1? Write it after the +"))
        digits = _FORMER_MEXICAN.sub("52", digits)
        number = _valid(f"+{digits}", "")
        if "(0)" in text and (other := _valid(f"+{_digits(text.replace('(0)', ''))}", "")) != number and other:
            raise NoPhoneNumber(worded("does the (0) belong to the number? Write it without brackets, or leave it out"))
        return _require_number(number, "")
    if digits.startswith("00") and (abroad := _valid(f"+{digits[2:]}", "")):
        return abroad
    if not country:
        raise CountryUnknown(_NO_COUNTRY)
    code = phonenumbers.country_code_for_region(country)
    if not code:
        raise NoPhoneNumber(
            by_place(
                f"there is no country {country}; write --country with two letters, such as DE or GB",
                on_pages=worded(
                    "there is no country %(country)s; write two letters, such as DE or GB", country=country
                ),
            )
        )
    digits = _as_dialled(digits, country)
    if digits.startswith("0"):
        numbers = (_valid(digits, each) for each in (country, *_SAME_PLAN.get(country, ())))
        return _require_number(next(filter(None, numbers), None), country)
    # Spreadsheets remove a plus sign and leading zeros, so these digits may begin with a country code.
    home = _valid(f"+{code}{digits}", "")
    abroad = _valid(f"+{digits}", "")
    if (
        home is None
        and abroad is None
        and country in _SAME_PLAN
        and text.isdecimal()
        and not _may_lack_digits(digits, code)
    ):
        return _number(f"0{digits}", country)
    has_zero = home is not None and (phonenumbers.ndd_prefix_for_region(country, True) or "").startswith("0")
    if home is not None and has_zero and _may_be_local(home, digits, country):
        raise NoPhoneNumber(worded("is its area code missing? Write the number with its first 0"))
    if country == "IT" and _SHORT_IN_ITALY.fullmatch(text) and _valid(f"0{digits}", country):
        raise NoPhoneNumber(
            worded("is this a landline that has lost its 0? Write it with +39, and with the 0 if it has one")
        )
    is_doubtful = has_zero and _may_lack_digits(digits, code) and not (home and _is_mobile(home))
    if home is not None and abroad is None and not text.strip().isdecimal() and _lacks_zero(home, digits):
        if country == "IN" and _AS_IN_INDIA.fullmatch(text):
            return home
        if country == "AR":  # where both the 0 and the 15 of mobile numbers are commonly omitted
            raise NoPhoneNumber(worded("is this a mobile number? Write +54 9 before it, and otherwise its first 0"))
        raise NoPhoneNumber(worded("is this a number of another country? Write it with +, or with its first 0"))
    if abroad == home or (abroad is None and not is_doubtful):
        return _require_number(home, country)
    if abroad is not None and abroad.country_code == code and (home is None or len(digits) > NATIONAL_DIGITS_MAX):
        return abroad
    if home is not None and (not has_zero or (not is_doubtful and _is_mobile_without_zero(home, digits))):
        return home  # such as 202 555 0123 or 131 2345 6789, which is the national format in that country
    if home is None:
        raise NoPhoneNumber(worded("is this a number of another country? Write it with + and the country's code"))
    raise NoPhoneNumber(
        worded(
            "does this begin with the country's code %(code)s? Then write + before it, and otherwise write the "
            "number with its first 0",
            code=abroad.country_code if abroad else code,
        )
    )


def _as_dialled(digits: str, country: str) -> str:
    """Remove Mexico's former prefixes, and restore the 0 of Hungary's prefix 06."""
    if country == "MX":
        return _FORMER_IN_MEXICO.sub("", _FORMER_MEXICAN.sub("52", digits))
    if country == "HU" and digits.startswith("6") and _valid(f"0{digits}", country) and not _valid(f"+{digits}", ""):
        return f"0{digits}"
    return digits


def _lacks_zero(number: PhoneNumber, digits: str) -> bool:
    """Whether the national format has a 0 before these digits. Lithuania formerly used an 8."""
    written = phonenumbers.format_number(number, phonenumbers.PhoneNumberFormat.NATIONAL)
    return written.lstrip("(").startswith("0") and str(number.national_number) == digits


def _is_mobile_without_zero(number: PhoneNumber, digits: str) -> bool:
    """Whether this is a mobile number in a country where only other numbers have a leading 0, such as China."""
    return not _lacks_zero(number, digits) and _is_mobile(number)


def _is_mobile(number: PhoneNumber) -> bool:
    return phonenumbers.number_type(number) == phonenumbers.PhoneNumberType.MOBILE


def _check_end(number: PhoneNumber, text: str, country: str) -> None:
    """Raise NoPhoneNumber if the country code is repeated, as in 0 49 170 1234567, or an extension seems to follow."""
    national = str(number.national_number)
    code = str(number.country_code)
    is_long = len(national) > NATIONAL_DIGITS_MAX
    if is_long and national.startswith(code) and _valid(f"+{national}", ""):
        raise NoPhoneNumber(
            worded("is the country's code %(code)s in it twice, or a 0 before it? %(how)s", code=code, how=HOW)
        )
    last = _LAST_DIGITS.search(text)
    if any(_is_number(text[: found.start()], country) for found in _BRACKET.finditer(text, DIGITS_BEFORE_MIN)):
        raise NoPhoneNumber(worded("is that an extension in brackets? Then write x before it, and otherwise remove it"))
    if last and is_long and _is_number(text[: last.start()], country):
        raise NoPhoneNumber(worded("does it end with an extension? Then write x before that, and otherwise no space"))
    if (alone := _DIGIT_ALONE.search(text)) and _is_mobile(number) and _is_number(text[: alone.start()], country):
        raise NoPhoneNumber(
            worded("does the last digit belong to the number? Then remove the space, and otherwise the digit")
        )


def _may_be_local(number: PhoneNumber, digits: str, country: str) -> bool:
    """Whether this may be a local number without its area code, in a country where area codes vary in length."""
    plan: Any = phonenumbers.PhoneMetadata.metadata_for_region(country, None)
    lengths = plan.fixed_line.possible_length or plan.general_desc.possible_length
    return len(digits) <= LOCAL_DIGITS_MAX and len(lengths) > 1 and not _is_mobile(number)


def _may_lack_digits(digits: str, code: int) -> bool:
    """Whether these digits could be an international number of this country from which a digit is missing."""
    return digits.startswith(str(code)) and phonenumbers.is_possible_number(
        PhoneNumber(code, int(digits.removeprefix(str(code)) or 0))
    )


def _require_number(number: PhoneNumber | None, country: str) -> PhoneNumber:
    if number is None:
        where = worded(" in %(country)s", country=country) if country else ""
        raise NoPhoneNumber(
            worded("there is no such phone number%(where)s; %(how)s", where=where, how=_advise_on_format(country))
        )
    return number


@cache
def _advise_on_format(country: str) -> str:
    example = phonenumbers.example_number_for_type(country, phonenumbers.PhoneNumberType.MOBILE) if country else None
    return worded("write it like %(example)s", example=_e164(example)) if example else HOW


def _is_number(text: str, country: str) -> bool:
    try:
        return _number(text, country) is not None
    except NoPhoneNumber:
        return False


def _is_plainly_valid(text: str) -> bool:
    """Whether a number like +493012345678 is valid as written. If not, it may still be valid without a prefix.

    This gives the same answer as `phonenumbers.is_valid_number`, but faster: each country's patterns are combined.
    """
    for end in range(2, 5):
        if regions := phonenumbers.COUNTRY_CODE_TO_REGION_CODE.get(int(text[1:end])):
            prefix, countries = _numbering_plan(regions)
            national = text[end:]
            if len(text) <= DIGITS_MIN or national.startswith(prefix):
                return False
            for leading, numbers in countries:
                if leading is None and numbers.fullmatch(national):
                    return True
                if leading is not None and leading.match(national):
                    return bool(numbers.fullmatch(national))
            return False
    return False


Numbers = re.Pattern[str]


@cache
def _numbering_plan(regions: Sequence[str]) -> tuple[str, Sequence[tuple[Numbers | None, Numbers]]]:
    """Return the national prefix of the countries that share a code, and two patterns for each of these countries.

    The first pattern matches the leading digits that distinguish the country, if any. The second matches all its valid
    numbers. The prefix is "" if patterns alone can't decide; every number begins with that prefix.
    """
    plans: list[Any] = [phonenumbers.PhoneMetadata.metadata_for_region(region, None) for region in regions]
    prefix = plans[0].national_prefix_for_parsing or "none" if plans[0] else ""
    if prefix != "none" and not prefix.isdecimal():
        return "", ()
    found = []
    for plan in plans:
        kinds = "|".join(kind.national_number_pattern or "-" for name in KINDS if (kind := getattr(plan, name)))
        numbers = re.compile(f"(?=(?:{plan.general_desc.national_number_pattern})$)(?:{kinds})")
        is_shared = plan.leading_digits and len(plans) > 1
        found.append((re.compile(plan.leading_digits) if is_shared else None, numbers))
    return prefix, found


def _valid(text: str, country: str) -> PhoneNumber | None:
    try:
        number = phonenumbers.parse(text, country or None)
    except NumberParseException:
        return None
    digits = len(_e164(number)) - len("+")
    return number if DIGITS_MIN <= digits <= DIGITS_MAX and phonenumbers.is_valid_number(number) else None


def _e164(number: PhoneNumber) -> str:
    return f"+{number.country_code}{phonenumbers.national_significant_number(number)}"
