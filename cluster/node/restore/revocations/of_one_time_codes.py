"""Finds the recovery codes and bypass codes that the later data no longer has, and removes them.

It matters only with `--unsafe-keep-one-time-codes`, since a recovery otherwise invalidates them all. A code may have
been used as well as revoked or replaced. So all of them together are one revocation, which no answer undoes.
"""

from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from cluster.node.restore.revocations.model import Kind, Revocation, Target
from cluster.state.apply import State
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Transaction
from cluster.state.sign_in.records import BYPASSES, RECOVERY_CODES, RecoveryCodes
from cluster.state.users import deleted_users
from cluster.state.users.records import DELETED_USERS


def compare_codes(restored: State, later: State) -> Iterator[Revocation]:
    """Codes are compared by their salted fingerprints, so a rename or a restorable deletion ends none."""
    keys = restored.list_changed_keys(later, RECOVERY_CODES) | restored.list_changed_keys(later, BYPASSES)
    deleted_keys = restored.list_changed_keys(later, DELETED_USERS)
    ended = frozenset(_list_fingerprints(restored, keys, deleted_keys)).difference(
        _list_fingerprints(later, keys, deleted_keys)
    )
    if ended:
        remove = partial(_remove_codes, ended)
        target = Target(Kind.CODES_ENDED, "codes")
        yield Revocation(target, remove, remove, version=ended, is_routine=True, has_subject=False)


def _list_fingerprints(reads: Reads, keys: Iterable[bytes], deleted_keys: Iterable[bytes]) -> Iterator[bytes]:
    for key in keys:
        if codes := reads.read(RECOVERY_CODES, key):
            yield from codes.fingerprints
        if bypass := reads.read(BYPASSES, key):
            yield bypass.fingerprint
    for key in deleted_keys:
        deleted = reads.read(DELETED_USERS, key)
        if deleted and (codes := deleted_users.record_of(deleted, RECOVERY_CODES)):
            yield from codes.fingerprints


def _remove_codes(ended: frozenset[bytes], transaction: Transaction, _context: Context) -> None:
    for key, bypass in list(transaction.records_before(BYPASSES)):
        if bypass.fingerprint in ended:
            transaction.delete(BYPASSES, key)
    for key, codes in list(transaction.records_before(RECOVERY_CODES)):
        if (left := _without(codes, ended)) is None:
            transaction.delete(RECOVERY_CODES, key)
        elif left != codes:
            transaction.write(RECOVERY_CODES, key, left)
    for key, deleted in list(transaction.records_before(DELETED_USERS)):
        kept = deleted_users.record_of(deleted, RECOVERY_CODES)
        if kept is None or (left := _without(kept, ended)) == kept:
            continue
        if left is None:
            transaction.write(DELETED_USERS, key, deleted_users.without_recovery_codes(deleted))
        else:
            records = dict(deleted.records) | {RECOVERY_CODES.name: RECOVERY_CODES.encode(left)}
            transaction.write(DELETED_USERS, key, replace(deleted, records=tuple(sorted(records.items()))))


def _without(codes: RecoveryCodes, ended: frozenset[bytes]) -> RecoveryCodes | None:
    left = tuple(fingerprint for fingerprint in codes.fingerprints if fingerprint not in ended)
    return replace(codes, fingerprints=left) if left else None
