"""Matches the headings of a table to Watchword's column names."""

import re
import unicodedata
from codecs import BOM_UTF8
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from connectors.imports.tables.cells import plain
from connectors.imports.vocabulary import user_words

names_other_party: Final = user_words("relative", "other_party")

# Entra ID's template also has the word "Required" after its brackets.
_BRACKETS: Final = re.compile(r"\([^()]*\)|\[[^\[\]]*\]|\brequired$", re.IGNORECASE)
# A UTF-8 byte-order mark, after a spreadsheet has opened the file in another code page.
_PAGES: Final = ("cp1252", "cp1250", "cp1251", "cp1253", "cp1257", "cp437", "cp850", "mac_roman")
_GARBLED_MARK: Final = re.compile(f"^(?:{'|'.join(BOM_UTF8.decode(page) for page in _PAGES)})")
_GROUP_WORDS_MAX: Final = 3  # a longer text is part of a title
QUOTED_CHARACTERS_MAX: Final = 60


def fold_heading(heading: str) -> str:
    """Return the letters and digits in lower case, so that "Phone number" and phone_number are equal."""
    text = unicodedata.normalize("NFKC", plain(_GARBLED_MARK.sub("", heading))).casefold().replace("ı", "i")
    return "".join(filter(str.isalnum, text)) or text.strip()


def quote_heading(heading: str) -> str:
    """Return a heading in the form in which messages show it."""
    text = "".join(character if character.isprintable() else "?" for character in " ".join(heading.split()))
    return f'"{text[:QUOTED_CHARACTERS_MAX]}"'


@dataclass(frozen=True)
class Headings:
    """The headings to look for.

    `known` maps each column name to its headings in other programs. `needed` are the required columns. `named` holds
    the headings that the operator has given with --column; each replaces the known headings of its column.
    """

    known: Mapping[str, Collection[str]]
    needed: Collection[str] = ()
    named: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def names(self) -> Mapping[str, str]:
        """The column name for each folded heading."""
        others = ((name, aliases) for name, aliases in self.known.items() if name not in self.named)
        found = {fold_heading(alias): name for name, aliases in others for alias in (name, *aliases)}
        return found | {fold_heading(heading): name for name, heading in self.named.items()}

    def name(self, heading: str) -> str:
        """Return the column name for a heading, or "". "Phone (work)" is a phone, but "Phone (manager)" is not."""
        if found := self.names.get(fold_heading(heading)):
            return found
        heading = unicodedata.normalize("NFKC", heading)
        bare = _BRACKETS.sub("", heading)
        if bare == heading or names_other_party(" ".join(_BRACKETS.findall(heading))):
            return ""
        return self.names.get(fold_heading(bare), "")

    def columns(self, cells: Sequence[str]) -> tuple[str, ...]:
        return tuple(map(self.name, cells))

    def likeness(self, cells: Sequence[str]) -> tuple[int, int]:
        """Rate how much a row looks like the header: by its required columns, then by all its known columns."""
        found = set(self.columns(cells)) - {""}
        return len(found & set(self.needed)), len(found)


def with_groups(headings: Sequence[str], above: Sequence[str], known: Headings) -> list[str]:
    """Prefix headings with the text above them if it names another party, as in "Next of kin: Mobile".

    The text above the first column is the table's title. A column that says who may sign in is never in a group.
    """
    cells = [*map(plain, above[: len(headings)])] + [""] * (len(headings) - len(above))
    if any(cell.endswith(":") for cell in cells):  # a label with a value beside it, such as "Manager:"
        return [*headings]
    groups = cells[:1]
    for cell in cells[1:]:
        groups.append(cell or groups[-1])
    title = next(group for heading, group in zip(headings, groups, strict=True) if heading)
    return [
        f"{group}: {heading}"
        if heading
        and group not in (title, heading)
        and len(group.split()) <= _GROUP_WORDS_MAX
        and names_other_party(group)
        and known.name(heading) not in ("enabled", "disabled", "account_control")
        else heading
        for heading, group in zip(headings, groups, strict=True)
    ]
