"""Parses what users type into a gateway's fields, in the forms in which gateways send it.

Gateways send bytes, mostly in UTF-8. Some send a Windows code page. Some put password and code into one field.
"""

import base64
import binascii
import re
import unicodedata
from dataclasses import dataclass, field
from typing import Literal

from frontends.radius.errors import Discarded
from watchword.keyboards import in_ascii
from watchword.methods import APP, CALL, TEXT

DEFAULT_ENCODING = "cp1252"  # of Windows in Western Europe and America
CodePlace = Literal["none", "end", "start"]
STATIC_CHALLENGE = b"SCRV1:"
SSHD_DUMMY = b"\b\n\r\x7fINCORRECT"
PUNCTUATION = dict.fromkeys(map(ord, ",.;:"))
JOINERS = frozenset("\u200c\u200d")  # format characters that belong to some names
# The decimal digits of all scripts in UTF-8, such as Arabic, Persian, Indian and full-width digits.
_OTHER_DIGITS = b"|".join(each.encode() for each in map(chr, range(0x80, 0x10000)) if each.isdecimal())
DIGIT = rb"(?:[0-9]|(?=[\xd9-\xef])(?:%s))" % _OTHER_DIGITS
GAP = rb"(?:[ -]|\xc2\xa0|\xe2\x80\xaf)"  # within a code; pages group its digits with non-breaking spaces
# A passcode beside a password: digits, or four and four characters of a recovery code or a bypass, after a PIN or not.
BESIDE_COMMA = re.compile(rb"(?:%s|%s){6,}|[0-9 -]*[0-9A-Za-z]{4}[ -][0-9A-Za-z]{4}" % (DIGIT, GAP))
DUO_WORDS = {"push": APP, "phone": CALL, "sms": TEXT}
# At Duo, a digit after the word selects one of several phones.
_DUO_ENDING = re.compile(rb"(?is)(.*), ?(%s)[1-9]? ?(,*)" % "|".join(DUO_WORDS).encode())


@dataclass(frozen=True, slots=True)
class Typed:
    """The contents of a field. `encoding`: how to read `raw` if it is not UTF-8."""

    raw: bytes = field(repr=False)
    encoding: str = DEFAULT_ENCODING

    @property
    def text(self) -> str:
        """The decoded text. Raises Discarded if it has control characters: the shared secrets probably differ."""
        text = decode_text(self.raw, self.encoding).rstrip("\r\n")
        if any(character < " " and character != "\t" for character in text):
            raise Discarded("control characters in a text")
        return text

    @property
    def digits(self) -> str:
        """The text with ASCII digits, and without invisible characters, which are copied together with a code."""
        return in_ascii("".join(each for each in self.text if not _is_invisible(each)))

    @property
    def passcode(self) -> str:
        """`digits` without punctuation, which users type between PIN and code, or copy along with a code."""
        return self.digits.translate(PUNCTUATION)


def is_encoding(name: str) -> bool:
    """Whether Python can read texts in this encoding, in which ASCII characters are single bytes."""
    try:
        return b"a1,".decode(name) == "a1,"
    except LookupError, ValueError:
        return False


def decode_text(raw: bytes, encoding: str) -> str:
    """UTF-8 if it is valid, otherwise `encoding`. Raises Discarded if it is neither."""
    for candidate in ("utf-8", encoding):
        try:
            return raw.decode(candidate)
        except UnicodeDecodeError:
            continue
    raise Discarded(f"a text is neither UTF-8 nor {encoding}")


def name_of(raw: bytes, encoding: str) -> str:
    """A user name without invisible characters, outer blanks and NULs, and with single blanks."""
    text = decode_text(raw.rstrip(b"\0"), encoding)
    return " ".join("".join(each for each in text if not _is_invisible(each)).split())


def address_of(raw: bytes) -> str:
    """An address attribute as text. Unreadable characters are replaced, so that they never pass for an IP address."""
    text = raw.decode(errors="replace")
    return "".join(each if each.isprintable() else "\ufffd" for each in text.strip("\0 \r\n"))


def _is_invisible(character: str) -> bool:
    return unicodedata.category(character) == "Cf" and character not in JOINERS


@dataclass(frozen=True, slots=True)
class Fields:
    """A password, with the code or the method that the user has added to it, if any."""

    password: bytes = field(repr=False)
    code: bytes | None = field(default=None, repr=False)
    method: str = ""


def is_sshd_dummy(raw: bytes) -> bool:
    """Whether this is what sshd gives PAM instead of the password of an account that may not sign in.

    sshd repeats or shortens the dummy to the length of the typed password.
    """
    return len(raw) > 2 and (SSHD_DUMMY * len(raw)).startswith(raw)


def static_challenge(raw: bytes) -> Fields | None:
    """The two answers that OpenVPN's `static-challenge` puts into the password; None for any other password."""
    parts = raw.removeprefix(STATIC_CHALLENGE).split(b":")
    if not raw.startswith(STATIC_CHALLENGE) or len(parts) != 2:
        return None
    try:
        password, code = (base64.b64decode(each, validate=True) for each in parts)
    except binascii.Error:
        return None
    return Fields(password, code or None)


def split_method(raw: bytes) -> Fields | None:
    """Split one of Duo's words from the end of a password; None if it ends in none.

    A comma after the word means that the word is part of the password. That comma is removed.
    """
    found = _DUO_ENDING.fullmatch(raw)
    if found is None:
        return None
    return Fields(raw[:-1]) if found[3] else Fields(found[1], method=DUO_WORDS[found[2].decode().lower()])


def split(raw: bytes, place: CodePlace, digits: int) -> Fields:
    """Split the code from the `end` or `start` of a password.

    A comma between the two is unambiguous, so any passcode may be next to it. Without a comma, the code has `digits`
    digits. It may have a space in its middle, and spaces between it and the password.
    """
    if place == "none":
        return Fields(raw)
    at_end = place == "end"
    before, comma, after = raw.rpartition(b",") if at_end else raw.partition(b",")
    password, code = (before, after) if at_end else (after, before)
    code = code.strip()
    if comma and (not code or BESIDE_COMMA.fullmatch(code)):
        return Fields(password if at_end else password.lstrip(b" "), code or None)
    half = digits // 2
    pattern = rb"%s{%d}%s?%s{%d}" % (DIGIT, half, GAP, DIGIT, half)
    found = re.fullmatch(rb"(?s)(.*?) *(%s) *" % pattern if at_end else rb"(?s) *(%s) *(.*)" % pattern, raw)
    if found is None:
        return Fields(raw)
    password, code = found.groups() if at_end else reversed(found.groups())
    return Fields(password, code)
