"""Formats a user's phone numbers, email address and other details as JSON and as text."""

from functools import cache
from typing import TYPE_CHECKING, Any

from cluster.state.users.fields import TYPED_FIELDS
from tools.times import moment

if TYPE_CHECKING:
    from watchword.v1 import people_pb2 as people


def details_document(person: people.Person, source: people.Source) -> dict[str, Any]:
    """Describe the details for --json. Unknown values are null."""
    return {
        **{name: getattr(person, name) or None for name in TYPED_FIELDS},
        "method": _name_method(person.method) or None,
        "allowed": [_name_method(method) for method in person.allowed.methods],
        "pin_mode": person.pin_mode,
        "notify": person.notify,
        "source": {
            "name": source.name,
            "id": source.id,
            "overrides": list(source.overrides),
            "left_ms": source.left_ms or None,
        }
        if source.name
        else None,
    }


@cache
def _name_method(method: int) -> str:
    from watchword.client import name_of
    from watchword.v1.people_pb2 import Method as Methods

    return name_of(Methods, method, "METHOD_").lower().replace("_", "-")


def contact_lines(person: people.Person, source: people.Source) -> list[str]:
    """List the known values, and the connector that manages them."""
    document = details_document(person, source)
    known = {name.replace("_", " "): document[name] for name in (*TYPED_FIELDS, "method") if document[name]}
    if document["allowed"]:
        known["also"] = ", ".join(document["allowed"])
    lines = [", ".join(f"{name}: {value}" for name, value in known.items())] if known else []
    if source.name:
        kept = f"managed by the connector {source.name}"
        if source.overrides:
            kept += f", except {', '.join(source.overrides)}, changed with `watchword user set`"
        if source.left_ms:
            kept += f"; gone from the directory since {moment(source.left_ms)}"
        lines.append(kept)
    return lines
