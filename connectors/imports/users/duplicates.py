"""Finds duplicate rows for a user, in bounded memory for files of any size."""

import mmap
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from typing import Final

from connectors.imports.errors import Problem, Skipped
from connectors.imports.users.rows import UserRow
from connectors.messages import worded
from watchword.names import normalised_name

USERS_MAX: Final = 3_000_000  # later rows are compared with these, and not with each other
_FIRST_SLOTS: Final = 1 << 19  # of 8 bytes: 4 MiB
_FIRST_MAX: Final = _FIRST_SLOTS // 2  # further names go into a second table
_FURTHER_SLOTS: Final = 1 << 22
_LINE_BITS: Final = 24
_LINE_MAX: Final = (1 << _LINE_BITS) - 1


class DuplicateFinder:
    """Finds user names that occur more than once in a file.

    It is a hash table with open addressing, which stores 40 bits of each name's hash, and the name's line.
    Two different names collide in about one of a million files with a million users. Each import has another `key`, so
    a second attempt will almost certainly succeed.
    """

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._tables = [_empty_table(_FIRST_SLOTS)]
        self._count = 0
        self._forms: set[str] = set()  # the separators of name and domain seen so far

    def line_before(self, name: str, line: int) -> int | None:
        """Return the line where the name first occurred, or None if this is its first occurrence."""
        return self._find(normalised_name(name), line)

    def line_like(self, name: str, line: int) -> int | None:
        """Return the line of a row that may have the same user, as `CORP\\anna`, `anna` and `anna@example.org` may.

        Names with different domains in the same notation are different users.
        """
        _, form, short = normalised_name(name).rpartition("\\")
        if not form:
            short, form, _ = short.partition("@")
        others = (self._find(other + short) for other in self._forms - {form})
        found = next((each for each in others if each is not None), None)
        if form:
            self._find(form + short, line)
        self._forms.add(form)
        return found

    def _find(self, name: str, line: int = 0) -> int | None:
        """Return the line that is stored for a name. If there is none, store `line`, unless it is 0."""
        digest = int.from_bytes(blake2b(name.encode(), digest_size=8, key=self._key).digest(), "big")
        mark = digest >> _LINE_BITS
        for table in self._tables:
            slot = digest % len(table)
            while entry := table[slot]:
                if entry >> _LINE_BITS == mark:
                    return entry & _LINE_MAX
                slot = (slot + 1) % len(table)
        if line and self._count < USERS_MAX:
            table[slot] = mark << _LINE_BITS | min(line, _LINE_MAX)
            self._count += 1
            if self._count == _FIRST_MAX:
                self._tables.append(_empty_table(_FURTHER_SLOTS))
        return None


def _empty_table(slots: int) -> memoryview:
    """Allocate a table whose pages take memory only once they are used."""
    return memoryview(mmap.mmap(-1, 8 * slots)).cast("Q")


def without_duplicates(
    rows: Iterable[UserRow | Problem | Skipped], key: bytes, *, allow_similar: bool = False
) -> Iterator[UserRow | Problem | Skipped]:
    """Replace each further row for a user with a Problem, or skip it if it has the same values.

    `allow_similar`: `anna` and `anna@example.org` are two users, as they are in an export of a cluster.
    """
    names = DuplicateFinder(key)
    contents = DuplicateFinder(key)
    for row in rows:
        if not isinstance(row, UserRow):
            yield row
            continue
        name = normalised_name(row.change.user_id)
        if contents.line_before(f"{name}\n{row.change.person.SerializeToString().hex()}", row.line) is not None:
            yield Skipped(row.line, worded("skipped, since an earlier row has the same values"))
        elif (first := names.line_before(name, row.line)) is not None:
            why = worded(" (in names, ß is the same as ss)") if "ss" in name else ""
            yield Problem(row.line, worded("user: line %(first)s has the same user%(why)s", first=first, why=why))
        elif not allow_similar and (first := names.line_like(name, row.line)) is not None:
            how = worded("write all names with their domain or all without it, or import the two from separate files")
            yield Problem(
                row.line, worded("user: this may be the user in line %(first)s; %(how)s", first=first, how=how)
            )
        else:
            yield row
