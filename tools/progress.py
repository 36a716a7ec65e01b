"""A progress indicator on standard error. It appears only on a terminal, and is erased at the end."""

import sys
import time
from types import TracebackType
from typing import Self

INTERVAL_S = 0.2
BAR_CHARACTERS = 20


class Progress:
    """A progress line. `count` and `part` may be called often, since output is limited to a few updates a second."""

    def __init__(self, what: str) -> None:
        self._what = what
        self.is_shown = sys.stderr is not None and sys.stderr.isatty()
        self._next_at = 0.0
        self._is_on_screen = False

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.clear()

    def count(self, number: int) -> None:
        self._show(f"{number:,}")

    def part(self, done: int, of: int, step: str = "") -> None:
        """Show a progress bar. `step` names the current step, if there are several."""
        if not self.is_shown:
            return
        share = min(done / of, 1.0) if of else 1.0
        bar = f"[{'#' * int(share * BAR_CHARACTERS):-<{BAR_CHARACTERS}}] {int(100 * share)} %"
        self._show(f"{step} {bar}".lstrip())

    def clear(self) -> None:
        """Remove the line, so that another one can be printed."""
        if self._is_on_screen:
            self._write("\r\x1b[K")
            self._is_on_screen = False

    def _show(self, how_far: str) -> None:
        now = time.monotonic()
        if self.is_shown and now >= self._next_at:
            self._next_at = now + INTERVAL_S
            self._write(f"\r\x1b[K{self._what}: {how_far}")
            self._is_on_screen = True

    @staticmethod
    def _write(text: str) -> None:
        sys.stderr.write(text)
        sys.stderr.flush()
