"""Identifies users independently of their names, which can pass to other users.

Each user has a permanent ID, and may be bound to one account at an identity provider (Entra ID). Both follow a rename
and end with the user.
"""

from hashlib import blake2b
from typing import Final

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES, Code, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users.commands import BindAccount, ReleaseAccount
from cluster.state.users.records import ACCOUNT_CHARACTERS_MAX, BINDINGS, BOUND_USERS, PERMANENT_IDS, USERS, Binding

PERMANENT_ID_BYTES: Final = 16
SIGNED_IN_WITHIN_MS: Final = 10 * 60 * 1000


def permanent_id(reads: Reads, user_id: str) -> bytes:
    """The user's permanent ID. It is reliable from `features.PERMANENT_IDS` on, when renames begin to preserve it.

    It is a keyed digest of the name and the time of creation. So users of earlier releases have one, and a restore
    doesn't change it. An unknown name gets an ID that no user has: the answer doesn't reveal who exists.
    """
    key = user_id.encode()
    if (kept := reads.read(PERMANENT_IDS, key)) is not None:
        return kept
    user = reads.read(USERS, key)
    secret = reads.read(REQUEST_KEY, SINGLE)
    assert secret is not None, "every state has one"
    created = (0 if user is None else user.created_ms).to_bytes(8, "big")
    return blake2b(created + key, key=secret.key, person=b"permanent id", digest_size=PERMANENT_ID_BYTES).digest()


def user_of(reads: Reads, account: str, named: str, client_short: str) -> str:
    """The user whose second factor the account needs; empty if it may not sign in. `named`: the account's name.

    A binding overrides the name only for the client that created it. For other clients it can only refuse. Otherwise
    any front end could bind a victim's account to an accomplice, whose second factor would then count.
    """
    bound = reads.read(BOUND_USERS, account.encode())
    if bound is None:
        return named if reads.read_packed(BINDINGS, named.encode()) is None else ""
    binding = reads.read(BINDINGS, bound.encode())
    assert binding is not None, "both tables change together"
    return bound if bound == named or binding.bound_by == client_short else ""


@handles(BindAccount)
def bind_account(transaction: Transaction, command: BindAccount, context: Context) -> Result:
    """Bind an account to a user.

    FAILED_PRECONDITION: `not_bindable`, if either has another binding, or the user has not just signed in.
    """
    if not 0 < len(command.account) <= ACCOUNT_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "account")
    key = command.user_id.encode()
    account = command.account.encode()
    if transaction.read(BOUND_USERS, account) == command.user_id:
        return Result(Code.OK)
    is_signed_in = has_just_signed_in(transaction, key, context.client_short, context.now_ms)
    if _is_taken(transaction, key, account) or not is_signed_in:
        raise Refused(Code.FAILED_PRECONDITION, "not_bindable")
    transaction.write(BINDINGS, key, Binding(command.account, context.now_ms, context.client_short))
    transaction.write(BOUND_USERS, account, command.user_id)
    return context.user_result("account_bound", command.user_id)


def _is_taken(reads: Reads, key: bytes, account: bytes) -> bool:
    return reads.read_packed(BINDINGS, key) is not None or reads.read_packed(BOUND_USERS, account) is not None


def has_just_signed_in(reads: Reads, key: bytes, client_short: str, now_ms: int) -> bool:
    """Whether this client has had the user accepted recently. A front end can't bind, and so lock out, other users."""
    return any(
        each.reason in ACCEPTANCES and each.client == client_short and now_ms - each.at_ms <= SIGNED_IN_WITHIN_MS
        for each in reads.read(ATTEMPTS, key) or ()
    )


@handles(ReleaseAccount)
def release_account(transaction: Transaction, command: ReleaseAccount, context: Context) -> Result:
    """Remove a user's binding. It also succeeds if there is none. NOT_FOUND: `user_id`."""
    if transaction.read_packed(USERS, command.user_id.encode()) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    return (
        context.user_result("account_released", command.user_id)
        if release(transaction, command.user_id)
        else Result(Code.OK)
    )


def release(transaction: Transaction, user_id: str) -> bool:
    """Delete the user's binding. Returns whether there was one."""
    binding = transaction.read(BINDINGS, user_id.encode())
    if binding is not None:
        transaction.delete(BINDINGS, user_id.encode())
        transaction.delete(BOUND_USERS, binding.account.encode())
    return binding is not None


def prepare_rename(transaction: Transaction, former: str, user_id: str, context: Context) -> None:
    """Store what depends on the former name. Call it before the user's records move to the new name."""
    if context.command_version < features.PERMANENT_IDS:
        return
    transaction.write(PERMANENT_IDS, former.encode(), permanent_id(transaction, former))
    if (binding := transaction.read(BINDINGS, former.encode())) is not None:
        transaction.write(BOUND_USERS, binding.account.encode(), user_id)
