"""Verifies a helpdesk's caller by an authenticator app, a token or a passkey. DESIGN.md describes the proof."""

from hashlib import blake2b
from hmac import compare_digest
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.break_in import exposure
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Decision, Reason, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.sessions.records import CallerCheck
from cluster.state.sign_in import authentication, pins
from cluster.state.staff.commands import (
    BeginCallerCheck,
    FinishCallerCheck,
    ProveCallerByCode,
    ProveCallerByPasskey,
    ProveCallerByPin,
)
from cluster.state.tokens import passkeys
from cluster.state.tokens.records import TOKENS
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import USERS
from factors.passcode import LETTERED

CHECK_MS: Final = 10 * 60 * 1000
WORD_TRIES: Final = 3
WORD_BYTES_MAX: Final = 64  # as typed
_SYLLABLES: Final = tuple(first + second for first in "BDLMRSTV" for second in "AIOU")
_WORD_SYLLABLES: Final = 4  # 20 bits
_NOT_A_DEVICE: Final = Result(Code.OK, Reason.METHOD_NOT_ALLOWED)


@handles(BeginCallerCheck)
def begin(transaction: Transaction, command: BeginCallerCheck, context: Context) -> Result:
    if transaction.read_packed(USERS, command.user_id.encode()) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    _write(transaction, command.user_id, CallerCheck(context.client_short, context.now_ms + CHECK_MS))
    return Result(Code.OK, events=(context.change_event("caller_challenged", "word", command.user_id),))


@handles(ProveCallerByCode)
def prove_by_code(transaction: Transaction, command: ProveCallerByCode, context: Context) -> Result:
    """A recovery code or a bypass is refused without being used up, because a helpdesk could have issued it."""
    if authentication.is_lettered(command.passcode):
        return _NOT_A_DEVICE
    return _with_word(transaction, authentication.verify(transaction, command, context), context)


@handles(ProveCallerByPin)
def prove_by_pin(transaction: Transaction, command: ProveCallerByPin, context: Context) -> Result:
    if any(split.length == LETTERED for split in command.splits):
        return _NOT_A_DEVICE
    return _with_word(transaction, pins.verify_pin(transaction, command, context), context)


@handles(ProveCallerByPasskey)
def prove_by_passkey(transaction: Transaction, command: ProveCallerByPasskey, context: Context) -> Result:
    return _with_word(transaction, passkeys.verify_passkey(transaction, command, context), context)


def _with_word(transaction: Transaction, result: Result, context: Context) -> Result:
    """Return the result of a proof, with the word as its value if it was accepted and the user has an open check."""
    if result.decision is not Decision.ACCEPT:
        return replace(result, value="")
    token = transaction.read(TOKENS, result.token_id.encode())
    if token is None:  # the code of a text message
        return replace(_NOT_A_DEVICE, events=result.events)
    if exposure.is_exposed_proof(transaction, token.user_id.encode(), result.token_id, context.now_ms):
        return replace(_NOT_A_DEVICE, events=result.events)
    check = _open_check(transaction, token.user_id, context)
    if check is None:
        return replace(result, value="")
    word = check.word or _new_word(transaction, token.user_id, context)
    _write(transaction, token.user_id, replace(check, word=word))
    return replace(result, value=word)


@handles(FinishCallerCheck)
def finish(transaction: Transaction, command: FinishCallerCheck, context: Context) -> Result:
    """The reason is ACCEPTED, WRONG if another attempt is left, or EXPIRED."""
    check = _open_check(transaction, command.user_id, context)
    if check is None or check.by != context.client_short:
        return Result(Code.OK, Reason.EXPIRED)
    if check.word and compare_digest(check.word.encode(), command.word.encode()):
        _write(transaction, command.user_id, None)
        return Result(Code.OK, Reason.ACCEPTED, events=(context.event("caller_verified", command.user_id),))
    left = replace(check, failures=check.failures + 1) if check.failures + 1 < WORD_TRIES else None
    _write(transaction, command.user_id, left)
    failed = context.event("caller_not_verified", command.user_id)
    return Result(Code.OK, Reason.WRONG if left else Reason.EXPIRED, events=(failed,))


def _open_check(reads: Reads, user_id: str, context: Context) -> CallerCheck | None:
    check = access_of(reads, user_id).caller_check
    return check if check is not None and context.now_ms < check.until_ms else None


def _write(transaction: Transaction, user_id: str, check: CallerCheck | None) -> None:
    write_access(transaction, user_id, replace(access_of(transaction, user_id), caller_check=check))


def _new_word(reads: Reads, user_id: str, context: Context) -> str:
    key = reads.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    occasion = msgspec.msgpack.encode((user_id, context.request_id, context.now_ms))
    drawn = blake2b(occasion, key=key.key, person=b"caller word", digest_size=_WORD_SYLLABLES).digest()
    return "".join(_SYLLABLES[each % len(_SYLLABLES)] for each in drawn)
