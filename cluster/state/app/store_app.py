"""Devices with privacyIDEA Authenticator, a third-party store app. Each signs its messages with an RSA key.

The cluster signs its requests to all of them with one key, which is created when the first phone registers.
"""

from base64 import b32encode
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.app import app_devices, approvals
from cluster.state.app.approvals import Given
from cluster.state.app.commands import AnswerByKey, EnrollStoreApp
from cluster.state.app.records import (
    ACTIVATIONS,
    APP_DEVICES,
    NUMBER_CHARACTERS_MAX,
    STORE_APP_KEY,
    VISIT_DIGEST_BYTES,
    Answered,
    AppDevice,
)
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Reason, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.sessions import own_rights
from cluster.state.tokens import token_ids
from cluster.state.tokens.commands import TOKEN_ID_RANDOM_BYTES
from cluster.state.tokens.lifecycle import give_to_user
from cluster.state.tokens.passkeys import digest_of
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from factors.otp import Algorithm

NAME: Final = "privacyIDEA Authenticator"
KEY_BYTES_MAX: Final = 4_096
_NO_VISIT: Final = bytes(VISIT_DIGEST_BYTES)  # no secret has this digest


def serial_of(code: bytes) -> str:
    """Derive a phone's token id from the digest of its activation code, because the QR code must already contain it."""
    digest = blake2b(code, person=b"store app", digest_size=TOKEN_ID_RANDOM_BYTES).digest()
    return b32encode(digest).decode("ascii").lower()


@handles(EnrollStoreApp)
def enroll(transaction: Transaction, command: EnrollStoreApp, context: Context) -> Result:
    """Register a phone with its activation code. The reason is ACCEPTED, or why the code does not work."""
    if not 0 < len(command.public_key) <= KEY_BYTES_MAX or len(context.generated) > KEY_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "public_key")
    found = app_devices.open_code(transaction, command.digest, context)
    if isinstance(found, Result):
        return found
    key, activation = found
    if transaction.read(STORE_APP_KEY, SINGLE) is None:
        if not context.generated:
            raise Refused(Code.STALE, "generated")
        transaction.write(STORE_APP_KEY, SINGLE, context.generated)
    token_id = serial_of(command.digest)
    if context.command_version >= features.UNIQUE_TOKEN_IDS and token_ids.is_taken(transaction, token_id, context):
        raise Refused(Code.ALREADY_EXISTS, "secret")
    token = Token(
        user_id=activation.user_id,
        type=TokenType.STORE_APP,
        status=TokenStatus.ACTIVE,
        algorithm=Algorithm.SHA256,
        digits=0,
        period_s=0,
        secret=command.public_key,
        created_ms=context.now_ms,
        name=NAME,
        added_with=activation.added_with,
    )
    give_to_user(transaction, activation.user_id, token_id, token, context, activation.added_by)
    transaction.write(APP_DEVICES, token_id.encode(), AppDevice(_NO_VISIT, b"", context.now_ms))
    transaction.write(ACTIVATIONS, key, replace(activation, device=token_id))
    return own_rights.finish_adding_device(
        transaction, activation.user_id, token_id, "token_added", context, activation.session
    )


@handles(AnswerByKey)
def answer(transaction: Transaction, command: AnswerByKey, context: Context) -> Result:
    """Handle an answer from a store app; see `approvals.take`. Every answer must be signed, including a denial."""
    if len(command.number) > NUMBER_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "number")
    token = transaction.read(TOKENS, command.token_id.encode())
    if token is None or token.type is not TokenType.STORE_APP or token.status is not TokenStatus.ACTIVE:
        raise Refused(Code.FAILED_PRECONDITION, "visit_over")
    facts = app_devices.facts_of(context)
    signed = facts.right and facts.credential == digest_of(token.secret)
    given = Given(command.token_id, command.challenge_id, command.answer, command.number, signed)
    if not signed:
        return approvals.refusal_result(Answered.NOT_SIGNED, token, given, Reason.WRONG, context)
    return approvals.take(transaction, given, token, context)
