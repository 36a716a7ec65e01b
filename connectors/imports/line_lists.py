"""Groups messages about rows, so that each message is shown once, with its line numbers."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from connectors.messages import labeled, worded

LINES_MAX: Final = 20  # listed with an error or a note
WARNING_LINES_MAX: Final = 1_000  # listed with a warning, because the operator must be able to find each row


class LineList:
    """Messages, each with the first `lines_max` lines that it applies to."""

    def __init__(self, lines_max: int = LINES_MAX) -> None:
        self._lines_max = lines_max
        self._lines: dict[str, list[int]] = {}
        self._counts = Counter[str]()

    def add(self, line: int, what: str) -> None:
        self._counts[what] += 1
        if self._counts[what] <= self._lines_max:
            self._lines.setdefault(what, []).append(line)

    def texts(self) -> list[str]:
        """Return texts such as "lines 2, 3 and 80 more: message", ordered by their first lines."""
        found = sorted(self._lines.items(), key=lambda each: min(each[1]))
        return [labeled(lines_in_words(sorted(lines), self._counts[what]), what) for what, lines in found]


def lines_in_words(lines: Sequence[int], count: int = 0) -> str:
    """Return a text such as "lines 2, 3". Pass the total as `count` if `lines` holds only those to be listed."""
    shown = lines if count else lines[:LINES_MAX]
    count = count or len(lines)
    parts = map(str, shown) if len(shown) <= LINES_MAX else _ranges(shown)
    listed = with_more(", ".join(parts), count - len(shown))
    return worded("lines %(lines)s", lines=listed) if count > 1 else worded("line %(line)s", line=listed)


def with_more(listed: str, more: int) -> str:
    return worded("%(listed)s and %(more)s more", listed=listed, more=format(more, ",")) if more > 0 else listed


def _ranges(lines: Sequence[int]) -> Iterator[str]:
    for _, run in groupby(enumerate(lines), key=lambda each: each[1] - each[0]):
        first, *others = (line for _, line in run)
        yield f"{first}-{others[-1]}" if others else str(first)
