"""What stands around the tokens of a list: titles above it and within it, remarks below it, and other sheets.

Each of these is understood, or shown to a person.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from connectors.imports.problem_list import LINES_MAX, LineList, lines_in_words
from connectors.imports.tables.cells import is_total
from connectors.imports.tables.departure_words import says_left
from connectors.imports.tables.headings import Headings, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tokens.columns import COLUMNS
from connectors.imports.tokens.fates import Fate, Verdict, fate_in_title, fate_mentioned
from connectors.imports.tokens.headerless import LOG_START
from connectors.imports.tokens.hints import FILE_NAME, said_in, says_only_codes, titles_of
from connectors.imports.tokens.remarks import ADVICE, without_secrets

TITLES_MAX: Final = 1_000  # that are kept
SERIAL_CHARACTERS_MIN: Final = 4  # shorter numbers may be anything
_OF_PROGRAMS: Final = re.compile(rf"{LOG_START}|#\s*(?:version:|TYPE )|\W*$")
_IF_OF_CODES: Final = "if that is about the codes, say --digits, --interval, --type or --algorithm"
_SERIAL: Final = re.compile(r"[A-Za-z0-9][\w-]{0,63}")


@dataclass(slots=True)
class _Title:
    """A row without a token. `tokens`: how many stand below it, up to the next title."""

    line: int
    text: str
    tokens: int = 0


class Surroundings:
    """Call `leave_out` or `verdict` for each row, in their order.

    `name`: the file's. `known_sheet`: one that is read for something else. `codes`: what the title of the present
    section says of its tokens' codes. `lost`: the serial numbers in sheets of lost tokens, as `comparable`.
    """

    def __init__(self, table: Table, name: str = "", known_sheet: str = "") -> None:
        self.codes: Mapping[str, str] = {}
        self._titles: list[_Title] = []
        self._lines: dict[str, int] = {}  # of the serial numbers
        self._named: dict[str, str] = {}  # where serial numbers stand besides, with what to do
        self.lost: dict[str, Verdict] = {}
        self._doubtful: list[str] = []
        self._of_all: Verdict | None = None
        self._of_section: Verdict | None = None
        self._unread: list[int] = []  # lines above the list. They may have a password, and are not quoted
        self._above: set[str] = set()
        for where, text in titles_of(table, name):
            self._above.add(where)
            self._read_title(where, text)
        for sheet in table.source.others.names:
            if sheet != known_sheet:
                self._read_sheet(sheet, [*table.source.others.rows(sheet)])

    def _read_title(self, where: str, text: str) -> None:
        if where != FILE_NAME and (fate := fate_in_title(text)):
            self._of_all = Verdict(fate, where)
        elif fate_mentioned(text) or says_left(text):
            self._doubtful.append(f"{where} speaks of what is lost, returned or the like; is it about these tokens?")
        elif where.startswith("line") and not (said_in(text) or _OF_PROGRAMS.match(text)):
            self._unread.append(int(where.removeprefix("line")))
        if where.startswith("line"):
            self._named |= dict.fromkeys(_serials_in([text]), f"{where} names these tokens; {ADVICE}")

    def _read_sheet(self, name: str, rows: Sequence[Sequence[str]]) -> None:
        where = f"the sheet {quoted(name)}"
        is_lost = fate_in_title(name) is Fate.OUT_OF_USE
        headings = Headings(COLUMNS)
        has_users = not fate_mentioned(name) and any("user" in headings.columns(row) for row in rows[:LINES_MAX])
        how = "if it says who has them, name this file again with --users" if has_users else ADVICE
        if (fate_mentioned(name) or says_left(name)) and not any(
            "serial" in headings.columns(row) for row in rows[:LINES_MAX]
        ):
            self._doubtful.append(
                f"{where} is not imported, and has no known column of serial numbers; is it about these tokens?"
            )
        for row in rows:
            serials = [*_serials_in(row)]
            self._named |= dict.fromkeys(serials, f"{where} is not imported, and names these tokens; {how}")
            if is_lost and serials:  # a further one may be its replacement
                self.lost[serials[0]] = Verdict(Fate.OUT_OF_USE, where)

    def leave_out(self, row: Row) -> None:
        """A row without a token: the title of those below it, or a remark."""
        text = " ".join(" ".join(row.all_cells).split())
        where = f"line {row.line}"
        if where in self._above or text.startswith(LOG_START):  # in a list without a header
            return
        fate = fate_in_title(text)
        follows_title = bool(self._titles) and not self._titles[-1].tokens
        if fate or not follows_title:
            self._of_section = Verdict(fate, f"the title in {where}") if fate else None
        self.codes = {**(self.codes if follows_title else {}), **said_in(text)}
        del self._titles[TITLES_MAX:]
        self._titles.append(_Title(row.line, text))
        self._named |= dict.fromkeys(_serials_in([text]), f"{where} names these tokens; {ADVICE}")

    def verdict(self, row: Row) -> Verdict | None:
        """What is said around a token, if its user no longer has it."""
        if self._titles:
            self._titles[-1].tokens += 1
        serial = comparable(row.cells.get("serial", ""))
        if verdict := self.lost.get(serial) or self._of_section or self._of_all:
            return verdict
        self._lines[serial] = row.line
        return None

    def codes_below(self) -> Iterator[tuple[int, Mapping[str, str]]]:
        """What the lines below the last token say of codes."""
        for title in reversed(self._titles):
            if title.tokens:
                break
            yield title.line, said_in(title.text)

    def notes(self) -> list[str]:
        """The lines that are left out, and ask no question."""
        titles = [title for title in self._titles if not _is_open(title)]
        found = [f"left out, since they have no token: {_shown(titles)}"] if titles else []
        return found + ([f"not understood: {lines_in_words(self._unread)}; {_IF_OF_CODES}"] if self._unread else [])

    def questions(self) -> list[str]:
        named: defaultdict[str, list[int]] = defaultdict(list)
        for serial in self._named.keys() & self._lines.keys():
            named[self._named[serial]].append(self._lines[serial])
        lines = LineList()
        for what, found in named.items():
            for line in sorted(found):
                lines.add(line, what)
        titles = [title for title in self._titles if _is_open(title)]
        below = "if the tokens below one are lost, returned or the like, remove their rows"
        footers = [title for title in self._titles if not title.tokens and _is_remark_on_loss(title.text)]
        doubtful = self._doubtful + [f"{_shown(footers)}: is this about some of these tokens?"] * bool(footers)
        return lines.texts() + doubtful + ([f"titles: {_shown(titles)}; {below}"] if titles else [])


def _is_remark_on_loss(text: str) -> bool:
    """Of one without a serial number, which would have a question of its own."""
    return bool(fate_mentioned(text)) and not fate_in_title(text) and not any(_serials_in([text]))


def _is_open(title: _Title) -> bool:
    """Whether it may say more of the tokens below it than was understood."""
    text = title.text
    return title.tokens > 0 and not (fate_in_title(text) or is_total(text) or says_only_codes(text))


def _shown(titles: Sequence[_Title]) -> str:
    more = f" and {len(titles) - LINES_MAX:,} more" if len(titles) > LINES_MAX else ""
    return ", ".join(f"line {each.line} ({quoted(without_secrets(each.text))})" for each in titles[:LINES_MAX]) + more


def _serials_in(cells: Sequence[str]) -> Iterator[str]:
    """What may be serial numbers."""
    for word in _SERIAL.findall(" ".join(cells)):
        if len(word) >= SERIAL_CHARACTERS_MIN and any(map(str.isdecimal, word)) and "T00" not in word:
            yield comparable(word)


def comparable(serial: str) -> str:
    """A serial number without the zeros that a spreadsheet may have removed."""
    return serial.upper().lstrip("0")
