"""A short form of a review, for comparisons."""

from typing import Any

from watchword.v1.rules_pb2 import ReplaceRulesResponse


def changes_in(checked: ReplaceRulesResponse) -> list[tuple[Any, ...]]:
    return [(e.application, "+" * e.gain + e.kind, e.users, *e.examples) for e in checked.review.changes]
