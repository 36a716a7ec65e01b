"""A person's values as an operator types or pastes them into a command or a form. They are read as those of files are.

An operator may know better than a numbering plan, so what is only doubtful is kept, with a note.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from connectors.imports.tables.cells import (
    HTML_CODE,
    cell_error,
    plain_name,
    plain_text,
    trimmed,
    user_name,
    without_label,
)
from connectors.language_names import COUNTRIES_WITH_SEVERAL, is_unknown, language_of_country, tag_of
from connectors.mail_addresses import doubt_about_mail, mail_address
from connectors.phones import HOW, NoPhoneNumber, phone_number
from watchword.garbled_text import lacks_letter, ungarbled
from watchword.names import is_visible, normalised_name

_BETWEEN_DIGITS: Final = re.compile(r"[\s()/.-]")
_BARE_ADDRESS: Final = re.compile(r"[^\s@<>,;:?]+@[^\s@<>,;:?]+")
# Outlook shows a contact as "Name (address)". Imports refuse this form: it may be "ask the manager (address)".
_BEHIND_NAME: Final = re.compile(r"[^@()]+\(([^\s()@]+@[^\s()@]+)\);?")
_OF_DIRECTORY: Final = re.compile(r"cn=|[\w.-]+\\", re.IGNORECASE)
_STORABLE: Final = re.compile(r"\+[1-9][0-9]{6,14}(?:x[0-9,*#@]+)?")
_WORD_PROCESSOR: Final = re.compile("[–—“”„‘«»]|^[\"']|[\"']$")
_NO_NAME: Final = re.compile(r"[<>,;:]|^'.*'$")


class Typed(NamedTuple):
    """`note`: what the operator should check; empty if there is nothing. `is_tidied`: it only names the new form."""

    value: str
    note: str = ""
    is_tidied: bool = False

    @property
    def is_doubtful(self) -> bool:
        return bool(self.note) and not self.is_tidied


def _tidied(value: str, text: str) -> Typed:
    return Typed(value) if value == text else Typed(value, f"taken as {value}", is_tidied=True)


def typed_phone(text: str) -> Typed:
    """Raises ValueError if the cluster could not store it."""
    try:
        return Typed(phone_number(text, ""))
    except NoPhoneNumber as error:
        digits = _BETWEEN_DIGITS.sub("", text)
        if digits and not _STORABLE.fullmatch(digits):
            raise ValueError(
                str(error) if "--country" not in str(error) else f"its country is not known: {HOW}"
            ) from None
        has_signs = re.search("x.*[,*#@]", digits)  # to be dialled, which no file has
        return Typed(digits, "" if has_signs or not digits else f"kept as {digits}, but look at it: {error}")


def typed_mail(text: str) -> Typed:
    """Raises ValueError."""
    if not text:
        return Typed("")
    behind = _BEHIND_NAME.fullmatch(trimmed(text))
    try:
        address = mail_address(plain_name(behind[1] if behind else trimmed(text)))
    except ValueError as error:
        if not _BARE_ADDRESS.fullmatch(text):
            raise
        return Typed(text, f"kept, but look at it: {error}")
    if "." not in address.partition("@")[2]:
        return Typed(address, "its domain has no dot; is it complete?")
    if not address.partition("@")[0].isascii():
        return Typed(address, "many mail servers take only the letters a to z before the @; is it right?")
    if doubt := doubt_about_mail(address):
        return Typed(address, doubt)
    return _tidied(address, text)


def typed_language(text: str) -> Typed:
    if meant := language_of_country(text):
        return Typed(text, f"this is also a country's code, but counts as a language's; do you mean {meant}?")
    if text.upper() in COUNTRIES_WITH_SEVERAL:
        return Typed(text, "this is also the code of a country with several languages, but counts as a language's")
    tag = tag_of(text).replace("_", "-")
    if tag.upper().endswith("-UK"):
        return Typed(tag, "the code of the United Kingdom is GB, as in en-GB")
    return Typed(tag, "no language has this code; is it a country's?") if is_unknown(tag) else _tidied(tag, text)


def typed_group(text: str) -> Typed:
    name = plain_text(text.replace("；", ";")).strip()
    if not is_visible(name):
        raise ValueError("it has a tab, a line break or an invisible character; between groups, write a semicolon")
    if name.startswith("--"):
        raise ValueError("its value is missing, since another option follows")
    if name == "-":
        return Typed(name, 'this is a group with the name -; an empty text ("") removes the group')
    if _OF_DIRECTORY.match(name):
        return Typed(name, "all of this is the group's name here, and front ends must have the same")
    if "," in name:
        return Typed(name, "a comma is a part of a group's name; between several groups, write a semicolon")
    return Typed(name, doubt_about_text(name))


def typed_serial(text: str) -> str:
    """Without what labels, lists and mails put around it and between its groups."""
    return "".join(without_label(plain_name(trimmed(text))).split())


def typed_search(text: str) -> str:
    """A whole number or address as it is stored, a serial number without its label, and any other text as it is."""
    with suppress(ValueError):
        if "<" in text or text.lower().startswith("mailto:"):
            return typed_mail(text).value
        if "(0)" in text:
            return typed_phone(text).value
    return without_label(text)


def doubt_about_text(text: str) -> str:
    """Of a name that others will see as it is."""
    if doubt := _doubt_about_program(text):
        return doubt
    return "its quotation marks or long dashes are a part of the name" if _WORD_PROCESSOR.search(text) else ""


def _doubt_about_program(text: str) -> str:
    if ungarbled(text) != text or lacks_letter(text) or HTML_CODE.search(text):
        return "a program seems to have changed a letter in it; is it right?"
    return "this seems to be a spreadsheet's formula or error; is it right?" if cell_error(text) else ""


READERS: Final[Mapping[str, Callable[[str], Typed]]] = {
    "phone": typed_phone,
    "backup_phone": typed_phone,
    "mail": typed_mail,
    "language": typed_language,
    "group": typed_group,
}


def doubt_about_ends(name: str) -> str:
    """Of a user's name that may have been copied with too much."""
    if trimmed(name) == name:
        return ""
    return f"the name has a space or an invisible character at one end, so this is another user than {trimmed(name)}"


def doubt_about_name(name: str) -> str:
    """Of a new user. The name stays as it is, since a script's next command has the same."""
    if doubt := doubt_about_ends(name) or _doubt_about_program(name):
        return doubt
    try:
        plain = user_name(name)
    except ValueError:
        plain = ""
    if "İ" in name:
        return "İ is not the same as i or I in a name; is this how the person types it?"
    if _NO_NAME.search(name) or not plain:
        return "the name has signs that people hardly type to sign in; is it right?"
    return "" if normalised_name(plain) == normalised_name(name) else f"people type {plain}, which is another user"
