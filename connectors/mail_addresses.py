"""Extracts the email address from a value in a user list or a directory."""

import re
from typing import Final

from cluster.state.users.fields import MAIL_BYTES_MAX
from connectors.alphabets import MIXED_SCRIPTS
from connectors.messages import worded
from watchword.names import is_visible

_TEXT_CHARACTERS_MAX: Final = 1_000  # including a display name
MAIL: Final = re.compile(r"[^\s@<>()\[\]\\,;:?\"“”„]+@[\w-]+(?:\.[\w-]+)*(?<!-)")
# Prefixes that directories, email clients and spreadsheets add to an address.
_MAIL_BEGINS: Final = re.compile(r"(?:smtp:|mailto:|e-?mail:)\s*", re.IGNORECASE)
# The primary address in a list of addresses from Exchange.
_PRIMARY: Final = re.compile(r"\bSMTP:([^\s+;,]+@[^\s+;,]+)(?:[+;,\s]+(?i:x500|sip|spo):|[+;,\s]+smtp:|$)")
_NAMED_MAIL: Final = re.compile(r"[^<>@]*<([^<>]+)>")
_BEHIND_NAME: Final = re.compile(r"[^@\[\]]+ \[(mailto:[^\s\[\]]+)\];?")  # as Outlook quotes a sender
# A hyperlink whose text is the address, as Microsoft Access or Markdown write it.
_OF_ACCESS: Final = re.compile(r"^\[?([^#\[\]]*)(?:#|\]\()(?:mailto:|http://)\1[#)]$")
_LINKED: Final = re.compile(r"(?<![^\s<])'?([^\s<>]+)'? ?<(?:mailto:)?\1>")  # the same, as Outlook writes it
_BREAK: Final = re.compile(r"<br ?/?>", re.IGNORECASE)
_LABEL: Final = re.compile(r" \((?:work|office|business|dienstlich)\)$", re.IGNORECASE)
_BEFORE: Final = re.compile(r"[^\w+=-]")  # such as a bullet, or %20
# Escape sequences from URLs, emails and Excel files.
_CODED: Final = re.compile(r"%(?:[23][0-9A-F]|40|C[2-5])|=(?:3D|C[2-5]=)|&#\d|_x0[0-9A-F]{3}_")
_AROUND_MAIL: Final = ' \t\u00a0"“”„<>()[];,.'


def mail_address(text: str) -> str:
    """Return the email address in a text. Raises ValueError, whose message does not quote the text."""
    if (primary := _PRIMARY.search(text.strip("{}"))) and text.count("SMTP:") == 1:
        text = primary[1]
    if (
        text.isascii()
        and text.isprintable()
        and len(text) <= MAIL_BYTES_MAX
        and MAIL.fullmatch(text)
        and text[0].isalnum()
        and not _CODED.search(text)
    ):
        return text
    if text.rstrip("}>\"' ").endswith(("..", "…")):
        raise ValueError(worded("a program has cut it to the width of its column; export the list as CSV"))
    address = _address_in(text)
    if not MAIL.fullmatch(address) or len(address.encode()) > MAIL_BYTES_MAX or not is_visible(address):
        raise ValueError(worded("this is not an email address; write it like user@example.org"))
    if _BEFORE.match(address):
        raise ValueError(worded("there is an extra character before the address; remove it"))
    if _CODED.search(address):
        raise ValueError(worded("it contains an escape sequence, such as %(example)s; type it again", example="%3A"))
    if MIXED_SCRIPTS.search(address):
        raise ValueError(worded("it has Latin letters beside others that look like them; type it again"))
    return address


def _address_in(text: str) -> str:
    """Strip display names, links and punctuation from an address. Raises ValueError if there are two addresses."""
    text = _LABEL.sub("", _OF_ACCESS.sub(r"\1", text))
    if len(text) <= _TEXT_CHARACTERS_MAX and (behind := _BEHIND_NAME.fullmatch(text.strip())):
        text = behind[1]
    if "<" in text and len(text) <= _TEXT_CHARACTERS_MAX:
        text = _LINKED.sub(r"\1", _BREAK.sub(" ", text)).strip(" \"';,")
        if named := _NAMED_MAIL.fullmatch(text.rstrip(".)]")):
            text = named[1]
    address = _MAIL_BEGINS.sub("", text.strip(_AROUND_MAIL), count=1).strip(_AROUND_MAIL)
    if address[:1] == "'":  # a quotation mark, or a spreadsheet's marker for text
        address = address[1:].removesuffix("'")
    if address.count("@") > 1:
        raise ValueError(worded("are these two addresses? Write one"))
    return address
