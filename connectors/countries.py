"""Recognizes countries by name or code. The names come from the Unicode CLDR, through Babel."""

from functools import cache
from typing import Final

from babel.core import Locale, get_global
from phonenumbers import SUPPORTED_REGIONS

from connectors.language_names import COMMON_LANGUAGES

# Names that the CLDR lacks, and the license plate codes that are used in postal addresses.
_OTHER_NAMES: Final = {
    "AT": ("A",),
    "BE": ("B",),
    "CZ": ("Czech Republic", "Tschechische Republik", "République tchèque", "Česká republika"),
    "DE": ("D", "BRD"),
    "ES": ("E",),
    "FR": ("F",),
    "GB": ("UK", "England", "Great Britain", "Großbritannien", "Scotland", "Wales", "Northern Ireland"),
    "GR": ("EL",),
    "HK": ("Hong Kong", "Hongkong"),
    "HU": ("H",),
    "IT": ("I",),
    "LI": ("FL",),
    "LU": ("L",),
    "MK": ("Macedonia",),
    "MM": ("Myanmar",),
    "MO": ("Macao",),
    "NL": ("Holland", "The Netherlands"),
    "NO": ("N",),
    "PT": ("P",),
    "RU": ("Russian Federation",),
    "SE": ("S",),
    "SK": ("Slovak Republic",),
    "TR": ("Turkey",),
    "US": ("America", "United States of America", "U.S."),
}


def country_code(text: str) -> str:
    """Return the two-letter code for a country's name or code, or "" if it is unknown or has no phone numbers."""
    code = text.strip().upper()
    if code and code not in SUPPORTED_REGIONS:
        name = _fold_name(text)
        code = _aliases().get(name) or next(filter(None, (_names_in(tag).get(name) for tag in COMMON_LANGUAGES)), "")
    return code if code in SUPPORTED_REGIONS else ""


@cache
def _aliases() -> dict[str, str]:
    aliases = get_global("territory_aliases").items()
    found = {
        alias.lower(): codes[0]
        for alias, codes in aliases
        if alias.isalpha() and len(alias) == len("DEU") and not codes[1:]
    }
    return found | {_fold_name(name): code for code, names in _OTHER_NAMES.items() for name in names}


@cache
def _names_in(language: str) -> dict[str, str]:
    return {_fold_name(name): code for code, name in Locale(language).territories.items()}


def _fold_name(text: str) -> str:
    return "".join(filter(str.isalnum, text.casefold().replace("&", "and")))
