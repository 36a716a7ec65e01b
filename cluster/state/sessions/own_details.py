"""Lets users change their own PIN, phones, language and preferred method, and report sign-ins that were not theirs."""

from hmac import compare_digest
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.state.browsers import forgetting
from cluster.state.challenges import challenge_ends, challenges, rate_limits
from cluster.state.challenges.commands import TryPhone
from cluster.state.challenges.records import CHALLENGES, LEASE_OF, Challenge
from cluster.state.clients.records import LEASES
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ChangeEvent, Code, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions import own_rights, second_proof, sessions
from cluster.state.sessions.commands import (
    ConfirmOwnPhone,
    OwnPinFacts,
    ReportSignIn,
    SetOwnDetails,
    SetOwnPin,
    TryOwnPhone,
)
from cluster.state.sessions.records import PHONE_TESTS, TEXT_TRIES, Session
from cluster.state.sign_in import attempts, long_locks, pins, working_factors
from cluster.state.sign_in.failures import count_failure
from cluster.state.sign_in.records import ATTEMPTS, FAILURES_WITHOUT_PASSWORD, PINS, SECOND_PROOF_FAILURES, Attempt
from cluster.state.tokens import provenance
from cluster.state.users import details as user_details
from cluster.state.users import fraud_reports
from cluster.state.users.fields import FIELDS, PHONES
from cluster.state.users.fraud_reports import REPORTED
from cluster.state.users.group_methods import methods_of
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import NOBODY, USER_DETAILS, Method, UserDetails
from factors.challenge import State
from factors.lockout import Guess

_facts: Final = msgspec.msgpack.Decoder(OwnPinFacts)


@handles(SetOwnPin)
def set_own_pin(transaction: Transaction, command: SetOwnPin, context: Context) -> Result:
    """Set the first PIN, or change it for a user who knows the old one. The reason is ACCEPTED, WRONG or LOCKED.

    A wrong old PIN counts as a failure at the portal. FAILED_PRECONDITION: `new_pin`, if the user has had it before.
    """
    session = own_rights.check(transaction, command.session, "pin", context)
    try:
        facts = _facts.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
    key = session.user_id.encode()
    pin = transaction.read(PINS, key)
    is_first = pin is None or (pin.imported and session.for_pin)
    if is_first:
        _check_first_pin(transaction, session, context)
    if facts.version != pins.version_of(pin):
        raise Refused(Code.STALE, "pin")
    if not is_first:
        counted = (
            SECOND_PROOF_FAILURES if context.command_version >= features.SECOND_PROOFS else FAILURES_WITHOUT_PASSWORD
        )
        if attempts.refuses_guesses(transaction, key, counted, context.now_ms):
            return Result(Code.OK, Reason.LOCKED)
        if not facts.right:
            locked = count_failure(
                transaction, session.user_id, counted, Guess(is_pin=True), context, is_possible=facts.right is not None
            )
            return Result(Code.OK, Reason.WRONG, events=locked)
        long_locks.take_back_pins(transaction, key, counted)
    if facts.recent:
        raise Refused(Code.FAILED_PRECONDITION, "new_pin")
    pins.write_pin(transaction, session.user_id, facts.hash, context, must_change=False)
    is_known = is_first and session.announced
    told = () if is_known else own_rights.tell(transaction, session.user_id, "pin", context)
    return Result(Code.OK, Reason.ACCEPTED, events=(context.event("pin_changed", session.user_id), *told))


def _check_first_pin(reads: Reads, session: Session, context: Context) -> None:
    """Check that the user may choose a first PIN: for signing in, or for the portal if email cannot be a proof there.

    A session with a single proof never may, whatever the settings say, because the new PIN would give it a second one.
    """
    details = reads.read(USER_DETAILS, session.user_id.encode()) or NOBODY
    has_second_proofs = context.command_version >= features.SECOND_PROOFS
    for_portal = has_second_proofs and not second_proof.may_use_email(reads, session.user_id)
    if not (context.rules.pin_required or details.pin_mode or for_portal):
        raise Refused(Code.FAILED_PRECONDITION, "oath_pin")
    if has_second_proofs and own_rights.is_single(session):
        raise Refused(Code.FAILED_PRECONDITION, "password_needed")


# Phones


def test_methods(reads: Reads, details: UserDetails, now_ms: int) -> tuple[Method, ...]:
    """Return the methods that can verify a user's new number: those that are set up and allowed for the user.

    A user for whom no methods were configured may use all of them.
    """
    is_undecided = not details.method and not details.allowed
    found = []
    for method in (Method.PHONE_CALL, Method.TEXT_MESSAGE):
        lease = reads.read(LEASES, LEASE_OF[method].encode())
        if lease is not None and lease.is_held(now_ms) and (is_undecided or method in methods_of(reads, details)):
            found.append(method)
    return tuple(found)


@handles(TryOwnPhone)
def try_own_phone(transaction: Transaction, command: TryOwnPhone, context: Context) -> Result:
    """Call a new number or send it an SMS. The number has no user until it is confirmed, so the code cannot sign in."""
    session = own_rights.check(transaction, command.session, "phones", context)
    if command.field not in PHONES:
        raise Refused(Code.INVALID_ARGUMENT, "place")
    details = transaction.read(USER_DETAILS, session.user_id.encode()) or NOBODY
    if command.method not in test_methods(transaction, details, context.now_ms) or details.is_barred(command.to):
        return Result(Code.OK, Reason.METHOD_NOT_ALLOWED)
    if not sessions.count_phone(transaction, session.user_id, context, PHONE_TESTS):
        return Result(Code.OK, Reason.LIMITED)
    tried = TryPhone(command.to, command.method, command.language)
    begun = challenges.try_phone(transaction, tried, context, apart=context.command_version >= features.SECOND_PROOFS)
    if challenge_id := tried.ANSWER.value_of(begun):
        own = access_of(transaction, session.user_id)
        own = replace(own, tested=challenge_id, tested_field=command.field)
        write_access(transaction, session.user_id, own)
    return begun


@handles(ConfirmOwnPhone)
def confirm_own_phone(transaction: Transaction, command: ConfirmOwnPhone, context: Context) -> Result:
    """Store the verified number for the user. The reason is ACCEPTED or WRONG."""
    session = own_rights.check(transaction, command.session, "phones", context)
    own = access_of(transaction, session.user_id)
    challenge = transaction.read(CHALLENGES, command.challenge_id)
    if challenge is None or own.tested != command.challenge_id:
        return Result(Code.OK, Reason.WRONG)
    if not _is_passed(transaction, command, challenge, context):
        return Result(Code.OK, Reason.WRONG)
    write_access(transaction, session.user_id, replace(own, tested=b"", tested_field=""))
    details = transaction.read(USER_DETAILS, session.user_id.encode()) or NOBODY
    values: dict[str, Any] = {own.tested_field: challenge.phone.number}
    if challenge.method not in methods_of(transaction, details):
        values["allowed"] = tuple(sorted({*details.allowed, challenge.method}))
    is_only_method = not details.method and not working_factors.has_device(transaction, session.user_id.encode())
    if is_only_method and context.command_version >= features.ENROLLMENT_BY_PHONE:
        values["method"] = challenge.method  # otherwise sign-ins would ask for a code that the user can't have
    is_addition = not getattr(details, own.tested_field) and challenge.phone.number not in details.phones
    is_known = is_addition and not own_rights.announces(transaction, command.session, context)
    changed = user_details.change_own(transaction, session.user_id, values, context, is_known=is_known)
    key = session.user_id.encode()
    number = challenge.phone.number
    if number not in details.phones_at(context.now_ms) or number in provenance.read_proofs(transaction, key):
        provenance.record_proofs(transaction, key, number, provenance.proofs_of_session(transaction, session))
    return replace(changed, reason=Reason.ACCEPTED)


def _is_passed(transaction: Transaction, command: ConfirmOwnPhone, challenge: Challenge, context: Context) -> bool:
    """Whether the call was accepted, or the code matches the SMS. TEXT_TRIES wrong codes end the challenge."""
    if challenge.method is Method.PHONE_CALL:
        return Reason(challenge.reason) is Reason.ACCEPTED
    if challenge.state is not State.TEXTED or context.now_ms >= challenge.until_ms:
        return False
    if compare_digest(challenge.answer.encode(), command.code.encode()):
        rate_limits.count(transaction, context.now_ms, "", challenge.phone, accepted=1, apart=challenge.apart)
        challenge_ends.end(transaction, command.challenge_id, challenge, Reason.CANCELLED, context)
        return True
    tried = replace(challenge, tries=challenge.tries + 1)
    transaction.write(CHALLENGES, command.challenge_id, tried)
    if tried.tries >= TEXT_TRIES:
        challenge_ends.end(transaction, command.challenge_id, tried, Reason.CANCELLED, context)
    return False


# Further details


@handles(SetOwnDetails)
def set_own_details(transaction: Transaction, command: SetOwnDetails, context: Context) -> Result:
    """Change the language or the preferred method, or remove phones. FAILED_PRECONDITION: `last_way`."""
    session = own_rights.check(transaction, command.session, None, context)
    key = session.user_id.encode()
    details = transaction.read(USER_DETAILS, key) or NOBODY
    values: dict[str, Any] = {}
    for name, text in command.values:
        if name == "language":
            values[name] = FIELDS[name].parse(text)
        elif name == "method":
            own_rights.check(transaction, command.session, "method", context)
            method = FIELDS[name].parse(text)
            if method not in working_factors.selectable_methods(transaction, key, context.now_ms):
                raise Refused(Code.INVALID_ARGUMENT, name)
            others = details.methods - {Method.OATH_TOKEN, method}
            values |= {name: method, "allowed": tuple(sorted(others))}
        elif name in PHONES and not text:
            own_rights.check(transaction, command.session, "phones", context)
            values[name] = ""
        else:
            raise Refused(Code.INVALID_ARGUMENT, "person")
    if not values or None in values.values():
        raise Refused(Code.INVALID_ARGUMENT, "language" if values else "person")
    had_factor = working_factors.has_any(transaction, key, context.now_ms)
    changed = user_details.change_own(transaction, session.user_id, values, context)
    if had_factor:
        own_rights.keep_a_factor(transaction, session.user_id, context)
    return changed


@handles(ReportSignIn)
def report_sign_in(transaction: Transaction, command: ReportSignIn, context: Context) -> Result:
    """Mark a sign-in as not the user's own, and end the user's other sessions.

    A session with one proof does not end those with two: a stolen code must not sign the user out of the console.
    """
    session = sessions.session_of(transaction, command.session, context.now_ms)
    key = session.user_id.encode()
    kept: list[Attempt] = transaction.read(ATTEMPTS, key) or []
    found = next((each for each in kept if each.at_ms == command.at_ms), None)
    if found is None:
        raise Refused(Code.NOT_FOUND, "sign_in")
    transaction.write(
        ATTEMPTS, key, [replace(each, note=REPORTED) if each.at_ms == command.at_ms else each for each in kept]
    )
    fraud_reports.note(transaction, session.user_id, found.application, found.address, context)
    ends_all = not (context.command_version >= features.SECOND_PROOFS and own_rights.is_single(session))
    sessions.end_those(
        transaction,
        session.user_id,
        lambda other, each: other != command.session and (ends_all or own_rights.is_single(each)),
    )
    forgetting.sign_out_everywhere(transaction, session.user_id, context)
    forgetting.forget_all(transaction, session.user_id, context)
    event = ChangeEvent(
        "sign_in_reported",
        context.client,
        context.request_id,
        session.user_id,
        found.token_id,
        Reason(found.reason),
        found.application,
        found.address,
        subject=found.client,
    )
    return Result(Code.OK, events=(event,))
