"""Puts the old and new values of an event into the console's words. Unknown options and values stay as they are."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from frontends.console import rules, settings
from frontends.web.languages import said, translated
from watchword.v1.events_pb2 import AuditEvent, ValueChange

RULE_OPTIONS: Final = {
    **rules.CONDITIONS,
    "action": said("Result"),
    "methods": said("Allowed methods"),
    "remember": said("Remember browsers for"),
    "unenrolled": said("Users who have not enrolled"),
    "report_only": said("Report only"),
    "schedule": said("Time periods"),
    "order": said("Position"),
}
_RULE_WORDS: Final[Mapping[str, Mapping[str, str]]] = {
    "action": rules.ACTIONS,
    "methods": rules.METHODS,
    "unenrolled": rules.UNENROLLED,
    "report_only": {"true": said("on"), "false": said("off")},
}
_NONE: Final = said("not set")
_UNCHANGED: Final = said("unchanged entries: %(number)s")
_OMITTED: Final = said("further changes: %(number)s")


class Row(NamedTuple):
    """One changed option. `old` is empty for something new, and `new` for something that was removed."""

    label: str
    old: str
    new: str
    note: str


def rows(event: AuditEvent, applications: Mapping[str, str]) -> list[Row]:
    """`applications` are the display names by ID."""
    is_new, is_gone = (not any(getattr(each, side) for each in event.changes) for side in ("old", "new"))
    is_whole = event.kind not in ("settings_changed", "rule_changed") and len(event.changes) > 1
    found = []
    for change in event.changes:
        old, new = (
            ", ".join(_value(event.kind, change.field, each, applications) for each in side)
            or ("…" if change.unchanged else translated(_NONE))
            for side in (change.old, change.new)
        )
        old = "" if is_whole and is_new else old
        new = "" if is_whole and is_gone else new
        found.append(Row(_label(event.kind, change.field), old, new, _note(change)))
    return found


def text(event: AuditEvent, applications: Mapping[str, str]) -> str:
    """The same in one cell of a spreadsheet."""
    return "; ".join(
        f"{row.label}: {' → '.join(filter(None, (row.old, row.new)))}" + (f" ({row.note})" if row.note else "")
        for row in rows(event, applications)
    )


def _label(kind: str, field: str) -> str:
    """An application's options keep the names that they have in the site file."""
    if kind == "settings_changed":
        return translated(settings.label_of(field))
    return translated(RULE_OPTIONS.get(field, field)) if kind.startswith("rule_") else field


def _value(kind: str, field: str, value: str, applications: Mapping[str, str]) -> str:
    if kind == "settings_changed":
        with suppress(KeyError, ValueError):
            return settings.recorded_text(field, value)
    if not kind.startswith("rule_"):
        return value
    if field == "applications":
        return applications.get(value, value)
    return translated(word) if (word := _RULE_WORDS.get(field, {}).get(value)) else value


def _note(change: ValueChange) -> str:
    counts = ((_UNCHANGED, change.unchanged), (_OMITTED, change.omitted))
    return ", ".join(translated(text) % {"number": number} for text, number in counts if number)
