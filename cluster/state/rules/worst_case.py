"""Combines the rules that could decide a sign-in into one, which allows only what all of them allow."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.state.rules.records import METHODS, Action, CombinedRule, Rule, Unenrolled

WITHOUT_RULE: Final = Rule("")


def strictest(possible: Sequence[Rule], certain: Rule | None) -> Rule | None:
    """Combine the rules that match if an unknown fact is true with the one that decides otherwise, if there is one.

    The result has the name of the first rule that demands as much by itself, or else of the first that may match.
    """
    rules = [*possible, certain or WITHOUT_RULE]
    if denial := next((each for each in rules if each.action is Action.DENY), None):
        return denial
    requiring = _select_requiring(rules)
    action = Action.REQUIRE if requiring else Action.SKIP
    methods = METHODS.intersection(*(each.methods for each in rules if each.methods))
    combined = replace(
        remembering_of(rules),
        action=action if methods else Action.DENY,
        methods=() if methods == METHODS else tuple(sorted(methods)),
        unenrolled=unenrolled_of(rules),
    )
    alike = next((each for each in rules if results_of(each) == results_of(combined)), rules[0])
    if alike is WITHOUT_RULE and len(requiring) == 1:
        return None  # only rules that skip may match, so a front end's own options still apply
    return replace(combined, name=alike.name or requiring[0].name)


def remembering_of(rules: Sequence[Rule]) -> Rule:
    """A rule with the `remember_ms` that all of these allow. It has `applications` if that also covers Entra ID."""
    remember_ms = min(each.remember_ms for each in _select_requiring(rules) or rules)
    covers_entra = all(each.applications and each.remember_ms >= remember_ms for each in rules)
    return Rule("", rules[0].applications if covers_entra else (), remember_ms=remember_ms)


def unenrolled_of(rules: Sequence[Rule]) -> Unenrolled:
    """What all of these rules allow a user who has never had a factor."""
    return (
        Unenrolled.ALLOW
        if _common_unenrolled(_select_requiring(rules) or rules) is Unenrolled.ALLOW
        else _common_unenrolled(rules)
    )


def results_of(rule: Rule | None) -> tuple[object, ...]:
    """What a rule demands, in a form that can be compared."""
    rule = rule or WITHOUT_RULE
    limits = frozenset(each.methods for each in rule.parts) if isinstance(rule, CombinedRule) else None
    return rule.action, frozenset(rule.methods or METHODS), rule.remember_ms, rule.unenrolled, limits


def _select_requiring(rules: Sequence[Rule]) -> list[Rule]:
    """A rule that skips admits more than `remember` and `allow` do. Its other results count where it can't skip."""
    return [each for each in rules if each.action is Action.REQUIRE or each.unenrolled is Unenrolled.FORWARD]


def _common_unenrolled(rules: Sequence[Rule]) -> Unenrolled:
    choices = {each.unenrolled for each in rules}
    if len(choices) == 1:
        return rules[0].unenrolled
    return Unenrolled.DENY if Unenrolled.DENY in choices else Unenrolled.EMAIL_LINK
