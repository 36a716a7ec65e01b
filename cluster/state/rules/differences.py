"""Describes how a revision of the rule list differs from the previous one, with an audit event for each rule."""

from collections.abc import Iterator, Sequence

from cluster.state.core.context import Context
from cluster.state.core.results import Event, RuleEvent
from cluster.state.rules.records import Rule


def events_of(before: Sequence[Rule], after: Sequence[Rule], revision: int, context: Context) -> Iterator[Event]:
    """Rules are matched by name. Events name the changed options but not their values, which may be user names."""

    def event(kind: str, rule: Rule, subject: str = "") -> Event:
        return RuleEvent(
            kind,
            context.client,
            context.request_id,
            application=rule.applications[0] if len(rule.applications) == 1 else "",
            subject=subject,
            rule=rule.name,
            revision=revision,
        )

    old, new = ({rule.name: rule for rule in rules} for rules in (before, after))
    yield from (event("rule_removed", rule) for name, rule in old.items() if name not in new)
    yield from (event("rule_added", rule) for name, rule in new.items() if name not in old)
    for name, was_here in zip(filter(old.get, new), filter(new.get, old), strict=True):
        changed = [each for each in Rule.__struct_fields__ if getattr(old[name], each) != getattr(new[name], each)]
        if name != was_here:
            changed.append("order")
        if changed:
            yield event("rule_changed", new[name], ", ".join(each.removesuffix("_ms") for each in changed))
