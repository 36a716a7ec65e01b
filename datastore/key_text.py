"""The text of keys: words between white space, and comments behind `#`."""

import codecs
from itertools import dropwhile


def encoding_of(data: bytes) -> str:
    """UTF-8, or UTF-16 as Windows' editor saves it."""
    return "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"


def decoded(data: bytes) -> str:
    """The text of a key file, without a byte-order mark. Keys are ASCII, so other bytes are in comments."""
    return data.decode(encoding_of(data), "replace").removeprefix("\ufeff")


def words_of(text: str) -> list[str]:
    """From the key's first word on: a mail program may have broken the comments above it into lines."""
    words = [word for line in text.splitlines() for word in line.partition("#")[0].split()]
    return [*dropwhile(lambda word: not word.startswith("watchword-"), words)] or words
