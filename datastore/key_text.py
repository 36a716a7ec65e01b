"""Parses the text format of keys: words separated by whitespace, with comments after `#`."""

import codecs
import re
from itertools import dropwhile

# Removes byte-order marks and email quote markers, and normalizes the hyphens of word processors.
_UNDO_TEXT_EDITORS = str.maketrans("\u2010\u2011\u2013", "---", "\ufeff\u00ad\u200b>")
_CAPITALISED = re.compile(r"^(?:Watchword-|Id\b|Key\b)", re.MULTILINE)  # by a word processor
_KEY_HEADING = re.compile(r"watchword-(?:kek|recovery) 1\b")


def encoding_of(data: bytes) -> str:
    """Detect the encoding: UTF-8, or UTF-16 as Windows Notepad saves it."""
    return "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"


def decode_key_text(data: bytes) -> str:
    """The text of a key file, without a byte-order mark. Keys are ASCII, so other bytes are in comments."""
    return data.decode(encoding_of(data), "replace").translate(_UNDO_TEXT_EDITORS)


def words_of(text: str) -> list[str]:
    """Return the words from the start of the key on. Comments above it may have been rewrapped or joined with it."""
    text = _CAPITALISED.sub(lambda word: word[0].lower(), text)
    if len(text.strip().splitlines()) == 1 and (first := _KEY_HEADING.search(text)):
        text = text[first.start() :]
    words = [word for line in text.splitlines() for word in line.partition("#")[0].split()]
    from_heading = list(dropwhile(lambda word: not word.startswith("watchword-"), words))
    return from_heading or words


def is_other_text(words: list[str]) -> bool:
    """Whether the words after a key are unrelated text, such as an email signature, and not a second key."""
    return not any(word.startswith("watchword-") for word in words)
