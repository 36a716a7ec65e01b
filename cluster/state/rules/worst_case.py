"""Combines the rules that could decide a sign-in into one, which allows only what all of them allow."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.state.rules.records import METHODS, Action, Rule, Unenrolled

_WITHOUT_RULE: Final = Rule("")


def strictest(possible: Sequence[Rule], certain: Rule | None) -> Rule | None:
    """Combine the rules that match if an unknown fact is true with the one that decides otherwise, if there is one.

    The result has the name of the first rule that demands as much by itself, or else of the first that may match.
    """
    rules = [*possible, certain or _WITHOUT_RULE]
    if denial := next((each for each in rules if each.action is Action.DENY), None):
        return denial
    # A rule that skips admits more than `remember` and `allow` do. Its other results count where nothing is skipped.
    requiring = [each for each in rules if each.action is Action.REQUIRE or each.unenrolled is Unenrolled.FORWARD]
    action, requiring = (Action.REQUIRE, requiring) if requiring else (Action.SKIP, rules)
    methods = METHODS.intersection(*(each.methods for each in rules if each.methods))
    remember_ms = min(each.remember_ms for each in requiring)
    covers_entra = all(each.applications and each.remember_ms >= remember_ms for each in rules)
    combined = Rule(
        "",
        rules[0].applications if covers_entra else (),
        action=action if methods else Action.DENY,
        methods=() if methods == METHODS else tuple(sorted(methods)),
        remember_ms=remember_ms,
        unenrolled=Unenrolled.ALLOW if _unenrolled(requiring) is Unenrolled.ALLOW else _unenrolled(rules),
    )
    alike = next((each for each in rules if results_of(each) == results_of(combined)), rules[0])
    if alike is _WITHOUT_RULE and len(requiring) == 1:
        return None  # only rules that skip may match, so a front end's own options still apply
    return replace(combined, name=alike.name or requiring[0].name)


def results_of(rule: Rule | None) -> tuple[object, ...]:
    """What a rule demands, in a form that can be compared."""
    rule = rule or _WITHOUT_RULE
    return rule.action, frozenset(rule.methods or METHODS), rule.remember_ms, rule.unenrolled


def _unenrolled(rules: Sequence[Rule]) -> Unenrolled:
    choices = {each.unenrolled for each in rules}
    if len(choices) == 1:
        return rules[0].unenrolled
    return Unenrolled.DENY if Unenrolled.DENY in choices else Unenrolled.EMAIL_LINK
