"""Combines the rules that contribute to a sign-in, when at least one of them has `continue = true`."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from cluster.state.rules.records import METHODS, REMEMBER, UNENROLLED, Action, CombinedRule, Rule
from cluster.state.rules.worst_case import WITHOUT_RULE, remembering_of, strictest, unenrolled_of


class Match(NamedTuple):
    """A rule that matches a sign-in. It is not certain if it asks about an unknown address or membership."""

    rule: Rule
    is_certain: bool


def combine_matches(matches: Sequence[Match]) -> Rule:
    """Combine the matches in the order of the list. The first certain one that doesn't continue must be the last.

    The rules that don't continue are combined as they would be alone, so a continuing one can take none of their
    limits away. The result is a denial if no method satisfies all rules.
    """
    ending = [each for each in matches if not each.rule.continues]
    certain = ending.pop().rule if ending and ending[-1].is_certain else None
    last = (strictest([each.rule for each in ending], certain) if ending else certain) or WITHOUT_RULE
    if last.action is Action.DENY:
        return last
    parts = (*(each.rule for each in matches if each.rule.continues), last)
    name = min((each for each in parts if each.name), key=lambda each: len(each.methods or METHODS)).name
    limits = [each.methods for each in parts if each.methods]
    if not (methods := METHODS.intersection(*limits)):
        return CombinedRule(name, action=Action.DENY, parts=parts)
    written = [*matches, Match(WITHOUT_RULE, True)]
    overridden = _overridden(written)
    remembering = _sources(overridden, REMEMBER)
    enrolling = _sources(overridden, UNENROLLED)
    return CombinedRule(
        name,
        remembering_of(_sources(written, REMEMBER)).applications,
        methods=tuple(sorted(methods)) if limits else (),
        remember_ms=remembering_of(remembering).remember_ms,
        unenrolled=unenrolled_of(enrolling),
        parts=parts,
        remember_from=remembering[-1].name,
        unenrolled_from=enrolling[-1].name,
    )


def _overridden(matches: Sequence[Match]) -> list[Match]:
    """A rule that skips requires a second factor after a continuing match. Its other results still count."""
    first = next(place for place, each in enumerate(matches) if each.rule.continues)
    later = (Match(replace(rule, action=Action.REQUIRE), is_certain) for rule, is_certain in matches[first:])
    return [*matches[:first], *later]


def _sources(matches: Sequence[Match], result: str) -> list[Rule]:
    """The rules that could be the first to state a result. The last of them is certain to match."""
    stating = [each for each in matches if each.rule.states(result)]
    end = next(place for place, each in enumerate(stating) if each.is_certain)
    return [each.rule for each in stating[: end + 1]]
