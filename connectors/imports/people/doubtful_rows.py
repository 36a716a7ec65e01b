"""Rows that a person should look at before an import: they may be no person, two people, or somebody who has left.

A reader can't know that. So each row is compared with the first ones of its table.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from string import digits
from typing import Final
from unicodedata import normalize

from connectors.imports.people.columns import COLUMNS, is_our_export
from connectors.imports.people.not_people import is_no_person
from connectors.imports.people.odd_cells import OddCells
from connectors.imports.people.places import Places
from connectors.imports.people.state_columns import StateColumns, value_in
from connectors.imports.problem_list import Leaver, Rare
from connectors.imports.tables.cells import STRUCK_OUT, plain_name
from connectors.imports.tables.departure_words import says_left, says_only_away
from connectors.imports.tables.heading_words import JOB_HEADING, NAME_HEADING, REMARK_HEADING
from connectors.imports.tables.headings import folded
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tables.workbooks import STRUCK
from watchword.v1.people_pb2 import PersonChange

NO_PERSON: Final = "is each of these one person? Names, addresses or empty cells are unlike those of the others"
LEFT_BY_NAME: Final = Leaver("something in the names seems to say that these people have left")
AWAY_BY_NAME: Final = "something in the names seems to say that these people are away"
LACKS_CELLS: Final = Rare("an address or other cells are empty here, unlike those of the others; is each a person?")
OTHERS_MAIL: Final = "the address has nothing of the name, unlike most; is it a shared one, or that of another row?"
NOT_REACHED: Final = "these rows have neither a number nor an address, unlike others; is that right?"
_USER_HEADINGS: Final = frozenset(map(folded, ("user", *COLUMNS["user"])))
_MOST: Final = 4  # three of four
# Of columns with last names or first ones only, which may have several words, too.
_PART_HEADING: Final = re.compile(
    r"first|last|given|surn|famil|fore|vorn|nachn|zun|prén|apellido|cognome|sobren|achtern|voorn|eftern|förn|ettern|forn"
    r"|příjmení|priezvisko|nazwisko|imi[eę]|soyad|prezime|priimek|фамилия|прізвище|επώνυμο",
    re.IGNORECASE,
)
_PATH_HEADING: Final = re.compile(r"^dn$|distinguish|canonical|path", re.IGNORECASE)
_WHOLE_HEADING: Final = re.compile(r"full|display|anzeige|voll|complet", re.IGNORECASE)
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa", "ß": "ss", "æ": "ae"})
_OTHER_LETTERS: Final = str.maketrans("øłđðəı", "olddei")  # which have no accent that could be taken off
_FILLED: Final = re.compile(r"[@1-9]")  # unlike a dash, and words for none
_WORD: Final = re.compile(r"[^\W\d_]+")
_DOTTED: Final = re.compile(r"[^\W\d_]+\.[^\W\d_][\w-]+(?:@.+)?")
_DATE: Final = re.compile(r"\d{1,4}[-./]\d{1,2}[-./]\d{2,4}(?:[ T].*)?")
_MADE_UP_NUMBER: Final = re.compile(r"(\d)\1{5}$")
_MADE_UP_MAIL: Final = re.compile(
    r"(?:keine?|none|no[._-]?e?-?mail|no[._-]?reply|unknown|unbekannt|dummy|xxx+)@", re.IGNORECASE
)
_EXAMPLE: Final = re.compile(
    r"@(?:example|contoso|beispiel|musterfirma|exemple|ejemplo|(?:your)?(?:domain|company))\.", re.I
)
_INITIALS_MAX: Final = 3
_SAME_LETTERS: Final = 3  # at the beginning of a name, and in the address
_SEVERAL: Final = re.compile("[,|]")
_NO_GROUP: Final = re.compile(
    r"[(<\[][^(<\[]*[)>\]]|\W+|0|n\.? ?[ad]\.?|k\.? ?a\.?|nil|null|none|false|tb[acd]|blank|empty|leer|keine?|ohne"
    r"|aucune?|geen|ingen|ningun[oa]|nessuno|brak|нет"
    r"|unknown|unbekannt|(?:not |un)assigned|nicht zu(?:geordnet|gewiesen)",
    re.IGNORECASE,
)
_SIGN: Final = re.compile(r"[!\"#$%&()*+/:;<=>?\[\\\]^`{|}~§°…•–—†]| [-–] ")

_Form = tuple[bool, bool, bool, bool]


class DoubtfulRows:
    """What is usual in the first rows of a table.

    `_filled`: columns of names that most have filled. `_names`: columns that are searched for words.
    `_forms`: how names are written, in each column of full ones.
    """

    def __init__(self, table: Table) -> None:
        first = table.first_rows()
        rows = [row for row in first if _has_more(row)]
        if len(rows) > 1 and not any(" " in row.cells["user"] for row in rows):  # then such rows are remarks
            first = [row for row in first if " " not in row.cells["user"]]
        self._is_more_than_names = 2 * len(rows) > len(first)
        rows = rows if self._is_more_than_names else first
        columns = [[value_in(row, place) for row in rows] for place in range(len(table.columns))]
        self._marked = table.source.marked
        names = _name_columns(table, columns)
        self._filled = [place for place in names if _has_words(columns[place])]
        user = table.columns.index("user")
        full = _full_names(names, table.headings, columns)
        self._forms = {place: _usual_form(columns[place]) for place in (user, *full)}
        self._has_words_as_names = 2 * sum(_is_word(row.cells["user"]) for row in rows) >= len(rows)
        self._has_logins = 2 * sum(_is_login(row.cells["user"]) for row in rows) > len(rows)
        self._names = {user, *full, *(place for place in names if NAME_HEADING.search(table.headings[place]))}
        # The names of all rows: if the column of addresses was sorted alone, each address belongs to another row.
        names_of_all = {beginning for row in rows for beginning in _beginnings(row)}
        mails = [mail for row in rows if (mail := row.cells.get("mail"))]
        self._usual = [
            place
            for place, cells in enumerate(columns)
            if table.columns[place] in ("", "mail") and _MOST * sum(map(bool, cells)) >= (_MOST - 1) * len(cells) > 1
        ]
        users = [row.cells["user"] for row in rows]
        has_names = 2 * sum(_is_named(mail, names_of_all) for mail in mails) >= len(mails)
        # Of logins like jdoe, only the first letter is also in jane@.
        self._has_initials = not has_names and 2 * sum(_ends_one(mail, users) for mail in mails) >= len(mails)
        self._has_named_mail = (has_names or self._has_initials) and len(mails) > 1
        self._is_our_export = is_our_export(table)
        self._are_reached = 3 * sum(map(_is_reached, rows)) > len(rows) and not self._is_our_export
        self._has_examples = 2 * sum(map(bool, map(_EXAMPLE.search, mails))) >= len(mails)
        if self._is_our_export:  # its users are of all kinds, so no form is the usual one
            self._has_words_as_names = True
            self._forms, self._usual, self._has_named_mail, self._is_more_than_names = {}, [], False, False
        self._odd = OddCells(table)
        self._places = Places(table)
        self._states = StateColumns(table, rows, self._names)

    def about(self, row: Row, change: PersonChange, title: str = "", *, is_last: bool = False) -> Iterator[str]:
        """What is doubtful in a row. `change`: as it was understood. `title`: of its section."""
        cells, person = row.all_cells, change.person
        if STRUCK_OUT in cells:
            is_name = any(cells[place] == STRUCK_OUT for place in self._names)
            yield Leaver("their names are struck out, as if they had left") if is_name else STRUCK
        if any(says_left(cells[place]) for place in self._names):
            yield AWAY_BY_NAME if any(says_only_away(cells[place]) for place in self._names) else LEFT_BY_NAME
        elif (
            2 * sum(not _WORD.search(cells[place]) for place in self._filled) >= len(self._filled) > 0
            or (not _has_more(row) and self._is_odd_alone(row.cells["user"]))
            or any(_form(cells[place]) != form for place, form in self._forms.items())
            or any(is_no_person(cells[place], is_whole=place in self._forms) for place in self._names)
        ):
            yield NO_PERSON
        elif self._has_named_mail and person.mail and not self._is_own(person.mail, row, change.user_id):
            yield OTHERS_MAIL
        elif self._are_reached and not (person.phone or person.backup_phone or person.mail):
            yield NOT_REACHED
        elif 2 * sum(not cells[place].strip() for place in self._usual) > len(self._usual):
            yield LACKS_CELLS
        if row.cells.get("enabled") == "":
            yield "enabled: an empty cell changes nothing, so new people may sign in; for no, say --value enabled:=no"
        if "locked" in row.cells.get("enabled", "").lower() and person.enabled:
            yield "enabled: these people may sign in, since a lockout ends by itself; if they may not, write no"
        yield from self._odd.about(row, change.user_id, person.mail, is_last=is_last)
        yield from self._places.about(row, person, title)
        if (
            _MADE_UP_NUMBER.search(person.phone)
            or _MADE_UP_MAIL.match(person.mail)
            or (not self._has_examples and _EXAMPLE.search(person.mail))
        ):
            yield "a number or an address seems to stand for none, or to be an example; if so, remove it"
        if mark := self._marked.get(row.line):
            yield mark
        if _NO_GROUP.fullmatch(person.group):
            yield "group: this seems to stand for none; if so, say --value group:WORD=-"
        if _SEVERAL.search(person.group) and not self._is_our_export:
            yield "group: are these several groups? Then a semicolon belongs between them"
        if not person.HasField("enabled") or person.enabled:
            yield from self._states.about(row)

    def _is_own(self, mail: str, row: Row, user: str) -> bool:
        """Whether an address fits its row."""
        has_initial = self._has_initials and mail[0].casefold() == user[:1].casefold()
        return has_initial or _ends_one(mail, [user]) or _is_named(mail, _beginnings(row, user))

    def _is_odd_alone(self, name: str) -> bool:
        """Whether a name without other cells is doubtful. `anna.berg` among names like it only lacks her number."""
        is_like_others = self._has_logins and self._are_reached and _is_login(name)
        return (self._is_more_than_names and not is_like_others) or self._is_heading(name)

    def _is_heading(self, name: str) -> bool:
        """Whether a name that stands alone looks like a heading, a title or a word for the total, in any language."""
        return (_is_word(name) and not self._has_words_as_names) or folded(name) in _USER_HEADINGS


def _is_login(name: str) -> bool:
    return bool(_DOTTED.fullmatch(name)) or (name.isalpha() and name.islower())


def _is_word(name: str) -> bool:
    """As it is written in a text, and unlike anna, a.berg and ab12."""
    return name.isalpha() and not name.islower()


def _name_columns(table: Table, columns: Sequence[Sequence[str]]) -> list[int]:
    """The places of unused columns with people's names: by their headings or, if these are unknown, by their cells."""
    unused = [place for place, name in enumerate(table.columns) if not name]
    if found := [place for place in unused if NAME_HEADING.search(table.headings[place]) and any(columns[place])]:
        return found
    unused = [
        place
        for place in unused
        if not any(words.search(table.headings[place]) for words in (JOB_HEADING, REMARK_HEADING, _PATH_HEADING))
    ]
    return [place for place in unused if _has_words(columns[place]) and _are_mostly_different(columns[place])]


def _full_names(names: Sequence[int], headings: Sequence[str], columns: Sequence[Sequence[str]]) -> list[int]:
    """Those of the columns with names that have first and last ones."""
    has_parts = any(_PART_HEADING.search(headings[place]) for place in names)
    return [
        place
        for place in names
        if _are_full_names(columns[place]) and (not has_parts or _WHOLE_HEADING.search(headings[place]))
    ]


def _has_words(cells: Sequence[str]) -> bool:
    """Whether most cells have some, which are no dates."""
    return 3 * sum(bool(_WORD.search(cell)) and not _DATE.fullmatch(cell) for cell in cells) >= 2 * len(cells) > 0


def _are_mostly_different(cells: Sequence[str]) -> bool:
    """As names are, and departments are not."""
    return 3 * len({*cells}) > len(cells)


def _has_more(row: Row) -> bool:
    return sum(map(bool, map(str.strip, row.all_cells))) > 1


def _is_reached(row: Row) -> bool:
    return any(_FILLED.search(row.cells.get(name, "")) for name in ("phone", "backup_phone", "mail"))


def _form(name: str) -> _Form:
    """Whether a name has a comma, no space, digits beside a space, and signs. Without a space, digits are usual."""
    name = plain_name(name)
    has_space = len(name.split()) > 1
    return "," in name, not has_space, has_space and any(map(str.isdecimal, name)), bool(_SIGN.search(name))


def _usual_form(names: Sequence[str]) -> _Form:
    """The most frequent one. If there are several, it is that of full names."""
    forms = Counter(map(_form, filter(None, names)))
    return min(forms, key=lambda form: (-forms[form], form), default=(False, False, False, False))


def _are_full_names(cells: Sequence[str]) -> bool:
    """Whether a column has people's names: each one is another, and most have several words."""
    found = [cell for cell in cells if cell]
    return (
        _has_words(cells)
        and len({*found}) == len(found)
        and 4 * sum(" " in cell and not any(map(str.isdecimal, cell)) for cell in found) >= 3 * len(found)
    )


def _beginnings(row: Row, user: str = "") -> set[str]:
    """Of a person's names, and of the other words in the row; also their first letters."""
    text = " ".join(cell for cell in (user, *row.all_cells) if "@" not in cell).casefold()
    if not text.isascii():
        text = f"{text.translate(_UMLAUTS)} {normalize('NFKD', text.translate(_OTHER_LETTERS))}"
    words = _WORD.findall(text)
    return {word[:_SAME_LETTERS] for word in words if len(word) > 1} | {word[0] for word in words}


def _ends_one(mail: str, users: Sequence[str]) -> bool:
    """Whether a word of an address is the end of a user's name, as with jane.doe@ and jdoe."""
    words = tuple(word for word in _WORD.findall(mail.partition("@")[0].casefold()) if len(word) >= _SAME_LETTERS)
    return any("@" not in user and user.casefold().rstrip(digits).endswith(words) for user in users)


def _is_named(mail: str, beginnings: set[str]) -> bool:
    """Whether an address has a part of a name, or only initials."""
    local = mail.partition("@")[0].casefold()
    letters = "".join(filter(str.isalpha, local))
    is_short = len(letters) <= _INITIALS_MAX
    return any(len(beginning) > 1 and beginning in local for beginning in beginnings) or (
        is_short and (beginnings.issuperset(letters) or any(each.startswith(letters) for each in beginnings))
    )
