"""Finds which codes tokens make in the texts of a list: in its title, its name, a model or a remark."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import chain, islice
from typing import Final
from unicodedata import normalize

from connectors.imports.tables.headings import quoted
from connectors.imports.tables.table import Table
from connectors.imports.tokens.found import FoundToken, settings_of

_SECONDS: Final = r"[ -]?(?:s|secs?|sek|sec?onds?|sekund\w*|secondes?|secondi|seg|segundos?|сек\w*|秒|초)(?![^\W\d_])"
_DIGITS: Final = (
    r"[ -]?(?:digits?|stellig\w*|stellen|ziffern|chiffres|cifre|dígitos|cyfr\w*|číslic\w*|桁|位"
    r"|cijfer\w*|siffr\w*|sifre\w*|cifr[ae]s?\b|místn[éýá]\b|numero(?:a|i\w+)\b|jegyű|haneli|значн\w*|цифр\w*|자리)"
)
_OR: Final = r"(?: ?(?:[/,-]|or|oder|ou|o|and|und|et|y|e) ?\d+)?"  # as in "30 or 60 s"
# As in "Time step: 60", and "OTP length = 8".
_INTERVAL: Final = r"(?:time[ _-]?(?:step|window)|interval\w*|p[ée]riod[eo]?|zeit(?:schritt|fenster)|takt)"
_LENGTH: Final = r"(?:digits|(?:otp|code)[ _-]?(?:len(?:gth)?|size|länge)|stellen|ziffern|chiffres|cifre|dígitos)"
_IS: Final = r"(?: ?\(\w+\))?[\s:=\"]+"
_ALONE: Final = r"(?!\w|[.,/-]\d| (?:or|oder|ou|o|days?|tage|months?|monate)\b)"
_APART: Final = r"(?<![\d.,:/])(?<!\b\d\d-)"
_CHOICE: Final = re.compile(  # as in "30/60 s"
    r"(?<!\d)([36]0(?: ?s\w*\.?)?) ?[/|,-] ?(?=[36]0(?!\d| ?(?:tokens?|pcs|pieces|units|spare|st[üu]?c?k)\b))",
    re.IGNORECASE,
)
# By column and value. Single words such as "event" may be the name of a department.
_FORMS: Final[Mapping[str, Mapping[str, re.Pattern[str]]]] = {
    "type": {
        "hotp": re.compile(
            r"(?<![^\W_])hotp|(?:event|counter)[- ](?:based|sync\w*|tokens?)|ereignis(?:basiert|gesteuert)"
            r"|\b(?:otp|feitian)[ -]c100\b",
            re.IGNORECASE,
        ),
        "totp": re.compile(
            r"(?<![^\W_])totp|time[- ](?:based|sync\w*|steps?)|zeit(?:basiert|gesteuert)|\b(?:otp|feitian)[ -]c200\b",
            re.IGNORECASE,
        ),
    },
    "interval": {
        "30": re.compile(rf"{_APART}30{_OR}{_SECONDS}|{_INTERVAL}{_IS}30{_ALONE}", re.IGNORECASE),
        "60": re.compile(
            rf"{_APART}(?:60{_OR}{_SECONDS}|1[ -]?min(?:ut[eo]?n?)?\b)|{_INTERVAL}{_IS}60{_ALONE}"
            r"|\b(?:every|each|once a|jede|chaque|cada|ogni) minut[eo]\b",
            re.IGNORECASE,
        ),
    },
    "digits": {
        number: re.compile(
            rf"(?<![\d.,:])(?:{number}|\b(?:{words})){_OR}{_DIGITS}|{_LENGTH}{_IS}{number}{_ALONE}|(?:otp|sha-?\d+)[/|]{number}\b",
            re.IGNORECASE,
        )
        for number, words in (
            ("6", "six|sechs|seis|sei|zes|sex|seks|sześcio|šesti|шести"),
            ("8", "eight|acht|huit|otto|ocho|oito|åtta|åtte|otte|ośmio|osmi|восьми"),
        )
    },
    "algorithm": {name: re.compile(rf"sha-?{name[3:]}(?!\d)", re.IGNORECASE) for name in ("SHA1", "SHA256", "SHA512")},
}
# What is said of the token before this one, up to the end of the clause.
_OF_ANOTHER: Final = re.compile(
    r"\b(?:replac(?:es|ing|ement for)|instead of|previously|formerly|ersetzt|ersatz für|(?:an)?statt|vorher|früher"
    r"|remplace|au lieu d[eu]|sostituisce|reemplaza|sustituye|substitui|vervangt)\b(?:(?! [-–] )[^,;:()])*",
    re.IGNORECASE,
)
_SEED: Final = re.compile(r"(?=[A-Za-z+/=]{0,128}\d)[A-Za-z0-9+/=]{16}|[A-Z]{32}")
_WORD: Final = re.compile(r"\b[^\W\d_][a-zß-ÿ]+\b")
_NAME_WORDS_MAX: Final = 5
FILE_NAME: Final = "the file's name"
TEXT_CHARACTERS_MAX: Final = 500
SHEET_ROWS_MAX: Final = 30  # of a sheet that describes the tokens


@lru_cache(maxsize=1_000)
def said_in(text: str) -> Mapping[str, str]:
    """Such as {"interval": "60"}. If a text names several values, it says none."""
    return _said(of_itself(text))


@lru_cache(maxsize=1_000)
def says_of_another(text: str) -> bool:
    """Whether `of_itself` leaves out something about codes, which may be about this token after all."""
    return any(map(_said, _OF_ANOTHER.findall(text[:TEXT_CHARACTERS_MAX])))


def _said(text: str) -> Mapping[str, str]:
    text = _CHOICE.sub(r"\1 or ", normalize("NFKC", text))
    found = {name: [value for value, form in forms.items() if form.search(text)] for name, forms in _FORMS.items()}
    return {name: values[0] for name, values in found.items() if len(values) == 1}


@lru_cache(maxsize=1_000)
def of_itself(text: str) -> str:
    """The beginning of a text, without what it says of another token, as in "replaces the one with 30 s"."""
    return _OF_ANOTHER.sub("", text[:TEXT_CHARACTERS_MAX])


@lru_cache(maxsize=1_000)
def says_only_codes(text: str) -> bool:
    """Whether a text such as "TOTP, 60 seconds" has no further word, which might say that a token is lost."""
    said = said_in(text) if len(text) <= TEXT_CHARACTERS_MAX else {}
    for name, value in said.items():
        text = _FORMS[name][value].sub("", text)
    return bool(said) and not any(map(str.isalnum, text))


def contradictions(said: Mapping[str, str], token: FoundToken) -> Iterator[str]:
    """Where a text says something else than was understood of a token."""
    for name, taken in settings_of(token).items() if said else ():
        if taken not in ("", value := said.get(name, taken)):
            yield f"says {name} {value}, but {taken} is taken; if that is wrong, say --{name} {value}"


def known_by_columns(table: Table) -> set[str]:
    """What no text has to say. Tokens with an interval are of type TOTP."""
    return {*table.columns} | ({"type"} if "interval" in table.columns else set())


def said_above(table: Table, file_name: str) -> dict[str, tuple[str, str]]:
    """What the title, headings or name of a list say of its tokens' codes, as far as it has no column for it.

    Each value has the place where it stands.
    """
    known = known_by_columns(table)
    found: dict[str, set[str]] = {}
    places: dict[str, str] = {}
    named = zip(table.headings, table.columns, strict=True)
    headings = [(f"the heading {quoted(text)}", text) for text, name in named if name == "secret"]
    for where, text in chain(titles_of(table, file_name), headings, _descriptions(table)):
        for name, value in said_in(text).items():
            found.setdefault(name, set()).add(value)
            places.setdefault(name, where)
    return {
        name: (values.pop(), places[name]) for name, values in found.items() if len(values) == 1 and name not in known
    }


def titles_of(table: Table, file_name: str) -> Iterator[tuple[str, str]]:
    """What is said of the whole list, with the place where it stands."""
    for line, cells in table.source.head:
        is_title = (
            line < table.header_line
            if table.header_line
            else cells[0].startswith("#") or not any(cells[1:]) or is_sentence(cells)
        )
        if not is_title or (not table.header_line and any(map(_SEED.search, cells))):
            break
        yield f"line {line}", " ".join("key" if _SEED.search(word) else word for word in " ".join(cells).split(" "))
    yield "the sheet's name", table.source.sheet
    yield FILE_NAME, file_name.rpartition(".")[0] or file_name


def is_sentence(cells: Sequence[str]) -> bool:
    """Whether a row has words, and no seed. Its commas may have made several cells of it."""
    others = [*filter(str.strip, cells[1:])]
    has_words = len(_WORD.findall(" ".join(cells))) > _NAME_WORDS_MAX and not any(map(_SEED.search, cells))
    return (" " in cells[0] and not others) or (has_words and bool(_WORD.match(cells[0])))


def _descriptions(table: Table) -> Iterator[tuple[str, str]]:
    """The rows of short sheets without tokens."""
    others = table.source.others
    for name in others.names:
        rows = [" ".join(cells) for cells in islice(others.rows(name), SHEET_ROWS_MAX + 1)]
        if len(rows) <= SHEET_ROWS_MAX and not any(map(_SEED.search, rows)):
            yield from ((f"the sheet {quoted(name)}", row) for row in rows)
