"""The second proof that a portal session needs before it changes anything: the PIN, or a code that is sent by email.

The directory's password and passkeys are second proofs too: see `portal_sign_ins`. Email is only for users who have
neither a PIN nor a passkey, and never for staff.

Wrong PINs and codes count in a table of their own, SECOND_PROOF_FAILURES. A sign-in clears the other failures, so an
attacker who has the user's token could guess without limit if they counted there.
"""

from enum import IntEnum
from hashlib import blake2b
from hmac import compare_digest
from typing import Final

import msgspec

from cluster.state.break_in import exposure
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import PinFinding
from cluster.state.core.results import Code, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import MailKind
from cluster.state.sessions import sessions
from cluster.state.sessions.commands import ConfirmByMail, ConfirmByPin, MailConfirmation, PinCheck
from cluster.state.sessions.records import SESSIONS, Session
from cluster.state.sign_in import attempts, long_locks, pins, working_factors
from cluster.state.sign_in.failures import count_failure
from cluster.state.sign_in.records import PINS, SECOND_PROOF_FAILURES
from cluster.state.tokens import device_trust
from cluster.state.users import protected_users
from cluster.state.users.records import NOBODY, USER_DETAILS
from factors.lockout import Guess

RANDOM_BYTES: Final = 16  # drawn by the service for each emailed code
CODE_DIGITS: Final = 8
_DIGEST_BYTES: Final = 16


class SecondProof(IntEnum):
    """A second proof that the cluster checks itself. The numbers match the gRPC API."""

    PIN = 1
    PASSKEY = 2
    EMAIL = 3


_pin_check: Final = msgspec.msgpack.Decoder(PinCheck)


def list_available_proofs(reads: Reads, user_id: str) -> tuple[SecondProof, ...]:
    """The methods with which the user can confirm a portal session, besides the password: PIN, passkey or email."""
    key = user_id.encode()
    found = [SecondProof.PIN] if reads.read_packed(PINS, key) is not None else []
    if any(map(device_trust.counts_as_two, working_factors.active_passkeys(reads, key))):
        found.append(SecondProof.PASSKEY)
    return tuple(found) or ((SecondProof.EMAIL,) if may_use_email(reads, user_id) else ())


def may_use_email(reads: Reads, user_id: str) -> bool:
    """Whether the user has an email address that may serve as a proof. Other users can choose a PIN for the portal."""
    details = reads.read(USER_DETAILS, user_id.encode()) or NOBODY
    if exposure.awaits_review(reads, user_id.encode(), details.mail):
        return False
    return bool(details.mail) and not protected_users.is_protected(reads, user_id)


@handles(ConfirmByPin)
def confirm_by_pin(transaction: Transaction, command: ConfirmByPin, context: Context) -> Result:
    """Confirm a session with the PIN.

    The reason is ACCEPTED, WRONG, LOCKED or NO_PIN. STALE: the PIN has changed since the service compared it.
    """
    session = sessions.session_of(transaction, command.session, context.now_ms)
    try:
        check = _pin_check.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
    pin = transaction.read(PINS, session.user_id.encode())
    if check.version != pins.version_of(pin):
        raise Refused(Code.STALE, "pin")
    if pin is None:
        return Result(Code.OK, Reason.NO_PIN)
    return _decide_proof(transaction, command.session, session, SecondProof.PIN, context, is_right=check.right)


@handles(MailConfirmation)
def mail_confirmation(transaction: Transaction, command: MailConfirmation, context: Context) -> Result:
    """Send a confirmation code by email. The reason is ACCEPTED, METHOD_NOT_ALLOWED or LIMITED."""
    session = sessions.session_of(transaction, command.session, context.now_ms)
    if len(context.generated) != RANDOM_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    if SecondProof.EMAIL not in list_available_proofs(transaction, session.user_id):
        return Result(Code.OK, Reason.METHOD_NOT_ALLOWED)
    if not sessions.count_phone(transaction, session.user_id, context):
        return Result(Code.OK, Reason.LIMITED)
    details = transaction.read(USER_DETAILS, session.user_id.encode()) or NOBODY
    code = f"{int.from_bytes(context.generated, 'big') % 10**CODE_DIGITS:0{CODE_DIGITS}}"
    outbox.put(transaction, MailKind.CONFIRMATION, session.user_id, details.mail, details.language, context, pin=code)
    transaction.write(
        SESSIONS, command.session, msgspec.structs.replace(session, mailed=_digest(command.session, code))
    )
    return Result(Code.OK, Reason.ACCEPTED)


@handles(ConfirmByMail)
def confirm_by_mail(transaction: Transaction, command: ConfirmByMail, context: Context) -> Result:
    """Confirm a session with the emailed code. The reason is ACCEPTED, WRONG, LOCKED or METHOD_NOT_ALLOWED."""
    session = sessions.session_of(transaction, command.session, context.now_ms)
    if not session.mailed or SecondProof.EMAIL not in list_available_proofs(transaction, session.user_id):
        return Result(Code.OK, Reason.METHOD_NOT_ALLOWED)
    is_right = compare_digest(session.mailed, _digest(command.session, command.code))
    return _decide_proof(transaction, command.session, session, SecondProof.EMAIL, context, is_right=is_right)


def _decide_proof(
    transaction: Transaction,
    key: bytes,
    session: Session,
    proof: SecondProof,
    context: Context,
    *,
    is_right: PinFinding,
) -> Result:
    user_key = session.user_id.encode()
    if attempts.refuses_guesses(transaction, user_key, SECOND_PROOF_FAILURES, context.now_ms):
        return Result(Code.OK, Reason.LOCKED)
    if not is_right:
        guess = Guess(is_pin=proof is SecondProof.PIN)
        locked = count_failure(
            transaction, session.user_id, SECOND_PROOF_FAILURES, guess, context, is_possible=is_right is not None
        )
        return Result(Code.OK, Reason.WRONG, events=locked)
    long_locks.restart_streak(transaction, user_key, SECOND_PROOF_FAILURES)
    transaction.delete(SECOND_PROOF_FAILURES, user_key)
    sessions.confirm(transaction, key, session)
    confirmed = context.change_event("session_confirmed", proof.name.lower(), session.user_id)
    return Result(Code.OK, Reason.ACCEPTED, events=(confirmed,))


def _digest(session: bytes, code: str) -> bytes:
    return blake2b(code.encode(), key=session, digest_size=_DIGEST_BYTES).digest()
