"""The methods that operators allow for whole groups. Users may use them in addition to their own."""

from typing import Final

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.users.commands import SetGroupMethods
from cluster.state.users.fields import GROUP_BYTES_MAX
from cluster.state.users.records import GROUP_METHODS, Method, UserDetails

GROUPS_MAX: Final = 1_000


def methods_of(reads: Reads, details: UserDetails) -> frozenset[Method]:
    """Return the methods that the user may use, including those of groups. Token codes are always allowed."""
    allowed = (reads.read(GROUP_METHODS, name.encode()) or () for name in details.groups)
    return details.methods.union(*allowed)


@handles(SetGroupMethods)
def set_group_methods(transaction: Transaction, command: SetGroupMethods, context: Context) -> Result:
    """Set the methods of a group. An empty list removes them."""
    if not 0 < len(command.group.encode()) <= GROUP_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "group")
    if any(method in {Method.UNSPECIFIED, Method.OATH_TOKEN, Method.PASSKEY} for method in command.methods):
        raise Refused(Code.INVALID_ARGUMENT, "methods")
    key = command.group.encode()
    if command.methods:
        transaction.write(GROUP_METHODS, key, tuple(sorted(set(command.methods))))
    else:
        transaction.delete(GROUP_METHODS, key)
    if transaction.count(GROUP_METHODS) > GROUPS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "group")
    allowed = "+".join(method.name.lower().replace("_", "-") for method in sorted(set(command.methods)))
    return context.change_result("group_methods_set", f"{command.group}={allowed or 'none'}")
