"""Detects the encoding of a text file: UTF-8, UTF-16, or a code page of Windows, DOS or the Macintosh."""

import codecs
import re
import unicodedata
from collections.abc import Callable, Iterable
from typing import Final

from connectors.imports.tables.code_pages import (
    PAGES,
    USUAL,
    USUAL_IN,
    country_in,
    has_mixed_words,
    has_words,
    is_western,
    latin_page,
)

MARKS: Final = ((codecs.BOM_UTF8, "utf-8-sig"), (codecs.BOM_UTF16_LE, "utf-16"), (codecs.BOM_UTF16_BE, "utf-16"))
HEAD_BYTES: Final = 4096
SAMPLE_BYTES_MAX: Final = 64 * 1024
UTF16_ZEROS_MIN: Final = 0.2  # the share of zero bytes; a line of ASCII has 0.5
# Code pages of scripts other than Latin. charset-normalizer chooses among these.
OTHER_SCRIPTS: Final = ("cp1251", "cp1253", "cp1255", "cp1256", "cp932", "gbk", "cp949", "big5")
EAST_ASIAN: Final = frozenset(("cp932", "gbk", "cp949", "big5"))  # Chinese names are valid in all of these
# Signs of a wrong choice: müller read as Chinese (m黮ler), or Korean read as half-width Japanese.
_MISREAD: Final = re.compile("[A-Za-z][^\\x00-\\x7f]{1,2}[A-Za-z]|[\uff61-\uff9f]")
_PADDING: Final = re.compile(rb"(?:\0\0){4,}")  # space that an incomplete copy has reserved
_CUT_LETTER: Final = re.compile(rb"[\0-\x7f]*[a-z][\xc3-\xc5]")  # the file ends with the first half of ö in UTF-8
_FIRST_LINE: Final = re.compile(rb"[\t -~\x80-\xff]{4,}\r?\n")  # a first line that cannot be UTF-16
_APPENDED: Final = re.compile(rb"(?:[ -~]\0){3}\r\0\n\0")
NAMES: Final = {"ansi": "cp1252", "windows": "cp1252", "excel": "cp1252", "dos": "cp850", "mac": "mac_roman"}
CHAOS_MORE_MAX: Final = 0.05  # a candidate this much worse than charset-normalizer's best one is rejected


def named_encoding(name: str) -> str | None:
    """Return Python's name for an encoding, or None if it is unknown."""
    try:
        found = codecs.lookup(NAMES.get(name.strip().lower(), name.strip()))
        "a".encode(found.name)  # some codecs are not for text
    except (LookupError, ValueError, TypeError):
        return None
    return "utf-8-sig" if found.name == "utf-8" else found.name


def name_of(encoding: str) -> str:
    """Return the name of an encoding as users know it."""
    if encoding.startswith("mac"):
        return "Macintosh"
    if encoding.startswith("utf"):
        return encoding.upper().removesuffix("-SIG").removesuffix("-LE").removesuffix("-BE")
    page = encoding.removeprefix("cp")
    return (
        f"Windows-{page}" if page.startswith("125") else f"DOS (cp{page})" if page.startswith(("7", "8")) else encoding
    )


def encoding_of(head: bytes, pieces: Iterable[bytes], country: str = "") -> str | None:
    """Detect the encoding of a file. Returns None if several are equally likely.

    `head` has its first bytes, and `pieces` all its lines. `country` is where it was written, if that is known.
    """
    for mark, encoding in MARKS:
        if head.startswith(mark):
            return encoding
    if unmarked := utf_16_order(_PADDING.sub(b"", head.rstrip(b"\0"))):
        return unmarked
    strange = bytearray()
    for piece in pieces:
        if piece.isascii():
            continue
        if _is_utf8(piece) and not strange:
            return "utf-8"
        for line in piece.splitlines(keepends=True):
            if not line.isascii():
                if _is_utf8(line) and not _is_by_chance(line.decode(), country):
                    return "utf-8"  # invalid bytes then cause errors in their own rows only
                strange += line
        if len(strange) > SAMPLE_BYTES_MAX:
            break
    if not strange or _CUT_LETTER.fullmatch(strange):
        return "utf-8"
    is_of_macintosh = b"\r" in head and b"\n" not in head  # only classic Mac OS ends lines with CR alone
    sample = bytes(strange[:SAMPLE_BYTES_MAX])
    return _code_page(sample, country or country_in(sample, head), is_of_macintosh=is_of_macintosh)


def is_mixed(head: bytes, end: bytes) -> bool:
    """Whether UTF-16 lines were appended to a file in another encoding, as PowerShell's >> does."""
    return not head.startswith(codecs.BOM_UTF16_LE) and bool(_FIRST_LINE.match(head) and _APPENDED.search(head + end))


def page_with_words(head: bytes, is_known: Callable[[str], object], first: str) -> str:
    """Return the code page in which most non-ASCII cells are known, preferring `first`; "" if none is known."""

    def count_known_cells(page: str) -> int:
        cells = re.split(r'[,;|\t\r\n"]', head.decode(page, "replace"))
        return sum(not cell.isascii() and "\ufffd" not in cell and bool(is_known(cell)) for cell in cells)

    best = max((first or USUAL, *PAGES, *OTHER_SCRIPTS), key=count_known_cells)
    return best if count_known_cells(best) else ""


def utf_16_order(head: bytes) -> str:
    """Detect UTF-16 without a byte-order mark by its zero bytes. Returns the encoding, or ""."""
    if b"\0" not in head:
        return ""
    zeros = head[0::2].count(0), head[1::2].count(0)
    if sum(zeros) > UTF16_ZEROS_MIN * len(head):
        return "utf-16-le" if zeros[1] > zeros[0] else "utf-16-be"
    # Greek or Russian text has few zero bytes. In the wrong byte order, its line breaks are unassigned characters.
    for encoding in ("utf-16-le", "utf-16-be"):
        text = head[: len(head) // 2 * 2].decode(encoding, "replace")
        if all(letter in "\r\n\t" or unicodedata.category(letter)[0] != "C" for letter in text):
            return encoding
    return ""


def _is_utf8(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True


def _is_by_chance(line: str, country: str) -> bool:
    """Whether a line may be valid UTF-8 only by chance: 转 in GBK is the Hebrew ת."""
    letters = [letter for letter in line if not letter.isascii()]
    is_lone = len(letters) == 1 and letters[0] > "\u052f"  # beyond Latin, Greek and Cyrillic
    return max(letters) < "\u0800" and (is_lone or USUAL_IN.get(country) in EAST_ASIAN)  # two bytes each


def _has_names(sample: bytes, encoding: str) -> bool:
    """Whether these may be names in an East Asian encoding."""
    try:
        text = codecs.getincrementaldecoder(encoding)().decode(sample)  # the last letter may be cut
    except UnicodeDecodeError:
        return False
    return has_words(text) and not _MISREAD.search(text)


def _code_page(sample: bytes, country: str, *, is_of_macintosh: bool) -> str | None:
    """Detect the code page of lines that are not UTF-8."""
    if is_of_macintosh and is_western(sample, "mac_roman"):
        return "mac_roman"
    usual = USUAL_IN.get(country, USUAL)
    if usual in PAGES:
        page = latin_page(sample, country)
        if page or country:
            return page
    if usual in EAST_ASIAN:
        return usual if _has_names(sample, usual) else None
    from charset_normalizer import from_bytes  # noqa: PLC0415 - most files are UTF-8, and it needs 4 MiB

    found = list(from_bytes(sample, cp_isolation=list(OTHER_SCRIPTS)))
    least = min((match.chaos for match in found), default=0.0)
    likely = {
        page: str(match)
        for match in found
        if match.chaos <= least + CHAOS_MORE_MAX
        if has_words(str(match))
        for page in match.could_be_from_charset  # all with the same text
    }
    if country or usual in likely:
        return usual if usual in likely else None
    texts = {*likely.values()}
    if not EAST_ASIAN.isdisjoint(likely):
        return None
    if len(texts) != 1 or has_mixed_words(*texts):
        return None
    # The Arabic page has French letters, too.
    return USUAL if sample.decode(USUAL, "replace") in texts else next(iter(likely))
