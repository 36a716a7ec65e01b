"""Adds an event when a new local group brings a user under a rule that skips the second factor.

A connector's changes are left out: a directory may give such a group to every new employee.
"""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.rules import known_groups
from cluster.state.users.records import USER_DETAILS


def follow(before: Reads, after: Transaction, result: Result, context: Context) -> Result:
    """Return the result with these events. `before` and `after` are the states around the command."""
    index = context.access_rules
    exempting = index.skipping & ~index.reporting & ~index.groups.free
    if not exempting or Role.CONNECTOR in context.roles or context.command_version < features.EXEMPT_GROUP_EVENTS:
        return result
    for key in sorted(key for table, key in after.writes if table == USER_DETAILS.name):
        known = known_groups.current_view(after, context.now_ms, index)
        account = known_groups.account_of(after, key)
        earlier = account._replace(local_groups=known_groups.account_of(before, key).local_groups)
        if exempting & known.rules_of(index, account)[0] & ~known.rules_of(index, earlier)[0]:
            groups = "; ".join(sorted(account.local_groups - earlier.local_groups))
            event = context.change_event("exempt_group_joined", groups, key.decode())
            result = replace(result, events=(*result.events, event))
    return result
