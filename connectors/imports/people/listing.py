"""Writes people as CSV, in the format that `reading` reads. Importing the file again changes nothing."""

import csv
import io
from collections.abc import Iterable
from typing import Final

from connectors.imports.people.columns import COLUMNS
from connectors.imports.people.fields import METHODS, language_cell
from connectors.imports.tables.cells import marked
from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User

_METHOD_NAMES: Final = {number: name for name, number in METHODS.items()}


def header() -> str:
    """The first line, with a byte-order mark: without it, Excel would garble umlauts."""
    return "\ufeff" + _lines([tuple(COLUMNS)])


def lines_of(users: Iterable[User]) -> str:
    """One row for each user. Cells are marked, so that spreadsheets neither take them for formulas nor change them."""
    return _lines(map(_cells, users))


def _cells(user: User) -> tuple[str, ...]:
    person = user.person
    found = {
        "user": user.user_id,
        **{name: getattr(person, name) for name in ("phone", "backup_phone", "mail", "language", "group")},
        "method": _METHOD_NAMES.get(person.method, ""),
        "pin_mode": _flag(person.pin_mode),
        "notify": _flag(person.notify),
        "enabled": _flag(user.state == USER_STATE_ENABLED),
    }
    return tuple((language_cell if name == "language" else marked)(found[name]) for name in COLUMNS)


def _flag(value: bool) -> str:
    return "yes" if value else "no"


def _lines(rows: Iterable[Iterable[str]]) -> str:
    text = io.StringIO(newline="")
    csv.writer(text).writerows(rows)
    return text.getvalue()
