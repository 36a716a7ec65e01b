"""Finds the tokens that a file marks as lost, broken or returned. An imported lost token would sign in its finder.

The words are under [tokens] in `vocabulary/cell_words.toml`.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, date, datetime
from enum import Enum
from functools import lru_cache
from itertools import islice
from typing import Final, NamedTuple

from connectors.imports.errors import Problem
from connectors.imports.line_lists import LineList
from connectors.imports.tables.cells import EMPTY
from connectors.imports.tables.headings import fold_heading, quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tokens.mentions import titles_of
from connectors.imports.tokens.model import FoundToken, RevokedRow
from connectors.imports.vocabulary import CELL_WORDS, FLAGS, USER_HEADINGS, any_of, make_token_heading_matcher
from connectors.messages import by_place, worded

CHARACTERS_MAX: Final = 500  # at the beginning of a text
TITLE_WORDS_MAX: Final = 4
SHEET_ROWS_MAX: Final = 20_000
EMPTY_CELLS: Final = frozenset({"", "-", *map(str.lower, EMPTY)})


class Status(Enum):
    UNUSABLE = worded("lost, broken or disabled")
    RETURNED = worded("returned")


class Verdict(NamedTuple):
    """A token's status. `where` names its source, such as `the column "Status"`."""

    status: Status
    where: str

    def refusal(self, line: int, token: FoundToken | None) -> Problem:
        """The row's error. `token` is None if it can't be read. A returned token with a serial number stays valid."""
        how = by_place(
            "use --partial to import the others, or --ignore-remarks to import all",
            on_pages=worded("to import it anyway, remove that remark"),
        )
        what = worded(
            "%(where)s marks this token as %(status)s; %(how)s", where=self.where, status=self.status.value, how=how
        )
        if token is None or (self.status is Status.RETURNED and token.serial):
            return Problem(line, what)
        return RevokedRow(line, what, token)


_WORDS: Final = CELL_WORDS["tokens"]
_UNUSABLE_STATES: Final = frozenset(_WORDS["unusable_states"])
_PATTERNS: Final = {  # Chinese and Japanese have no spaces around words
    status: re.compile(rf"(?<![^\W_\u3000-\ud7ff]){any_of(words)}(?![^\W_\u3000-\ud7ff]|['’]\w)", re.IGNORECASE)
    for status, words in ((Status.UNUSABLE, _WORDS["lost"]), (Status.RETURNED, _WORDS["returned"]))
}
_REPORTED: Final = re.compile(r"^(?:(?:token|fob|key|reported|marked|as|als|is|was|déclarée?)\s+)+")
_FOUND: Final = re.compile(
    r"(?<!not )(?<!never )(?<!nicht )(?<!non )"
    r"\b(?:found|re-?issued|reassigned|(?:wieder)?gefunden|retrouvée?|ritrovat[oa])\b"
)
_RETURN_HEADING: Final = re.compile(
    r"(?:date |datum |fecha |data |de |di )*(?:return|retour|rückgabe|rücknahme|restitu|devol|inname|inlever)"
    r"|(?:date |check(?:ed)?.?|sign(?:ed)?.?)(?:in|back)(?: date)?$",
    re.IGNORECASE,
)
_NOT_YET: Final = re.compile(r"(?:not?|never|still|outstanding|pending|open|noch|nicht|offen|pas|non|nog|niet)\b")
_IN_USER_CELL: Final = re.compile(r"^(lost|stolen|broken|returned|verloren|defekt)$|\(([^()]*)\)$", re.IGNORECASE)
_VENDOR_PLACEHOLDER: Final = re.compile(r"(?:user(?:name)?|upn)@(?:your-?)?(?:domain|tenant)\.\w+")
_PLURAL: Final = re.compile(r"tokens|fobs|keys|jetons|(?:ene|te) token|:\s*$", re.IGNORECASE)
_SERIAL: Final = re.compile(r"(?=[\w-]*\d)(?![\w-]*T00)[A-Za-z0-9][\w-]{3,63}")  # but not a date of Excel
_DATE: Final = re.compile(r"(\d{1,4})[-./](\d\d?)[-./](\d{1,4})")
_NO: Final = frozenset(word for word, value in FLAGS.items() if not value)
_ENABLED: Final = frozenset(map(fold_heading, ("enabled", *USER_HEADINGS["columns"]["enabled"])))
_DISABLED: Final = tuple(map(fold_heading, (*USER_HEADINGS["columns"]["disabled"], *_UNUSABLE_STATES - {"hs", "dead"})))
_is_planned: Final = make_token_heading_matcher("planned")


@lru_cache(maxsize=1_000)
def status_in(text: str) -> Status | None:
    """Return the status that a cell or a remark states at its beginning."""
    text = text.strip()[:CHARACTERS_MAX].lower()
    if text in _UNUSABLE_STATES:
        return Status.UNUSABLE
    text = _REPORTED.sub("", text.replace("-", " ").replace("_", " "))
    if _FOUND.search(text.replace("re issued", "reissued")) or not any(each.match(text) for each in _PATTERNS.values()):
        return None
    return next(status for status, words in _PATTERNS.items() if words.search(text))  # "returned broken" is broken


def status_in_title(text: str) -> Status | None:
    """Return the status that a short title states, such as "Lost tokens" or "Leavers - returned"."""
    words = [
        word for word in re.findall(r"[^\W\d_]+", text[:CHARACTERS_MAX]) if not re.match("(?i)tok|jeton|fob", word)
    ]
    if len(words) > TITLE_WORDS_MAX:
        return None
    return status_in(" ".join(words)) or status_in(re.split(" [-–] |/", text)[-1])


def is_section_comment(comment: str) -> bool:
    """Whether a comment about lost or returned tokens applies to all lines below it, and not only to the next."""
    return bool(status_in(comment) and _PLURAL.search(comment))


def is_nobody(user: str) -> bool:
    """Whether a cell says that a token has no user. Most such words count only in parentheses, as they may be names."""
    word = user.lower()
    is_in_stock = word[:1] == "(" and word.strip("()") in _WORDS["in_stock"]
    return word in ("", "-", "spare", "unassigned") or is_in_stock or bool(_VENDOR_PLACEHOLDER.fullmatch(word))


def comparable(serial: str) -> str:
    """Return a serial number without the leading zeros that a spreadsheet may have removed."""
    return serial.upper().lstrip("0")


class LostTokens:
    """Reads what a table says about the status of its tokens. Call `add_title` or `verdict` for each row, in order.

    `in_sheets` holds the `comparable` serial numbers in sheets of lost tokens.
    """

    def __init__(self, table: Table, known_sheet: str = "") -> None:
        self._headings = table.headings
        self._today = datetime.now(UTC).date()
        self._returned = LineList()
        self._user = table.columns.index("user") if "user" in table.columns else None
        self._unused = {place: fold_heading(table.headings[place]).removeprefix("is") for place in table.unused}
        # In a server's export, "confirmed" means that the first code was entered. In a list of users, it is a receipt.
        self._enabled = _ENABLED | {"confirmed"} if "secret" in table.columns else _ENABLED
        self._marks = {place: _status_in_heading(table.headings[place], word) for place, word in self._unused.items()}
        self._date_out = next((place for place, word in self._unused.items() if word == "dateout"), None)
        titles = [(worded("line %(line)s", line=line), text) for line, text in titles_of(table)] + [
            (worded("the sheet's name"), table.source.sheet)
        ]
        self._of_all = next(
            (Verdict(status, where) for where, text in titles if (status := status_in_title(text))), None
        )
        self._of_section: Verdict | None = None
        self._follows_title = False
        self.in_sheets = {
            comparable(serial[0]): Verdict(Status.UNUSABLE, worded("the sheet %(name)s", name=quote_heading(name)))
            for name, rows in table.source.other_sheets.items()
            if name != known_sheet and status_in_title(name) is Status.UNUSABLE
            for _, cells in islice(rows(), SHEET_ROWS_MAX)
            if (serial := _SERIAL.search(" ".join(cells)))  # a second one may be the replacement
        }

    def add_title(self, row: Row) -> None:
        """Take note of a row without a token, which may be the title of a section."""
        status = status_in_title(" ".join(" ".join(row.all_cells).split()))
        if status or not self._follows_title:
            self._of_section = Verdict(status, worded("the title in line %(line)s", line=row.line)) if status else None
        self._follows_title = True

    def verdict(self, row: Row) -> Verdict | None:
        """Return a token's status if its user no longer has it."""
        self._follows_title = False
        around = self.in_sheets.get(comparable(row.cells.get("serial", ""))) or self._of_section or self._of_all
        own = self._find_status_in_cells(row.all_cells)
        verdict = own if own and (own.status is Status.UNUSABLE or not around) else around
        if verdict and verdict.status is Status.RETURNED:
            self._returned.add(
                row.line,
                worded("these tokens get no user, since %(where)s marks them as returned", where=verdict.where),
            )
        return verdict

    def notes(self) -> list[str]:
        return self._returned.texts()

    def _find_status_in_cells(self, cells: Sequence[str]) -> Verdict | None:
        named = None if self._user is None else _IN_USER_CELL.search(cells[self._user].strip())
        if named and (status := status_in(named[1] or named[2])):
            return Verdict(status, worded("the user's cell"))
        found = {
            status: Verdict(status, worded("the column %(heading)s", heading=quote_heading(self._headings[place])))
            for place in reversed(self._unused)
            if (status := self._status(place, cells))
        }
        return found.get(Status.UNUSABLE) or found.get(Status.RETURNED)

    def _status(self, place: int, cells: Sequence[str]) -> Status | None:
        cell = cells[place].strip().lower()
        mark = self._marks[place]
        if self._unused[place] in self._enabled and cell in _NO:
            return Status.UNUSABLE
        if status := status_in(cell):
            return status
        if mark is None or cell in _NO or cell in EMPTY_CELLS or cell.startswith("0000-00-00"):
            return None
        if mark is Status.RETURNED and (_NOT_YET.match(cell) or min(_dates(cell), default=self._today) > self._today):
            return None
        if self._unused[place] == "datein" and self._date_out is not None:  # before "Date out", it is the delivery
            came = _dates(cell)
            went = _dates(cells[self._date_out].strip())
            return None if came and went and max(came) < min(went) else mark
        return mark


def _status_in_heading(heading: str, word: str) -> Status | None:
    """Return what a cross or a date means in a column, such as one called "Lost" or "Return date"."""
    if _is_planned(heading) or word.startswith("expir"):
        return None
    if word.startswith(_DISABLED):
        return Status.UNUSABLE
    heading = re.sub(r"(?i)^is[_ ]?", "", heading.strip()).replace("_", " ")
    stated = status_in(heading) or status_in_title(re.sub("(?i)date|datum|reported", "", heading))
    return stated or (Status.RETURNED if _RETURN_HEADING.match(heading) else None)


def _dates(cell: str) -> list[date]:
    """Return the dates that a numeric date may mean: 1/2/2026 has two."""
    if not (found := _DATE.match(cell)):
        return []
    first, second, third = map(int, found.groups())
    year = third + 2000 * (third < 100)
    orders = [(first, second, third)] if len(found[1]) == len("2026") else [(year, second, first)]
    orders += [(year, first, second)] if "." not in found[0] else []
    dates = []
    for parts in orders:
        with suppress(ValueError):
            dates.append(date(*parts))
    return dates
