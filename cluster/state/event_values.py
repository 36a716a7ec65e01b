"""Adds to a command's events what it has replaced, and marks the changes that users made themselves.

Events are part of the running digest, so whatever is added here can never be reworded. Hence the events carry the old
and the new data as they are stored. `cluster.node.events.event_changes` compares them, and decides what the trail may
show.
"""

from collections.abc import Callable, Mapping
from functools import cache
from typing import Final

from msgspec.msgpack import encode
from msgspec.structs import asdict, replace

from cluster.state.core import features
from cluster.state.core.commands import Command, Effect
from cluster.state.core.context import Context, Reads
from cluster.state.core.event_kinds import EVENT_KINDS
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Event, OwnEvent, Result, ValuesEvent
from cluster.state.core.store import SINGLE
from cluster.state.rules import revisions as rule_revisions
from cluster.state.settings.records import SETTINGS
from cluster.state.site import revisions
from cluster.state.site.records import REVISIONS

_FOR_USERS: Final = frozenset({Role.PORTAL, Role.RELAY, Role.CONSOLE, Role.FRONTEND})

# Finds the data of an event's subject in one state. It is empty if there is no such thing.
Finder = Callable[[Event], bytes]


def _setting_finder(reads: Reads) -> Finder:
    settings = reads.read(SETTINGS, SINGLE)

    def find(event: Event) -> bytes:
        name, _, _ = getattr(event, "subject", "").partition("=")
        return str(getattr(settings, name)).encode()

    return find


def _rule_finder(reads: Reads) -> Finder:
    """Return the finder of access rules. A rule is packed together with its position in the list."""
    latest = rule_revisions.latest(reads)
    rules = rule_revisions.index_of(reads, latest if latest.revision else None).rules
    packed = {
        rule.name: encode((position, rule_revisions.fields_of(rule, "continues")))
        for position, rule in enumerate(rules, 1)
    }
    return lambda event: packed.get(getattr(event, "rule", ""), b"")


def _make_site_file_finder(reads: Reads) -> Finder:
    present = reads.read(REVISIONS, revisions.key_of(revisions.head_of(reads).revision))
    return lambda _: content_of(reads, present.parts if present else ())


_FINDERS: Final[Mapping[str, Callable[[Reads], Finder]]] = {
    "settings_changed": _setting_finder,
    **dict.fromkeys(("rule_added", "rule_changed", "rule_removed"), _rule_finder),
    "site_changed": _make_site_file_finder,
}
_KINDS: Final = {name for name, kind in EVENT_KINDS.items() if kind.own} | _FINDERS.keys()


def add_to_result(before: Reads, after: Reads, command: Command, result: Result, context: Context) -> Result:
    """Return the result with these details. `before` and `after` are the states around the command."""
    if context.command_version < features.EVENT_VALUES or _KINDS.isdisjoint([each.kind for each in result.events]):
        return result
    is_by_user = command.effect is Effect.OWN_USE or command.ACCESS.roles <= _FOR_USERS
    finders = cache(lambda finder: (finder(before), finder(after)))

    def add_details(event: Event) -> Event:
        if event.kind not in _KINDS:
            return event
        if EVENT_KINDS[event.kind].own:
            return OwnEvent(**asdict(event)) if is_by_user and event.user_id else event
        find_before, find_after = finders(_FINDERS[event.kind])
        return ValuesEvent(**asdict(event), before=find_before(event), after=find_after(event))

    return replace(result, events=tuple(map(add_details, result.events)))
