"""Keeps the tokens that a script or an administrator has deleted, so that `restoring` can bring them back.

No sign-in reads them. A token stays here only while nothing suggests that somebody else has it: it is erased when its
user reports a loss, when a token with its secret is removed for good, and when a break-in is recorded.

The setting `keep_deleted_tokens` can't be turned on before command version 14. Until then the table is empty, and no
function here changes anything.
"""

from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.break_in.records import BREAK_IN, is_old
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.expiring import FORGOTTEN_MAX
from cluster.state.core.store import SINGLE, Store, Transaction
from cluster.state.settings.records import SETTINGS, Settings
from cluster.state.sign_in import working_factors
from cluster.state.tokens import used_codes
from cluster.state.tokens.records import TOKENS, Token, TokenStatus
from cluster.state.users import identities, resolver
from cluster.state.users.deleted_users import DAY_MS, key_at
from cluster.state.users.records import (
    DELETED_USERS,
    NOBODY,
    RESTORABLE_TOKENS,
    RESTORABLE_TOKENS_MAX,
    USER_DETAILS,
    USERS,
    RestorableToken,
    account_term,
    token_id_term,
)

KEPT_PER_USER_MAX: Final = 100  # a further deletion erases the user's oldest one


def kept_ms(settings: Settings) -> int:
    """How long deleted tokens are kept. It is 0 if every deletion is final."""
    return settings.deleted_users_days * DAY_MS if settings.keep_deleted_tokens else 0


def key_of(kept: RestorableToken) -> bytes:
    return key_at(kept.deleted_ms, kept.token_id.encode())


def find(reads: Reads, token_id: str) -> RestorableToken | None:
    """The deleted token with this ID, even if it has expired and awaits its erasure."""
    found = _find_by_term(reads, token_id_term(token_id))
    return found[0] if found else None


def has_secret(reads: Reads, token: Token, now_ms: int) -> bool:
    """Whether a deleted token with this one's secret is kept, and has not expired."""
    return any(now_ms < restorable_until_ms(reads, kept) for kept in _find_by_term(reads, _fingerprint(token)))


def restorable_until_ms(reads: Reads, kept: RestorableToken) -> int:
    """The time from which the token can no longer be restored."""
    return kept.deleted_ms + kept_ms(_settings(reads))


def has_its_user(reads: Reads, kept: RestorableToken) -> bool:
    """Whether the token's user exists. A later user with the same name doesn't count."""
    user_id = kept.token.user_id
    if reads.read_packed(USERS, user_id.encode()) is None:
        return False
    return identities.permanent_id(reads, user_id) == kept.permanent_id


def confirmed_token_ids(reads: Reads, user_id: str) -> set[str]:
    """The IDs of the user's present tokens, except those that await their first code."""
    user = reads.read(USERS, user_id.encode())
    confirmed = set()
    for token_id in user.token_ids if user else ():
        token = reads.read(TOKENS, token_id.encode())
        if token is not None and token.status is not TokenStatus.PENDING:
            confirmed.add(token_id)
    return confirmed


def has_phone(reads: Reads, user_id: str) -> bool:
    details = reads.read(USER_DETAILS, user_id.encode()) or NOBODY
    return working_factors.has_phone(reads, details)


def keep(transaction: Transaction, token_id: str, token: Token, context: Context) -> None:
    """Keep a token that is about to be deleted, if it may ever return."""
    if not kept_ms(_settings(transaction)) or token.status is TokenStatus.PENDING:
        return
    if _may_be_known_from_break_in(transaction, token):
        return
    if transaction.count(RESTORABLE_TOKENS) >= RESTORABLE_TOKENS_MAX:
        return
    user_id = token.user_id
    deleted_earlier = _find_by_user_name(transaction, user_id)
    if len(deleted_earlier) >= KEPT_PER_USER_MAX:
        transaction.delete(RESTORABLE_TOKENS, key_of(deleted_earlier.pop(0)))
    known_token_ids = confirmed_token_ids(transaction, user_id)
    known_token_ids.update(earlier.token_id for earlier in deleted_earlier)
    kept = RestorableToken(
        token_id=token_id,
        token=token,
        app=transaction.read(APP_DEVICES, token_id.encode()),
        fingerprint=_fingerprint(token),
        permanent_id=identities.permanent_id(transaction, user_id) if user_id else b"",
        deleted_ms=context.now_ms,
        by=context.client_short,
        known_token_ids=tuple(sorted(known_token_ids)),
        had_phone=has_phone(transaction, user_id),
    )
    transaction.write(RESTORABLE_TOKENS, key_of(kept), kept)


def _may_be_known_from_break_in(reads: Reads, token: Token) -> bool:
    """Whether the token is older than a recorded break-in.

    An accepted break-in counts too: accepting it closes the list of work, and replaces no secret.
    """
    break_in = reads.read(BREAK_IN, SINGLE)
    return break_in is not None and is_old(break_in, token.created_ms)


def erase_secret(transaction: Transaction, token: Token) -> None:
    """Erase the deleted tokens with this one's secret, because it is being added, assigned or removed for good."""
    for key in transaction.find(RESTORABLE_TOKENS, _fingerprint(token)):
        transaction.delete(RESTORABLE_TOKENS, key)


def erase_id(transaction: Transaction, token_id: str) -> None:
    """Erase all deleted tokens with this ID."""
    for key in transaction.find(RESTORABLE_TOKENS, token_id_term(token_id)):
        transaction.delete(RESTORABLE_TOKENS, key)


def find_for_lost_phone(reads: Reads, user_id: str) -> list[Token]:
    """The deleted tokens of a user who reports a loss. Nobody can tell which of them were on the lost device.

    The user may have been deleted and added again. So this includes the tokens of earlier users with the same name or
    the same directory account, who could be restored.
    """
    names = {user_id}
    account = resolver.bound_account(reads, user_id)
    for key in reads.find(DELETED_USERS, account_term(account)):
        if deleted := reads.read(DELETED_USERS, key):
            names.add(deleted.user_id)
    return [kept.token for name in sorted(names) for kept in _find_by_user_name(reads, name)]


def follow_rename(transaction: Transaction, former: str, user_id: str) -> None:
    """Give the user's deleted tokens the new name. Call it after the user's records have moved."""
    for kept in _find_by_user_name(transaction, former):
        if kept.permanent_id == identities.permanent_id(transaction, user_id):
            token = replace(kept.token, user_id=user_id)
            transaction.write(RESTORABLE_TOKENS, key_of(kept), replace(kept, token=token))


def follow_forgotten_user(transaction: Transaction, user_id: str) -> None:
    """Erase the deleted tokens of the deleted users with this name. Those of a present user stay."""
    for kept in _find_by_user_name(transaction, user_id):
        if not has_its_user(transaction, kept):
            transaction.delete(RESTORABLE_TOKENS, key_of(kept))


def forget(store: Store, now_ms: int, settings: Settings) -> None:
    """Erase some of the tokens whose retention has expired. It is called with each log entry."""
    if not store.count(RESTORABLE_TOKENS):
        return
    first_unexpired = key_at(max(0, now_ms - kept_ms(settings) + 1))
    oldest = store.sorted_keys(RESTORABLE_TOKENS)[:FORGOTTEN_MAX]
    store.commit({(RESTORABLE_TOKENS.name, key): None for key in oldest if key < first_unexpired})


def _find_by_user_name(reads: Reads, user_id: str) -> list[RestorableToken]:
    return _find_by_term(reads, user_id.encode()) if user_id else []


def _find_by_term(reads: Reads, term: bytes) -> list[RestorableToken]:
    """The records with this index term, oldest first."""
    records = (reads.read(RESTORABLE_TOKENS, key) for key in reads.find(RESTORABLE_TOKENS, term))
    return [kept for kept in records if kept is not None]


def _fingerprint(token: Token) -> bytes:
    """Return the index term of a token's secret. Its first byte is not UTF-8, so it never equals a name."""
    secret = used_codes.list_spellings(token, features.CODES_BY_SECRET)[0]  # the table is no older than that version
    return b"\xff" + sha256(b"watchword restorable token\0" + secret).digest()[:16]


def _settings(reads: Reads) -> Settings:
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return settings
