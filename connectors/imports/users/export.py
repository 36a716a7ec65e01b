"""Exports users as CSV. Importing the file again changes nothing."""

import csv
import io
from collections.abc import Iterable

from connectors.imports.tables.cells import mark_as_text
from connectors.imports.users.fields import FIELDS, LOCAL_GROUPS, METHOD_NAMES, language_cell
from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User


def header() -> str:
    """Return the first line, with the byte-order mark that Excel needs to recognize UTF-8."""
    return "\ufeff" + _lines([(*FIELDS, LOCAL_GROUPS)])


def lines_of(users: Iterable[User]) -> str:
    """Return one row for each user. Cells are marked as text where a spreadsheet would evaluate or change them."""
    return _lines(map(_cells, users))


def _cells(user: User) -> tuple[str, ...]:
    person = user.person
    found = {
        "user": user.user_id,
        **{name: getattr(person, name) for name in ("phone", "backup_phone", "mail", "language", "group")},
        "display_name": person.display_name,
        "method": METHOD_NAMES.get(person.method, ""),
        "pin_mode": _flag(person.pin_mode),
        "notify": _flag(person.notify),
        "enabled": _flag(user.state == USER_STATE_ENABLED),
        LOCAL_GROUPS: "; ".join(name for name in user.local_groups if ";" not in name),  # `group` may list several
    }
    return tuple(
        (language_cell if name == "language" else mark_as_text)(found[name]) for name in (*FIELDS, LOCAL_GROUPS)
    )


def _flag(value: bool) -> str:
    return "yes" if value else "no"


def _lines(rows: Iterable[Iterable[str]]) -> str:
    text = io.StringIO(newline="")
    csv.writer(text).writerows(rows)
    return text.getvalue()
