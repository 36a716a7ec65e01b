"""The fields of a user in a table, and the validator of each. No error message quotes a cell.

The limits are those of the gRPC contract, so the cluster accepts every row that is accepted here.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

from connectors.display_names import display_name
from connectors.imports.tables.cells import (
    CORRECT,
    MARK,
    MarkedText,
    mark_as_text,
    plain_name,
    plain_text,
    undo_formatting,
    user_name,
)
from connectors.imports.tables.headings import fold_heading
from connectors.imports.vocabulary import CELL_WORDS, FLAGS
from connectors.language_names import COUNTRIES_OF_LANGUAGES, COUNTRIES_WITH_SEVERAL, is_unknown, tag_of
from connectors.mail_addresses import mail_address
from connectors.messages import by_place, worded
from watchword.methods import API_VALUES, BY_SPELLING, NAMES, spellings_of
from watchword.names import is_visible, normalised_name
from watchword.v1 import people_pb2 as people

LOCAL_GROUPS: Final = "local_groups"  # the last column of an export, which an import doesn't use
# In the order of the columns in an export.
FIELDS: Final = (
    "user",
    "phone",
    "backup_phone",
    "mail",
    "language",
    "method",
    "pin_mode",
    "group",
    "notify",
    "enabled",
    "display_name",
)
PHONES: Final[tuple[str, ...]] = ("phone", "backup_phone")
REMOVABLE: Final = (*PHONES, "mail", "language", "group", "display_name")
STATUS_COLUMNS: Final = ("enabled", "disabled", "account_control")
DASHES: Final = frozenset("-‐‑‒–—−")  # a cell with one of these removes the value; Word turns hyphens into dashes

_METHODS: Final = {each: people.Method.ValueType(API_VALUES[BY_SPELLING[each]]) for each in spellings_of(API_VALUES)}
# Exports name a method as the API does.
METHOD_NAMES: Final = {
    value: name.removeprefix("METHOD_").lower().replace("_", "-") for name, value in people.Method.items() if value
}
STATUSES: Final = {word: name == "enabled" for name, words in CELL_WORDS["statuses"].items() for word in words}
_METHOD_WORDS: Final = {
    word: value
    for name, value in _METHODS.items()
    for word in (fold_heading(name), *CELL_WORDS["methods"].get(name, ()))
}
_PIN_MODES: Final = {"standard": False, "otp": False, "pin": True, "otppin": True}  # of Azure MFA Server

USER_BYTES_MAX: Final = 256
GROUP_BYTES_MAX: Final = 128
LANGUAGE_CHARACTERS_MAX: Final = 35
_LANGUAGE: Final = re.compile(r"[A-Za-z]{2,3}(?:-[A-Za-z0-9]{1,8})*")
_FRACTION: Final = re.compile(r"\d+[.,]\d+")


class UnknownWord(ValueError):
    """A column with a fixed set of values, such as yes and no, has another one. See `advice_on_words`."""


def advice_on_words(name: str) -> str:
    # An operator may copy the example as it is, so it must not enable any user.
    safe = "yes" if name == "disabled" else "no"
    methods = ", ".join(NAMES[each] for each in API_VALUES)
    known, example = (
        (worded("one of %(methods)s", methods=methods), "app") if name == "method" else (worded("yes or no"), safe)
    )
    return by_place(
        f"write {known}, or define the word with an option such as --value {name}:WORD={example}",
        on_pages=worded("write %(known)s", known=known),
    )


def username(cell: str) -> str:
    """Return the username in a cell. Raises ValueError if it is missing or invalid."""
    name = user_name(cell)
    if not name:
        raise ValueError(worded("the name is missing"))
    if not is_username(name):
        raise ValueError(
            worded(
                "the name has line breaks or invisible characters, or more than %(limit)s bytes", limit=USER_BYTES_MAX
            )
        )
    if _FRACTION.fullmatch(name) and not isinstance(cell, MarkedText):
        raise ValueError(worded("this is a decimal number; %(advice)s", advice=CORRECT))
    return name


def is_username(name: str) -> bool:
    if not name or name in DASHES or not is_visible(name):
        return False
    if name.isascii():
        return len(name) <= USER_BYTES_MAX
    return max(len(name.encode()), len(normalised_name(name).encode())) <= USER_BYTES_MAX


def _mail(cell: str) -> str:
    address = mail_address(plain_name(cell))
    if address.startswith("-") and not isinstance(cell, MarkedText):
        raise ValueError(
            worded("the address begins with a dash; remove it or, if it is right, %(advice)s", advice=MARK)
        )
    return address


@lru_cache
def _language(cell: str) -> str:
    if cell.startswith("'") and _LANGUAGE.fullmatch(cell[1:]) and len(cell[1:]) <= LANGUAGE_CHARACTERS_MAX:
        return cell[1:]
    tag = plain_name(cell).rstrip(".").replace("_", "-")
    if tag in COUNTRIES_WITH_SEVERAL:
        raise ValueError(worded("this country has several languages; write one, such as de or fr"))
    tag = COUNTRIES_OF_LANGUAGES.get(tag) or tag_of(tag)
    if not _LANGUAGE.fullmatch(tag) or len(tag) > LANGUAGE_CHARACTERS_MAX:
        raise ValueError(worded("this is not a language tag such as de or pt-BR"))
    if is_unknown(tag):
        raise ValueError(
            worded("this is not a language code; if it is a country, write its language, such as de or es")
        )
    return tag


def language_cell(tag: str) -> str:
    """Return a cell from which the same tag is read. It is marked as text if it would be corrected or refused."""
    with suppress(ValueError):
        if not tag or _language(tag) == tag:
            return mark_as_text(tag)
    return f"'{tag}"


@lru_cache(typed=True)  # a cell that is marked as text has another type
def _group(cell: str) -> str:
    name = undo_formatting(plain_text(cell))
    if not is_visible(name):
        raise ValueError(worded("the name has a line break or invisible characters"))
    if len(name.encode()) > GROUP_BYTES_MAX:
        raise ValueError(worded("the name is longer than %(limit)s bytes", limit=GROUP_BYTES_MAX))
    return name


def _flag(cell: str) -> bool:
    if (value := FLAGS.get(cell.lower())) is None:
        raise UnknownWord
    return value


def _status(cell: str) -> bool:
    return _flag(cell) if (value := STATUSES.get(cell.lower())) is None else value


def _is_disabled_account(cell: str) -> bool:
    """Read the ACCOUNTDISABLE bit of Active Directory's userAccountControl."""
    cell = undo_formatting(cell)
    if not (cell.isascii() and cell.isdecimal()):
        raise ValueError(worded("this is not a userAccountControl number"))
    return bool(int(cell) & 2)


def _method(cell: str) -> people.Method.ValueType:
    if (method := _METHOD_WORDS.get(fold_heading(cell))) is None:
        raise UnknownWord
    return method


def _pin_mode(cell: str) -> bool:
    return _flag(cell) if (value := _PIN_MODES.get(fold_heading(cell))) is None else value


# Each raises ValueError. Phone numbers may span several columns: see `phones`.
VALIDATORS: Final[Mapping[str, Callable[[str], Any]]] = {
    "mail": _mail,
    "language": _language,
    "method": _method,
    "pin_mode": _pin_mode,
    "group": _group,
    "display_name": lambda cell: display_name(plain_text(cell)),
    "notify": _flag,
    "enabled": _status,
    "disabled": _flag,
    "account_control": _is_disabled_account,
}
