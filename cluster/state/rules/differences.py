"""Describes how a revision of the rule list differs from the previous one, with an audit event for each rule."""

from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import asdict

from cluster.state.core.context import Context
from cluster.state.core.results import Event, RuleEvent
from cluster.state.rules.records import REMEMBER, UNENROLLED, Rule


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
        was = options_of(old[name])
        now = options_of(new[name])
        changed = [each for each in now if was[each] != now[each]]
        if name != was_here:
            changed.append("order")
        if changed:
            yield event("rule_changed", new[name], ", ".join(changed))


def options_of(rule: Rule) -> dict[str, Any]:
    """A rule's fields, by the names that events give them. A result that is left to later rules is None."""
    fields = {name.removesuffix("_ms"): value for name, value in asdict(rule).items() if name not in {"name", "stated"}}
    fields["continue"] = fields.pop("continues")
    return fields | {each: None for each in (REMEMBER, UNENROLLED) if not rule.states(each)}
