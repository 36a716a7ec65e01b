"""Adds details for investigations to events: the user's IP address, and the names of changed fields.

Events are part of the running digest, so these details begin with `features.EVENT_DETAILS`.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.core.context import Context
from cluster.state.core.results import Event, FieldsEvent, Result
from cluster.state.users.records import UserDetails

# Events that a sign-in causes. Those that record its decision get the address from their handlers.
_AFTER_SIGN_IN: Final = frozenset(
    {"session_opened", "console_opened", "link_used", "user_locked", "owned_user_locked", "pin_changed"}
)
# These fields follow from other changes.
_DERIVED: Final = frozenset(
    {"phones_before", "phones_changed_ms", "phones_removed", "phones_removed_ms", "awaits_source"}
)


def with_address(result: Result, command: Command, context: Context) -> Result:
    """Return the result with the sign-in's IP address added to the follow-up events that the sign-in caused."""
    events = result.events
    if context.command_version < features.EVENT_DETAILS:
        return result
    if _AFTER_SIGN_IN.isdisjoint([event.kind for event in events]):
        return result
    address = getattr(command, "address", "") or next((event.address for event in events if event.address), "")
    filled = (replace(event, address=address) if event.kind in _AFTER_SIGN_IN else event for event in events)
    return replace(result, events=tuple(filled))


def user_changed_event(user_id: str, before: UserDetails, after: UserDetails, context: Context) -> Event:
    """The event for a change of a user's details. It names the fields that differ, and never their values."""
    if context.command_version < features.EVENT_DETAILS:
        return context.event("user_changed", user_id)
    names = (name for name in UserDetails.__struct_fields__ if getattr(before, name) != getattr(after, name))
    changed = tuple(sorted(name for name in names if name not in _DERIVED))
    return FieldsEvent("user_changed", context.client, context.request_id, user_id, changed=changed)
