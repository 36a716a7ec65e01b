"""Reads tables as psql, mysql and similar programs print them, with bars between cells and rules between rows."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.messages import worded

EXPORT: Final = (
    r"export it as CSV: in psql with \copy (SELECT …) TO 'people.csv' CSV HEADER, "
    "in MySQL with mysql --batch --raw -e 'SELECT …' > people.csv"
)
_BOX: Final = dict.fromkeys(range(0x2500, 0x2580), "+") | {
    ord(line): plain for plain, lines in {"-": "─━═", "|": "│┃║┆"}.items() for line in lines
}
_LINE: Final = re.compile(r"\s*(?=.*--)(?=.*[+|])[-+|:=\s]+")
# What follows the rows: their count, the elapsed time, or the program's prompt.
ROW_COUNT: Final = re.compile(
    r"\s*(?:\(\d+ [^\W\d]+(?: [^\W\d]+)?\)|\d+ rows? (?:in set|selected|affected)\b.*|\d+ record\(s\) selected\.?"
    r"|\d+ [^\W\d]+ (?:ausgewählt|sélectionn|selezionat|seleccionad)\w*\.?|Time: [\d.,]+ ?m?s\b.*"
    r"|SQL> (?i:spool off|exit|quit);?)\s*"
)
_PROMPT: Final = re.compile(r"\s*(?:\w+(?: \[[^\]]*\])?(?:[-=][#>]|>)(?: .*)?|SELECT \d+|Bye)?\s*")


def is_database_output(head: Sequence[str]) -> bool:
    """Whether a file that begins with these lines is such a table."""
    plain = [line.translate(_BOX) for line in head]
    return any("|" in before and _LINE.fullmatch(line) for before, line in pairwise(plain)) or any(
        _LINE.fullmatch(line) and after.lstrip().startswith("|") for line, after in pairwise(plain)
    )


def as_csv(lines: Iterable[str]) -> Iterator[str]:
    """Convert each line to CSV with bars as separators. Raises FileRefused if a cell spans several lines."""
    header: list[str] = []
    is_top = True
    is_below_line = False
    is_spaced = False
    is_bordered = False
    plain = (line.translate(_BOX) for line in lines)
    for number, (line, following) in enumerate(pairwise(chain(plain, ("",))), 1):
        if _LINE.fullmatch(line):
            is_top = is_top or is_below_line
            is_below_line = True
            yield "\n"
            continue
        if "|" not in line or (header and _PROMPT.fullmatch(line)):
            is_top = True
            is_below_line = False
            yield "\n" if header and (_PROMPT.fullmatch(line) or ROW_COUNT.fullmatch(line)) else _quote_row([line])
            continue
        if is_top and (is_below_line or _LINE.fullmatch(following)):
            is_bordered = line.lstrip().startswith("|")
            cells = _cells(line, is_bordered=is_bordered)
            is_spaced = "+" in following and _has_spaces(cells, is_bordered=is_bordered)  # not in Markdown
            if header and [*map(str.strip, cells)] != header:
                raise FileRefused(
                    worded("line %(number)s begins another table", number=number),
                    advice=worded("put each table into its own file"),
                )
            header = [*map(str.strip, cells)]
        else:
            cells = _cells(line, is_bordered=is_bordered)
            if is_spaced and not _has_spaces(cells, is_bordered=is_bordered):
                raise FileRefused(
                    worded("line %(number)s has only a part of a value that spans several lines", number=number),
                    advice=EXPORT,
                )
        is_top = is_below_line = False
        yield _quote_row(cells)


def _cells(line: str, *, is_bordered: bool) -> list[str]:
    line = line.rstrip("\r\n")
    return (line.strip().removeprefix("|").removesuffix("|") if is_bordered else line).split("|")


def _has_spaces(cells: Sequence[str], *, is_bordered: bool) -> bool:
    """Whether each cell has a space on both sides. A marker replaces the space if the value continues below."""
    ends = cells if is_bordered else cells[:-1]
    return (
        all(cell[:1] in {"", " "} for cell in cells)
        and all(cell[-1:] in {"", " "} for cell in ends)
        and not cells[-1].endswith(("+", "↵"))
    )


def _quote_row(cells: Iterable[str]) -> str:
    quoted = (cell.strip().replace('"', '""') for cell in cells)
    return "|".join(f'"{cell}"' for cell in quoted) + "\n"
