"""Renders a QR code on a terminal, with text beside it.

Two modules share one character cell, so that a code of 41 modules fits in 24 rows. The code is always black on white,
since phones cannot read an inverted code.
"""

import os
import sys
import textwrap
from collections.abc import Sequence
from itertools import zip_longest

import segno

BLACK_ON_WHITE = "\x1b[38;5;16;48;5;231m"
RESET = "\x1b[0m"
# Each pair is the upper and the lower half of a cell; 1 is a dark module.
HALVES = {(0, 0): " ", (0, 1): "▄", (1, 0): "▀", (1, 1): "█"}
QUIET_MODULES = 2  # the white margin; phones need less than the standard's 4
BETWEEN = "  "
TEXT_COLUMNS_MIN = 24


def print_screen(content: str, text: Sequence[str]) -> None:
    """Print the code and the text, laid out for the terminal's size."""
    size = os.get_terminal_size(sys.stdout.fileno())
    print("\n".join(screen(content, text, size.columns or 80, size.lines or 24)))


def screen(content: str, text: Sequence[str], columns: int, rows: int) -> list[str]:
    """The lines to print: the code, and the text beside it, or below it if the terminal is too narrow."""
    code = segno.make(content, error="l", micro=False)
    modules = int(code.symbol_size(border=0)[1])
    # One row stays free for the shell's next prompt.
    margin = next((each for each in (QUIET_MODULES, 1) if (modules + 2 * each + 1) // 2 < rows), QUIET_MODULES)
    lines = _half_blocks([list(row) for row in code.matrix_iter(border=margin)])
    left = columns - modules - 2 * margin - len(BETWEEN)
    if left < TEXT_COLUMNS_MIN:
        return [*lines, *text]
    wrapped = [part for line in text for part in (textwrap.wrap(line, left, break_on_hyphens=False) or [""])]
    blank = " " * (modules + 2 * margin)
    return [f"{line}{BETWEEN}{beside}".rstrip() for line, beside in zip_longest(lines, wrapped, fillvalue=blank)]


def _half_blocks(matrix: list[list[int]]) -> list[str]:
    if len(matrix) % 2:
        matrix.append([0] * len(matrix[0]))
    pairs = zip(matrix[::2], matrix[1::2], strict=True)
    return [
        f"{BLACK_ON_WHITE}{''.join(HALVES[int(up), int(down)] for up, down in zip(upper, lower, strict=True))}{RESET}"
        for upper, lower in pairs
    ]
