"""The languages of all pages: English, and each language that has a file `TAG/pages.po`.

The built-in files are in `languages/`. The option `translations` adds a folder, which an upgrade does not replace.

A request's language comes from its cookie, or else from the browser's preferences. The files are read without compiling
them, so a translator needs only a text editor. Plural forms are not supported, and no text needs them.
"""

import ast
import re
from collections.abc import Iterable, Mapping
from contextvars import ContextVar
from functools import cache
from pathlib import Path
from typing import Final

from connectors.messages import Message
from frontends.errors import ConfigurationError
from watchword.text_files import text_of

LANGUAGES: Final = Path(__file__).resolve().parents[2] / "languages"
PAGES: Final = "pages.po"
REWORDED: Final = "reworded.po"
ENGLISH: Final = "en"
COOKIE: Final = "__Host-language"
NAMES: Final = {"en": "English", "de": "Deutsch", "fr": "Français"}  # other languages are shown by their tag
HEADER_MAX = 256
_PLAIN: Final = re.compile(r'"[^"\\\0]*"')  # nearly all texts, and far cheaper to read than with Python's parser
_PLACEHOLDER: Final = re.compile(r"%\(\w+\)s|%")

Catalogs = Mapping[str, Mapping[str, str]]  # the translations of each language, by its tag

_added: dict[str, Mapping[str, str]] = {}
_current: ContextVar[str] = ContextVar("language", default=ENGLISH)


def said(text: str) -> str:
    """Marks a text that a page shows, for translators. The page's template translates it."""
    return text


def messages_of(path: Path) -> dict[str, str]:
    """The texts of a `.po` file with their translations. Raises ValueError if a line is not understood."""
    found = {}
    for block in re.split(r"\n\s*\n", text_of(path.read_bytes())):
        texts = {"msgid": "", "msgstr": ""}
        part = ""
        for line in map(str.strip, block.splitlines()):
            if line.startswith("#"):
                continue
            word, _, text = (part, "", line) if line.startswith('"') else line.partition(" ")
            try:
                texts[word] += text[1:-1] if _PLAIN.fullmatch(text) else ast.literal_eval(text)
            except (KeyError, SyntaxError, TypeError, ValueError) as error:
                raise ValueError(f"{path}: only msgid and msgstr are understood, and not {line[:60]!r}") from error
            part = word
        found[texts["msgid"]] = "" if re.search(r"(?m)^#,.*fuzzy", block) else texts["msgstr"]
    found.pop("", None)  # the file's header
    return found


@cache
def catalogues() -> Catalogs:
    """The built-in translations."""
    earlier = messages_of(LANGUAGES / REWORDED)
    return {path.parent.name: _catalog(path, earlier) for path in sorted(LANGUAGES.glob(f"*/{PAGES}"))}


def _catalog(path: Path, earlier: Mapping[str, str]) -> dict[str, str]:
    """Read a catalog. If it was written for the previous release, its translations also serve the reworded texts."""
    own = messages_of(path)
    return own | {text: own[former] for text, former in earlier.items() if own.get(former) and not own.get(text)}


def read_added(folder: Path) -> Catalogs:
    """Read and check an operator's translations. Raises ConfigurationError."""
    earlier = messages_of(LANGUAGES / REWORDED)
    paths = sorted(folder.glob(f"*/{PAGES}"))
    if not paths or not all(re.fullmatch("[a-z]{2,3}", each.parent.name) for each in paths):
        advice = f"name each language's folder by its code in lowercase, as in it/{PAGES}"
        raise ConfigurationError(f"translations: the folder must have files TAG/{PAGES}", advice=advice)
    try:
        found = {each.parent.name: _catalog(each, earlier) for each in paths}
    except (OSError, ValueError) as error:
        raise ConfigurationError(f"translations: {error}", advice="correct the file, and save it as UTF-8") from error
    for tag, texts in found.items():
        for text, own in texts.items():
            # Templates take a translation for HTML, also in attributes, and fail on an unknown placeholder.
            if re.search('[<>"]', own) or not {*_PLACEHOLDER.findall(own)} <= {*_PLACEHOLDER.findall(text)}:
                raise ConfigurationError(
                    f"translations: {tag}/{PAGES} has an unusable translation of {text[:60]!r}",
                    advice="keep its placeholders, use typographic quotation marks, and leave out <, > and other %",
                )
    return found


def use_added(added: Catalogs) -> None:
    """Set this process's added translations. They take precedence over the built-in ones."""
    _added.clear()
    _added.update(added)


def tags() -> tuple[str, ...]:
    """The languages that pages have, English first."""
    return tuple(dict.fromkeys((ENGLISH, *catalogues(), *_added)))


def current() -> str:
    return _current.get()


def choose(cookie: str, accepted: str) -> None:
    """Set the language for the rest of this request. `accepted`: the header Accept-Language."""
    _current.set(first_supported_language((cookie, *_parse_accept_language(accepted[:HEADER_MAX]))) or ENGLISH)


def first_supported_language(wanted: Iterable[str]) -> str:
    """The first of these languages that pages have, such as `de` for `de-AT`; empty if there is none."""
    have = tags()
    return next((short for each in wanted if (short := each.partition("-")[0].lower()) in have), "")


def translated(text: str) -> str:
    """The text in the request's language; in English if it is not translated."""
    if isinstance(text, Message):
        values = {name: translated(each) if isinstance(each, Message) else each for name, each in text.values.items()}
        return translated(text.template) % values
    tag = _current.get()
    return _added.get(tag, {}).get(text) or catalogues().get(tag, {}).get(text) or text


def _parse_accept_language(accepted: str) -> list[str]:
    """Parse Accept-Language into language tags, the most preferred first."""
    weighed = []
    for language in accepted.split(","):
        tag, _, weight = language.partition(";q=")
        try:
            weighed.append((-float(weight or 1), tag.strip()))
        except ValueError:
            continue
    return [tag for _, tag in sorted(weighed, key=lambda pair: pair[0])]
