"""Merges a submitted form with what others have saved since it was opened. It is pure.

A form carries a fingerprint of the values that it began with. So a save changes only what its author has changed.
"""

from collections.abc import Mapping
from hashlib import sha256
from typing import Final, NamedTuple

from frontends.web.languages import said, translated

CONFLICT: Final = said("Somebody else has changed this to “%(value)s”. To replace that with your entry, save again.")
_DIGEST_CHARACTERS: Final = 16
_SHOWN_MAX: Final = 1_000  # characters of another's value


class Merged[Value](NamedTuple):
    """`conflicts` has a message for each field that both have changed. There, `values` has the author's entry."""

    values: dict[str, Value]
    conflicts: dict[str, str]


def fingerprint(values: Mapping[str, object]) -> str:
    """The text for a form's hidden field `before`."""
    return " ".join(f"{name}:{_digest(value)}" for name, value in values.items() if value)


def merge[Value](before: str, typed: Mapping[str, Value], present: Mapping[str, Value]) -> Merged[Value]:
    """A field that is missing counts as empty."""
    digests = dict(entry.partition(":")[::2] for entry in before.split())
    merged = Merged[Value]({}, {})
    for name in {**typed, **present}:
        original = digests.get(name, _digest(None))
        own, stored = _digest(typed.get(name)), _digest(present.get(name))
        chosen = present if own == original else typed
        if name in chosen:
            merged.values[name] = chosen[name]
        if len({original, own, stored}) == 3:
            merged.conflicts[name] = describe_conflict(present.get(name))
    return merged


def describe_conflict(stored: object) -> str:
    return translated(CONFLICT) % {"value": _text_of(stored)[:_SHOWN_MAX]}


def _digest(value: object) -> str:
    return sha256(_text_of(value).encode()).hexdigest()[:_DIGEST_CHARACTERS]


def _text_of(value: object) -> str:
    """Browsers change line breaks, so all white space counts alike."""
    if value is True:
        return "✓"
    if isinstance(value, list | tuple):
        return ", ".join(value)
    return " ".join(str(value or "").split())
