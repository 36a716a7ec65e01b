"""Which user gets which token, from a table with SERIAL,USER in each row."""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from operator import attrgetter
from typing import Final

from connectors.exponents import ROUNDED
from connectors.imports.errors import FileRefused, Problem
from connectors.imports.problem_list import LineList, lines_in_words
from connectors.imports.tables.cells import plain_name, serial_number, unformatted, without_label
from connectors.imports.tables.headings import Headings, quoted
from connectors.imports.tables.other_sheets import SHEETS_MAX, OtherSheets
from connectors.imports.tables.rows import Row
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import FOUND_OUT, Layout, Table, read_table
from connectors.imports.tables.workbooks import Workbook
from connectors.imports.tokens.column_choice import only_place_for
from connectors.imports.tokens.column_doubts import further_serials
from connectors.imports.tokens.columns import COLUMNS, is_heading
from connectors.imports.tokens.fates import Fate, Verdict, fate_in_title, is_nobody
from connectors.imports.tokens.found import HIGHER_COUNTER, FoundToken, is_behind
from connectors.imports.tokens.hints import contradictions
from connectors.imports.tokens.lists import is_remark
from connectors.imports.tokens.review import Review
from connectors.imports.tokens.surroundings import comparable
from watchword.names import normalised_name

ASSIGNED: Final[Mapping[str, tuple[str, ...]]] = {"serial": COLUMNS["serial"], "user": COLUMNS["user"]}
ALONE: Final = 'save that table alone as CSV, with "serial" and "user" above its columns'
_FURTHER: Final = "has further serial numbers, whose tokens get no user; to assign them, give each a row of its own"
_WERE_ROUNDED: Final = "a spreadsheet seems to have rounded the serial numbers; take the list from before"
WRONG_SHOWN: Final = 20
_GROUPS: Final = re.compile(r"\w{3,}(?:-\w{3,})+")


class Assignments:
    """Users by serial number. Upper and lower case are the same.

    `lines`: where each serial number stands. `taken_back`: those of tokens that were returned. `lost`: those of
    tokens that nobody should use.
    `doubts`: what the operator should check. `questions`: what an operator at a terminal is asked about. `sheet`: of a
    workbook. `replaced`: the lines that give a token to another user than its file does.
    `renamed`: those that were found by a name. `codes`: what a model or a remark says of a token's codes, and
    `counters`: what the list has for it. `free`: the lines of tokens without a user.
    """

    def __init__(
        self,
        users: Mapping[str, str] | None = None,
        lines: Mapping[str, int] | None = None,
        taken_back: Collection[str] = (),
        doubts: Sequence[str] = (),
        questions: Sequence[str] = (),
        *,
        lost: Collection[str] = (),
        sheet: str = "",
        codes: Mapping[str, Mapping[str, str]] | None = None,
        counters: Mapping[str, int] | None = None,
        free: Mapping[str, int] | None = None,
    ) -> None:
        self._free = free or {}
        self._counters = counters or {}
        self._codes = codes or {}
        self._contradicted = LineList()
        self._lost = frozenset(map(comparable, lost))
        self.sheet = sheet
        self.replaced: list[int] = []
        self.renamed: list[int] = []
        self._still_given: dict[int, None] = {}
        self.doubts = doubts
        self.questions = questions
        self._users = {normalised_name(serial): user for serial, user in (users or {}).items()}
        self._lines = {normalised_name(serial): line for serial, line in (lines or {}).items()}
        self._taken_back = frozenset(map(normalised_name, taken_back)) - self._users.keys()
        self._without_zeros = {serial.lstrip("0"): serial for serial in self._users}
        self._grouped = {
            serial.replace("-", ""): serial
            for serial in (*self._users, *self._taken_back, *lost)
            if _GROUPS.fullmatch(serial)
        }
        self._names = frozenset(map(normalised_name, self._users.values()))
        self._used: set[str] = set()

    def user_of(self, serial: str, user: str) -> str:
        """The user of a token that the file gives to `user`, who may be nobody.

        Raises ValueError if the token is lost; if its serial number lacks its first zeros, here or in the file; or if
        that number is a user's name.
        """
        number = self._number(serial)
        if serial and comparable(number) in self._lost:
            raise ValueError("the list of users says that nobody should use it: leave it out with --partial")
        if number in self._taken_back:
            return ""
        for key in (number, normalised_name(user)):  # a list may also replace the file's names
            if assigned := self._users.get(key):
                self._used.add(key)
                if user and key == number and key in self._lines and normalised_name(user) != normalised_name(assigned):
                    self.replaced.append(self._lines[key])
                if not serial and key in self._lines:
                    self.renamed.append(self._lines[key])
                return assigned
        if serial and (other := self._without_zeros.get(number.lstrip("0"))):
            line = f" (line {self._lines[other]})" if other in self._lines else ""
            raise ValueError(
                f"its serial number has other zeros at its beginning than in the list of users{line}: "
                "write it in both files as on the token"
            )
        if serial and number in self._names:
            raise ValueError("the list of users has its serial number in the place of a user: swap the columns")
        if user and number in self._free:
            self._still_given[self._free[number]] = None
        return user

    def line_of(self, serial: str) -> int:
        """Where this list gives a token to a user; 0 if it doesn't."""
        number = self._number(serial)
        return self._lines.get(number, 0) if number in self._users else 0

    def _number(self, serial: str) -> str:
        """As this list writes it, perhaps in groups as on the label."""
        number = normalised_name(serial)
        return number if number in self._users else self._grouped.get(number, number)

    def compare(self, token: FoundToken) -> None:
        """Note whether this list says something else of a token's codes than its file."""
        number = self._number(token.serial) if self._codes or self._counters else ""
        if number in self._lines and is_behind(token, self._counters.get(number, 0)):
            self._contradicted.add(self._lines[number], f"it {HIGHER_COUNTER}; `watchword token resync` corrects that")
        for what in contradictions(self._codes.get(number, {}), token) if number in self._lines else ():
            self._contradicted.add(self._lines[number], f"a remark or model {what}, or write it beside these tokens")

    @property
    def unused(self) -> int:
        """How many serial numbers were not asked for."""
        return len(self._users) - len(self._used)

    def findings(self, name: str) -> list[str]:
        """What a person should know after all tokens have got their users. `name`: of their file."""
        found = (
            (
                self.unused_lines,
                f"their serial numbers are not among the good tokens of {name}, so that nobody gets a token",
            ),
            (self.replaced, f"{name} names another user, which is not taken"),
            (
                [*self._still_given],
                f"these have no user, but get the one that {name} names; otherwise write (returned)",
            ),
            (self.renamed, f"{name} has this as the name of a user, so the token gets no serial number"),
        )
        texts = [f"{lines_in_words(sorted(lines))}: {what}" for lines, what in found if lines]
        return [f"list of users, {text}" for text in texts + self._contradicted.texts()]

    @property
    def unused_lines(self) -> list[int]:
        return sorted(self._lines[serial] for serial in self._users.keys() - self._used if serial in self._lines)


class _Assigned:
    """The lines of one list. `wrong`: what is wrong with some. `unclear`: the tokens that two people have."""

    def __init__(self) -> None:
        self.users: dict[str, str] = {}
        self.lines: dict[str, int] = {}
        self.lost: dict[str, int] = {}
        self.returned: Counter[tuple[str, str]] = Counter()  # serial numbers, with who returned the token
        self.codes: dict[str, Mapping[str, str]] = {}
        self.free: dict[str, int] = {}
        self.counters: dict[str, int] = {}
        self.wrong: list[Problem] = []
        self._numbers: dict[str, str] = {}  # serial numbers, by what is left without zeros at the beginning
        self.unclear: set[str] = set()
        self._given: list[tuple[int, str, str]] = []  # line, serial number, user

    def add(self, row: Row, codes: Mapping[str, str], counter: int) -> None:
        try:
            serial, user = _assignment(row)
        except ValueError as error:
            self.wrong.append(Problem(row.line, str(error)))
        else:
            self._given.append((row.line, normalised_name(serial), user))
            self.codes |= {normalised_name(serial): codes} if codes else {}
            self.counters |= {normalised_name(serial): counter} if counter else {}

    def leave_free(self, row: Row) -> None:
        with suppress(ValueError):
            self.free[normalised_name(_serial(row))] = row.line

    def finish(self) -> list[int]:
        """Call it after the last row. Returns the lines whose users have lost or returned the token, by others."""
        ended = []
        given = Counter((number, normalised_name(user)) for _, number, user in self._given)
        for line, number, user in self._given:
            key = number, normalised_name(user)  # who got a token more often than returned it, has it again
            if number in self.lost or self.returned[key] >= given[key] or self.returned[number, ""]:
                ended.append(line)
            else:
                self._give(line, number, user)
        self.wrong.sort(key=attrgetter("line"))
        return ended

    def _give(self, line: int, number: str, user: str) -> None:
        other = self._numbers.setdefault(number.lstrip("0"), number)
        before = self.lines.setdefault(other, line)
        if other != number:
            what = (
                f"line {before} has the same serial number but for zeros at its beginning; write each as on the token"
            )
            self.wrong.append(Problem(line, what))
        elif normalised_name(self.users.setdefault(number, user)) != normalised_name(user):
            what = f"line {before} gives the same token to somebody else; remove the line of who no longer has it"
            self.wrong.append(Problem(line, _WERE_ROUNDED if ROUNDED.fullmatch(number) else what))
            self.unclear.add(number)

    def take_back(self, row: Row, verdict: Verdict) -> None:
        try:
            number = normalised_name(_serial(row))
        except ValueError as error:
            self.wrong.append(Problem(row.line, str(error)))
            return
        if verdict.fate is Fate.RETURNED:
            self.returned[number, normalised_name(plain_name(row.cells["user"]).strip("-"))] += 1
        else:
            self.lost[number] = row.line

    def certain(self) -> dict[str, str]:
        """The users without those of tokens that two have."""
        return {number: user for number, user in self.users.items() if number not in self.unclear}


def assignments_in(
    file: SourceFile, layout: Layout = FOUND_OUT, *, partial: bool = False, has_tokens: bool = False
) -> Assignments:
    """Raises FileRefused.

    `partial`: whether to use the correct lines even if others are wrong. `has_tokens`: the tokens are in the same file.
    """
    if not file.is_zip:
        file.find_encoding_by(is_heading)
    table = _table_in(file, _beside_tokens(file) if has_tokens and file.is_zip else layout)
    if has_tokens:  # its other sheets are looked at with these
        table = replace(table, source=replace(table.source, others=OtherSheets()))
    found = _Assigned()
    review = Review(table, file.name)
    without_token: list[int] = []
    for row in table.rows():
        if isinstance(row, Problem):
            found.wrong.append(row)
        elif not (row.cells["user"] and row.cells["serial"]) and _is_title(row):
            review.leave_out(row)
        elif table.header_line and row.cells["serial"] in ("", "-"):
            without_token += [row.line] if row.cells["user"] else []
        elif verdict := review.verdict(row):
            found.take_back(row, verdict)
        elif not (table.header_line and is_nobody(row.cells["user"])):
            found.add(row, review.codes_of(row), review.counter_of(row))
        else:
            found.leave_free(row)
    ended = found.finish()
    if found.wrong and not partial:
        first, more = found.wrong[0], len(found.wrong) - 1
        others = f", and {more:,} more lines are wrong" if more else ""
        raise FileRefused(
            f"{file.name}, line {first.line}: {first.what}{others}",
            advice="correct it, or say --partial to leave it out",
        )
    doubts = table.doubts_about_form + _taken_from(table) + review.notes()
    if found.lost:
        doubts.append(f"tokens that are lost or the like: {lines_in_words([*found.lost.values()])}")
    if without_token:
        doubts.append(f"left out, since these users have no serial number: {lines_in_words(without_token)}")
    if ended:
        doubts.append(f"left out, since another line calls the token lost or returned: {lines_in_words(ended)}")
    doubts += [f"left out: line {each.line}: {each.what}" for each in found.wrong[:WRONG_SHOWN]]
    if len(found.wrong) > WRONG_SHOWN:
        doubts.append(f"{len(found.wrong) - WRONG_SHOWN:,} more lines are left out")
    further = [f"{quoted(heading)} {_FURTHER}" for heading in further_serials(table)]
    return Assignments(
        found.certain(),
        found.lines,
        {*found.unclear, *(number for number, _ in found.returned)},
        [f"{file.name}: {doubt}" for doubt in doubts],
        [f"{file.name}, {question}" for question in review.questions() + further],
        lost={*found.lost, *review.lost_elsewhere},
        sheet=table.source.sheet if has_tokens else "",
        codes=found.codes,
        counters=found.counters,
        free=found.free,
    )


def _is_title(row: Row) -> bool:
    """Of a row that lacks a serial number or a user. A user alone is no title, but a line that lacks something."""
    text = " ".join(row.all_cells).strip()
    return (
        is_remark(row)
        and bool(row.all_cells[0].strip())
        and (not row.cells["user"] or " " in text or bool(fate_in_title(text)))
    )


def layout_of_users(tokens: SourceFile, layout: Layout) -> Layout:
    """That of the list of users. `layout` is for the tokens, but their file needs no sheet if it is no workbook."""
    return FOUND_OUT if tokens.is_zip else Layout(sheet=layout.sheet)


def _beside_tokens(file: SourceFile) -> Layout:
    """That of the only sheet with serial numbers and users, but without secrets."""
    found = []
    for layout in (Layout(sheet=name) for name in Workbook(file).names[:SHEETS_MAX]):
        with suppress(FileRefused):
            known = Headings(COLUMNS).columns(_table_in(file, layout).headings)
            if "user" in known and "secret" not in known:
                found.append(layout)
    return found[0] if len(found) == 1 else FOUND_OUT


def _table_in(file: SourceFile, layout: Layout) -> Table:
    """Of two columns, one heading is enough. Raises FileRefused without advice on options, which are for the tokens."""
    try:
        table = read_table(file, Headings(ASSIGNED, ignore_others=True), layout, _two_columns)
    except FileRefused as refused:
        advice = ALONE if "--" in refused.advice and "--encoding" not in refused.advice else refused.advice
        if "--sheet" in refused.advice:
            advice = f"{ALONE}; or, if the tokens are in no Excel file, choose one with --sheet"
        where = "" if refused.message.startswith(file.name) else f"{file.name}: "
        raise FileRefused(where + refused.message, advice=advice) from None
    columns = [*table.columns]
    for name in ASSIGNED.keys() - {*columns} if len(columns) > len(ASSIGNED) else ():
        if (place := only_place_for(name, table)) is not None:
            columns[place] = name
    table = replace(table, columns=columns)
    missing = sorted(ASSIGNED.keys() - {*columns})
    if missing and len(table.columns) != len(ASSIGNED):
        raise FileRefused(f"{file.name} has no column for {missing[0]}", advice=ALONE)
    return replace(table, columns=[name or missing[0] for name in table.columns]) if missing else table


def _taken_from(table: Table) -> list[str]:
    """What to say about columns that were found by their values."""
    known = Headings(ASSIGNED).columns(table.headings)
    return [
        f"{name}: taken from the column {quoted(heading)}"
        for heading, name, is_known in zip(table.headings, table.columns, known, strict=True)
        if heading and name and not is_known and len(known) > len(ASSIGNED)
    ]


def _two_columns(rows: Sequence[Sequence[str]]) -> Sequence[str]:
    """The columns of a list without a header. Serial numbers have digits, and most names haven't."""
    rows = [row for row in rows if not row[0].startswith("#")]
    pairs = [row for row in rows if len(row) > 1 and row[1].strip()]
    if 2 * len(pairs) <= len(rows) or any(any(map(str.strip, row[2:])) for row in rows):
        return ()
    first, second = (sum(any(map(str.isdecimal, row[place])) for row in pairs) for place in (0, 1))
    return ("user", "serial") if second > first else ("serial", "user")


def _serial(row: Row) -> str:
    """Raises ValueError."""
    return serial_number(without_label(plain_name(row.cells["serial"])))


def _assignment(row: Row) -> tuple[str, str]:
    """Raises ValueError."""
    serial, user = _serial(row), unformatted(plain_name(row.cells["user"]))
    if not serial or not user:
        raise ValueError("this is not SERIAL,USER; write a serial number and its user")
    return serial, user
