"""Says which programs own users. `users.owned_users` counts and lists those users apart from the site's."""

from collections.abc import Iterator, Mapping
from itertools import takewhile

from cluster.state.core.context import Reads
from cluster.state.core.owned_names import application_term
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Transaction
from cluster.state.owned.records import OWNERS, Owner
from cluster.state.site.records import USERS_MAX_MOST
from cluster.state.users.owned_users import CountingReads, count_users_of
from cluster.state.users.records import DELETED_USERS, USERS


def is_owner(reads: Reads, application: str) -> bool:
    return reads.read_packed(OWNERS, application.encode()) is not None


def keys_with_prefix(reads: CountingReads, prefix: bytes, first: bytes) -> Iterator[bytes]:
    return takewhile(lambda key: key.startswith(prefix), reads.keys_from(USERS, max(prefix, first)))


def store(transaction: Transaction, users_max: Mapping[str, int]) -> set[str]:
    """Take the owners of a new site file, and return the applications that have become owners or have ceased to be.

    No later application may inherit users. FAILED_PRECONDITION: `application_has_users`.
    """
    before = {key.decode() for key in transaction.keys(OWNERS)}
    for name in sorted(before - users_max.keys()):
        if count_users_of(transaction, name):
            raise Refused(Code.FAILED_PRECONDITION, "application_has_users")
        transaction.delete(OWNERS, name.encode())
        for key in transaction.find(DELETED_USERS, application_term(name)):
            transaction.delete(DELETED_USERS, key)
    for name, most in sorted(users_max.items()):
        if not 0 < most <= USERS_MAX_MOST:
            raise Refused(Code.INVALID_ARGUMENT, "users_max")
        transaction.write(OWNERS, name.encode(), Owner(most))
    return before ^ users_max.keys()
