"""Keeps the records of deleted users for `deleted_users_days`, so that `restoring` can bring them back.

No sign-in reads them. A secret is never both kept here and given out anew, so a kept token's counter stays exact.
"""

from collections.abc import Iterable
from hashlib import sha256
from itertools import islice, takewhile
from typing import Any, Final

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.expiring import FORGOTTEN_MAX
from cluster.state.core.records import Role
from cluster.state.core.results import Event
from cluster.state.core.store import RESTORED, SINGLE, USER_TABLES, Store, Table, Transaction
from cluster.state.rules.records import MEMBERSHIPS
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.records import BYPASSES, RECOVERY_CODES
from cluster.state.staff.records import STAFF
from cluster.state.tokens import used_codes
from cluster.state.tokens.records import TOKENS, Token
from cluster.state.users import identities, named_users, resolver
from cluster.state.users.records import (
    DELETED_USERS,
    DELETED_USERS_MAX,
    DELETIONS,
    NOBODY,
    USER_DETAILS,
    DeletedUser,
    Deletions,
    KeptDevice,
    Lost,
    User,
    account_term,
)

HOUR_MS: Final = 3600 * 1000
DAY_MS: Final = 24 * HOUR_MS
TIME_BYTES: Final = 8
QUIET_DELETIONS_MAX: Final = 10  # in an hour


def kept_ms(reads: Reads) -> int:
    """How long deleted users are kept. It is 0 in every cluster below command version 9."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return settings.deleted_users_days * DAY_MS


def deleted_ms(key: bytes) -> int:
    return int.from_bytes(key[:TIME_BYTES], "big")


def key_at(at_ms: int, permanent_id: bytes = b"") -> bytes:
    return at_ms.to_bytes(TIME_BYTES, "big") + permanent_id


def find_by_name(reads: Reads, user_id: str, now_ms: int) -> list[bytes]:
    """The keys of the users with this name who can still be restored, oldest first."""
    return [key for key in reads.find(DELETED_USERS, user_id.encode()) if now_ms < deleted_ms(key) + kept_ms(reads)]


def record_of[R](deleted: DeletedUser, table: Table[R]) -> R | None:
    packed = dict(deleted.records).get(table.name)
    return None if packed is None else table.decode(packed)


def keep(transaction: Transaction, user_id: str, user: User, context: Context, *, by_synchronization: bool) -> None:
    """Keep the records of a user. The caller then deletes them in their own tables."""
    if not kept_ms(transaction) or transaction.count(DELETED_USERS) >= DELETED_USERS_MAX:
        return
    key = user_id.encode()
    records = ((table.name, transaction.read_packed(table, key)) for table in USER_TABLES if table.of_user is RESTORED)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    bypass = transaction.read(BYPASSES, key)
    lost = [Lost.STAFF_ROLE] if transaction.read_packed(STAFF, key) is not None else []
    if bypass is not None and context.now_ms < bypass.expires_ms:
        lost.append(Lost.BYPASS)
    memberships = transaction.read(MEMBERSHIPS, key) or ()
    deleted = DeletedUser(
        user_id,
        resolver.bound_account(transaction, user_id),
        context.client_short,
        by_synchronization,
        tuple(sorted((name, packed) for name, packed in records if packed is not None)),
        tuple(_device(transaction, token_id, context) for token_id in user.token_ids),
        named_users.list_mentions(transaction, user_id),
        dict(memberships).get(details.source, ()),
        tuple(lost),
    )
    transaction.write(DELETED_USERS, key_at(context.now_ms, identities.permanent_id(transaction, user_id)), deleted)


def _device(reads: Reads, token_id: str, context: Context) -> KeptDevice:
    token = reads.read(TOKENS, token_id.encode())
    app = reads.read(APP_DEVICES, token_id.encode())
    assert token is not None, "a user's token is in the table of tokens"
    secret = used_codes.list_spellings(token, context.command_version)[0]
    return KeptDevice(token_id, _fingerprint(secret), None if token.serial else token, app)


def _fingerprint(secret: bytes) -> bytes:
    """Its first byte is not UTF-8, so it never equals a name in the index."""
    return b"\xff" + sha256(b"watchword kept device\0" + secret).digest()[:16]


def release_secret(transaction: Transaction, token: Token, context: Context) -> None:
    """Take a device from deleted users, because it is being imported again or assigned to a user."""
    for secret in used_codes.list_spellings(token, context.command_version):
        fingerprint = _fingerprint(secret)
        for key in transaction.find(DELETED_USERS, fingerprint):
            if deleted := transaction.read(DELETED_USERS, key):
                others = tuple(each for each in deleted.devices if each.fingerprint != fingerprint)
                transaction.write(DELETED_USERS, key, replace(deleted, devices=others))


def has_secret(reads: Reads, token: Token, context: Context) -> bool:
    """Whether restoring a deleted user would bring back a device with this token's secret."""
    for secret in used_codes.list_spellings(token, context.command_version):
        fingerprint = _fingerprint(secret)
        for key in reads.find(DELETED_USERS, fingerprint):
            deleted = reads.read(DELETED_USERS, key)
            if deleted is None or context.now_ms >= deleted_ms(key) + kept_ms(reads):
                continue
            # A token with a serial number is not kept here. It stays in the stock, and may have been deleted there.
            if any(device.fingerprint == fingerprint and device.token is not None for device in deleted.devices):
                return True
    return False


def with_barred(deleted: DeletedUser, numbers: Iterable[str]) -> DeletedUser:
    """Return a deleted user whose restore leaves these phone numbers barred."""
    details = record_of(deleted, USER_DETAILS) or NOBODY
    barred = details.with_barred(numbers)
    if barred == details:
        return deleted
    records = dict(deleted.records) | {USER_DETAILS.name: USER_DETAILS.encode(barred)}
    return replace(deleted, records=tuple(sorted(records.items())))


def erase_kept(transaction: Transaction, user_id: str, tables: Iterable[Table[Any]]) -> None:
    """Erase these tables' records of the deleted users who had this user's directory account."""
    names = {each.name for each in tables}
    for key in transaction.find(DELETED_USERS, account_term(resolver.bound_account(transaction, user_id))):
        if deleted := transaction.read(DELETED_USERS, key):
            others = tuple(each for each in deleted.records if each[0] not in names)
            transaction.write(DELETED_USERS, key, replace(deleted, records=others))


def without_recovery_codes(deleted: DeletedUser) -> DeletedUser:
    others = tuple(each for each in deleted.records if each[0] != RECOVERY_CODES.name)
    if others == deleted.records:
        return deleted
    return replace(deleted, records=others, lost=(*deleted.lost, Lost.RECOVERY_CODES))


def count(transaction: Transaction, context: Context) -> tuple[Event, ...]:
    """Count a deletion that no synchronization has made. Returns the event for an alert, at most once an hour."""
    if context.command_version < features.COUNTED_DELETIONS:
        return ()
    return _count(transaction, SINGLE, "many_users_deleted", context)


def count_token(transaction: Transaction, context: Context) -> tuple[Event, ...]:
    """As `count`, for a token that staff have deleted, or a reported loss."""
    if context.command_version < features.COUNTED_TOKEN_DELETIONS:
        return ()
    return _count(transaction, b"tokens", "many_tokens_deleted", context)


def _count(transaction: Transaction, key: bytes, kind: str, context: Context) -> tuple[Event, ...]:
    if Role.OWNER in context.roles:  # a program's deletions are routine, and must not use up the alert
        return ()
    before = transaction.read(DELETIONS, key) or Deletions()
    now_ms = context.now_ms
    recent = (*(each for each in before.times_ms if 0 <= now_ms - each < HOUR_MS), now_ms)
    is_due = len(recent) > QUIET_DELETIONS_MAX and not 0 <= now_ms - before.alerted_ms < HOUR_MS
    alerted_ms = now_ms if is_due else before.alerted_ms
    transaction.write(DELETIONS, key, Deletions(recent[-QUIET_DELETIONS_MAX:], alerted_ms))
    return (context.change_event(kind, f"more than {QUIET_DELETIONS_MAX} in an hour"),) if is_due else ()


def forget(store: Store, now_ms: int, kept_days: int) -> None:
    """Erase some of the users whose retention has expired. It is called with each log entry."""
    if store.count(DELETED_USERS):
        oldest = islice(store.keys_from(DELETED_USERS, b""), FORGOTTEN_MAX)
        over = takewhile(lambda key: deleted_ms(key) + kept_days * DAY_MS <= now_ms, oldest)
        store.commit({(DELETED_USERS.name, key): None for key in over})
