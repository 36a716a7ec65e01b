"""Decides whether a secret may enter service again. Only an operator who asks to *revive* it can override that.

The rule: the secret of a deleted token is revoked, unless that token can still be restored. So a deletion becomes final
when its kept token expires, is erased by a reported loss or `user forget`, or is dropped by a restore of the cluster.
An import adds no deleted secret at all: see `ended_secrets`.

Two tokens can share a secret, and deleting the second must not make the first one's loss restorable. So a loss or a
final deletion also leaves a mark, which outranks every kept token.

| When a secret is | Call |
|---|---|
| lost, or deleted for good | `mark` |
| added by a command | `check`, and `check_owned` unless it is generated |
| kept, or brought back with its user | `is_marked` |
| revived, or its token is enabled | `unmark` |
"""

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.owned_names import is_owned
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Transaction
from cluster.state.tokens import deleted_tokens, restorable_tokens, used_codes
from cluster.state.tokens.records import REVOKED_SECRETS, Token
from cluster.state.users import deleted_users
from cluster.state.users.records import USERS


def check(transaction: Transaction, token: Token, context: Context, *, revives: bool) -> None:
    """Refuse a new token whose secret was revoked before this command. FAILED_PRECONDITION: `secret_revoked`."""
    if revives:
        unmark(transaction, token)
    elif context.command_version >= features.REVOKED_SECRETS and _is_revoked(
        transaction.without_changes(), token, context
    ):
        raise Refused(Code.FAILED_PRECONDITION, "secret_revoked")


def check_owned(transaction: Transaction, user_id: str, *, revives: bool) -> None:
    """Refuse any given secret for a program's user who has had a token deleted. FAILED_PRECONDITION: `secret_revoked`.

    The secrets that programs enroll leave no mark, so an earlier export would bring a lost phone back.
    """
    user = transaction.read(USERS, user_id.encode()) if is_owned(user_id) else None
    if user is not None and user.had_token and not revives:
        raise Refused(Code.FAILED_PRECONDITION, "secret_revoked")


def _is_revoked(reads: Reads, token: Token, context: Context) -> bool:
    if is_marked(reads, token):
        return True
    if not deleted_tokens.was_deleted(reads, token.otp, context.command_version):
        return False
    is_kept = restorable_tokens.has_secret(reads, token, context.now_ms)
    return not is_kept and not deleted_users.has_secret(reads, token, context)


def mark(transaction: Transaction, token: Token, context: Context) -> None:
    """Record that a token is lost, or deleted for good. Nobody can add the secret of a device without codes."""
    if used_codes.is_from_program(token):
        return
    has_room = transaction.count(REVOKED_SECRETS) < deleted_tokens.REMEMBERED_MAX
    if context.command_version >= features.REVOKED_SECRETS and token.type.has_codes and has_room:
        transaction.write(REVOKED_SECRETS, _key_of(token), True)


def is_marked(reads: Reads, token: Token) -> bool:
    """Whether a token with this secret was lost, or deleted for good. There are no marks before command version 15."""
    return token.type.has_codes and reads.read_packed(REVOKED_SECRETS, _key_of(token)) is not None


def unmark(transaction: Transaction, token: Token) -> None:
    if is_marked(transaction, token):
        transaction.delete(REVOKED_SECRETS, _key_of(token))


def _key_of(token: Token) -> bytes:
    return deleted_tokens.list_keys(token.otp, features.REVOKED_SECRETS)[0]
