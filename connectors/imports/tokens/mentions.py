"""Finds token settings that a free text mentions, such as "TOTP, 60 s".

A mention in a title, a file's name or a remark never sets anything. It leads to a proposal, or it stops a row that
would otherwise be imported with other settings.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from typing import Final
from unicodedata import normalize

from connectors.imports.proposals import Proposal
from connectors.imports.tables.headings import quote_heading
from connectors.imports.tables.table import Table
from connectors.imports.tokens.model import PERIOD_S, TokenDefaults
from connectors.messages import worded

USUAL: Final = {"type": "totp", "interval": str(PERIOD_S), "digits": "6", "algorithm": "SHA1"}
CHARACTERS_MAX: Final = 500  # at the beginning of a text
SHEET_ROWS_MAX: Final = 30  # a longer sheet is not a description of the tokens

_SECONDS: Final = r"[ -]?(?:s|secs?|sek|seconde?s?|secondi|sekund\w*|seg|segundos?|秒)(?![^\W\d_])"
_DIGITS: Final = r"[ -]?(?:digits?|stellig|stellen|ziffern|chiffres|cifre|dígitos)"
_IS: Final = r"(?: ?\(\w+\))?[\s:=\"]+"
_PATTERNS: Final = {
    name: {value: re.compile(pattern, re.IGNORECASE) for value, pattern in patterns.items()}
    for name, patterns in {
        "type": {
            "hotp": r"(?<![^\W_])hotp|(?:event|counter)[- ](?:based|sync)|ereignisbasiert",
            "totp": r"(?<![^\W_])totp|time[- ](?:based|sync)|zeitbasiert",
        },
        "interval": {
            value: rf"(?<![\d.,:/]){value}{_SECONDS}|(?:time[ _-]?step|intervall?|period){_IS}{value}\b{more}"
            for value, more in (("30", ""), ("60", "|every minute"))
        },
        "digits": {
            value: rf"(?<![\d.,:-])(?:{value}|\b{words}){_DIGITS}|(?:(?:digits|otp ?length){_IS}|sha-?\d+/){value}\b"
            for value, words in (("6", "(?:six|sechs)"), ("8", "(?:eight|acht)"))
        },
        "algorithm": {name: rf"sha-?{name[3:]}(?!\d)" for name in ("SHA1", "SHA256", "SHA512")},
    }.items()
}
_CHOICE: Final = re.compile(r"[36]0(?: ?s\w*\.?)? ?(?:[/|-]|,(?! )|or|oder) ?[36]0", re.IGNORECASE)  # "30/60 s"
_SECRET: Final = re.compile(r"(?=[A-Za-z+/=]{0,128}\d)[A-Za-z0-9+/=]{16}|[A-Z]{32}")
_WORD: Final = re.compile(r"\b[^\W\d_][a-zß-ÿ]+\b")
_NAME_WORDS_MAX: Final = 5


@lru_cache(maxsize=1_000)
def find_mentioned_settings(text: str) -> Mapping[str, str]:
    """Return settings such as {"interval": "60"}. A setting that is mentioned with several values is omitted."""
    words = (word for word in normalize("NFKC", text[:CHARACTERS_MAX]).split(" ") if not _SECRET.search(word))
    text = _CHOICE.sub("", " ".join(words))
    found = {name: [value for value, each in values.items() if each.search(text)] for name, values in _PATTERNS.items()}
    return {name: values[0] for name, values in found.items() if len(values) == 1}


def titles_of(table: Table) -> Iterator[tuple[int, str]]:
    """Yield the lines above the first token that are not the header, with their numbers."""
    for line, cells in table.source.head:
        if table.header_line:
            is_title = line < table.header_line
        else:
            is_text = cells[0].startswith("#") or not any(cells[1:]) or is_sentence(cells)
            is_title = is_text and not any(map(_SECRET.search, cells))
        if not is_title:
            break
        yield line, " ".join(cells)


def is_sentence(cells: Sequence[str]) -> bool:
    """Whether a row is prose without a secret. Its commas may have split it into several cells."""
    has_words = len(_WORD.findall(" ".join(cells))) > _NAME_WORDS_MAX and not any(map(_SECRET.search, cells))
    return (" " in cells[0] and not any(map(str.strip, cells[1:]))) or (has_words and bool(_WORD.match(cells[0])))


def proposed_settings(table: Table, columns: Sequence[str], file_name: str, given: TokenDefaults) -> list[Proposal]:
    """Propose the settings that texts about the whole table mention, unless a column or an option provides them."""
    texts = [(worded("line %(line)s", line=line), text) for line, text in titles_of(table)]
    texts += [
        (worded("the heading %(heading)s", heading=quote_heading(text)), text)
        for text, name in zip(table.headings, columns, strict=True)
        if name == "secret" or (not name and text.isalnum())  # such as a column "sha256" with yes or no
    ]
    texts.append((worded("the sheet's name"), table.source.sheet))
    for sheet, rows in table.source.other_sheets.items():
        lines = [" ".join(cells) for _, cells in islice(rows(), SHEET_ROWS_MAX + 1)]
        if len(lines) <= SHEET_ROWS_MAX and not any(map(_SECRET.search, lines)):
            texts += [(worded("the sheet %(name)s", name=quote_heading(sheet)), line) for line in lines]
    by_name = worded("the file's name")
    texts.append((by_name, file_name.rpartition(".")[0] or file_name))
    provided = {*columns, *(["type"] if "interval" in columns else [])}
    places: dict[str, dict[str, str]] = {}
    for where, text in texts:
        for name, value in find_mentioned_settings(text).items():
            if name not in provided and not getattr(given, name):
                places.setdefault(name, {}).setdefault(value, where)
    return [
        Proposal(
            worded("%(where)s mentions %(name)s %(value)s", where=where, name=name, value=value),
            name,
            value,
        )
        for name, values in places.items()
        for value, where in values.items()
        # In a list without a header, the type decides whether a number is an interval or a counter.
        if len(values) == 1
        and (value != USUAL[name] or (name == "type" and "interval_or_event" in columns and where != by_name))
    ]


def with_accepted(defaults: TokenDefaults, accepted: Sequence[Proposal]) -> TokenDefaults:
    return replace(defaults, **{each.option: each.value for each in accepted if each.option in USUAL})
