"""What an import is going to change, and what it has changed. Imports of users and of tokens share both."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from connectors.imports.errors import Problem
from connectors.imports.line_lists import WARNING_LINES_MAX, LineList
from connectors.messages import worded

UNCHANGED: Final = "unchanged"
SKIPPED: Final = "skipped as revoked"
OWN_WARNINGS_MAX: Final = 100  # withheld rows that get a warning of their own; further ones are listed by their lines
WITHHELD_MAX: Final = 100_000


class Withheld(NamedTuple):
    """A row that would bring back something that staff have ended. `name` is its serial number or its user."""

    line: int
    name: str
    why: str
    command: str  # with which an operator brings it back


class Plan:
    """The result of checking a file against the cluster.

    `mapping` and `notes` say how the file was read. `warnings` name rows that the operator should check.
    """

    def __init__(self) -> None:
        self.counts = Counter[str]()  # by kind of change, such as "added" or "phone changed"
        self.mapping = ""
        self.notes: list[str] = []
        self.withheld: list[Withheld] = []
        self._warnings = LineList(WARNING_LINES_MAX)
        self._file_warnings: list[str] = []

    def warn(self, line: int, what: str) -> None:
        self._warnings.add(line, what)

    def withhold(self, line: int, name: str, why: str, command_for: Callable[[str], str]) -> None:
        """Name a row that staff have overruled. `command_for` returns the command that overrules them for a name."""
        shown = command_for(name if len(self.withheld) < OWN_WARNINGS_MAX else "NAME")
        self.warn(line, worded("%(why)s; if that was a mistake, run `%(command)s`", why=why, command=shown))
        if len(self.withheld) < WITHHELD_MAX:
            self.withheld.append(Withheld(line, name, why, command_for(name)))

    def warn_of_file(self, *warnings: str) -> None:
        self._file_warnings += warnings

    @property
    def warnings(self) -> list[str]:
        return self._file_warnings + self._warnings.texts()

    @property
    def has_changes(self) -> bool:
        return any(kind not in (UNCHANGED, SKIPPED) for kind in self.counts)

    @property
    def summary(self) -> str:
        """A text such as "plan: 40 added, 12 phone changed, 3 disabled"."""
        kinds = sorted(self.counts, key=lambda kind: (kind == UNCHANGED, kind != "added", kind))
        return f"plan: {', '.join(f'{self.counts[kind]:,} {kind}' for kind in kinds) or 'no changes'}"


@dataclass(frozen=True, slots=True)
class Outcome:
    """Row counts. `wrong` rows were reported as problems; for `done` rows, the cluster now matches the file.

    `skipped` rows are not among `rows`: they are neither imported nor wrong.
    """

    rows: int
    wrong: int
    done: int
    skipped: int = 0

    @property
    def has_skipped_all(self) -> bool:
        """Whether the file has rows, and none is imported or already stored. That must not look like a success."""
        return bool(self.skipped) and not self.rows


Report = Callable[[Problem], None]  # called for each row with an error
Progress = Callable[[str, int, int], None]  # called with the step, the amount done, and the total
Confirm = Callable[[Plan], bool]  # called before the first change; returns whether to continue
