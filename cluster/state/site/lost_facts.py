"""Brings back what a node has dropped when it took the site file for an empty one.

Up to release 0.11.0, a node stored an unreadable file without any facts. The state doesn't parse the file, so the
leader reads it at the rise of the version, and so does a restore. Only what is missing is added. The credentials of
programs stay revoked, as after any removal of their application.
"""

from typing import Final

from cluster.state.core.context import Reads
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.owned.records import OWNERS, Owner
from cluster.state.rules import permitted
from cluster.state.site.records import (
    APPLICATION_GROUPS,
    CONSOLE_URL,
    PERMISSIONS,
    PLUGIN_ORIGINS,
    PROGRAMS,
    FactsWithOwners,
    Permission,
)

_NOTHING: Final = FactsWithOwners()


def find_lost(reads: Reads, facts: FactsWithOwners) -> FactsWithOwners | None:
    """Those of a file's facts that the state lacks, or None."""
    stored_groups = reads.read(APPLICATION_GROUPS, SINGLE) or ()
    programs = {name: each for name, each in facts.programs.items() if not reads.read_packed(PROGRAMS, name.encode())}
    lost = FactsWithOwners(
        console_url="" if reads.read_packed(CONSOLE_URL, SINGLE) else facts.console_url,
        groups=tuple(group for group in facts.groups if group not in stored_groups),
        permitted={
            name: groups
            for name, groups in facts.permitted.items()
            if groups and not permitted.permission_of(reads, name).written
        },
        origins={
            name: each for name, each in facts.origins.items() if not reads.read_packed(PLUGIN_ORIGINS, name.encode())
        },
        programs=programs,
        users_max={name: most for name, most in facts.users_max.items() if name in programs},
    )
    return None if lost == _NOTHING else lost


def restore_lost(transaction: Transaction, facts: FactsWithOwners) -> list[str]:
    """Store the missing facts, and describe the changes that somebody may notice. It never refuses."""
    lost = find_lost(transaction, facts) or _NOTHING
    if lost.console_url:
        transaction.write(CONSOLE_URL, SINGLE, lost.console_url)
    if lost.groups:
        stored_groups = transaction.read(APPLICATION_GROUPS, SINGLE) or ()
        transaction.write(APPLICATION_GROUPS, SINGLE, tuple(sorted({*stored_groups, *lost.groups})))
    for name, origins in sorted(lost.origins.items()):
        transaction.write(PLUGIN_ORIGINS, name.encode(), origins)
    for name, program in sorted(lost.programs.items()):
        transaction.write(PROGRAMS, name.encode(), program)
    for name, most in sorted(lost.users_max.items()):
        transaction.write(OWNERS, name.encode(), Owner(most))
    if lost.permitted:
        # As for a new application, they don't wait for the directory, because everyone could enter meanwhile.
        returning = {name: Permission(groups, groups) for name, groups in lost.permitted.items()}
        permissions = {**permitted.permissions_by_application(transaction), **returning}
        transaction.write(PERMISSIONS, SINGLE, dict(sorted(permissions.items())))
    return [
        *(f"{name} admits only its permitted groups again" for name in sorted(lost.permitted)),
        *(f"the program {name} exists again, and needs a new certificate or API key" for name in sorted(lost.programs)),
    ]
