"""Recognises the headings of a table."""

import re
import unicodedata
from codecs import BOM_UTF8
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from functools import cached_property
from typing import Final, Protocol

from connectors.imports.errors import ColumnsNeeded, FileRefused
from connectors.imports.tables.cells import plain

# Entra ID's template also has a word behind its brackets.
_BRACKETS: Final = re.compile(r"\([^()]*\)|\[[^\[\]]*\]|\brequired$", re.IGNORECASE)
# People who are called in an emergency.
OF_KIN: Final = re.compile(
    r"emergen[cz]|emergência|notfall|urgence|noodcontact|next.?of.?kin|\bnok\b|\bice\b|kontaktperson|spouse|guardian|relationship"
    r"|mother|father|parents?\b(?!.?(?:dep|org|comp|unit|id))|mutter|vater|eltern(?!zeit)|mère|père|madre|padre|moeder|vader"
    r"|prévenir|parent(?:é|esco)|avisar|\brelative|familiar|người thân|yakını|родствен"
    r"|angehörig|ehepartner|anhörig|pårør|lähiomai|conjoint|cónyuge|coniuge"
    r"|緊急|紧急|비상|긴급|ฉุกเฉิน|khẩn|طوارئ|חירום|экстрен|保証人|家族",
    re.IGNORECASE,
)
# These words make another device or person's number or address of it.
OF_OTHERS: Final = re.compile(
    rf"{OF_KIN.pattern}|fax|manager|supervisor|boss|assist|(?<![hg])old|former|previous|vorgesetzt|leit|chef|alt\b|\boude?\b|bisher|vertret"
    r"|ancien|responsable|vecchio|antigu?o|vezető|leidinggev|supérieur|superior|jefe|przełoż|nadříz|esimie|yönetici|főnök|gestor"
    r"|recover|secondary|deputy|sponsor|approver|reports.?to|ファ.?ック?ス|传真|傳真|팩스|โทรสาร|فاكس|факс|上司",
    re.IGNORECASE,
)
_SECRET: Final = re.compile(r"(?=(?:\D*\d){3})[A-Za-z0-9+/=]{16,}")
# UTF-8's byte-order mark, after a spreadsheet has opened the file in a code page.
_PAGES: Final = ("cp1252", "cp1250", "cp1251", "cp1253", "cp1257", "cp437", "cp850", "mac_roman")
_GARBLED_MARK: Final = re.compile(f"^(?:{'|'.join(BOM_UTF8.decode(page) for page in _PAGES)})")
LIKENESS_MIN: Final = 0.85
LIKE_CHARACTERS_MIN: Final = 4
HEADINGS_MAX: Final = 15  # in an error
QUOTED_CHARACTERS_MAX: Final = 60


def folded(heading: str) -> str:
    """Letters and digits in lower case, so that "Phone number", phone_number and phoneNumber are the same."""
    # In capitals, they are the same.
    text = unicodedata.normalize("NFKC", plain(_GARBLED_MARK.sub("", heading))).casefold().replace("ı", "i")
    return "".join(filter(str.isalnum, text)) or text.strip()


class Chooser(Protocol):
    """See `column_chooser`."""

    def choose(
        self, headings: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]
    ) -> tuple[str, ...]: ...

    def user(self, headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str: ...

    def login(self, headings: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str: ...

    def may_be(self, name: str, cells: Sequence[str]) -> bool: ...


@dataclass(frozen=True)
class Headings:
    """Watchword's names of columns, each with the names in other programs.

    `needed`: the columns without which a table has no use. `named`: this file's headings, as the operator says.
    `chooser`: decides by what is in the columns.
    """

    known: Mapping[str, Collection[str]]
    needed: Collection[str] = ()
    named: Mapping[str, str] = field(default_factory=dict)
    ignore_others: bool = False
    chooser: Chooser | None = None

    @cached_property
    def _names(self) -> Mapping[str, str]:
        others = ((name, aliases) for name, aliases in self.known.items() if name not in self.named)
        found = {folded(alias): name for name, aliases in others for alias in (name, *aliases)}
        return found | {folded(heading): name for name, heading in self.named.items()}

    def columns(self, cells: Sequence[str]) -> tuple[str, ...]:
        """Watchword's name for each cell of a heading; "" if it has none."""
        return tuple(map(self._name, cells))

    def _name(self, cell: str) -> str:
        """Also of "Phone (mobile)", if that is no heading of its own."""
        if found := self._names.get(folded(cell)):
            return found
        cell = unicodedata.normalize("NFKC", cell)  # with simple brackets
        bare = _BRACKETS.sub("", cell)
        return "" if bare == cell or OF_OTHERS.search(cell, len(bare.rstrip())) else self._names.get(folded(bare), "")

    def likeness(self, cells: Sequence[str]) -> tuple[int, int]:
        """How much a row looks like the header: how many needed, and how many other columns it has."""
        found = set(self.columns(cells)) - {""}
        return len(found & set(self.needed)), len(found)

    def check(self, line: int, cells: Sequence[str], rows: Sequence[Sequence[str]] = ()) -> tuple[str, ...]:
        """The columns of the header in `line`. `rows`: the first ones below. Raises FileRefused."""
        if any(map(_SECRET.fullmatch, cells)):  # which no message may quote
            raise FileRefused(
                f"line {line} seems to be the header, and has a secret",
                advice="write a heading above each column; if the first column has the headings, turn the table",
            )
        columns = self.columns(cells)
        empty = [
            place for place in range(len(cells)) if not any("".join(row[place : place + 1]).strip() for row in rows)
        ]
        filled = {name for place, name in enumerate(columns) if place not in empty}
        columns = tuple("" if place in empty and name in filled else name for place, name in enumerate(columns))
        if self.chooser and not self.ignore_others and not _is_doubled(columns):
            columns = self.chooser.choose(cells, columns, rows)
        for name in filter(None, dict.fromkeys(columns)):
            same = [quoted(cell) for cell, column in zip(cells, columns, strict=True) if column == name]
            if len(same) > 1 and _is_doubled(columns):
                raise FileRefused(
                    f"line {line} has the same headings twice, for two tables beside each other",
                    advice="put the right half of the table below the left one",
                )
            if len(same) > 1:
                best = self.chooser.login(cells, columns, rows) if self.chooser and name == "user" else ""
                raise ColumnsNeeded(
                    f"line {line} has {len(same)} columns for {name}: {', '.join(same)}",
                    advice=f"choose one with --column {name}=HEADING"
                    if len(set(map(folded, same))) > 1
                    else "rename or remove one of them",
                    columns={name: best} if best else {},
                    rows=rows,
                )
        missing = sorted(name for name in self.named if name not in columns)
        if missing:
            raise FileRefused(
                f"line {line}, the header, has no column {quoted(self.named[missing[0]])}", advice="correct --column"
            )
        for name in self.needed:
            if name not in columns:
                filled_cells = [*map(quoted, filter(None, cells))]
                more = len(filled_cells) - HEADINGS_MAX
                has = ", ".join(filled_cells[:HEADINGS_MAX]) + (f" and {more} more" if more > 0 else "")
                best = self.chooser.user(cells, rows) if self.chooser else ""
                raise ColumnsNeeded(
                    f"line {line}, the header, has no column for {name}: {has}",
                    advice=f"name it with --column {name}={quoted(best) if best else 'HEADING'}",
                    columns={name: best} if best else {},
                    rows=rows,
                )
        if not self.ignore_others:
            self._check_misspelt(line, cells, columns, rows)
        return columns

    def _check_misspelt(
        self, line: int, cells: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]
    ) -> None:
        absent = [alias for alias, name in self._names.items() if name not in columns]
        for place, (cell, column) in enumerate(zip(cells, columns, strict=True)):
            if column or len(folded(cell)) < LIKE_CHARACTERS_MIN:
                continue
            if like := get_close_matches(folded(cell), absent, 1, LIKENESS_MIN):
                name = self._names[like[0]]
                if self.chooser and not self.chooser.may_be(name, ["".join(row[place : place + 1]) for row in rows]):
                    continue
                raise ColumnsNeeded(
                    f"line {line}, the header, has the column {quoted(cell)}, which may be meant for {name}",
                    advice=f"say so with --column {name}=HEADING, or leave it out with --ignore-columns",
                    columns={name: " ".join(cell.split())},
                    rows=rows,
                )


def _is_doubled(columns: Sequence[str]) -> bool:
    """Whether the known columns come a second time in the same order."""
    known = [*filter(None, columns)]
    half = len(known) // 2
    return half > 1 and known[:half] == known[half:]


def quoted(heading: str) -> str:
    text = " ".join(heading.split())
    text = "".join(character if character.isprintable() else "?" for character in text)
    return f'"{text[:QUOTED_CHARACTERS_MAX]}"'
