"""Finds and repeats the revocations of users who were deleted at the recovery point, and were restored later.

They are compared like present users. The change goes into the kept record, so that `watchword user restore` has it.
"""

import dataclasses
from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from cluster.node.restore.revocations import of_users
from cluster.node.restore.revocations.model import Kind, Repeat, Revocation, Target
from cluster.node.restore.revocations.of_users import Account
from cluster.state.apply import State
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import RESTORED, TABLES, USER_TABLES, Transaction
from cluster.state.tokens.records import TOKENS
from cluster.state.users import ended_values, resolver
from cluster.state.users.deleted_users import TIME_BYTES
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import DELETED_USERS, USER_DETAILS, USERS, DeletedUser, account_term

# Finding


def find_kept(restored: State, later: Reads, names: Iterable[str]) -> set[bytes]:
    """The keys of the restored state's deleted users who have these later names, or their directory accounts."""
    keys: set[bytes] = set()
    for name in names if restored.count(DELETED_USERS) else ():
        keys.update(restored.find(DELETED_USERS, name.encode()))
        if account := resolver.bound_account(later, name):
            keys.update(restored.find(DELETED_USERS, account_term(account)))
    return keys


def list_kept_token_ids(restored: State, later: Reads, key: bytes) -> list[str]:
    """The devices that are kept in a record. Those of a user who has expired or was erased are no revocations."""
    deleted = restored.read(DELETED_USERS, key)
    if deleted is None or _find_later(later, deleted, key[TIME_BYTES:]) is None:
        return []
    return [device.token_id for device in deleted.devices if device.token is not None]


def compare_kept_user(restored: State, later: Reads, key: bytes, now_ms: int) -> Iterator[Revocation]:
    deleted = restored.read(DELETED_USERS, key)
    identifier = key[TIME_BYTES:]
    if deleted is None or (found := _find_later(later, deleted, identifier)) is None:
        return
    other, token_ids = found
    name = deleted.user_id
    own = of_users.read_deleted_account(deleted)
    own = own._replace(has_enrolled=own.has_enrolled or bool(deleted.devices))
    revocations = (
        *of_users.compare_barriers(name, own, other, now_ms),
        *of_users.compare_details(name, own, other, now_ms),
    )
    for revocation in revocations:
        target = revocation.target
        yield dataclasses.replace(
            revocation,
            target=target._replace(detail=f"{target.detail} {identifier.hex()}"),  # a namesake has the plain target
            repeat=partial(_change_records, name, identifier, revocation.repeat),
            restrict=revocation.restrict and partial(_change_records, name, identifier, revocation.restrict),
            has_subject=False,
        )
    for device in deleted.devices:
        is_in_stock = device.token is None and later.read_packed(TOKENS, device.token_id.encode()) is not None
        if is_in_stock and device.token_id not in token_ids:
            take = partial(_take_device, name, identifier, device.token_id)
            target = Target(Kind.TOKEN_UNASSIGNED, device.token_id, identifier.hex())
            yield Revocation(target, take, take, name, has_subject=False)


def _find_later(later: Reads, deleted: DeletedUser, identifier: bytes) -> tuple[Account, set[str]] | None:
    """The later records of the same user, who may be present or deleted, and the IDs of that user's devices."""
    terms = [deleted.user_id.encode()]
    names = [deleted.user_id.encode()]
    if deleted.account:
        terms.append(account_term(deleted.account))
        names += later.find(USER_DETAILS, deleted.account.encode())
    for name in names:
        if (user := later.read(USERS, name)) and permanent_id(later, name.decode()) == identifier:
            return of_users.read_account(later, name.decode()), set(user.token_ids)
    for term in terms:
        if found := _find_record(later, term, identifier):
            _, other = found
            return of_users.read_deleted_account(other), {device.token_id for device in other.devices}
    return None


def _find_record(reads: Reads, term: bytes, identifier: bytes) -> tuple[bytes, DeletedUser] | None:
    """The time in the key changes with another deletion, and in a restore with an earlier clock."""
    for key in reads.find(DELETED_USERS, term):
        if key[TIME_BYTES:] == identifier and (deleted := reads.read(DELETED_USERS, key)):
            return key, deleted
    return None


# Repeating


def _change_records(name: str, identifier: bytes, change: Repeat, transaction: Transaction, context: Context) -> None:
    """Make a change in a draft in which the deleted user is present, and keep only that user's records of it."""
    found = _find_record(transaction, name.encode(), identifier)
    if found is None:
        return
    record_key, deleted = found
    key = name.encode()
    draft = transaction.without_changes()
    for table in USER_TABLES:
        draft.delete(table, key)
    for table_name, packed in deleted.records:
        draft.write_packed(TABLES[table_name], key, packed)
    values = ended_values.list_values_with_pin(draft, key)
    change(draft, context)
    for digest in sorted(values - ended_values.list_values_with_pin(draft, key)):
        ended_values.add(draft, key, digest)
    records = ((table.name, draft.read_packed(table, key)) for table in USER_TABLES if table.of_user is RESTORED)
    kept = tuple(sorted((table_name, packed) for table_name, packed in records if packed is not None))
    transaction.write(DELETED_USERS, record_key, replace(deleted, records=kept))


def _take_device(name: str, identifier: bytes, token_id: str, transaction: Transaction, _context: Context) -> None:
    if found := _find_record(transaction, name.encode(), identifier):
        key, deleted = found
        others = tuple(device for device in deleted.devices if device.token_id != token_id)
        transaction.write(DELETED_USERS, key, replace(deleted, devices=others))
