"""What a list says about single tokens in columns that aren't used: that one is lost, returned or broken, for example.

No list of words knows every language. So what few rows have in such a column is shown, with its lines, for a person.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from connectors.imports.errors import Problem
from connectors.imports.people.values import FLAGS
from connectors.imports.problem_list import DOUBTFUL_LINES_MAX, LINES_MAX, LineList, lines_in_words
from connectors.imports.tables.cells import STRUCK_OUT
from connectors.imports.tables.column_summary import ColumnSummary, may_be_shown, without_private
from connectors.imports.tables.dates import NO_DATE, dates_in
from connectors.imports.tables.departure_words import says_left
from connectors.imports.tables.heading_words import CHANGE_HEADING, JOB_HEADING, REMARK_HEADING, STATE_HEADING
from connectors.imports.tables.headings import quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tables.workbooks import STRUCK
from connectors.imports.tokens.column_doubts import further_users, later_dates
from connectors.imports.tokens.fates import EMPTY_CELLS, IN_STOCK, IN_USE, fate_in_cell, fate_in_heading, fate_mentioned
from connectors.imports.tokens.found import FoundToken, settings_of
from connectors.imports.tokens.hints import (
    contradictions,
    known_by_columns,
    of_itself,
    said_in,
    says_of_another,
    says_only_codes,
)
from connectors.imports.tokens.unused_columns import is_for_enabled

STATES: Final = re.compile(
    rf"{STATE_HEADING.pattern}|[ée]tat\b|situa|condi[tc]|tila\b|állapot|stan\b|κατάσταση|состояние|状态|状態|狀態|상태",
    re.IGNORECASE,
)
REMARKS: Final = re.compile(
    rf"{REMARK_HEADING.pattern}|備考|备注|備註|비고|примеч|σχόλι|megjegyz|huomau", re.IGNORECASE
)
# Few tokens may have something in these columns, and it says nothing about their use.
_HARMLESS: Final = re.compile(
    r"manufact|maker|herstell|fabri[ck]|produ|model|typ|vendor|brand|issuer|batch|charge|\blot\b|box|karton|invoice|rechnung"
    r"|order|bestell|price|preis|colou?r|farbe|version|firmware|(?<!in)name|nom\b|phone|telefon|mail|addr|adress|site|locat|standort"
    r"|office"
    r"|büro|room|raum|dep|abteil|team|group|gruppe|company|firma|country|land\b|city|ort\b|cost|kostenst|drift|offset|label"
    r"|ticket|manager|vorgesetz",
    re.IGNORECASE,
)
_SECRET: Final = re.compile(
    r"[A-Za-z0-9+/=]{16,}|(?:\b[A-Za-z0-9]{4}[ :-]){3}|(?:\b[0-9A-Fa-f]{2}[ :-]){6}"
    r"|(?i:\b(?:pin|puk|pass\w*|pwd|pw|code|kennwort|seed|key)\b.*\d)"
)
_SETTINGS: Final = frozenset(("interval", "intervall", "time interval", "time step", "digits"))
_NORMAL: Final = IN_USE | EMPTY_CELLS
_DATE_CHARACTERS: Final = 10
STATES_MAX: Final = 3  # different values of a column that may have states, whatever its heading
FEW: Final = 2
TEXTS_MAX: Final = 100  # of a column
ADVICE: Final = "if such a token is lost, returned or the like, remove all its rows"
_OF_ANOTHER: Final = "what a remark says of codes is not taken, since it may be about a former token; is that right?"
_OTHERWISE: Final = "if a remark means something else, say --ignore-remarks"
_IN_CELL: Final = "if that matters, correct the row. A cell that only says lost or returned is understood"
# Dates below other headings may end a token's use, whatever else the heading says.
_HARMLESS_DATES: Final = re.compile(
    r"expir|\bvalid|gültig|ablauf|warrant|garant|last|letzte|issued|assigned|\bout\b|ausgabe|ausgegeben|remise|purchas|kauf"
    r"|order|bestell|manufact|herstell|produ",
    re.IGNORECASE,
)
_FIRST_DAYS: Final = re.compile(r"handed.(?:over|out)|deliver|arriv|receiv|confirm|activat|enrol|erhalt|übergab", re.I)


def refusal(line: int, where: str) -> Problem:
    """`where`: what calls the token lost or the like."""
    how = "leave it out with --partial or, if all tokens are to work, say --ignore-remarks"
    return Problem(line, f"{where} says that nobody should use it: {how}")


def without_secrets(text: str) -> str:
    """A text that may be shown."""
    return "…" if _SECRET.search(text) else text


class _Column(NamedTuple):
    """An unused one. `usual`: what most tokens have there; None if only words for lost tokens matter."""

    place: int
    heading: str
    usual: str | None
    is_open: bool = False  # whether its cells may be shown


@dataclass(slots=True)
class _Special:
    """The cells of a column that a person should look at. `texts`: the different ones, each with its first line."""

    count: int = 0
    lines: list[int] = field(default_factory=list)
    texts: dict[str, int] = field(default_factory=dict)

    def add(self, line: int, text: str) -> None:
        """`text`: "" if it must not be shown."""
        self.count += 1
        if self.count <= DOUBTFUL_LINES_MAX:
            self.lines.append(line)
        if text and len(self.texts) < TEXTS_MAX:
            self.texts.setdefault(text, line)

    def question(self, heading: str) -> str:
        texts = ", ".join(
            text if self.count <= LINES_MAX else f"{text} (line {line})" for text, line in self.texts.items()
        )
        says = f"{heading} is not used, and says {texts or 'something special'}"
        return f"{lines_in_words(self.lines, self.count)}: {says}; {_IN_CELL}"


class TokenRemarks:
    """Call `add` for each row with a token. `are_ignored`: the operator has looked at these columns."""

    def __init__(self, table: Table, *, are_ignored: bool = False) -> None:
        self._summary = ColumnSummary(table)
        self._columns = [] if are_ignored else list(_telling_columns(table))
        self._marked = {} if are_ignored else table.source.marked
        named = list(enumerate(zip(table.headings, table.columns, strict=True)))
        self._unused = [place for place, (heading, name) in named if heading and not name]
        self._beside = [] if are_ignored else self._unused
        self._kinds = [place for place, (_, name) in named if name in ("type", "algorithm")]  # as in "TOTP, 60 s"
        self._headings = table.headings
        self._further = [] if are_ignored else further_users(table)
        self._later = [] if are_ignored or "user" not in table.columns else _last_days(table)
        self._taken: defaultdict[str, set[str]] = defaultdict(set)
        self._known = known_by_columns(table)
        self._models = [place for place in self._beside if _describes_codes(table, place)]
        self._lines = LineList(DOUBTFUL_LINES_MAX)
        # By heading. Cells with words for lost tokens or leavers are apart from others, and come first.
        self._special: defaultdict[tuple[bool, str], _Special] = defaultdict(_Special)

    def add(self, row: Row, *, is_understood: bool = False) -> None:
        """`is_understood`: it is known that the token's user no longer has it."""
        cells = [*row.all_cells]
        for place in self._unused:
            cells[place] = without_secrets(cells[place])
        self._summary.add(row._replace(all_cells=cells))
        if is_understood:
            return
        for column in self._columns:
            cell = row.all_cells[column.place].strip()
            if cell and _is_special(cell, column.usual) and not says_only_codes(cell):
                shown = (
                    cell if dates_in(cell) and len(cell) <= _DATE_CHARACTERS else without_private(cells[column.place])
                )
                text = quoted(shown) if column.is_open else ""
                self._special[not _is_special(cell, None), column.heading].add(row.line, text)
        has_user = row.cells.get("user", "").lower() not in EMPTY_CELLS
        if has_user and any(
            cells[column.place].strip().lower() in IN_STOCK for column in self._columns if column.is_open
        ):
            self._lines.add(row.line, "these tokens get their users, although a column says that they are in stock")
        if any(says_of_another(row.all_cells[place]) for place in self._beside):
            self._lines.add(row.line, _OF_ANOTHER)
        if self._beside and STRUCK_OUT in cells:
            self._lines.add(row.line, STRUCK)
        if mark := self._marked.get(row.line):
            self._lines.add(row.line, mark)

    def codes_of(self, row: Row) -> Mapping[str, str]:
        """What the texts in a row say of its token's codes, such as {"interval": "60"}."""
        cells = ((place, cell) for place in self._beside + self._kinds if (cell := row.all_cells[place]))
        return said_in(" ".join(of_itself(_with_heading(self._headings[place], cell)) for place, cell in cells))

    def compare(self, token: FoundToken, beside: Mapping[str, str]) -> None:
        """Note what these texts said, and whether the token was understood otherwise."""
        understood = settings_of(token) if beside else {}
        for name, value in beside.items():
            if value != understood[name]:
                has = understood[name] or "none"
                self._lines.add(token.line, f"a title or remark says {name} {value}, but {has} is taken")
            elif name not in self._known:
                self._taken[name].add(value)

    def notes(self) -> list[str]:
        """The columns that aren't used, with what is in them."""
        if not self._taken:
            return [*filter(None, [self._summary.text(how="imported")])]
        where = f"the column {quoted(self._headings[self._models[0]])}" if len(self._models) == 1 else ""
        what = ", ".join(f"{name} {' or '.join(sorted(values))}" for name, values in self._taken.items())
        taken = f"{what}: as {where or 'a title, model or remark'} says for each token; {_OTHERWISE}"
        return [taken, *filter(None, [self._summary.text(but=self._models if where else (), how="imported")])]

    def questions(self) -> list[str]:
        """What a person should look at before the import, with its lines."""
        how = "if they have the tokens, call that column user, and the other one otherwise"
        users = [
            f"{quoted(heading)} is not used, and has other people than are taken; {how}" for heading in self._further
        ]
        dates = [f"{quoted(each)} has past dates; if tokens came back then, call it Returned" for each in self._later]
        special = [self._special[key].question(key[1]) for key in sorted(self._special)]
        return special + users + dates + self._lines.texts()


def _last_days(table: Table) -> list[str]:
    """The headings of dates that may end the use of all tokens, and aren't understood."""
    later = later_dates(table, datetime.now(UTC).date())
    return [
        each
        for each in later
        if not (_HARMLESS_DATES.search(each) or _FIRST_DAYS.search(each) or fate_in_heading(each))
    ]


def _describes_codes(table: Table, place: int) -> bool:
    """Whether each cell of a column says something of its token's codes."""
    cells = [row.all_cells[place] for row in table.first_rows()]
    return all(said_in(_with_heading(table.headings[place], cell)) for cell in cells)


def _with_heading(heading: str, cell: str) -> str:
    """What a cell says. A yes says what its heading does, and a number needs it."""
    if FLAGS.get(cell.lower()):
        return heading
    return f"{heading}: {cell}" if cell in ("6", "8", "30", "60") and heading.lower() in _SETTINGS else cell


def _is_special(cell: str, usual: str | None) -> bool:
    if cell == NO_DATE:
        return False
    if usual is None:
        return fate_mentioned(cell) is not None or says_left(cell)
    is_usual = FLAGS.get(cell.lower(), cell) == FLAGS.get(usual.lower(), usual)
    return (not is_usual and cell.lower() not in _NORMAL) or fate_mentioned(cell) is not None


def _telling_columns(table: Table) -> Iterator[_Column]:
    rows = table.first_rows()
    have_users = [row.cells.get("user", "").lower() not in EMPTY_CELLS for row in rows]
    for place, (heading, name) in enumerate(zip(table.headings, table.columns, strict=True)):
        if not heading or name or not rows:
            continue
        cells = [row.all_cells[place].strip() for row in rows]
        are_filled = [cell.lower() not in EMPTY_CELLS for cell in cells]
        value, count = Counter(cells).most_common(1)[0]
        has_dates = _HARMLESS_DATES.search(heading) and not all(map(str.isalpha, cells))
        is_harmless = has_dates or (_HARMLESS.search(heading) and not any(map(dates_in, cells)))
        is_harmless = is_harmless and not CHANGE_HEADING.search(heading)
        # What all tokens with a user have, such as the day when they were handed out, says nothing special.
        of_users = [is_filled for is_filled, has in zip(are_filled, have_users, strict=True) if has] or are_filled
        are_flags = all(cell.lower() in FLAGS for cell in cells)
        if is_for_enabled(heading) and are_flags:
            continue  # understood
        if are_flags and fate_in_cell(heading):
            yield _Column(place, quoted(heading), "no", is_open=True)  # however many are "Revoked"
        elif STATES.search(heading) or REMARKS.search(heading) or (value.lower() in IN_USE and not is_harmless):
            # In a short list, the state that most tokens have may be an unknown word for lost ones.
            is_usual = 2 * count >= len(cells) and (count == len(cells) or count > FEW or not STATES.search(heading))
            yield _Column(place, quoted(heading), value if is_usual else "", is_open=True)
        elif CHANGE_HEADING.search(heading):
            yield _Column(place, quoted(heading), "")
        elif not is_harmless and all(cells) and len({*cells}) <= STATES_MAX and not JOB_HEADING.search(heading):
            usual = next((cell for cell in cells if FLAGS.get(cell.lower())), value)
            yield _Column(
                place,
                quoted(heading),
                usual if 2 * cells.count(usual) >= len(cells) > 2 else None,
                is_open=may_be_shown(heading),
            )
        elif not is_harmless and 4 * sum(of_users) <= 3 * len(of_users):
            yield _Column(place, quoted(heading), "")
        elif not JOB_HEADING.search(heading):
            yield _Column(place, quoted(heading), None)


def by_remarks(found: Iterable[FoundToken | Problem], lines: LineList) -> Iterator[FoundToken | Problem]:
    """The tokens of a file that is no table, with a Problem in place of each whose remark calls it lost or the like.

    `lines` gets those whose remarks may say so, or speak of other codes.
    """
    for each in found:
        remarks = each.remarks if isinstance(each, FoundToken) else ()
        if any(map(fate_in_cell, remarks)):
            yield refusal(each.line, "a remark")
            continue
        for what in contradictions(said_in(" ".join(remarks)), each) if isinstance(each, FoundToken) else ():
            lines.add(each.line, f"a remark or model {what}")
        if any(map(says_of_another, remarks)):
            lines.add(each.line, _OF_ANOTHER)
        if any(_is_special(remark, None) for remark in remarks):
            lines.add(each.line, "a remark speaks of what is lost, returned or the like; is it about this token?")
        yield each
