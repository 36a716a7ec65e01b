"""The share of a limit that one client may use, so that no client can use up what the others need."""

from typing import Any

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.store import Table, Transaction


def is_within_share(own: int, used: int, limit: int) -> bool:
    """Whether a client that has `own` of the `used` places may take another: up to three times as many as are free.

    So one client gets three quarters, the next one three quarters of the rest, and a client with few is refused last.
    The state's tables use this rule, so it must never change.
    """
    return own < 3 * (limit - used)


def has_room(transaction: Transaction, table: Table[Any], limit: int, context: Context) -> bool:
    """Whether the command's client may add a record to this table, which must be indexed by client."""
    if context.command_version < features.SHARED_TABLES:
        return transaction.count(table) < limit
    client_count = transaction.count_before(table, context.client_short.encode())
    return is_within_share(client_count, transaction.count(table), limit)
