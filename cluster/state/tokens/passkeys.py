"""Passkeys: tokens that sign a challenge, and verify their user themselves.

The service checks the signature before it proposes the command, which says for which public key. A challenge contains
its own expiry, so issuing one writes nothing. It is marked as spent here, because a synced passkey has no signature
counter to prevent a replay.

A passkey cannot be guessed. So a rejection does not count as a failure, and a lockout after wrong codes does not apply
to passkeys; otherwise anyone could lock a user out.
"""

from base64 import b32encode
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core import expiring, features, shares
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import is_user_id
from cluster.state.core.records import PageAccess
from cluster.state.core.results import Code, Event, Reason, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.rules import enforcement
from cluster.state.sessions.records import CREDENTIAL_BYTES_MAX, HANDLE_BYTES, SPENT, SPENT_MAX, Proof, Proofs
from cluster.state.sign_in import attempts, failure_budget
from cluster.state.sign_in.commands import PasskeyFacts, VerifyPasskey
from cluster.state.sign_in.records import ADDRESS_BYTES_MAX, APPLICATION_BYTES_MAX, Attempt
from cluster.state.tokens import token_ids
from cluster.state.tokens.commands import TOKEN_ID_RANDOM_BYTES, DeletePasskeys
from cluster.state.tokens.lifecycle import give_to_user, remove_token
from cluster.state.tokens.records import PASSKEYS, TOKENS, AddedBy, Token, TokenStatus, TokenType
from cluster.state.users import blocks
from cluster.state.users.records import USERS, User
from factors.otp import Algorithm

CREDENTIAL_DIGEST_BYTES: Final = 16
DELETED_MAX: Final = 200  # by one command, which takes some 10 ms
_SYNCABLE: Final = {b"\x00": False, b"\x01": True}  # by the `generated` part of the command
_facts: Final = msgspec.msgpack.Decoder(PasskeyFacts)


def token_id_of(credential_id: bytes) -> str:
    """Derive a passkey's token id from its credential id, so that it is found without an index or a user name."""
    return b32encode(blake2b(credential_id, digest_size=TOKEN_ID_RANDOM_BYTES).digest()).decode("ascii").lower()


def digest_of(credential: bytes) -> bytes:
    return blake2b(credential, digest_size=CREDENTIAL_DIGEST_BYTES).digest()


def handle_of(reads: Reads, user_id: str, user: User) -> bytes:
    """Return the user's WebAuthn user handle. It survives a rename, and does not reveal the name."""
    if user.handle:
        return user.handle
    key = reads.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    named = user_id.encode() + user.created_ms.to_bytes(8, "big")
    return blake2b(named, key=key.key, person=b"passkey handle", digest_size=HANDLE_BYTES).digest()


@handles(VerifyPasskey)
def verify_passkey(transaction: Transaction, command: VerifyPasskey, context: Context) -> Result:
    """Decide a sign-in with a passkey. Without `user_id`, the passkey identifies the user."""
    if command.user_id and not is_user_id(command.user_id.encode()):
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if len(command.application.encode()) > APPLICATION_BYTES_MAX or len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client")
    if len(command.challenge) != expiring.KEY_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "passkey")
    try:
        facts = _facts.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
    token = transaction.read(TOKENS, command.token_id.encode())
    user_id = command.user_id or ("" if token is None else token.user_id)
    if (
        context.command_version >= features.DEVICE_TRUST
        and transaction.read_packed(APP_DEVICES, command.token_id.encode()) is not None
    ):
        token = None  # an activation code is enough to make this passkey, so it works only in the app
    verdict = enforcement.verdict_for(transaction, command, user_id, context)
    refused = enforcement.refusal(verdict.rule, Proof.PASSKEY)
    if not refused and token is not None and not enforcement.counts_for(verdict.rule, token):
        refused = Reason.RULE_METHOD
    reason = decide_assertion(transaction, token, user_id, command.challenge, facts, context, refused)
    if reason is Reason.ACCEPTED and token is not None:
        failure_budget.note_address(transaction, user_id.encode(), command.address, context)
        transaction.write(TOKENS, command.token_id.encode(), replace(token, last_used_ms=context.now_ms))
    accepted_by = command.token_id if reason is Reason.ACCEPTED else ""
    if transaction.read_packed(USERS, user_id.encode()) is not None:
        note = enforcement.note_of(verdict) if reason in enforcement.REFUSALS else ""
        latest = Attempt(
            context.now_ms, reason, accepted_by, context.client_short, command.application, command.address, note
        )
        attempts.remember(transaction, user_id.encode(), latest)
        if isinstance(context.access, PageAccess):
            application = enforcement.place_of(command, context.access).key
            attempts.note_page(transaction, user_id.encode(), latest, application, context)
    event = Event(
        "verify",
        context.client,
        context.request_id,
        user_id,
        accepted_by,
        reason,
        command.application,
        command.address,
    )
    return Result(Code.OK, reason, accepted_by, events=enforcement.events_of(event, verdict, Proof.PASSKEY))


def decide_assertion(
    transaction: Transaction,
    token: Token | None,
    user_id: str,
    challenge: bytes,
    facts: PasskeyFacts,
    context: Context,
    refused: Reason = Reason.NONE,
) -> Reason:
    """Decide whether a passkey assertion is accepted. If it is, its challenge is marked as spent.

    `refused` is the reason for which an access rule refuses it, if it is otherwise valid.
    """
    user = transaction.read(USERS, user_id.encode())
    if user is None:
        return Reason.UNKNOWN_USER
    if token is None or token.type is not TokenType.PASSKEY or token.user_id != user_id:
        return Reason.NO_TOKEN
    if facts.credential != digest_of(token.secret) or not facts.right:
        return Reason.WRONG
    if not user.enabled or token.status is not TokenStatus.ACTIVE:
        return Reason.DISABLED
    if blocks.is_blocked(transaction, user_id.encode(), context.now_ms):
        return Reason.BLOCKED
    if refused:
        return refused
    if expiring.is_expired(challenge, context.now_ms):
        return Reason.TOO_OLD
    return Reason.ACCEPTED if spend_challenge(transaction, challenge, context) else Reason.REPLAYED


class CreatedPasskey(NamedTuple):
    """A newly created passkey. `credential` is as in AddPasskey."""

    credential: bytes
    domain: str
    synced: bool
    name: str
    unvouched: bool = False
    added_with: Proofs = ()
    phishable: bool = False


def store_passkey(
    transaction: Transaction, user_id: str, passkey: CreatedPasskey, added_by: AddedBy, context: Context
) -> str:
    """Add an active passkey, and return its token id."""
    if not 0 < len(passkey.credential) <= CREDENTIAL_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "passkey")
    token_id = token_id_of(credential_id_of(passkey.credential))
    if token_ids.is_taken(transaction, token_id, context):
        raise Refused(Code.ALREADY_EXISTS, "secret")
    token = Token(
        user_id=user_id,
        type=TokenType.PASSKEY,
        status=TokenStatus.ACTIVE,
        algorithm=Algorithm.SHA256,
        digits=0,
        period_s=0,
        secret=passkey.credential,
        created_ms=context.now_ms,
        name=passkey.name,
        domain=passkey.domain,
        synced=passkey.synced,
        unvouched=passkey.unvouched,
        added_with=passkey.added_with,
        phishable=passkey.phishable,
        syncable=_SYNCABLE.get(context.generated) if context.command_version >= features.SYNCABLE_PASSKEYS else None,
    )
    give_to_user(transaction, user_id, token_id, token, context, added_by)
    transaction.write(PASSKEYS, token_id.encode(), True)
    return token_id


@handles(DeletePasskeys)
def delete_passkeys(transaction: Transaction, _command: DeletePasskeys, context: Context) -> Result:
    """Delete up to DELETED_MAX passkeys, since none works for another domain."""
    events = []
    for key in transaction.keys_before(PASSKEYS)[:DELETED_MAX]:
        token = transaction.read(TOKENS, key)
        assert token is not None, "every passkey is a token"
        remove_token(transaction, key.decode(), token)
        events.append(context.event("token_deleted", token.user_id, key.decode()))
    return Result(Code.OK, events=tuple(events))


def credential_id_of(credential: bytes) -> bytes:
    """Extract the id from an AttestedCredentialData (WebAuthn, section 6.5.1). It follows the AAGUID and its length."""
    length = int.from_bytes(credential[16:18], "big")
    if not 0 < length <= len(credential) - 18:
        raise Refused(Code.INVALID_ARGUMENT, "passkey")
    return credential[18 : 18 + length]


def spend_challenge(transaction: Transaction, challenge: bytes, context: Context) -> bool:
    """Record that a challenge was answered. Returns whether it is the first answer.

    `challenge`: a key that begins with the minute after which the challenge is too old. FAILED_PRECONDITION:
    `spent_max`.
    """
    if transaction.read_packed(SPENT, challenge) is not None:
        return False
    if not shares.has_room(transaction, SPENT, SPENT_MAX, context):
        raise Refused(Code.FAILED_PRECONDITION, "spent_max")
    is_shared = context.command_version >= features.SHARED_TABLES
    transaction.write(SPENT, challenge, context.client_short if is_shared else True)
    return True
