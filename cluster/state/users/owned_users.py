"""Counts and lists the site's users apart from those that programs own, and limits the latter."""

from collections.abc import Iterator
from itertools import chain, takewhile
from typing import Any, Protocol

from cluster.state.core import owned_names
from cluster.state.core.context import Reads
from cluster.state.core.owned_names import FIRST_KEY, KEY_AFTER, application_term
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Table, Transaction
from cluster.state.owned.records import OWNERS
from cluster.state.users.records import USERS


class CountingReads(Reads, Protocol):
    """The state or a transaction."""

    def count(self, table: Table[Any]) -> int: ...
    def count_of(self, table: Table[Any], term: bytes) -> int: ...
    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]: ...


def count_users_of(reads: CountingReads, application: str) -> int:
    return reads.count_of(USERS, application_term(application))


def count_site_users(reads: CountingReads) -> int:
    """The number of users that no program owns. Limits and alerts scale with it, so customers hide no attack."""
    return reads.count(USERS) - sum(count_users_of(reads, key.decode()) for key in reads.keys(OWNERS))


def site_keys_from(reads: CountingReads, first: bytes, table: Table[Any] = USERS) -> Iterator[bytes]:
    """The sorted keys of the site's users in a table, from `first` on. It skips all owned users in one step."""
    before = takewhile(FIRST_KEY.__gt__, reads.keys_from(table, first))
    return chain(before, reads.keys_from(table, max(first, KEY_AFTER)))


def check_new_user(transaction: Transaction, user_id: str) -> None:
    """Refuse an owned user without an owner, or beyond its limit. FAILED_PRECONDITION: `no_owner`, `users_max`."""
    if not owned_names.is_owned(user_id):
        return
    application = owned_names.application_of(user_id)
    owner = transaction.read(OWNERS, application.encode())
    if owner is None:
        raise Refused(Code.FAILED_PRECONDITION, "no_owner")
    if not 0 < len(owned_names.name_of(user_id).encode()) <= owned_names.NAME_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if count_users_of(transaction, application) >= owner.users_max:
        raise Refused(Code.FAILED_PRECONDITION, "users_max")
