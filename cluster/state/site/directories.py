"""Retires the connector of a directory that was removed from the site file."""

from collections.abc import Collection

from msgspec.structs import replace

from cluster.state.clients.records import CONNECTORS, LEASES
from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.names import SERVICE
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Transaction
from cluster.state.first_factor.records import LOCKOUT_POLICIES
from cluster.state.rules.records import DIRECTORY_REPORTS


def retire_others(transaction: Transaction, leases: Collection[str], context: Context) -> None:
    """Stop waiting for the site's connectors whose leases it no longer has, and forget their problems.

    Their users and last memberships stay. A connector that is run by hand is not the site's, and is left alone.
    """
    if context.command_version < features.RETIRED_DIRECTORIES:
        raise Refused(Code.INVALID_ARGUMENT, "needs")  # as older nodes do, which don't know the field
    for key in transaction.keys(DIRECTORY_REPORTS):
        report = transaction.read(DIRECTORY_REPORTS, key)
        lease = transaction.read(LEASES, key)
        if report and lease and lease.holder.startswith(SERVICE) and key.decode() not in leases:
            transaction.write(DIRECTORY_REPORTS, key, replace(report, at_ms=0))
            transaction.write(LEASES, key, replace(lease, until_ms=0))  # a run in progress can't report again
            transaction.delete(CONNECTORS, key)
            transaction.delete(LOCKOUT_POLICIES, key)
