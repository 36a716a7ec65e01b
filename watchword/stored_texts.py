"""Reads the site files and rules in a cluster with the meaning that they had when they were stored.

Stored by 0.3.0: text as it was pasted, which every reader repaired. Nothing marks such a revision, so all stored text
is read that way, and `as_typed` must never change. Nodes accept new text only if `check_exact` passes, so it means
exactly what TOML says. `escaped` makes any value pass.
"""

import re
from contextlib import suppress
from typing import Any, Final
from urllib.parse import quote, unquote

from watchword.text_files import ZERO_WIDTH, UnusableFile, plain, text_of
from watchword.toml_files import check_bounds, check_escapes, find_new_syntax, parse_toml

_LINE_BREAKS: Final = dict.fromkeys(map(ord, "\v\u2028\u2029"), "\n")
_COMMENT: Final = re.compile(rb"^[ \t]*#[^\r\n]*", re.MULTILINE)
_HYPHENS: Final = dict.fromkeys(map(ord, "\u2010\u2011"), "-")
# Outlook rewrites each link in an email to this form.
_SAFE_LINK: Final = re.compile(r"https://\w+\.safelinks\.protection\.outlook\.com/\?url=([^&\s\"']+)[^\s\"']*")
_IN_LINKS: Final = ":/?#@!$&*+,;=%"
# Spaces that don't break. In French texts, they belong before some signs.
_HARD: Final = "[\u00a0\u2007\u202f]"
_HARD_AT_EDGE: Final = re.compile(rf"(?<=[\"']){_HARD}{{1,80}}|{_HARD}{{1,80}}(?=[\"'])")
_HARD_SPACE: Final = re.compile(rf"(?<!«){_HARD}(?![:;?!»])")
# An address with its link, as Outlook writes it into a text.
_LINKED: Final = re.compile(r"(?<![^\s\"'<])([^\s\"'<>]{4,2000}) ?<(?:mailto:|https?://)?\1/?>")
# What `as_typed` acts on. `tomli_w` writes these only inside double quotes, where they can be escaped.
_REPAIRED: Final = re.compile(r"[^\x00-\x7f]|<|\?(?=url=)")
# For `_ungarbled`.
_WINDOWS_PAGES: Final = ("cp1252", "cp1250", "cp1251", "cp1253", "cp1254")
_CONSOLE_PAGES: Final = ("cp850", "cp437", "cp852")  # in all of them, ü becomes ├╝
_CHANCE_MAX: Final = 2  # different letters
_BEHIND_CAPITALS: Final = re.compile(r"(?<=[A-Z]{2})[^\0-\x7f](?![a-z])")
_BESIDE_SMALL_LETTER: Final = re.compile(r"[a-z][^\0-\x7f]|[^\0-\x7f][a-z]")
_CONTROLS: Final = re.compile("([\x80-\x9f])")


def stored_text_of(data: bytes) -> str:
    """As `text_of`, but an umlaut in a comment may be in any encoding, and a word processor's line break is one."""
    data = _COMMENT.sub(lambda comment: comment[0].decode(errors="replace").encode(), plain(data))
    return text_of(data).translate(_LINE_BREAKS)


def as_typed(text: str) -> str:
    """The text without the invisible characters and wrapped links that Word, Outlook and web pages add."""
    text = _ungarbled(text).translate(ZERO_WIDTH).translate(_HYPHENS)
    text = _SAFE_LINK.sub(lambda link: quote(unquote(link[1]), safe=_IN_LINKS), text)
    return _HARD_SPACE.sub(" ", _HARD_AT_EDGE.sub("", _LINKED.sub(r"\1", text)))


def stored_toml_of(data: bytes) -> dict[str, Any]:
    """The contents of a stored site file or rule file. Raises UnusableFile."""
    fields = parse_toml(as_typed(stored_text_of(data)))
    check_bounds(fields)
    check_escapes(fields)
    return fields


def check_exact(data: bytes) -> None:
    """Raises UnusableFile if the text, once it is stored, can't be read, or would not mean what TOML says."""
    meant = stored_toml_of(data)
    if as_typed(stored_text_of(data)).encode() == data:
        return
    if parse_toml(text_of(data)) != meant:
        raise UnusableFile(
            "a value has an invisible character, a garbled letter or a link from an email program",
            "correct it or, if it is intended, write such a character as \\uXXXX",
        )


def check_toml_1_0(data: bytes) -> None:
    """Raises UnusableFile if the text needs TOML 1.1, which release 0.11.0 can't read on Python 3.14."""
    if found := next(find_new_syntax(as_typed(stored_text_of(data))), None):
        raise UnusableFile(
            f"line {found.line} has {found.what}, which a machine with the previous release may be unable to read",
            f"{found.advice}, or finish the upgrade of all machines first",
        )


def escaped(text: str) -> str:
    """TOML with an escape for each character that `as_typed` could change. They must all be in double quotes."""
    return _REPAIRED.sub(lambda match: f"\\U{ord(match[0]):08x}", text)


def _ungarbled(text: str) -> str:
    """Return the text with ü in place of Ã¼ if all of it is garbled that way, and otherwise unchanged."""
    if text.isascii():
        return text
    pages = _CONSOLE_PAGES if "├" in text else _WINDOWS_PAGES
    for page in pages:
        with suppress(UnicodeError):
            # Windows makes control characters of the bytes that a code page lacks.
            parts = enumerate(_CONTROLS.split(text))
            meant = b"".join(part.encode("latin-1" if position % 2 else page) for position, part in parts).decode(
                "utf-8-sig"
            )
            if _is_really_garbled(meant, page):
                return meant
    return text


def _is_really_garbled(meant: str, page: str) -> bool:
    """Whether the text was really garbled.

    Correct texts can look garbled, too, mostly in capitals: PÅ… would be PŅ, and SPÓŁKA would be SPӣKA.
    """
    signs = "".join({character for character in meant if not character.isascii()})
    if len(signs) <= _CHANCE_MAX and any(map(str.islower, _BEHIND_CAPITALS.findall(meant))):
        return False
    if _fits_code_page(signs, page):
        return True
    # Windows in Western Europe, or a console, has garbled the letters of another country.
    is_foreign = page in (_WINDOWS_PAGES[0], *_CONSOLE_PAGES) and any(
        _fits_code_page(signs, other) for other in _WINDOWS_PAGES
    )
    return is_foreign and (len(signs) > _CHANCE_MAX or bool(_BESIDE_SMALL_LETTER.search(meant)))


def _fits_code_page(signs: str, page: str) -> bool:
    return len(signs.encode(page, "ignore")) == len(signs)
