"""Adds users to local groups, and removes them.

Such a membership is stored apart from the fields `group` and `further_groups`. So writing these fields leaves it alone,
and it is no override: a directory still takes away the groups that it has given.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import fold_name
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.users import former_ties
from cluster.state.users.commands import SetMembership
from cluster.state.users.details import store
from cluster.state.users.fields import FIELDS, FURTHER_GROUPS_BYTES_MAX
from cluster.state.users.records import NOBODY, USER_DETAILS, UserDetails, existing_user

_FIELDS: Final = ("group", "further_groups")


def is_name(name: str) -> bool:
    """Whether the text can name one local group. Front ends get a user's groups with semicolons between them."""
    return bool(FIELDS["group"].parse(name)) and ";" not in name and name == name.strip()


@handles(SetMembership)
def set_membership(transaction: Transaction, command: SetMembership, context: Context) -> Result:
    """Add a user to a local group, or remove the user from it.

    FAILED_PRECONDITION: `user_groups_max`, `not_in_group`, or `group_managed` if a connector would undo the change.
    """
    key = command.user_id.encode()
    if not is_name(command.group):
        raise Refused(Code.INVALID_ARGUMENT, "group")
    existing_user(transaction, command.user_id)
    before = transaction.read(USER_DETAILS, key) or NOBODY
    after = _add_group(before, command.group) if command.member else _remove_group(before, fold_name(command.group))
    was_possible = former_ties.decide_group(transaction, key, command.group)
    event = context.change_event("group_joined" if command.member else "group_left", command.group, command.user_id)
    if after == before and was_possible:
        return Result(Code.OK, events=(event,))
    if after == before and not command.member:  # a misspelled name must not look as if access was taken away
        raise Refused(Code.FAILED_PRECONDITION, "not_in_group")
    if after == before:
        return RESULT_OK
    # A group may be what allows calls, so this is a change of the user like any other, and may end sessions.
    changed = store(transaction, command.user_id, before, after, context, always=False)
    return Result(Code.OK, events=(event, *changed))


def _add_group(details: UserDetails, name: str) -> UserDetails:
    if fold_name(name) in map(fold_name, details.added_groups):
        return details
    groups = (*details.added_groups, name)
    if len("; ".join(groups).encode()) > FURTHER_GROUPS_BYTES_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "user_groups_max")
    return replace(details, added_groups=groups)


def _remove_group(details: UserDetails, name: str) -> UserDetails:
    for field in _FIELDS:
        names = getattr(details, field).split(";")
        others = [each for each in names if fold_name(each.strip()) != name]
        if others == names:
            continue
        if details.source and field not in details.overrides:
            raise Refused(Code.FAILED_PRECONDITION, "group_managed")
        details = replace(details, **{field: ";".join(others).strip()})
    return replace(details, added_groups=tuple(each for each in details.added_groups if fold_name(each) != name))
