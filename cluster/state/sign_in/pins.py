"""Sign-ins with a PIN, and changes of PINs.

Hashing a PIN takes tens of milliseconds, so the service does it before it proposes the command, with the user's PIN as
it was then. The handlers check that the PIN, the settings and the tokens are still the same. If not, the result is
STALE, and the service starts again.
"""

from typing import Final

import msgspec

from cluster.state.challenges.records import CODE_DIGITS, texted_code
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Decision, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.sign_in import authentication
from cluster.state.sign_in.authentication import TypedPasscode
from cluster.state.sign_in.commands import (
    ChangePin,
    IdentifyByPin,
    ImportPin,
    LetteredGenerated,
    PinCommand,
    RehashPin,
    SetPin,
    VerifyPin,
    VerifyPinWithoutPassword,
)
from cluster.state.sign_in.records import PINS, Pin, PinHash
from cluster.state.tokens.code_search import is_asked_for_codes
from cluster.state.tokens.records import TOKENS
from cluster.state.users import ended_values
from cluster.state.users.own_access import end_link
from cluster.state.users.records import USERS
from factors.passcode import LETTERED
from factors.pin import is_importable
from factors.recovery import CHARACTERS, canonical

SPLITS_MAX: Final = 2
LENGTHS_UNKNOWN: Final = frozenset({6})  # the lengths of codes to expect if the user has no active token
_generated: Final = msgspec.msgpack.Decoder(LetteredGenerated)
_LENGTHS: Final = (LETTERED, 6, 8)


@handles(VerifyPin, VerifyPinWithoutPassword, IdentifyByPin)
def verify_pin(transaction: Transaction, command: VerifyPin, context: Context) -> Result:
    if not context.rules.pin_required:
        raise Refused(Code.STALE, "oath_pin")
    typed = _separate_pin(transaction, command, _decode_generated(context))
    return authentication.verify_with_pin(transaction, command, context, typed)


@handles(ChangePin)
def change_pin(transaction: Transaction, command: ChangePin, context: Context) -> Result:
    """Sign in, then change the PIN. If the new PIN was used before, the command is refused, and no code is used up."""
    if not context.rules.pin_required:
        raise Refused(Code.FAILED_PRECONDITION, "oath_pin")
    generated = _decode_generated(context)
    if generated.hash is None:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    typed = _separate_pin(transaction, command, generated)
    result = authentication.verify_with_pin(transaction, command, context, typed)
    if result.decision is not Decision.ACCEPT:
        return result
    if generated.recent:
        raise Refused(Code.FAILED_PRECONDITION, "new_pin")
    write_pin(transaction, command.user_id, generated.hash, context, must_change=False)
    changed = context.event("pin_changed", command.user_id)
    mail_events = outbox.notify_of_pin(transaction, command.user_id, context)
    return Result(result.code, Reason.ACCEPTED, result.token_id, events=(*result.events, changed, *mail_events))


@handles(SetPin)
def set_pin(transaction: Transaction, command: SetPin, context: Context) -> Result:
    generated = _decode_generated(context)
    if generated.hash is None:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    if transaction.read_packed(USERS, command.user_id.encode()) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if generated.version != version_of(transaction.read(PINS, command.user_id.encode())):
        raise Refused(Code.STALE, "pin")
    if generated.recent:
        raise Refused(Code.FAILED_PRECONDITION, "new_pin")
    write_pin(transaction, command.user_id, generated.hash, context, must_change=command.must_change)
    mail_events = outbox.notify_of_pin(transaction, command.user_id, context)
    return Result(Code.OK, events=(context.event("pin_set", command.user_id), *mail_events))


@handles(ImportPin)
def import_pin(transaction: Transaction, command: ImportPin, context: Context) -> Result:
    key = command.user_id.encode()
    hashed = command.hash
    if not is_importable(hashed.salt, hashed.hash, hashed.cost):
        raise Refused(Code.INVALID_ARGUMENT, "hash")
    if transaction.read_packed(USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    if transaction.read_packed(PINS, key) is not None:
        return Result(Code.OK)
    if ended_values.is_pin_ended(transaction, command.user_id):
        raise Refused(Code.FAILED_PRECONDITION, "ended_by_staff")
    transaction.write(PINS, key, Pin(hashed, context.now_ms, imported=True))
    return context.user_result("pin_set", command.user_id)


@handles(RehashPin)
def rehash_pin(transaction: Transaction, command: RehashPin, context: Context) -> Result:
    key = command.user_id.encode()
    hashed = _decode_generated(context).hash
    pin = transaction.read(PINS, key)
    if hashed is None or pin is None or not pin.imported or hashed.salt != pin.version:
        raise Refused(Code.STALE, "pin")
    transaction.write(PINS, key, msgspec.structs.replace(pin, current=hashed, imported=False))
    return Result(Code.OK)


def write_initial(transaction: Transaction, key: bytes, hashed: PinHash, context: Context) -> None:
    """Set a user's initial PIN, which is sent by email."""
    must_change = not context.rules.pin_initial_kept
    transaction.write(PINS, key, Pin(hashed, context.now_ms, must_change))


def code_lengths(source: Reads, user_id: str, token_id: str) -> frozenset[int]:
    """The lengths of the codes that may be accepted. Each length is another way to split a passcode."""
    user = source.read(USERS, user_id.encode())
    if user is None:
        return LENGTHS_UNKNOWN
    tokens = [source.read(TOKENS, each.encode()) for each in user.token_ids if token_id in ("", each)]
    lengths = frozenset(token.digits for token in tokens if token is not None and is_asked_for_codes(token))
    if not token_id and texted_code(source, user_id.encode(), 0):
        lengths |= {CODE_DIGITS}
    return lengths or LENGTHS_UNKNOWN


def version_of(pin: Pin | None) -> bytes:
    return b"" if pin is None else pin.version


def _decode_generated(context: Context) -> LetteredGenerated:
    try:
        return _generated.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None


def _separate_pin(transaction: Transaction, command: PinCommand, generated: LetteredGenerated) -> TypedPasscode:
    """The passcode without its PIN. Raises Refused: STALE if the service must start again, or INVALID_ARGUMENT."""
    pin = transaction.read(PINS, command.user_id.encode())
    if generated.version != version_of(pin):
        raise Refused(Code.STALE, "pin")
    lengths = [split.length for split in command.splits]
    has_duplicates = len(set(lengths)) < len(lengths)
    if not 0 < len(lengths) <= SPLITS_MAX or has_duplicates or not set(lengths) <= set(_LENGTHS):
        raise Refused(Code.INVALID_ARGUMENT, "splits")
    if any(len(split.code) > CHARACTERS for split in command.splits):
        raise Refused(Code.INVALID_ARGUMENT, "splits")
    codes = {split.length: split.code if split.right and pin is not None else "" for split in command.splits}
    is_possible = any(split.right is not None for split in command.splits)
    if LETTERED in codes:
        return TypedPasscode(
            codes={},
            lettered=canonical(codes[LETTERED]),
            pin=pin,
            pin_missing=pin is None,
            whole=generated.whole,
            has_issued_code=generated.has_issued_code,
            is_possible=is_possible,
        )
    if not code_lengths(transaction, command.user_id, command.token_id) <= codes.keys():
        raise Refused(Code.STALE, "token_id")
    return TypedPasscode(codes=codes, pin=pin, pin_missing=pin is None, whole=generated.whole, is_possible=is_possible)


def write_pin(transaction: Transaction, user_id: str, hashed: PinHash, context: Context, *, must_change: bool) -> None:
    """Set a user's new PIN and keep the history. This also invalidates a link for choosing the first PIN."""
    key = user_id.encode()
    end_link(transaction, user_id, only_for_pin=True)
    before = transaction.read(PINS, key)
    # One previous PIN is always kept, to recognize the retry of a request that was decided with it.
    kept_count = max(1, context.rules.pin_history - 1)
    earlier = () if before is None else (before.current, *before.earlier)[:kept_count]
    transaction.write(PINS, key, Pin(hashed, context.now_ms, must_change, earlier))
