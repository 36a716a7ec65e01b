"""The text of keys: words between white space, and comments behind `#`."""

import codecs
import re
from itertools import dropwhile

# Without a byte-order mark, the hyphens of word processors, and the signs with which mail programs quote.
_TYPED = str.maketrans("\u2010\u2011\u2013", "---", "\ufeff\u00ad\u200b>")
_CAPITALISED = re.compile(r"^(?:Watchword-|Id\b|Key\b)", re.MULTILINE)  # by a word processor
_FIRST = re.compile(r"watchword-(?:kek|recovery) 1\b")


def encoding_of(data: bytes) -> str:
    """UTF-8, or UTF-16 as Windows' editor saves it."""
    return "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"


def decoded(data: bytes) -> str:
    """The text of a key file, without a byte-order mark. Keys are ASCII, so other bytes are in comments."""
    return data.decode(encoding_of(data), "replace").translate(_TYPED)


def words_of(text: str) -> list[str]:
    """From the key's first word on: the comments above it may have been broken into lines, or joined with it."""
    text = _CAPITALISED.sub(lambda word: word[0].lower(), text)
    if len(text.strip().splitlines()) == 1 and (first := _FIRST.search(text)):
        text = text[first.start() :]
    words = [word for line in text.splitlines() for word in line.partition("#")[0].split()]
    return [*dropwhile(lambda word: not word.startswith("watchword-"), words)] or words


def is_other_text(words: list[str]) -> bool:
    """Whether the words behind a key are no second one, but for instance the end of a mail."""
    return not any(word.startswith("watchword-") for word in words)
