"""Gives a replaced cluster's users their names in the new cluster, so that the two states can be compared.

Otherwise a user whom only one side has renamed would look deleted.
"""

from collections.abc import Iterable
from typing import Final

from cluster.state.apply import State
from cluster.state.core.store import Transaction
from cluster.state.users import directory_memberships, named_users, resolver
from cluster.state.users.accounts import rename_user
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import PERMANENT_IDS, USERS, existing_user

# The prefix of a user's temporary name during a rename. No real name contains a line break, so it is never taken.
_TEMPORARY_PREFIX: Final = "\n"


def align_user_names(old: State, new: State, parted_ms: int) -> tuple[State, dict[str, str]]:
    """Return the old side with the new side's names, and the name that each renamed user has had on the old side."""
    changed = sorted(old.list_changed_keys(new, USERS) | old.list_changed_keys(new, PERMANENT_IDS))
    old_names = _names_by_permanent_id(old, changed)
    new_names = _names_by_permanent_id(new, changed)
    transaction = old.begin_draft()
    for identifier, name in old_names.items():
        if identifier not in new_names and existing_user(transaction, name).created_ms <= parted_ms:
            named_users.follow_deletion(transaction, name)
    moving = {
        name: new_names[identifier] for identifier, name in old_names.items() if new_names.get(identifier, name) != name
    }
    # A name that the old side keeps for a user whom only it has is compared as it is.
    while stuck := [
        former for former, name in moving.items() if name not in moving and old.read_packed(USERS, name.encode())
    ]:
        for former in stuck:
            del moving[former]
    for former in moving:  # in two steps, since users may have swapped names
        transaction.write(PERMANENT_IDS, former.encode(), permanent_id(old, former))
        _rename(transaction, former, _TEMPORARY_PREFIX + former)
    for former, name in moving.items():
        _rename(transaction, _TEMPORARY_PREFIX + former, name)
        resolver.keep_former_name(transaction, former, name)
    return old.with_transaction(transaction), {name: former for former, name in moving.items()}


def _names_by_permanent_id(state: State, keys: Iterable[bytes]) -> dict[bytes, str]:
    names = (key.decode() for key in keys if state.read_packed(USERS, key) is not None)
    return {permanent_id(state, name): name for name in names}


def _rename(transaction: Transaction, former: str, name: str) -> None:
    rename_user(transaction, former, name, existing_user(transaction, former))
    named_users.follow_rename(transaction, former, name)
    directory_memberships.follow_rename(transaction, former, name)
