"""Assigns a field to each column of a table, and keeps track of which assignments are only guesses."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Final

from connectors.imports.errors import ColumnsNeeded, FileRefused
from connectors.imports.line_lists import with_more
from connectors.imports.proposals import Answers, Proposal, select_accepted
from connectors.imports.tables.headings import Headings, fold_heading, quote_heading
from connectors.imports.tables.table import Table
from connectors.messages import joined, worded

SIMILARITY_MIN: Final = 0.85
SIMILAR_CHARACTERS_MIN: Final = 4
HEADINGS_SHOWN_MAX: Final = 15


class ColumnMap:
    """A mapping under construction. It starts with the known headings, and `finish` returns the mapped table.

    `values` holds the non-empty cells of each column in the table's first rows.
    """

    def __init__(self, table: Table, headings: Headings) -> None:
        self._table = table
        self._known = headings
        self.headings = [" ".join(heading.split()) for heading in table.headings]
        self.values = [table.sample(place) for place in range(len(table.columns))]
        filled = {name for name, values in zip(table.columns, self.values, strict=True) if values}
        # Of two columns for one field, an empty one does not count.
        self.columns = [
            "" if name in filled and not values and table.header_line else name
            for name, values in zip(table.columns, self.values, strict=True)
        ]
        self._proposals: dict[Proposal, int | None] = {}
        self._suggested: dict[str, str] = {}
        self._unclear: list[str] = []
        known = [*filter(None, self.columns)]
        if table.header_line and len(known) > 2 and known[: len(known) // 2] == known[len(known) // 2 :]:
            raise FileRefused(
                worded(
                    "line %(header)s has the same headings twice, for two tables side by side", header=table.header_line
                ),
                advice=worded("move the right-hand table below the left-hand one"),
            )

    def places(self, name: str) -> list[int]:
        return [place for place, each in enumerate(self.columns) if each == name]

    def list_unused_columns(self) -> list[int]:
        """The columns that have a heading and no field."""
        return [place for place in self.places("") if self.headings[place]]

    def use(self, name: str, place: int) -> None:
        """Make this the only column for a field."""
        self.columns = ["" if each == name else each for each in self.columns]
        self.columns[place] = name

    def propose(self, name: str, place: int) -> None:
        """Use a column if the operator accepts it."""
        self.use(name, place)
        heading = self.headings[place]
        reason = worded(
            'the column %(heading)s seems to hold the field "%(name)s"', heading=quote_heading(heading), name=name
        )
        self._proposals[Proposal(reason, "column", f"{name}={heading}")] = place

    def propose_other(self, proposal: Proposal) -> None:
        """Add a proposal that assigns no column, so that the operator gets all questions at once."""
        self._proposals[proposal] = None

    def suggest(self, name: str, place: int) -> None:
        """Name the likely column for a field that `finish` is going to find missing or ambiguous."""
        self._suggested[name] = self.headings[place]

    def require_decision(self, name: str, place: int) -> None:
        """Refuse the file until the operator either names this column or ignores it. The first one is suggested."""
        self._suggested.setdefault(name, self.headings[place])
        self._unclear.append(
            worded(
                "the column %(heading)s may be meant for %(name)s",
                heading=quote_heading(self.headings[place]),
                name=name,
            )
        )

    def find_misspelled_headings(self) -> Iterator[tuple[str, int]]:
        """Yield the missing fields for which an unused column has nearly the right heading."""
        missing = [heading for heading, name in self._known.names.items() if name not in self.columns]
        for place in self.list_unused_columns():
            if len(heading := fold_heading(self.headings[place])) >= SIMILAR_CHARACTERS_MIN:
                for similar in get_close_matches(heading, missing, 1, SIMILARITY_MIN):
                    yield self._known.names[similar], place

    def finish(self, answers: Answers) -> tuple[Table, list[Proposal]]:
        """Return the mapped table, and the accepted proposals. Raises FileRefused and Unconfirmed."""
        self._check()
        taken = select_accepted([*self._proposals], answers)
        for proposal, place in self._proposals.items():
            if proposal not in taken and place is not None:
                self.columns[place] = ""
        self._check()
        table = replace(self._table, columns=tuple(self.columns))
        table.check_columns()
        return table, taken

    def _check(self) -> None:
        if not (line := self._table.header_line):
            return
        for name in filter(None, dict.fromkeys(self.columns)):
            same = [self.headings[place] for place in self.places(name)]
            if len(same) > 1:
                are_distinct = len({*map(fold_heading, same)}) > 1
                raise self._make_columns_error(
                    worded(
                        "line %(line)s has %(count)s columns for %(name)s: %(headings)s",
                        line=line,
                        count=len(same),
                        name=name,
                        headings=_format_headings(same),
                    ),
                    f"choose one with --column {name}=HEADING" if are_distinct else "rename or remove one of them",
                )
        for name, heading in self._known.named.items():
            if name not in self.columns:
                raise FileRefused(
                    f"the header in line {line} has no column {quote_heading(heading)}", advice="correct --column"
                )
        for name in self._known.needed:
            if name not in self.columns:
                heading = quote_heading(self._suggested[name]) if name in self._suggested else "HEADING"
                how = f"name it with --column {name}={heading}"
                if any(self._table.columns):
                    raise self._make_columns_error(
                        worded(
                            "the header in line %(line)s has no column for %(name)s: %(headings)s",
                            line=line,
                            name=name,
                            headings=_format_headings(self.headings),
                        ),
                        how,
                    )
                # This line may be data rather than a header, so it is not quoted.
                raise self._make_columns_error(
                    worded("the header seems to be line %(line)s, but none of its headings is known", line=line), how
                )
        if self._unclear:
            raise self._make_columns_error(
                joined(", ", self._unclear), f"add {_options(self._suggested)}, or --ignore-columns"
            )

    def _make_columns_error(self, message: str, advice: str) -> ColumnsNeeded:
        proposed = dict(each.value.split("=", 1) for each in self._proposals if each.option == "column")
        return ColumnsNeeded(message, advice=advice, columns=self._suggested and self._suggested | proposed)


def _format_headings(headings: Sequence[str]) -> str:
    filled = [*map(quote_heading, filter(None, headings))]
    more = len(filled) - HEADINGS_SHOWN_MAX
    return with_more(", ".join(filled[:HEADINGS_SHOWN_MAX]), more)


def _options(columns: Mapping[str, str]) -> str:
    return " ".join(f"--column {name}={quote_heading(heading)}" for name, heading in columns.items())


def mapping_as_options(table: Table) -> str:
    """Describe the mapping with the options that would make it explicit; "" for a table without a header."""
    used = {name: heading for name, heading in zip(table.columns, table.headings, strict=True) if name}
    return f"columns: {_options(used)}" if table.header_line else ""
