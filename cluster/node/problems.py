"""What is wrong with this node at the moment, for `watchword status`."""

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem since `since_ms` (UTC). `text` is one line that says what to do, without user names."""

    name: str
    since_ms: int
    text: str


class Problems:
    """The node's problems by name. Event loop only; `wall_ms` gives the time at which a problem began."""

    def __init__(self, wall_ms: Callable[[], int]) -> None:
        self._wall_ms = wall_ms
        self._found: dict[str, Problem] = {}

    def set(self, name: str, text: str | None) -> None:
        """Add or update a problem; None clears it."""
        if text is None:
            self.clear(name)
            return
        before = self._found.get(name)
        self._found[name] = Problem(name, before.since_ms if before else self._wall_ms(), text)

    def clear(self, name: str) -> None:
        self._found.pop(name, None)

    def text_of(self, name: str) -> str | None:
        return self._found[name].text if name in self._found else None

    def list_all(self) -> tuple[Problem, ...]:
        """All problems, sorted by name."""
        return tuple(self._found[name] for name in sorted(self._found))
