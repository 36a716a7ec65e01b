"""Finds names, addresses and numbers that are valid, but seem to have lost a part, or to have got one too many."""

import re
from collections import Counter
from collections.abc import Iterator
from difflib import get_close_matches
from functools import lru_cache
from typing import Final

from connectors.exponents import EXACT_DIGITS_MAX, ROUNDED
from connectors.imports.people.columns import is_our_export
from connectors.imports.tables.cells import WITH_DECIMALS, MarkedText
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.language_names import COUNTRIES_OF_LANGUAGES, language_of_country
from connectors.mail_addresses import doubt_about_mail, mail_address

LIKE_DOMAIN: Final = "mail: the domain is almost that of others; is the address complete, and spelt right?"
LIKE_NAME: Final = "the name and the address are the same in most rows, and almost the same here; are both right?"
ODD_NAME: Final = "user: something seems to have come along with the name, or to stand for none; is it right?"
SHORT_NUMBER: Final = "the file ends with a number that is shorter than all like it; is it complete?"
LOST_ZEROS: Final = "user: a program took the names for numbers; have these shorter ones lost zeros at the beginning?"
LONE_NUMBER: Final = "user: this is a number, unlike the other names; is it a count or the number of a page?"
JOINED: Final = "user: the name ends with the heading; were two lists joined without a line break?"
LIKENESS_MIN: Final = 0.85
_COUNT_DIGITS_MAX: Final = 4
_LAST_NAME: Final = re.compile("[hkrm](?:a|ä|ae|e|o)user$", re.IGNORECASE)  # such as Hauser
_ALIKE_DIGITS: Final = 4  # at their beginning: numbers of one network mostly have one length
_ODD_APOSTROPHE: Final = re.compile(r"\w(?:''|`)\w")  # SQL and Entra ID double it
_MEASURE: Final = re.compile(r"\d{3}\.0(?![\d.])")  # as in E100047.0, where a prefix was joined with it
_LABELLED: Final = re.compile(r"(?:mailto|smtp)[^\W\d_]{2}|\w*mail=|e-?mail-", re.IGNORECASE)
# The number of a list's item, Markdown, a program's quotation marks, what is left of a no-break space; R's empty cell.
# A space beside a dot, and an empty cell that a program has joined with another one.
_ODD_NAME: Final = re.compile(
    r"^\d{1,2}\.\D{3}|_$|'.*'$|[^\x00-\x40A-Z]Â$|\.\.|[\ufe0f。․]|^(?:NA|NaT)$"
    r"|--| - |(?i:^(?:eof|trl|trailer)\d+$)|^\w{3,}\. \w+$| \."
    r"|(?i:[._ ](?:none|null|undefined)(?:@|$)|^(?:none|null|undefined|nan(?=.nan\b))[._ ])"
)


class OddCells:
    """Compares rows with the first ones of their table."""

    def __init__(self, table: Table) -> None:
        self._is_ours = is_our_export(table)
        rows = [] if self._is_ours else table.first_rows()
        mails = [(row.cells["user"], mail) for row in rows if (mail := _address(row))]
        domains = Counter(mail.rpartition("@")[2] for _, mail in mails)
        self._domains = frozenset(domain for domain, count in domains.items() if count > 1)
        self._has_same_names = 2 * sum(_local(user) == _local(mail) for user, mail in mails) > len(mails)
        self._has_plain_names = 2 * sum(not _ODD_NAME.search(row.cells["user"]) for row in rows) >= len(rows) > 0
        numbers = [found[1] for row in rows if (found := WITH_DECIMALS.fullmatch(row.cells["user"]))]
        self._digits_max = max(map(len, numbers), default=0)
        self._has_words = 2 * sum(not row.cells["user"].isdecimal() for row in rows) > len(rows)
        self._heading = table.headings[0].casefold() if len(table.columns) == 1 else ""
        self._column = table.columns[-1] if table.columns[-1] in ("phone", "backup_phone") else ""
        self._numbers = {row.line: self._digits(row) for row in rows} if self._column else {}

    def about(self, row: Row, user: str, mail: str, *, is_last: bool) -> Iterator[str]:
        """`user` and `mail`: as they were understood. `is_last`: a cut file may have got its last line end later."""
        domain = (mail or user * ("@" in user)).rpartition("@")[2].casefold()
        if domain and domain not in self._domains and _is_like_one(domain, self._domains):
            yield LIKE_DOMAIN
        if self._has_plain_names and _ODD_NAME.search(user):
            yield ODD_NAME
        elif self._has_same_names and mail:
            shorter, longer = sorted((_local(user), _local(mail)), key=len)
            if shorter != longer and shorter in longer:
                yield LIKE_NAME
        yield from self._about_list(user)
        tag = "" if self._is_ours else row.cells.get("language", "")
        if tag not in COUNTRIES_OF_LANGUAGES and (meant := language_of_country(tag)):
            yield f"language: {tag} is taken as a language; if it is a country, say --value language:{tag}={meant}"
        if _MEASURE.search(f"{user} {mail}"):
            yield "a program seems to have written .0 behind a number in the name or the address; if so, remove it"
        if len(user) < self._digits_max and WITH_DECIMALS.fullmatch(row.cells["user"]):
            yield LOST_ZEROS
        elif user.isdecimal() and any(cell[:1] == "0" and cell.lstrip("0") == user for cell in row.all_cells):
            yield "user: another column has these numbers with zeros at the beginning; do people type them?"
        if "İ" in user:
            yield "user: İ is not the same as i or I in a name; is this how these people type theirs?"
        if _LABELLED.match(mail):
            yield "mail: a label such as mailto seems to have become a part of the address; is it right?"
        if _ODD_APOSTROPHE.search(f"{user} {mail}"):
            yield "the name or the address has two apostrophes, or a sign like one; is it right?"
        if not mail.partition("@")[0].isascii():
            yield "mail: few mailboxes have accents or other scripts before the @; is the address spelt so?"
        if "/" in mail:
            yield "mail: there is a slash in the address; does it stand for two?"
        if doubt := doubt_about_mail(mail):
            yield f"mail: {doubt}"
        if _is_rounded(user) and not isinstance(row.cells["user"], MarkedText):
            yield "user: a spreadsheet seems to have rounded these numbers; if so, take the file from before"
        if is_last and self._column and (digits := self._digits(row)):
            start = digits[:_ALIKE_DIGITS]
            alike = [other for line, other in self._numbers.items() if line != row.line and other.startswith(start)]
            if alike and len(digits) < min(map(len, alike)):
                yield SHORT_NUMBER

    def _about_list(self, user: str) -> Iterator[str]:
        """In a list of nothing but names, no empty cell shows that a row is no person."""
        if self._heading and self._has_words and user.isdecimal() and len(user) <= _COUNT_DIGITS_MAX:
            yield LONE_NUMBER
        if self._heading and user.casefold().endswith(self._heading) and not _LAST_NAME.search(user):
            yield JOINED

    def _digits(self, row: Row) -> str:
        cell = row.cells[self._column]
        return "".join(filter(str.isdecimal, whole[1] if (whole := WITH_DECIMALS.fullmatch(cell)) else cell))


def _is_rounded(name: str) -> bool:
    return bool(ROUNDED.fullmatch(name)) or (name.isdecimal() and {*name[EXACT_DIGITS_MAX:]} == {"0"})


def _address(row: Row) -> str:
    """People may sign in with theirs. "" if there is none."""
    try:
        return mail_address(row.cells.get("mail") or row.cells["user"]).casefold()
    except ValueError:
        return ""


def _local(name: str) -> str:
    """Without a domain."""
    return name.casefold().partition("@")[0].rpartition("\\")[2]


@lru_cache(maxsize=1_000)
def _is_like_one(domain: str, usual: frozenset[str]) -> bool:
    return any(other.startswith(domain) or domain.startswith(other) for other in usual) or bool(
        get_close_matches(domain, [other for other in usual if not domain.endswith(f".{other}")], 1, LIKENESS_MIN)
    )
