"""Finds several rows for the same person, in bounded memory for files of any size."""

import mmap
from collections.abc import Iterable, Iterator
from dataclasses import replace
from hashlib import blake2b
from typing import Final

from connectors.imports.errors import LeftOut, Problem
from connectors.imports.people.reading import PersonRow
from watchword.names import normalised_name
from watchword.v1.people_pb2 import Person

PEOPLE_MAX: Final = 3_000_000  # later rows are compared with these, and not with each other
_FIRST_SLOTS: Final = 1 << 19  # of 8 bytes: 4 MiB
_FIRST_MAX: Final = _FIRST_SLOTS // 2  # further names go into a second table
_FURTHER_SLOTS: Final = 1 << 22
_LINE_BITS: Final = 24
_LINE_MAX: Final = (1 << _LINE_BITS) - 1


class DuplicateFinder:
    """A hash table with open addressing. It stores 40 bits of each name's hash, and the name's line.

    Two different names are taken for duplicates in about one of a million files with a million people. Each import has
    another `key`, so this will most likely not happen again in the next try.
    """

    def __init__(self, key: bytes) -> None:
        self._key = key
        self._tables = [_empty_table(_FIRST_SLOTS)]
        self._count = 0
        self._forms: set[str] = set()  # what was between names and domains so far

    def line_before(self, name: str, line: int) -> int | None:
        """The line of the name's first row; None if this is the first."""
        return self._find(normalised_name(name), line)

    def line_like(self, name: str, line: int) -> int | None:
        """The line of a row that may have the same person, as `CORP\\anna`, `anna` and `anna@example.org` may.

        Names with two domains in the same form are two people.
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
        """The line that the name is stored with. If there is none, the name is stored with `line`, unless it is 0."""
        digest = int.from_bytes(blake2b(name.encode(), digest_size=8, key=self._key).digest(), "big")
        mark = digest >> _LINE_BITS
        for table in self._tables:
            slot = digest % len(table)
            while entry := table[slot]:
                if entry >> _LINE_BITS == mark:
                    return entry & _LINE_MAX
                slot = (slot + 1) % len(table)
        if line and self._count < PEOPLE_MAX:
            table[slot] = mark << _LINE_BITS | min(line, _LINE_MAX)
            self._count += 1
            if self._count == _FIRST_MAX:
                self._tables.append(_empty_table(_FURTHER_SLOTS))
        return None


def _empty_table(slots: int) -> memoryview:
    """Its pages take memory only when they are used."""
    return memoryview(mmap.mmap(-1, 8 * slots)).cast("Q")


def without_duplicates(
    found: Iterable[PersonRow | Problem | LeftOut], key: bytes, *, are_users: bool = False
) -> Iterator[PersonRow | Problem | LeftOut]:
    """The same rows, with a Problem in place of each further row for a person. Those that say the same are left out.

    A row with other doubts says something else. `are_users`: the names are those of a cluster, so names
    that are only alike are different people.
    """
    finder, reached, said = DuplicateFinder(key), DuplicateFinder(key), DuplicateFinder(key)
    for each in found:
        if not isinstance(each, PersonRow):
            yield each
        elif said.line_before(_all_of(each), each.line) is not None:
            yield LeftOut(each.line, "left out, since an earlier row says the same")
        elif (first := finder.line_before(each.change.user_id, each.line)) is not None:
            why = _SHARP_S if "ss" in normalised_name(each.change.user_id) else ""
            yield Problem(each.line, f"user: line {first} has the same person{why}")
        elif not are_users and (first := finder.line_like(each.change.user_id, each.line)) is not None:
            yield Problem(each.line, f"user: is this the person in line {first}? {_ALIKE}")
        else:
            before = [reached.line_before(where, each.line) for where in where_reached(each.change.person)]
            yield replace(each, doubts=(*each.doubts, SHARED)) if any(before) else each


def _all_of(row: PersonRow) -> str:
    return "\n".join((normalised_name(row.change.user_id), row.change.person.SerializeToString().hex(), *row.doubts))


def where_reached(person: Person) -> Iterator[str]:
    """The number and the address at which somebody is reached."""
    return filter(None, (person.phone, person.mail.casefold()))


SHARED: Final = "an earlier row has the same number or address; is it the same person, or do they share it?"
_ALIKE: Final = "Write all names with their domain, or all without; import two people from two files"
_SHARP_S: Final = "; in names ß is the same as ss, so if these are two people, one needs another name"
