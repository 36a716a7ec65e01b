"""Stores what a connector says about its directory's groups: the entries that those in use stand for, and all names."""

from msgspec.structs import replace

from cluster.state.clients.records import check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import Transaction
from cluster.state.rules import bindings, memberships
from cluster.state.rules.commands import BindGroups, PutGroupNames, RebindGroup
from cluster.state.rules.group_lists import LIST_PART_BYTES_MAX, LIST_PARTS, LISTS_MAX, key_of
from cluster.state.rules.records import (
    BOUND_BYTES_MAX,
    BOUND_GROUPS,
    GROUP_CHARACTERS_MAX,
    GROUP_LISTS,
    GROUP_NAMES,
    MISSES_UNTIL_GONE,
    BoundGroup,
)


@handles(BindGroups)
def bind_groups(transaction: Transaction, command: BindGroups, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`. `group_uses` deletes the bindings that are no longer needed."""
    check_lease(transaction, command.lease, command.epoch, context)
    key = command.lease.encode()
    before = {each.name: each for each in transaction.read(BOUND_GROUPS, key) or ()}
    fixed = bindings.not_read_yet(transaction, key) if context.command_version >= features.RETURNING_BINDINGS else {}
    taken = [each for each in command.groups if fixed.get(each.name, each.id) == each.id]
    after = before | {each.name: each for each in taken}
    packed = BOUND_GROUPS.encode(tuple(after[name] for name in sorted(after)))
    if len(packed) > BOUND_BYTES_MAX or not all(_is_valid(each, context) for each in command.groups):
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    transaction.write_packed(BOUND_GROUPS, key, packed)
    changes = ((each, before.get(each.name, each)) for each in taken)
    rebound = [SourcedGroup(command.lease, each.name) for each, was in changes if was.id not in ("", each.id)]
    bindings.follow_rebinding(transaction, rebound, context)
    return Result(Code.OK, events=tuple(context.change_event("group_rebound", str(each)) for each in rebound))


def _is_valid(group: BoundGroup, context: Context) -> bool:
    return (
        memberships.is_group(group.name, context.command_version)
        and all(len(each) <= GROUP_CHARACTERS_MAX for each in (group.id, group.entry, group.new_name, *group.foreign))
        and 0 <= group.misses <= MISSES_UNTIL_GONE
        and not group.is_released
    )


@handles(RebindGroup)
def rebind_group(transaction: Transaction, command: RebindGroup, context: Context) -> Result:
    """NOT_FOUND: `bound_group`. The binding stays until the connector replaces it, so a gone group grants nothing."""
    key = command.lease.encode()
    before = transaction.read(BOUND_GROUPS, key) or ()
    if not any(each.name == command.name for each in before):
        raise Refused(Code.NOT_FOUND, "bound_group")
    after = (replace(each, is_released=True) if each.name == command.name else each for each in before)
    transaction.write(BOUND_GROUPS, key, tuple(after))
    return context.change_result("group_rebind_requested", str(SourcedGroup(command.lease, command.name)))


@handles(PutGroupNames)
def put_group_names(transaction: Transaction, command: PutGroupNames, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`. Nothing is decided by these names: they only help staff to type."""
    check_lease(transaction, command.lease, command.epoch, context)
    for number, names in command.parts:
        if not 0 <= number < LIST_PARTS or len(names.encode()) > LIST_PART_BYTES_MAX:
            raise Refused(Code.INVALID_ARGUMENT, "parts")
        if names:
            transaction.write(GROUP_NAMES, key_of(command.lease, number), names)
        else:
            transaction.delete(GROUP_NAMES, key_of(command.lease, number))
    transaction.write(GROUP_LISTS, command.lease.encode(), command.is_complete)
    if transaction.count(GROUP_LISTS) > LISTS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "lease")
    return RESULT_OK


def drop_names(transaction: Transaction, lease: str) -> None:
    transaction.delete(GROUP_LISTS, lease.encode())
    for number in range(LIST_PARTS):
        transaction.delete(GROUP_NAMES, key_of(lease, number))
