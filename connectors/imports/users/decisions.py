"""The options --value, --skip-lines and --disable-lines, which correct a file without editing it."""

import re
from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final, Self

from connectors.imports.errors import FileRefused, Problem, Skipped
from connectors.imports.tables.cells import plain_text
from connectors.imports.tables.rows import Row
from watchword.errors import InvalidArgument

WITH_WORDS: Final = ("enabled", "disabled", "method", "pin_mode", "notify", "language", "group")
SKIPPED: Final = "skipped by --skip-lines"
_RANGE: Final = re.compile(r"([0-9]{1,9})(?:-([0-9]{1,9}))?")

Lines = tuple[range, ...]  # sorted, and not overlapping


@dataclass(frozen=True, slots=True)
class Decisions:
    """`values` translates the file's words into Watchword's, by field. `disabled` are the lines of users to disable."""

    values: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    skipped: Lines = ()
    disabled: Lines = ()

    @classmethod
    def from_options(cls, values: Iterable[str], skipped: Iterable[str], disabled: Iterable[str]) -> Self:
        """Parse the command's options. Raises InvalidArgument."""
        return cls(_values_in(values), _lines_in(skipped, "--skip-lines"), _lines_in(disabled, "--disable-lines"))

    def apply_to_rows(self, rows: Iterable[Row | Problem]) -> Iterator[Row | Problem | Skipped]:
        """Translate words and skip rows. Raises FileRefused at the end if a named line has no row."""
        unmet = {*self.skipped, *self.disabled}
        for row in rows:
            if unmet:
                unmet -= {_find_range(row.line, self.skipped), _find_range(row.line, self.disabled)}
            if _find_range(row.line, self.skipped):
                yield Skipped(row.line, SKIPPED)
            elif self.values and isinstance(row, Row):
                yield row._replace(cells={name: self._translate_cell(name, cell) for name, cell in row.cells.items()})
            else:
                yield row
        if unmet:
            first = min(lines.start for lines in unmet)
            raise FileRefused(f"no row begins in line {first}", advice="correct --skip-lines or --disable-lines")

    def disables(self, line: int) -> bool:
        return bool(_find_range(line, self.disabled))

    def _translate_cell(self, name: str, cell: str) -> str:
        return self.values[name].get(word_of(cell), cell) if name in self.values else cell


def _find_range(line: int, lines: Lines) -> range | None:
    place = bisect(lines, line, key=attrgetter("start")) if lines else 0
    return lines[place - 1] if place and line in lines[place - 1] else None


def word_of(cell: str) -> str:
    return plain_text(cell).casefold()


def _values_in(texts: Iterable[str]) -> dict[str, dict[str, str]]:
    """Parse `enabled:Leave=no` as {"enabled": {"leave": "no"}}. Raises InvalidArgument."""
    found: dict[str, dict[str, str]] = {}
    for text in texts:
        name, _, rest = text.partition(":")
        word, is_whole, meant = rest.rpartition("=")
        if name not in WITH_WORDS or not is_whole:
            raise InvalidArgument(
                "--value must have the form enabled:Leave=no", advice=f"begin it with one of {', '.join(WITH_WORDS)}"
            )
        if found.setdefault(name, {}).setdefault(word_of(word), meant.strip()) != meant.strip():
            raise InvalidArgument(f"--value gives a word of {name} two meanings", advice="remove one")
    return found


def _lines_in(texts: Iterable[str], option: str) -> Lines:
    """Parse `5, 7-9` as ranges. Raises InvalidArgument."""
    parts = [_RANGE.fullmatch(part) for text in texts for part in text.replace(",", " ").split()]
    named = [range(int(part[1]), int(part[2] or part[1]) + 1) for part in parts if part]
    if len(named) < len(parts) or not all(named):
        raise InvalidArgument(f"{option} must be line numbers", advice="write them like 5,7-9")
    found: list[range] = []
    for lines in sorted(named, key=attrgetter("start")):
        if found and lines.start in found[-1]:
            found[-1] = range(found[-1].start, max(found[-1].stop, lines.stop))
        else:
            found.append(lines)
    return tuple(found)
