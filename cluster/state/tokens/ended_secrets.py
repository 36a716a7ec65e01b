"""Knows which secrets were taken out of service, and from whom. `users.ended_by_staff` has the rule that this serves.

The records go by a hash of the secret, so they also stop a file that has the token under another serial number. For
example, the helpdesk takes token S1 from Anna. A file that assigns S1 to Ben works, and one that names Anna doesn't.
"""

from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Reads
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Transaction
from cluster.state.tokens import deleted_tokens, used_codes
from cluster.state.tokens.records import ENDED_SECRETS, TOKENS, AddedBy, EndedSecret, Token, TokenStatus
from cluster.state.users import identities, resolver
from factors.otp import shortest_key

ANYBODY: Final = b""  # stands for former holders who are not known
_HOLDER_DIGESTS_MAX: Final = 300  # of about 100 users; with more, anybody may be a former holder
_DISABLED_IDS_MAX: Final = 16
_DIGEST_BYTES: Final = 8
_NOTHING_ENDED: Final = EndedSecret()
_ADDED_BY_STAFF: Final = frozenset({AddedBy.OPERATOR, AddedBy.HELPDESK, AddedBy.UNKNOWN})


# Asking


def check_new_token(reads: Reads, token: Token) -> None:
    """Refuse an import's new token if one with its secret was deleted or disabled. FAILED_PRECONDITION."""
    if _read(reads, token).is_stopped or _was_deleted(reads, token):
        raise Refused(Code.FAILED_PRECONDITION, "secret_revoked")


def check_assignment(reads: Reads, token: Token, user_id: str) -> None:
    """Refuse an import's assignment if the user has had this secret before. FAILED_PRECONDITION."""
    holders = _read(reads, token).former_holders
    if holders and not {ANYBODY, *identify_holder(reads, token, user_id)}.isdisjoint(holders):
        raise Refused(Code.FAILED_PRECONDITION, "ended_by_staff")


def was_disabled_by_import(reads: Reads, token_id: str, token: Token) -> bool:
    """Whether an import has ever disabled this token. If it is active nevertheless, staff have enabled it."""
    return token_id in _read(reads, token).disabled_by_import


# Recording


def note_disabled_by_import(transaction: Transaction, token_id: str, token: Token) -> None:
    record = _read(transaction, token)
    token_ids = (*record.disabled_by_import, token_id)[-_DISABLED_IDS_MAX:]
    _write(transaction, token, replace(record, disabled_by_import=token_ids))


def follow_token(transaction: Transaction, key: bytes) -> None:
    """Record what a command has ended by writing or deleting this token."""
    earlier = transaction.without_changes()
    before = earlier.read(TOKENS, key)
    after = transaction.read(TOKENS, key)
    if before and after and (before.status, before.user_id) == (after.status, after.user_id):
        return  # such as a sign-in
    token = after or before
    if token is None or not _may_be_in_a_file(token):
        return

    record = _read(transaction, token)
    if after is None:
        is_stopped = not _was_deleted(transaction, token)  # most deletions have their record already
    elif before is None or before.status is not after.status:
        is_stopped = after.status is TokenStatus.DISABLED
    else:
        is_stopped = record.is_stopped
    holders = record.former_holders
    # A deleted token without a serial number can't return to the stock, so its former holder isn't recorded.
    if before and before.user_id and (after.user_id != before.user_id if after else before.serial):
        holders = tuple(sorted({*holders, *identify_holder(earlier, before, before.user_id)}))
    if len(holders) > _HOLDER_DIGESTS_MAX:
        holders = (ANYBODY,)
    if (is_stopped, holders) != (record.is_stopped, record.former_holders):
        _write(transaction, token, replace(record, is_stopped=is_stopped, former_holders=holders))


def add(transaction: Transaction, key: bytes, later: EndedSecret) -> None:
    """Record what was ended after the recovery point."""
    record = transaction.read(ENDED_SECRETS, key) or _NOTHING_ENDED
    holders = tuple(sorted({*record.former_holders, *later.former_holders}))
    if len(holders) > _HOLDER_DIGESTS_MAX:
        holders = (ANYBODY,)
    _store(transaction, key, replace(record, is_stopped=record.is_stopped or later.is_stopped, former_holders=holders))


def note_earlier_tokens(transaction: Transaction) -> None:
    """Record what the tokens of an earlier version show: which are disabled, and which have returned to the stock."""
    records: dict[bytes, EndedSecret] = {}
    for _, token in transaction.records_before(TOKENS):
        is_disabled = token.status is TokenStatus.DISABLED
        has_returned = not token.user_id and (token.added_by is not AddedBy.UNKNOWN or token.last_used_ms > 0)
        if (is_disabled or has_returned) and _may_be_in_a_file(token):
            twin = records.get(_key_of(token), _NOTHING_ENDED)
            holders = (ANYBODY,) if has_returned else twin.former_holders
            records[_key_of(token)] = EndedSecret(is_disabled or twin.is_stopped, holders)
    for key in sorted(records):
        transaction.write(ENDED_SECRETS, key, records[key])


def _may_be_in_a_file(token: Token) -> bool:
    """Whether to keep records of a token. Enrollments that users abandon would fill the table."""
    is_own_enrollment = token.status is TokenStatus.PENDING and token.added_by not in _ADDED_BY_STAFF
    return token.type.has_codes and not is_own_enrollment and not used_codes.is_from_program(token)


def identify_holder(reads: Reads, token: Token, user_id: str) -> list[bytes]:
    """Digests of the user's permanent ID, name and directory account. One of them outlasts a rename or a deletion."""
    names = [b"id:" + identities.permanent_id(reads, user_id), b"name:" + user_id.encode()]
    if account := resolver.bound_account(reads, user_id):
        names.append(b"account:" + account.encode())
    secret = shortest_key(token.otp)
    return [sha256(b"watchword former holder\0%b\0%b" % (secret, name)).digest()[:_DIGEST_BYTES] for name in names]


def _was_deleted(reads: Reads, token: Token) -> bool:
    return deleted_tokens.was_deleted(reads, token.otp, features.CODES_BY_SECRET)  # the table is younger


def _read(reads: Reads, token: Token) -> EndedSecret:
    return reads.read(ENDED_SECRETS, _key_of(token)) or _NOTHING_ENDED


def _write(transaction: Transaction, token: Token, record: EndedSecret) -> None:
    _store(transaction, _key_of(token), record)


def _store(transaction: Transaction, key: bytes, record: EndedSecret) -> None:
    is_stored = transaction.read_packed(ENDED_SECRETS, key) is not None
    if record == _NOTHING_ENDED:
        transaction.delete(ENDED_SECRETS, key)
    elif is_stored or transaction.count(ENDED_SECRETS) < deleted_tokens.REMEMBERED_MAX:
        transaction.write(ENDED_SECRETS, key, record)


def _key_of(token: Token) -> bytes:
    return deleted_tokens.key_of(shortest_key(token.otp))
