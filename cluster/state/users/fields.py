"""The fields of a user that operators, directories and imports can set, declared once.

A new row has the command version of the next release. development/where-to-change.md lists the further steps.

Connectors and the command line import this module, so it must not import the store or any handler. A released rule
never changes, because logs are replayed with it. Cleaning up what users type belongs in `connectors.typed_values`.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from typing import Any, Final, NamedTuple

from cluster.state.core import features
from cluster.state.core.records import COMMAND_VERSION_FIRST

ENABLED: Final = "enabled"  # the only field that is stored in `User` instead of `Person`
ALLOWED: Final = "allowed"
PHONES: Final = ("phone", "backup_phone")
PHONE_CHARACTERS_MAX: Final = 33  # "+", up to 15 digits (E.164), "x", and an extension of up to 16 characters
MAIL_BYTES_MAX: Final = 254  # RFC 5321, section 4.5.3.1.3, without the brackets
LANGUAGE_CHARACTERS_MAX: Final = 35  # RFC 5646, section 4.4.1
GROUP_BYTES_MAX: Final = 128
FURTHER_GROUPS_BYTES_MAX: Final = 1_024
DISPLAY_NAME_BYTES_MAX: Final = 256
NAME_PART_BYTES_MAX: Final = 128
# These decide nothing, so a cluster whose version lacks one ignores it instead of refusing the user.
PERSONAL_NAMES: Final = ("display_name", "given_name", "family_name")
LANGUAGE_TAG: Final = r"[A-Za-z]{2,8}(?:-[A-Za-z0-9]{1,8})*"


class Method(IntEnum):
    """A method for the second factor. The numbers are those of the gRPC interface."""

    UNSPECIFIED = 0
    OATH_TOKEN = 1
    PHONE_CALL = 2
    TEXT_MESSAGE = 3
    APP = 4
    PASSKEY = 5  # only as the preferred method, since command version 6


BY_PHONE_NUMBER: Final = frozenset({Method.PHONE_CALL, Method.TEXT_MESSAGE})
# In a directory's memberships, this precedes a group that an account may be in. Groups' own names have no capitals.
POSSIBLY: Final = "POSSIBLY "
FOREIGN: Final = " "  # precedes SOURCE:NAME of another directory's group. Names never begin with a space.

# Converts the text in a command to the stored value. It returns None if the text is not allowed.
Parser = Callable[[str], Any]


class Field(NamedTuple):
    """The rules for one field."""

    parse: Parser
    requirement: str = ""  # completes the error for a value that `parse` refuses
    since: int = COMMAND_VERSION_FIRST  # the command version that introduced the field
    protected: bool = False  # for a staff member, only an operator's certificate may change it
    typed: bool = False  # a text that operators type on the command line, and that `user show` prints
    parse_first: Parser | None = None  # the stricter rule of the first command version, if it had one


def _text(pattern: str, bytes_max: int) -> Parser:
    """Return a parser for texts that match the pattern. The empty text, which removes the value, is always allowed."""
    shape = re.compile(f"(?:{pattern})?")
    return lambda value: value if shape.fullmatch(value) and len(value.encode()) <= bytes_max else None


def _flag(value: str) -> bool | None:
    return {"0": False, "1": True}.get(value)


def _method(value: str) -> Method | None:
    return next((method for method in Method if str(int(method)) == value), None)


def _method_except_passkey(value: str) -> Method | None:
    method = _method(value)
    return None if method is Method.PASSKEY else method


def _methods(value: str) -> tuple[Method, ...] | None:
    """Parse method numbers in ascending order, separated by spaces. Passkeys are always allowed, so never listed."""
    methods = [_method_except_passkey(number) for number in value.split()]
    found = tuple(method for method in methods if method)
    return found if len(found) == len(methods) and list(found) == sorted(set(found)) else None


_NAMES: Final = r"[^\x00-\x1f\x7f]*"
_PHONE: Final = Field(
    # In an extension, "," waits for one second, and "@" waits until the other side is silent.
    _text(r"\+[1-9][0-9]{6,14}(?:x(?=[,*#@]*[0-9])[0-9,*#@]{1,16})?", PHONE_CHARACTERS_MAX),
    "must be a number with its country's code, such as +493012345678, with an extension after x",
    protected=True,
    typed=True,
    parse_first=_text(r"\+[1-9][0-9]{6,14}(?:x[0-9]{1,11})?", PHONE_CHARACTERS_MAX),
)
_NAME_PART: Final = Field(
    _text(_NAMES, NAME_PART_BYTES_MAX), f"must be a name of at most {NAME_PART_BYTES_MAX} bytes", since=9
)

FIELDS: Final[Mapping[str, Field]] = {
    "phone": _PHONE,
    "backup_phone": _PHONE,
    "mail": Field(
        _text(r"[^\s@<>]+@[^\s@<>]+", MAIL_BYTES_MAX),
        f"must be one address, of at most {MAIL_BYTES_MAX} bytes",
        protected=True,
        typed=True,
    ),
    "language": Field(
        _text(LANGUAGE_TAG, LANGUAGE_CHARACTERS_MAX), "must be a language tag, such as de or pt-BR", typed=True
    ),
    "method": Field(_method, protected=True, parse_first=_method_except_passkey),
    "pin_mode": Field(_flag, protected=True),
    "group": Field(_text(_NAMES, GROUP_BYTES_MAX), f"must be a name of at most {GROUP_BYTES_MAX} bytes", typed=True),
    "notify": Field(_flag),
    ENABLED: Field(_flag),
    ALLOWED: Field(_methods, "must be methods of the contract", since=6, protected=True),
    "further_groups": Field(
        _text(_NAMES, FURTHER_GROUPS_BYTES_MAX),
        f"must be names of at most {FURTHER_GROUPS_BYTES_MAX:,} bytes together",
        since=6,
    ),
    "display_name": Field(
        _text(_NAMES, DISPLAY_NAME_BYTES_MAX),
        f"must be a name of at most {DISPLAY_NAME_BYTES_MAX} bytes",
        since=7,
        typed=True,
    ),
    "given_name": _NAME_PART,
    "family_name": _NAME_PART,
}
TYPED_FIELDS: Final = tuple(name for name, field in FIELDS.items() if field.typed)
_PASSKEY_PREFERRED: Final = ("method", str(int(Method.PASSKEY)))


def parser_of(name: str, command_version: int) -> Parser | None:
    """Return the parser of a field at this command version, or None if the version has no such field."""
    field = FIELDS.get(name)
    if field is None or field.since > max(command_version, COMMAND_VERSION_FIRST):
        return None
    return field.parse_first if field.parse_first and command_version <= COMMAND_VERSION_FIRST else field.parse


def version_needed_by(values: Iterable[tuple[str, str]]) -> int:
    """Return the command version that introduced the newest of these fields and values."""
    versions = (
        features.PREFERRED_PASSKEY if (name, text) == _PASSKEY_PREFERRED else FIELDS[name].since
        for name, text in values
        if name in FIELDS
    )
    return max(versions, default=COMMAND_VERSION_FIRST)
