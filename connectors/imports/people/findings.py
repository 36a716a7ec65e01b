"""Collects what a person should know of the checked rows."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from connectors.imports.errors import FileRefused, LeftOut, Problem
from connectors.imports.people.column_choice import doubts_about_columns
from connectors.imports.people.columns import ALL_COLUMNS, is_our_export
from connectors.imports.people.decisions import word_of
from connectors.imports.people.doubtful_rows import NO_PERSON, NOT_REACHED
from connectors.imports.people.leaver_sheets import about_titles
from connectors.imports.people.phone_columns import PhoneColumns
from connectors.imports.people.places import note_on_places
from connectors.imports.people.reading import PersonRow, Reading, signs_in_by_mail
from connectors.imports.people.unused_phones import UnusedPhones
from connectors.imports.problem_list import DOUBTFUL_LINES_MAX, Leaver, LineList
from connectors.imports.tables.cells import plain
from connectors.imports.tables.column_summary import ColumnSummary, without_private
from connectors.imports.tables.headings import Headings, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import UNFINISHED, Table

SECTIONS_MAX: Final = 200
AS_LEAVERS: Final = "may not sign in, because of --disable-leavers"
BY_LINES: Final = "may not sign in, because of --disable-lines"
FOR_LEAVERS: Final = (
    "people who seem to have left may still sign in: say --disable-leavers for all, or --disable-lines for some"
)
FOR_OTHERS: Final = "if some of these rows are no person, leave them out with --skip-lines"


class Findings:
    """Of one check of a table."""

    def __init__(self, table: Table, reading: Reading) -> None:
        self._columns = doubts_about_columns(table, reading.columns, reading.country)
        self._titles = [*about_titles(table)]
        self._without_mail = _without_mail(table, reading)
        self._abroad = note_on_places(table, reading.country)
        self._has_leavers = self._has_others = self._has_wrong_names = False
        self._disables = reading.disable_leavers
        self._decisions = reading.decisions
        self._places = {name: table.columns.index(name) for name in reading.decisions.values if name in table.columns}
        self._unmet = {name: {*words} for name, words in reading.decisions.values.items()}  # words that no row had yet
        self._sheets = table.source.others.notes()
        phones = PhoneColumns.of(table, reading.country, ignore_others=reading.ignore_others)
        self._unused = ColumnSummary(table, phones.unused_places(table))
        self._chosen = _chosen(table, reading)
        self._phones = UnusedPhones(table)
        self._without_phone = LineList()
        self._doubts = LineList(DOUBTFUL_LINES_MAX)
        self._disabled = LineList()
        self._left_out = LineList()
        self._sections: dict[int, str] = {}  # their titles, by their lines
        self._is_unfinished = table.is_unfinished
        self._rows = self._last_line = 0
        self._with_group = 0
        self._last_group = ""
        self._may_be_merged = True  # the first person has a group, and none is written twice in a row
        self._is_export = is_our_export(table)
        states = [
            f'"{heading}"'
            for heading, name in zip(table.headings, table.columns, strict=True)
            if name in ("enabled", "disabled", "account_control")
        ]
        self._by_states = f"may not sign in, by the column {' and '.join(states)}"

    def see(self, row: Row) -> None:
        self._unused.add(row)
        for name, place in self._places.items():
            self._unmet[name].discard(word_of(plain(row.all_cells[place])))
        for doubt in self._phones.later(row):
            self._doubts.add(row.line, doubt)
        for note in self._phones.about(row):
            self._without_phone.add(row.line, note)

    def reach(self, row: PersonRow | Problem) -> None:
        """Call it for each row that is not left out."""
        self._last_line = row.line
        self._has_wrong_names |= isinstance(row, Problem) and (
            row.what.startswith("user") or row.what.count("this is no ") > 1
        )

    def leave_out(self, row: LeftOut) -> None:
        self._left_out.add(row.line, row.what)
        if row.title.strip() and len(self._sections) < SECTIONS_MAX:
            self._sections[row.line] = quoted(without_private(row.title))

    def add(self, people: Sequence[PersonRow]) -> None:
        self._rows += len(people)
        for each in people:
            group = each.change.person.group
            self._may_be_merged &= group != self._last_group
            self._last_group = group or self._last_group
            self._with_group += group != ""
            for doubt in each.doubts:
                self._doubts.add(each.line, doubt)
            self._has_others = self._has_others or NO_PERSON in each.doubts or NOT_REACHED in each.doubts
            is_leaver = any(isinstance(doubt, Leaver) for doubt in each.doubts)
            if each.change.person.HasField("enabled") and not each.change.person.enabled:
                why = AS_LEAVERS if is_leaver and self._disables else self._by_states
                self._disabled.add(each.line, BY_LINES if self._decisions.disables(each.line) else why)
            elif is_leaver:
                self._has_leavers = True

    def check_any(self) -> None:
        """Of a table without people. Raises FileRefused if it has rows, which were all left out."""
        if left_out := self._left_out.texts():
            raise FileRefused(f"no row has a person; {left_out[0]}", advice="check the headings and their separator")

    def notes(self) -> list[str]:
        """What is left out, and who may not sign in."""
        others = self._rows - self._with_group
        are_many = others > 2 * self._with_group or (self._may_be_merged and 2 * others >= self._with_group)
        is_in_blocks = are_many and self._with_group > 0 and not self._is_export
        group = f"group: {others:,} people have none; is it written only once for several?" if is_in_blocks else ""
        return [
            *filter(None, [self._chosen, self._unused.text(), self._without_mail, self._abroad, group]),
            *self._sheets,
            *self._without_phone.texts(),
            *self._left_out.texts(),
            *self._disabled.texts(),
            *[FOR_OTHERS] * (self._has_wrong_names and not self._has_others),
        ]

    def doubts(self) -> list[str]:
        """What is special in single rows, so that a person should look at them before the import."""
        cut = [f"line {self._last_line}: {UNFINISHED}; is this row complete?"] if self._is_unfinished else []
        return [
            *self._titles,
            *self._about_sections(),
            *self._columns,
            *self._doubts.texts(self._rows),
            *cut,
            *self._about_values(),
            *[FOR_LEAVERS] * self._has_leavers,
            *[FOR_OTHERS] * self._has_others,
        ]

    def _about_values(self) -> Iterator[str]:
        for name, words in self._unmet.items():
            if name not in self._places:
                yield f"no column is used for {name}, so its values mean nothing; say --column {name}=HEADING"
            elif words:
                yield f"{name}: no row has {' or '.join(map(quoted, sorted(words)))}; is it spelt as in the file?"

    def _about_sections(self) -> list[str]:
        titles = ", ".join(f"line {line} ({text})" for line, text in self._sections.items() if line < self._last_line)
        return [f"titles: {titles}; if the people below one have left, say --disable-lines"] if titles else []


def _chosen(table: Table, reading: Reading) -> str:
    """The columns that are used because of what is in them, and not of their headings alone."""
    known = Headings(ALL_COLUMNS).columns(table.headings)
    found = [
        f"{name} {quoted(heading)}"
        for name, heading, usual in zip(table.columns, table.headings, known, strict=True)
        if name and name not in reading.columns and (name != usual or known.count(name) > 1)
    ]
    user = table.headings[table.columns.index("user")]
    if "mail" not in reading.columns and "mail" not in user.lower() and signs_in_by_mail(table, reading):
        found.append(f"mail {quoted(user)}")
    how = "otherwise say --column NAME=HEADING, or --ignore-columns"
    return f"used, since they seem to be meant: {', '.join(found)}; {how}" if found else ""


def _without_mail(table: Table, reading: Reading) -> str:
    """What to say if the names look like addresses, and are not taken for these."""
    names = [row.cells["user"] for row in table.first_rows()]
    if (
        "mail" in table.columns
        or 2 * sum("@" in name for name in names) <= len(names)
        or signs_in_by_mail(table, reading)
    ):
        return ""
    heading = quoted(table.headings[table.columns.index("user")])
    return f"no mail addresses are taken; if the names get mail, say --column user={heading} --column mail={heading}"


def people_only(
    rows: Iterable[PersonRow | Problem | LeftOut], findings: Findings | None
) -> Iterator[PersonRow | Problem]:
    """Without the rows that are left out, which become findings."""
    for row in rows:
        if not isinstance(row, LeftOut):
            if findings is not None:
                findings.reach(row)
            yield row
        elif findings is not None:
            findings.leave_out(row)
