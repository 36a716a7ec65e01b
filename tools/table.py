"""Lays out tables for a terminal."""

from collections.abc import Collection, Iterator, Sequence
from itertools import zip_longest

from rich.cells import cell_len, chop_cells

BETWEEN = "  "
FOLDED_WIDTH_MIN = 8


def table_lines(
    columns: Sequence[str], rows: Sequence[Sequence[str]], width_max: int | None, *, keeps_words: bool = False
) -> Iterator[str]:
    """The heading, and then the rows.

    If a line would exceed `width_max`, cells are broken into several lines: in one column if that is enough, and there
    as few cells as possible; otherwise in the widest columns. With `keeps_words`, no column gets narrower than its
    longest word, so ask `has_room_for_words` first.
    """
    widths = _widths(columns, rows)
    floors = _word_widths(columns, rows) if keeps_words else [FOLDED_WIDTH_MIN] * len(columns)
    excess = 0 if width_max is None else max(0, _total(widths) - width_max)

    def cost(place: int) -> tuple[bool, int, int]:
        narrowed = widths[place] - excess
        if narrowed < floors[place]:
            return True, 0, -widths[place]
        return False, sum(cell_len(row[place]) > narrowed for row in rows), -widths[place]

    for place in sorted(range(len(widths)), key=cost):
        excess = 0 if width_max is None else max(0, _total(widths) - width_max)
        widths[place] = max(widths[place] - excess, min(widths[place], floors[place]))
    for row in (columns, *rows):
        parts = (_wrap_cell(cell, width) for cell, width in zip(row, widths, strict=True))
        for line in zip_longest(*parts, fillvalue=""):
            cells = (cell + " " * (width - cell_len(cell)) for cell, width in zip(line, widths, strict=True))
            yield BETWEEN.join(cells).rstrip()


def has_room_for_words(columns: Sequence[str], rows: Sequence[Sequence[str]], width_max: int) -> bool:
    """Whether the table fits without splitting a word."""
    return _total(_word_widths(columns, rows)) <= width_max


def _word_widths(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> list[int]:
    """How narrow each column can get if its cells are broken only at spaces."""
    return [
        max(max(min(cell_len(cell), FOLDED_WIDTH_MIN), *map(cell_len, cell.split(" "))) for cell in column)
        for column in zip(columns, *rows, strict=True)
    ]


def _wrap_cell(cell: str, width: int) -> list[str]:
    """Wrap a cell at spaces. A word is split only if it is wider than the column."""
    lines: list[str] = []
    for word in cell.split(" ") if cell_len(cell) > width else [cell]:
        if lines and cell_len(f"{lines[-1]} {word}") <= width:
            lines[-1] += f" {word}"
        else:
            lines += chop_cells(word, width)
    return lines


def fitting(
    columns: Sequence[str], rows: Sequence[Sequence[str]], core: Collection[str], width_max: int
) -> tuple[list[str], list[list[str]]]:
    """The table as it is, or with the columns in `core` alone if it is wider than `width_max`."""
    if not core or _total(_widths(columns, rows)) <= width_max:
        core = columns
    kept = [place for place, column in enumerate(columns) if column in core]
    return [columns[place] for place in kept], [[row[place] for place in kept] for row in rows]


def _widths(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> list[int]:
    return [max(map(cell_len, column)) for column in zip(columns, *rows, strict=True)]


def _total(widths: Sequence[int]) -> int:
    return sum(widths) + len(BETWEEN) * (len(widths) - 1)
