"""The headings and words that imports know, in several languages. They are data, in the TOML files of this folder."""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

import tomli

_WORD: Final = re.compile(r"[A-Z]?[a-z]+(?![^\W\d_])|[A-Z]?[a-z]+(?=[A-Z])|[A-Z]+(?=[A-Z][a-z])|[^\s!-/:-@\[-`{-~]+")
_SHORT_WORD: Final = re.compile("[a-z]{1,3}")


def _load(name: str) -> Mapping[str, Mapping[str, list[str]]]:
    return tomli.loads(Path(__file__).with_name(f"{name}.toml").read_text("utf-8"))


USER_HEADINGS: Final = _load("user_headings")
TOKEN_HEADINGS: Final = _load("token_headings")
CELL_WORDS: Final = _load("cell_words")

FLAGS: Final = {**dict.fromkeys(CELL_WORDS["flags"]["yes"], True), **dict.fromkeys(CELL_WORDS["flags"]["no"], False)}


def any_of(words: Iterable[str]) -> str:
    """Return a regular expression that matches one of the words, preferring the longest."""
    return f"(?:{'|'.join(map(re.escape, sorted(words, key=len, reverse=True)))})"


class HeadingWords:
    """A test for whether a heading contains one of several words.

    A word of up to three Latin letters must stand alone, so that "tel" is not found in "Hotel".
    """

    def __init__(self, *lists: Iterable[str]) -> None:
        words = (word for each in lists for word in each)
        self._pattern = re.compile(any_of(f" {word} " if _SHORT_WORD.fullmatch(word) else word for word in words))

    def __call__(self, heading: str) -> bool:
        words = _WORD.findall(unicodedata.normalize("NFC", heading))  # also splits mobilePhone
        return bool(self._pattern.search(f" {' '.join(words).lower()} "))


def user_words(*names: str) -> HeadingWords:
    """Return the test for these lists under [words] in user_headings.toml."""
    return HeadingWords(*(USER_HEADINGS["words"][name] for name in names))


def make_token_heading_matcher(*names: str) -> HeadingWords:
    """Return the test for these lists under [words] in token_headings.toml."""
    return HeadingWords(*(TOKEN_HEADINGS["words"][name] for name in names))
