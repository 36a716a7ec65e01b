"""Reads the cells of a person beside the name and the phone numbers. No error quotes a cell."""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

from connectors.imports.people.values import (
    FLAGS,
    METHOD_WORDS,
    PIN_MODES,
    STATE_WORDS,
)
from connectors.imports.tables.cells import MARK, MarkedText, is_ditto, marked, plain_name, plain_text, unformatted
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.departure_words import says_left
from connectors.imports.tables.headings import folded
from connectors.language_names import COUNTRIES_OF_LANGUAGES, COUNTRIES_WITH_SEVERAL, LANGUAGES, is_unknown
from connectors.mail_addresses import mail_address
from watchword.names import is_visible
from watchword.v1 import people_pb2 as people

METHODS: Final = {
    "oath-token": people.METHOD_OATH_TOKEN,
    "phone-call": people.METHOD_PHONE_CALL,
    "text-message": people.METHOD_TEXT_MESSAGE,
    "app": people.METHOD_APP,
    "passkey": people.METHOD_PASSKEY,
}
GROUP_BYTES_MAX: Final = 128
LANGUAGE_CHARACTERS_MAX: Final = 35
_LANGUAGE: Final = re.compile(r"[A-Za-z]{2,3}(?:-[A-Za-z0-9]{1,8})*")


class UnknownWord(ValueError):
    """Of a column with few words, such as yes and no. `advice_on_words` says what to do."""


def _mail(cell: str) -> str:
    address = mail_address(plain_name(cell))
    if address.startswith("-") and not isinstance(cell, MarkedText):  # that of a list
        raise ValueError(f"there is a dash before the address; remove it or, if it is right, {MARK}")
    return address


@lru_cache
def _language(cell: str) -> str:
    if cell.startswith("'") and _LANGUAGE.fullmatch(cell[1:]) and len(cell[1:]) <= LANGUAGE_CHARACTERS_MAX:
        return cell[1:]
    tag = plain_name(cell).rstrip(".").replace("_", "-")
    if tag in COUNTRIES_WITH_SEVERAL:
        raise ValueError("this country has several languages; write one, such as de or fr")
    tag = COUNTRIES_OF_LANGUAGES.get(tag) or LANGUAGES.get(tag.casefold(), tag)
    if not _LANGUAGE.fullmatch(tag) or len(tag) > LANGUAGE_CHARACTERS_MAX:
        raise ValueError("this is no language tag like de or pt-BR")
    if is_unknown(tag):
        raise ValueError("no language has this code, but perhaps a country; write the language's, such as de or es")
    return tag


def language_cell(tag: str) -> str:
    """A cell from which the same tag is read: marked, if it would be corrected or refused."""
    with suppress(ValueError):
        if not tag or _language(tag) == tag:
            return marked(tag)
    return f"'{tag}"


@lru_cache(typed=True)  # a cell that is marked as text is of another type
def _group(cell: str) -> str:
    name = unformatted(plain_text(cell))
    if is_ditto(cell):
        raise ValueError("this stands for the cell above it; write that again")
    if not is_visible(name):
        raise ValueError("the name has a line break or invisible characters")
    if len(name.encode()) > GROUP_BYTES_MAX:
        raise ValueError(f"the name is longer than {GROUP_BYTES_MAX} bytes")
    return name


def _flag(cell: str) -> bool:
    if (value := FLAGS.get(cell.lower())) is None:
        raise UnknownWord
    return value


def _state(cell: str) -> bool:
    value = STATE_WORDS.get(cell.lower())
    return (not says_left(cell) and _flag(cell)) if value is None else value


def _is_disabled(cell: str) -> bool:
    """A date means yes: since that day the person may not sign in."""
    return bool(dates_in(cell)) or _flag(cell)


def _is_disabled_account(cell: str) -> bool:
    """Of Active Directory's userAccountControl, whose second bit says it."""
    cell = unformatted(cell)
    if not (cell.isascii() and cell.isdecimal()):
        raise ValueError("this is no number of Active Directory")
    return bool(int(cell) & 2)


def _method(cell: str) -> people.Method.ValueType:
    if (method := METHOD_WORDS.get(folded(cell))) is None:
        raise UnknownWord
    return METHODS[method]


def _pin_mode(cell: str) -> bool:
    value = PIN_MODES.get(folded(cell))
    return _flag(cell) if value is None else value


def advice_on_words(name: str) -> str:
    """What to do about a word that is not known in a column."""
    # An operator may copy the example as it is, so it must not enable anybody.
    safe = "yes" if name == "disabled" else "no"
    known, example = (f"one of {', '.join(METHODS)}", "app") if name == "method" else ("yes or no", safe)
    return f"write {known}, or say what the word means, such as --value {name}:WORD={example}"


# They raise ValueError.
READERS: Final[Mapping[str, Callable[[str], Any]]] = {
    "mail": _mail,
    "language": _language,
    "method": _method,
    "pin_mode": _pin_mode,
    "group": _group,
    "notify": _flag,
    "enabled": _state,
    "disabled": _is_disabled,
    "account_control": _is_disabled_account,
}
