"""The tables of the kinds of events in docs/events.md."""

from typing import Final

from cluster.state.core.event_kinds import EVENT_KINDS, Category, Kind
from frontends.console.change_labels import CATEGORIES

_HEADINGS: Final[dict[Category | None, str]] = {None: "Sign-ins and background work"} | CATEGORIES


def event_tables() -> dict[str, str]:
    """The generated parts of the page, by their names."""
    sections = []
    for category, heading in _HEADINGS.items():
        rows = (_format_row(name, kind) for name, kind in sorted(EVENT_KINDS.items()) if kind.category is category)
        sections.append(f"### {heading}\n\n| Kind | Meaning | `subject` |\n|---|---|---|\n{''.join(rows)}")
    return {"Event kinds": "\n".join(sections)}


def _format_row(name: str, kind: Kind) -> str:
    meaning = f"{kind.label} ({kind.note})" if kind.note else kind.label
    return f"| `{name}` | {meaning} | {kind.subject} |\n"
