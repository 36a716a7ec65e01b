"""Looks at all that a list says of its tokens besides the columns that are imported."""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime

from connectors.imports.problem_list import DOUBTFUL_LINES_MAX, LineList, lines_in_words
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import UNFINISHED, Table
from connectors.imports.tokens.column_choice import counter_in
from connectors.imports.tokens.column_doubts import further_counters
from connectors.imports.tokens.fates import Fate, Verdict
from connectors.imports.tokens.found import (
    HIGHER_COUNTER,
    NO_COUNTER,
    PERIOD_S,
    UNKNOWN,
    FoundToken,
    is_behind,
    settings_of,
)
from connectors.imports.tokens.remarks import TokenRemarks
from connectors.imports.tokens.surroundings import Surroundings
from connectors.imports.tokens.unused_columns import UnusedTokenColumns


class Review:
    """Of one reading of a list. Call `leave_out` or `verdict` for each row, in their order.

    `name`: the file's. `ignore_remarks`: the operator says that all tokens are to work. `known_sheet`: one that is read
    for something else.
    """

    def __init__(self, table: Table, name: str = "", known_sheet: str = "", *, ignore_remarks: bool = False) -> None:
        self._table = table
        self._ignores = ignore_remarks
        self._known_sheet = known_sheet
        self._columns = UnusedTokenColumns(table)
        self._remarks = TokenRemarks(table, are_ignored=ignore_remarks)
        self._around = Surroundings(table, name, known_sheet)
        self._year = datetime.now(UTC).year
        self._expired: list[int] = []
        self._without_counter: list[int] = []
        self._returned: dict[str, list[int]] = {}
        self._settings: set[tuple[str, str]] = set()
        self._counters = further_counters(table)
        self._behind = LineList(DOUBTFUL_LINES_MAX)
        self._columns.check()

    def leave_out(self, row: Row) -> None:
        """A row without a token."""
        self._around.leave_out(row)

    def verdict(self, row: Row) -> Verdict | None:
        """What the list says of a token, if its user no longer has it."""
        if self._columns.last_year(row.all_cells) <= self._year:
            self._expired.append(row.line)
        verdict, around = self._columns.verdict(row.all_cells), self._around.verdict(row)
        if around and not (verdict and verdict.fate is Fate.OUT_OF_USE):
            verdict = around
        if self._ignores:
            verdict = None
        self._remarks.add(row, is_understood=verdict is not None)
        if verdict and verdict.fate is Fate.RETURNED:
            self._returned.setdefault(verdict.where, []).append(row.line)
        return verdict

    def codes_beside(self, row: Row) -> Mapping[str, str]:
        """What a model or a remark says of a token's codes, such as {"interval": "60"}."""
        return self._remarks.codes_of(row)

    def codes_of(self, row: Row) -> Mapping[str, str]:
        """The same, and what the title of its section says. Call it after `verdict`."""
        beside = self.codes_beside(row)
        return {**self._around.codes, **beside} if self._around.codes else beside

    def counter_of(self, row: Row) -> int:
        """The highest counter in the columns that are not used."""
        return max((counter_in(row.all_cells[place]) for place in self._counters), default=0)

    def compare_counter(self, row: Row, token: FoundToken) -> None:
        if is_behind(token, self.counter_of(row)):
            self._behind.add(row.line, f"another column {HIGHER_COUNTER}; say --column counter=HEADING")

    def compare(self, token: FoundToken, said: Mapping[str, str]) -> None:
        """Note whether a token was understood otherwise than `codes_of` said."""
        self._settings.update(settings_of(token).items())
        if token.period_s == UNKNOWN:
            self._settings.add(("interval", str(PERIOD_S)))
        self._remarks.compare(token, said)

    @property
    def lost_elsewhere(self) -> Collection[str]:
        """The serial numbers in sheets of lost tokens, also if this list lacks them. See `comparable`."""
        return self._around.lost.keys()

    def lacks_counter(self, row: Row) -> None:
        self._without_counter.append(row.line)

    def notes(self) -> list[str]:
        """What a person should know."""
        found = self._table.source.others.notes(but=self._known_sheet) + self._remarks.notes() + self._around.notes()
        found += [
            f"tokens that were returned, as {where} says, get no user: {lines_in_words(lines)}"
            for where, lines in self._returned.items()
        ]
        if self._table.is_unfinished:
            found.append(f"{UNFINISHED}; check the last row")
        if self._without_counter:
            found.append(f"{lines_in_words(self._without_counter)}: {NO_COUNTER}")
        if self._expired:
            found.append(f"tokens that expire this year, or have expired: {lines_in_words(self._expired)}")
        return found

    def questions(self) -> list[str]:
        """What a person should look at before the import, with its lines."""
        below = [
            f"line {line} says {name} {value}, but {taken} is taken; if the line is right, say --{name} {value}"
            for line, codes in self._around.codes_below()
            for name, value in codes.items()
            for other, taken in sorted(self._settings)
            if other == name and taken not in ("", value)
        ]
        return (
            self._remarks.questions()
            + ([] if self._ignores else self._around.questions())
            + self._behind.texts()
            + below
        )
