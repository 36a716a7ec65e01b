"""Arranges a report's columns for reading. Programs get them as the cluster sends them, with new columns last."""

from collections.abc import Iterable, Sequence
from typing import Final

_SUPERSEDED: Final = {"devices": "methods", "state": "status"}


def arrange_for_reading(
    columns: Sequence[str], rows: Iterable[Sequence[str]]
) -> tuple[tuple[str, ...], list[tuple[str, ...]]]:
    """Return the report with the display name after the user, and with superseded columns replaced."""
    order: list[str] = []
    for name in columns:
        wanted = (name, "display_name") if name in {"user", "who"} else (_SUPERSEDED.get(name, name),)
        order += [each for each in wanted if each in columns] or [name]
    places = [list(columns).index(name) for name in dict.fromkeys(order)]
    return tuple(columns[place] for place in places), [tuple(row[place] for place in places) for row in rows]
