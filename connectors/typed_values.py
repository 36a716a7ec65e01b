"""Reads the values that an operator types or pastes into a command or a form, by the same rules as imports.

The operator may know better, so a value that an import would refuse is kept with a warning if the cluster can store it.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from connectors.display_names import display_name
from connectors.imports.tables.cells import plain_name, plain_text, trim_cell, user_name, without_label
from connectors.language_names import is_unknown, tag_of
from connectors.mail_addresses import mail_address
from connectors.phones import HOW, CountryUnknown, NoPhoneNumber, phone_number
from watchword.names import is_visible, normalised_name

_BETWEEN_DIGITS: Final = re.compile(r"[\s()/.-]")
_BARE_ADDRESS: Final = re.compile(r"[^\s@<>,;:?]+@[^\s@<>,;:?]+")
# Outlook shows a contact as "Name (address)". Imports refuse this form: it may be "ask the manager (address)".
_BEHIND_NAME: Final = re.compile(r"[^@()]+\(([^\s()@]+@[^\s()@]+)\);?")
_STORABLE: Final = re.compile(r"\+[1-9][0-9]{6,14}(?:x[0-9,*#@]+)?")


class Typed(NamedTuple):
    """`note` is a warning for the operator or, if `is_tidied`, only states the value that is stored."""

    value: str
    note: str = ""
    is_tidied: bool = False

    @property
    def is_doubtful(self) -> bool:
        return bool(self.note) and not self.is_tidied


def _note_if_tidied(value: str, text: str) -> Typed:
    return Typed(value) if value == text else Typed(value, f"taken as {value}", is_tidied=True)


def typed_phone(text: str) -> Typed:
    """Normalize a typed phone number. Raises ValueError if the cluster could not store it."""
    try:
        return Typed(phone_number(text, ""))
    except NoPhoneNumber as error:
        digits = _BETWEEN_DIGITS.sub("", text)
        if digits and not _STORABLE.fullmatch(digits):
            raise ValueError(
                f"its country is not known: {HOW}" if isinstance(error, CountryUnknown) else str(error)
            ) from None
        has_signs = re.search("x.*[,*#@]", digits)  # pauses and keys, which files never contain
        return Typed(digits, "" if has_signs or not digits else f"kept as {digits}, but look at it: {error}")


def typed_mail(text: str) -> Typed:
    """Normalize a typed email address. Raises ValueError if it is unusable."""
    if not text:
        return Typed("")
    behind = _BEHIND_NAME.fullmatch(trim_cell(text))
    try:
        address = mail_address(plain_name(behind[1] if behind else trim_cell(text)))
    except ValueError as error:
        if not _BARE_ADDRESS.fullmatch(text):
            raise
        return Typed(text, f"kept, but look at it: {error}")
    if "." not in address.partition("@")[2]:
        return Typed(address, "its domain has no dot; is it complete?")
    return _note_if_tidied(address, text)


def typed_language(text: str) -> Typed:
    tag = tag_of(text).replace("_", "-")
    return Typed(tag, "no language has this code") if is_unknown(tag) else _note_if_tidied(tag, text)


def typed_group(text: str) -> Typed:
    name = plain_text(text.replace("；", ";")).strip()
    if not is_visible(name):
        raise ValueError("it has a tab, a line break or an invisible character; between groups, write a semicolon")
    if name.startswith("--"):
        raise ValueError("its value is missing, since another option follows")
    if "," in name:
        return Typed(name, "a comma is a part of a group's name; between several groups, write a semicolon")
    return Typed(name)


def typed_serial(text: str) -> str:
    """Return a serial number without a label such as "S/N:", and without spaces."""
    return "".join(without_label(plain_name(trim_cell(text))).split())


def typed_search(text: str) -> str:
    """Return a pasted phone number, email address or serial number as it is stored, and other texts unchanged."""
    with suppress(ValueError):
        if "<" in text or text.lower().startswith("mailto:"):
            return typed_mail(text).value
        if "(0)" in text:
            return typed_phone(text).value
    return without_label(text).replace(", ", " ")  # as in "Rossi, Maria"


READERS: Final[Mapping[str, Callable[[str], Typed]]] = {
    "phone": typed_phone,
    "backup_phone": typed_phone,
    "mail": typed_mail,
    "language": typed_language,
    "group": typed_group,
    "display_name": lambda text: _note_if_tidied(display_name(text), text),
}


def username_warning(name: str) -> str:
    """Return a warning if an import would not take this username as it is. Commands never change a name."""
    try:
        plain = user_name(trim_cell(name))
    except ValueError:
        return "this username contains unusual punctuation; check it"
    return "" if normalised_name(plain) == normalised_name(name) else f"this is a different user from {plain}"
