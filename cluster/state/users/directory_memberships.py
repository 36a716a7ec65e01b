"""Lets a user's memberships in directory groups follow a rename, a deletion and its undoing."""

from cluster.state.core.context import Reads
from cluster.state.core.store import Transaction
from cluster.state.rules.records import MEMBERSHIPS
from cluster.state.users.fields import POSSIBLY


def follow_rename(transaction: Transaction, former: str, user_id: str) -> None:
    """Move a user's memberships. A connector can't do so for a group that it can't read."""
    if (stored := transaction.read_packed(MEMBERSHIPS, former.encode())) is None:
        transaction.delete(MEMBERSHIPS, user_id.encode())
    else:
        transaction.write_packed(MEMBERSHIPS, user_id.encode(), stored)
        transaction.delete(MEMBERSHIPS, former.encode())


def follow_deletion(transaction: Transaction, key: bytes, lease: str) -> None:
    """The name's next user may have another account, and so is only a possible member until a group is read again."""
    if groups := _read_group_names(transaction, key, lease):
        _put_own(transaction, key, lease, _uncertain(groups))


def follow_restore(transaction: Transaction, key: bytes, lease: str, earlier: tuple[str, ...]) -> None:
    """Make a restored user a possible member of each group that has gained or lost the name, until it is read again."""
    now = _read_group_names(transaction, key, lease)
    if uncertain := _uncertain(now.symmetric_difference(earlier)):
        _put_own(transaction, key, lease, now.intersection(earlier) | uncertain)


def _read_group_names(reads: Reads, key: bytes, lease: str) -> set[str]:
    record = reads.read(MEMBERSHIPS, key) or ()
    return set(dict(record).get(lease, ()))


def _put_own(transaction: Transaction, key: bytes, lease: str, groups: set[str]) -> None:
    record = transaction.read(MEMBERSHIPS, key) or ()
    stored = dict(record) | {lease: tuple(sorted(groups))}
    transaction.write(MEMBERSHIPS, key, tuple(sorted(stored.items())))


def _uncertain(groups: set[str]) -> set[str]:
    return {POSSIBLY + each.removeprefix(POSSIBLY) for each in groups}
