"""Decides, counts and records a sign-in attempt with a passcode, and handles Verify, the attempt without a PIN."""

from collections.abc import Mapping
from enum import Enum, auto
from hashlib import blake2b
from hmac import compare_digest
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.challenges import challenge_ends
from cluster.state.challenges.records import texted_code
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import is_user_id
from cluster.state.core.records import PageAccess, Record
from cluster.state.core.results import (
    ACCEPTANCES,
    BYPASS,
    RECOVERY_CODE,
    TEXT_MESSAGE,
    Code,
    Event,
    Reason,
    Refused,
    Result,
)
from cluster.state.core.rule_index import Verdict as RuleVerdict
from cluster.state.core.store import REQUEST_KEY, SINGLE, Table, Transaction
from cluster.state.rules import devices, enforcement
from cluster.state.rules.records import Rule
from cluster.state.sessions.commands import OpenForPin
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import (
    attempts,
    bound_codes,
    excused_failures,
    failure_budget,
    long_locks,
    one_time_codes,
    working_factors,
)
from cluster.state.sign_in.attempts import lacks_password
from cluster.state.sign_in.commands import (
    IdentifyByCode,
    IdentifyByPin,
    PinCommand,
    RehashFailure,
    Verify,
    VerifyHidden,
    VerifyPinWithoutPassword,
    VerifyWithoutPassword,
)
from cluster.state.sign_in.failures import count_failure, replace_fingerprint
from cluster.state.sign_in.records import (
    ADDRESS_BYTES_MAX,
    APPLICATION_BYTES_MAX,
    CONSOLE_FAILURES,
    FAILURES_WITHOUT_PASSWORD,
    MAIN_FAILURES,
    SECOND_PROOF_FAILURES,
    Attempt,
    Failures,
    Pin,
)
from cluster.state.tokens import code_search, used_codes
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import blocks
from cluster.state.users.records import USERS, User, existing_user
from factors.lockout import CLEAR, Guess, Lockout, Streak, is_repeated
from factors.otp import DIGITS, Algorithm, Verdict, is_short_code
from factors.passcode import PasscodeTooLong, normalise
from factors.pin import SALT_BYTES
from factors.recovery import CHARACTERS, canonical, has_letter

__all__ = ["Context", "TypedPasscode", "verify", "verify_with_pin"]

# A dummy that is searched when there is no token, so that every answer takes as long as that to a wrong code.
NO_TOKEN: Final = Token(
    user_id="",
    type=TokenType.TOTP,
    status=TokenStatus.ACTIVE,
    algorithm=Algorithm.SHA1,
    digits=6,
    period_s=30,
    secret=bytes(20),
    created_ms=0,
)
_FAILURES: Final = frozenset({Reason.WRONG, Reason.REPLAYED, Reason.TOO_OLD})
_METHODS: Final = {TEXT_MESSAGE: Proof.TEXT_MESSAGE, RECOVERY_CODE: Proof.RECOVERY_CODE, BYPASS: Proof.BYPASS}
_FINGERPRINT_BYTES: Final = 8
_PURPOSE: Final = b"failed passcode"  # separates these digests from others made with the same key
_NO_MATCH: Final = one_time_codes.Match("", possible=False)


class TypedPasscode(Record, frozen=True):
    """A typed passcode without its PIN. Its codes are empty if the PIN was wrong."""

    codes: Mapping[int, str]  # the code to check against a token, by its number of digits
    lettered: str | None = None  # in canonical form, if it may be a recovery code or a bypass
    pin: Pin | None = None  # the user's PIN, if PINs are required
    pin_missing: bool = False  # PINs are required, and the user has none
    whole: bytes = b""  # identifies the whole passcode, to detect repeats; empty if unknown
    has_issued_code: bool = False  # as in LetteredGenerated
    is_possible: bool = True  # a short code or a well-formed PIN can be read from it

    @property
    def code(self) -> str:
        """The recovery code, the bypass or the longest short code in the passcode; empty if there is none."""
        return self.lettered or max(self.codes.values(), default="")

    @property
    def has_wrong_pin(self) -> bool:
        return self.pin is not None and not self.code


class _Finding(Record, frozen=True):
    """The decision about a passcode. `accepted`: (token id, token, position) of each token whose code it is."""

    reason: Reason
    token_id: str = ""
    accepted: tuple[tuple[str, Token, int], ...] = ()
    note: str = ""


class _LockEffect(Enum):
    """What the user's locks do to one passcode.

    Recovery codes and bypasses work during a long lock. A PIN before them is then examined only if the code is right,
    and within the lockout of second proofs. Otherwise the holder of such a code could guess the PIN without end.
    """

    NONE = auto()  # the passcode is examined as usual
    REFUSES_PASSCODE = auto()  # it is not examined
    IGNORES_PIN = auto()  # no issued code follows the PIN, so a right PIN is treated like a wrong one
    LIMITS_PIN = auto()  # an issued code follows the PIN, so a wrong PIN also counts as a wrong second proof


@handles(Verify, VerifyWithoutPassword, VerifyHidden, IdentifyByCode)
def verify(transaction: Transaction, command: Verify, context: Context) -> Result:
    """Verify a passcode without a PIN. Raises Refused: INVALID_ARGUMENT, or STALE if PINs are required."""
    if context.rules.pin_required:
        raise Refused(Code.STALE, "oath_pin")
    return verify_code(transaction, command, context)


def verify_code(transaction: Transaction, command: Verify, context: Context) -> Result:
    """Verify a passcode without a PIN, whether PINs are required or not. Raises Refused (INVALID_ARGUMENT)."""
    _check_fields(command)
    try:
        passcode = normalise(command.passcode)
    except PasscodeTooLong:
        raise Refused(Code.INVALID_ARGUMENT, "passcode") from None
    lettered = canonical(passcode) if len(passcode) == CHARACTERS and has_letter(passcode) else None
    typed = TypedPasscode(
        dict.fromkeys(DIGITS, passcode),
        lettered,
        whole=(lettered or passcode).encode() or context.generated,
        is_possible=isinstance(command, VerifyHidden) or is_short_code(passcode),
    )
    return _decide_and_record(transaction, command, context, typed)


def is_lettered(passcode: str) -> bool:
    """Whether the passcode may be a recovery code or a bypass. Raises Refused (INVALID_ARGUMENT)."""
    try:
        return has_letter(normalise(passcode))
    except PasscodeTooLong:
        raise Refused(Code.INVALID_ARGUMENT, "passcode") from None


def verify_with_pin(transaction: Transaction, command: PinCommand, context: Context, typed: TypedPasscode) -> Result:
    """Decide an attempt to sign in with PIN and code; see `_decide_and_record`. Raises Refused (INVALID_ARGUMENT)."""
    _check_fields(command)
    return _decide_and_record(transaction, command, context, typed)


def _decide_and_record(
    transaction: Transaction, command: Verify | PinCommand, context: Context, typed: TypedPasscode
) -> Result:
    """Decide a sign-in attempt, count a failure, and record the attempt.

    Only WRONG, REPLAYED and TOO_OLD can be failures. In all other cases nothing can be guessed: either no passcode
    could have been correct (the user is locked out, disabled, unknown or refused by a rule, or has no token or PIN), or
    it was correct (`excused_failures`). A failed passcode counts once, and stays refused while its failure counts.
    """
    key = command.user_id.encode()
    user = transaction.read(USERS, key)
    verdict = enforcement.verdict_for(transaction, command, command.user_id, context)
    if enforcement.refusal(verdict.rule) is Reason.UNKNOWN_APPLICATION:
        return _refuse_application(transaction, command, context, verdict, is_known_user=user is not None)
    is_without_password = isinstance(command, VerifyWithoutPassword | VerifyPinWithoutPassword)
    lacks_first_factor = is_without_password or lacks_password(context)
    is_over_budget = lacks_first_factor and _is_over_budget(transaction, command, context)
    if user is None or is_over_budget:
        _spend_equal_time(context)
        refusal = _Finding(Reason.UNKNOWN_USER if user is None else Reason.LIMITED)
        if user is not None:
            _record_attempt(transaction, key, command, context, refusal)
        events = _charge_budget(transaction, command, refusal, context) if lacks_first_factor else ()
        return _build_result(command, context, refusal, verdict, events)

    lockout_table = (
        attempts.choose_lockout_without_password(transaction, command) if lacks_first_factor else MAIN_FAILURES
    )
    # An identification comes before the password. The rule can refuse only its correct code, which is then used up.
    is_identification = isinstance(command, IdentifyByCode | IdentifyByPin)
    rule = None if is_identification else verdict.rule
    finding, events = _check_under_lockout(transaction, user, lockout_table, command, typed, context, rule)
    if finding.reason is Reason.ACCEPTED:
        _use_up_code(transaction, command, finding, typed, context)
        if typed.pin is not None and is_pin_due(typed.pin, context.now_ms, context.rules.pin_max_age_ms):
            finding = replace(finding, reason=Reason.PIN_DUE)
        if is_identification and (refused := _find_rule_refusal(transaction, verdict.rule, key, finding.token_id)):
            finding = _Finding(refused, finding.token_id)

    note = enforcement.note_of(verdict) if finding.reason in enforcement.REFUSALS else ""
    _record_attempt(transaction, key, command, context, replace(finding, note=note) if note else finding)
    if finding.reason in ACCEPTANCES:
        events = challenge_ends.end_by_code(transaction, key, context, texted=finding.token_id == TEXT_MESSAGE)
        failure_budget.note_address(transaction, key, command.address, context)
        if finding.token_id == TEXT_MESSAGE and context.command_version >= features.ENROLLMENT_BY_PHONE:
            working_factors.mark_enrolled(transaction, key)
    elif lacks_first_factor:
        events += _charge_budget(transaction, command, finding, context)
    return _build_result(command, context, finding, verdict, events)


def _charge_budget(
    transaction: Transaction, command: Verify | PinCommand, finding: _Finding, context: Context
) -> tuple[Event, ...]:
    """Count a rejection toward the failure budget, unless its code was correct.

    All others count, even if no passcode could have been correct, so that the budget does not reveal which users exist.
    """
    is_excused = excused_failures.is_excused(transaction, finding.reason, finding.token_id, context)
    if is_excused and context.command_version >= features.COUNTED_GUESSES:
        return ()
    return failure_budget.count_failure(transaction, command.application, command.user_id, context)


def _refuse_application(
    transaction: Transaction,
    command: Verify | PinCommand,
    context: Context,
    verdict: RuleVerdict,
    *,
    is_known_user: bool,
) -> Result:
    """Reject a sign-in to an unknown application. Every client gets the reason, so it must not depend on the user."""
    refusal = _Finding(Reason.UNKNOWN_APPLICATION, note=enforcement.note_of(verdict))
    if is_known_user:
        _record_attempt(transaction, command.user_id.encode(), command, context, refusal)
    return _build_result(command, context, refusal, verdict, ())


def _check_under_lockout(
    transaction: Transaction,
    user: User,
    lockout_table: Table[Failures],
    command: Verify | PinCommand,
    typed: TypedPasscode,
    context: Context,
    rule: Rule | None,
) -> tuple[_Finding, tuple[Event, ...]]:
    """Check a passcode, and update one lockout's failure count. Also returns an event if this locks the user out.

    The invariant: a guess that could have succeeded either counts as a failure, or is refused even if it is right.
    For example, a VPN client sends a wrong code every 30 seconds. The first one counts. The repetitions don't, so they
    must still be refused on the day when the token happens to show these digits.

    Of the steps, only `_decide_by_rule` compares secrets, and it searches a window even if a lock refuses the passcode.
    """
    key = command.user_id.encode()
    lockout = attempts.lockout_of(transaction, key, lockout_table)
    streak = long_locks.streak_of(transaction, key, lockout_table)

    # 1. Decide the passcode, as far as the locks allow.
    lock_effect = _effect_of_locks(transaction, key, lockout_table, typed, context)
    if lock_effect is _LockEffect.IGNORES_PIN:
        typed = replace(typed, lettered="")  # as after a wrong PIN
    is_locked = lock_effect is _LockEffect.REFUSES_PASSCODE
    finding = _decide_by_rule(transaction, user, command, typed, context, rule, locked=is_locked)

    # 2. Refuse a passcode that was sent before.
    fingerprint = b""
    if _needs_fingerprint(finding, lockout, streak):
        fingerprint = _fingerprint(transaction, user, command, typed.whole, context)
    has_failed_before = _has_failed_before(fingerprint, lockout, streak, context)
    if has_failed_before and _reveals_valid_code(finding, context):
        finding = _Finding(Reason.WRONG)  # otherwise one guess, repeated for long enough, would succeed
    if _note_bound_code(transaction, key, command, typed, finding, context):
        return _Finding(Reason.REPLAYED), ()

    # 3. Update the lockout.
    if finding.reason is Reason.ACCEPTED:
        _clear_failures(transaction, key, lockout_table, lockout, typed)
        return finding, ()
    if has_failed_before or not _is_failure(transaction, finding, context):
        return finding, ()
    return finding, _count_guess(transaction, command.user_id, lockout_table, typed, fingerprint, lock_effect, context)


def _effect_of_locks(
    reads: Reads, key: bytes, lockout_table: Table[Failures], typed: TypedPasscode, context: Context
) -> _LockEffect:
    """Decide how far a passcode may be examined under the user's present locks."""
    lock = attempts.lock_of(reads, key, context.now_ms, lockout_table, after_password=context.access.password)
    if lock.ordinary_until_ms:
        return _LockEffect.REFUSES_PASSCODE
    if not lock.long_until_ms:
        return _LockEffect.NONE

    # A long lock refuses only what can be guessed: short codes and PINs.
    if typed.lettered is None:
        return _LockEffect.REFUSES_PASSCODE
    if typed.pin is None:
        return _LockEffect.NONE
    if attempts.refuses_guesses(reads, key, SECOND_PROOF_FAILURES, context.now_ms):
        return _LockEffect.REFUSES_PASSCODE
    return _LockEffect.LIMITS_PIN if typed.has_issued_code else _LockEffect.IGNORES_PIN


def _needs_fingerprint(finding: _Finding, lockout: Lockout, streak: Streak) -> bool:
    """Whether the passcode may repeat a failure, or become one. An acceptance without earlier failures does neither."""
    return bool(lockout.passcodes or streak.guesses) or finding.reason is not Reason.ACCEPTED


def _has_failed_before(fingerprint: bytes, lockout: Lockout, streak: Streak, context: Context) -> bool:
    """Whether a failure with this passcode still counts, toward an ordinary lock or a long one."""
    if not fingerprint:
        return False
    return is_repeated(lockout, context.now_ms, context.rules.lockout, fingerprint) or streak.has_passcode(fingerprint)


def _note_bound_code(
    transaction: Transaction,
    key: bytes,
    command: Verify | PinCommand,
    typed: TypedPasscode,
    finding: _Finding,
    context: Context,
) -> bool:
    """Pass an examined code to `bound_codes`. Returns whether the user has already bound to the LDAP proxy with it."""
    is_accepted = finding.reason is Reason.ACCEPTED
    if not is_accepted and finding.reason not in _FAILURES:
        return False
    application = context.access.key or command.application
    return bound_codes.note_code(transaction, key, application, typed.code, context, accepted=is_accepted)


def _clear_failures(
    transaction: Transaction, key: bytes, lockout_table: Table[Failures], lockout: Lockout, typed: TypedPasscode
) -> None:
    """Forget the failures that an accepted passcode makes up for.

    Only a short code ends the streak. A recovery code or a bypass says nothing about who has guessed short codes, so
    it takes back at most the wrong PINs.
    """
    if lockout is not CLEAR:
        transaction.delete(lockout_table, key)
    if typed.lettered is None:
        long_locks.restart_streak(transaction, key, lockout_table)
    elif typed.pin is not None:
        long_locks.take_back_pins(transaction, key, lockout_table)


def _is_failure(transaction: Transaction, finding: _Finding, context: Context) -> bool:
    """Whether a rejection counts toward a lockout: the passcode was examined, and was not merely late."""
    if finding.reason not in _FAILURES:
        return False
    return not excused_failures.is_late(transaction, finding.reason, finding.token_id, context)


def _count_guess(
    transaction: Transaction,
    user_id: str,
    lockout_table: Table[Failures],
    typed: TypedPasscode,
    fingerprint: bytes,
    lock_effect: _LockEffect,
    context: Context,
) -> tuple[Event, ...]:
    """Count a failed passcode. Returns one event if any lock begins, even if two do."""
    pin_lock_events: tuple[Event, ...] = ()
    if lock_effect is _LockEffect.LIMITS_PIN:
        pin_lock_events = count_failure(
            transaction, user_id, SECOND_PROOF_FAILURES, Guess(is_pin=True), context, is_possible=typed.is_possible
        )
    guess = Guess(fingerprint, typed.has_wrong_pin, context.access.password)
    lock_events = count_failure(transaction, user_id, lockout_table, guess, context, is_possible=typed.is_possible)
    return lock_events or pin_lock_events


def _reveals_valid_code(finding: _Finding, context: Context) -> bool:
    """Whether the decision says that the passcode works, here or under another rule."""
    if finding.reason is Reason.RULE_METHOD and finding.token_id:
        return context.command_version >= features.BLIND_ANSWERS
    return finding.reason is Reason.ACCEPTED


def _is_over_budget(reads: Reads, command: Verify | PinCommand, context: Context) -> bool:
    """Whether `failure_budget` refuses the attempt.

    It does not refuse a user with a link, or one who has just been sent a text message after a password or a PIN.
    """
    key = command.user_id.encode()
    return (
        failure_budget.is_refused(reads, key, command.application, command.address, context)
        and not isinstance(command, OpenForPin)
        and not texted_code(reads, key, context.now_ms)
    )


def is_pin_due(pin: Pin, now_ms: int, max_age_ms: int) -> bool:
    """Whether the PIN must be changed at the next sign-in. `max_age_ms` 0: PINs have no age limit."""
    return pin.must_change or 0 < max_age_ms <= now_ms - pin.changed_ms


def _use_up_code(
    transaction: Transaction, command: Verify | PinCommand, finding: _Finding, typed: TypedPasscode, context: Context
) -> None:
    """Use up an accepted code, on every token that has accepted it."""
    advance = code_search.use_hidden_code if isinstance(command, VerifyHidden) else code_search.use_code
    for token_id, token, position in finding.accepted:
        transaction.write(TOKENS, token_id.encode(), advance(token, position, context.now_ms))
        used_codes.note_if_ahead(transaction, token, position, context)
    if not finding.accepted and finding.token_id != TEXT_MESSAGE:  # `end_by_code` uses up a code that was sent by SMS
        assert typed.lettered, "something accepted"
        one_time_codes.spend(transaction, command.user_id.encode(), typed.lettered, finding.token_id)


def _spend_equal_time(context: Context) -> None:
    """Do the work of a search, so that the time of an answer does not reveal whether there is a token to search."""
    code_search.search(NO_TOKEN, "", context.now_ms, context.rules)


def _check_fields(command: Verify | PinCommand) -> None:
    """Raises Refused if a field is too long, or the user id is empty."""
    if not is_user_id(command.user_id.encode()):
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if len(command.application.encode()) > APPLICATION_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.application")
    if len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.address")


def passcode_salt(reads: Reads, user_id: str) -> bytes:
    """Return the salt for the slow hash of a passcode that must not enter the log. It is constant for each user."""
    key = reads.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    return blake2b(user_id.encode(), key=key.key, person=b"passcode salt", digest_size=SALT_BYTES).digest()


@handles(RehashFailure)
def rehash_failure(transaction: Transaction, command: RehashFailure, context: Context) -> Result:
    user = existing_user(transaction, command.user_id)
    old = _fingerprint(transaction, user, command, command.provisional, context)
    new = _fingerprint(transaction, user, command, command.whole, context)
    for lockout_table in (MAIN_FAILURES, FAILURES_WITHOUT_PASSWORD, CONSOLE_FAILURES):
        replace_fingerprint(transaction, command.user_id.encode(), lockout_table, old, new)
    return Result(Code.OK)


def _fingerprint(
    transaction: Transaction, user: User, command: Verify | PinCommand | RehashFailure, whole: bytes, context: Context
) -> bytes:
    """Return the keyed digest under which a failed passcode is remembered; empty if the passcode is unknown.

    The same digits count as a different passcode for another token, or after the user's tokens have changed.
    """
    if context.command_version < features.REPEATED_PASSCODES or not whole:
        return b""
    key = transaction.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    attempted = msgspec.msgpack.encode((command.user_id, command.token_id, user.token_ids, whole))
    return blake2b(attempted, key=key.key, person=_PURPOSE, digest_size=_FINGERPRINT_BYTES).digest()


def _decide_by_rule(
    transaction: Transaction,
    user: User,
    command: Verify | PinCommand,
    typed: TypedPasscode,
    context: Context,
    rule: Rule | None,
    *,
    locked: bool,
) -> _Finding:
    """Decide a passcode under an access rule. It is not checked if the rule would refuse even a correct one."""
    if rule is None:
        return _compare_passcode(transaction, user, command, typed, context, locked=locked)
    possible_methods = (
        (Proof.CODE, Proof.TEXT_MESSAGE) if typed.lettered is None else (Proof.RECOVERY_CODE, Proof.BYPASS)
    )
    if refused := enforcement.refusal(rule, *possible_methods):
        _spend_equal_time(context)
        return _Finding(refused)
    finding = _compare_passcode(transaction, user, command, typed, context, locked=locked)
    key = command.user_id.encode()
    if finding.reason is Reason.ACCEPTED and _find_rule_refusal(transaction, rule, key, finding.token_id):
        return _Finding(Reason.RULE_METHOD, finding.token_id)
    return finding


def _find_rule_refusal(reads: Reads, rule: Rule | None, key: bytes, token_id: str) -> Reason:
    """Why the rule refuses a correct passcode of this token, or NONE."""
    by_device = Reason.NONE if devices.counts(reads, rule, key, token_id) else Reason.RULE_METHOD
    return enforcement.refusal(rule, _METHODS.get(token_id, Proof.CODE)) or by_device


def _compare_passcode(
    transaction: Transaction,
    user: User,
    command: Verify | PinCommand,
    typed: TypedPasscode,
    context: Context,
    *,
    locked: bool,
) -> _Finding:
    """Compare a passcode with everything that may accept it. Writes nothing.

    Every rejection searches at least one window of codes, so that its time reveals nothing about the user.
    """
    reason, candidates = _list_candidate_tokens(transaction, user, command, context.now_ms, locked=locked)
    if reason in (Reason.NONE, Reason.NO_TOKEN):
        if typed.pin_missing:
            reason = Reason.NO_PIN
        elif not command.token_id:
            match = _match_issued_code(transaction, command, typed, context)
            if match.token_id:
                finding = _Finding(Reason.ACCEPTED, match.token_id, note=match.note)
                return _refuse_free_guess(transaction, user, command, typed, finding, context) or finding
            if match.possible:
                reason = Reason.NONE  # a guess could have succeeded, even if the user has no token
    if reason is not Reason.NONE or not candidates:
        _spend_equal_time(context)
    finding = _search_tokens(candidates, typed, context) if reason is Reason.NONE else _Finding(reason)
    if finding.reason is Reason.ACCEPTED:
        return _refuse_free_guess(transaction, user, command, typed, finding, context) or finding
    return _find_excuse(transaction, user, command, typed, finding, context) or finding


def _match_issued_code(
    reads: Reads, command: Verify | PinCommand, typed: TypedPasscode, context: Context
) -> one_time_codes.Match:
    """Compare a passcode with the codes that come from no token: recovery codes, the bypass, or a texted code."""
    key = command.user_id.encode()
    if typed.lettered is not None:
        return one_time_codes.find(reads, key, typed.lettered, context.now_ms)
    texted = texted_code(reads, key, context.now_ms, for_pin=isinstance(command, OpenForPin))
    if not texted:
        return _NO_MATCH
    is_right = compare_digest(texted.encode(), typed.codes.get(len(texted), "").encode())
    return one_time_codes.Match(TEXT_MESSAGE if is_right else "", possible=True)


def _find_excuse(
    transaction: Transaction,
    user: User,
    command: Verify | PinCommand,
    typed: TypedPasscode,
    finding: _Finding,
    context: Context,
) -> _Finding | None:
    """Return the real reason if a rejected code is correct, but closed by a restore or from a disabled token."""
    if finding.reason not in excused_failures.EXCUSABLE_REASONS or context.command_version < features.FAULTLESS_CODES:
        return None
    can_be_guessed = typed.lettered is None or typed.pin is not None
    if finding.reason is Reason.NO_TOKEN and can_be_guessed and context.command_version >= features.BLIND_ANSWERS:
        return None  # a wrong passcode doesn't count here, so a right one must look the same
    if typed.lettered is not None:
        excuse = excused_failures.excuse_one_time_code(transaction, command.user_id.encode(), typed.lettered)
    else:
        excuse = excused_failures.excuse_token_code(
            transaction, _select_token_ids(user, command.token_id), typed.codes, context
        )
    return None if excuse is None else _Finding(*excuse)


def _refuse_free_guess(
    transaction: Transaction,
    user: User,
    command: Verify | PinCommand,
    typed: TypedPasscode,
    acceptance: _Finding,
    context: Context,
) -> _Finding | None:
    """Return a rejection if an acceptable code would have had an excuse from another token, had it been wrong."""
    other_ids = [each for each in _select_token_ids(user, command.token_id) if each != acceptance.token_id]
    if not other_ids or typed.lettered is not None or context.command_version < features.COUNTED_GUESSES:
        return None
    accepting = [token for _, token, _ in acceptance.accepted]
    excuse = excused_failures.excuse_token_code(transaction, other_ids, typed.codes, context, accepting)
    return None if excuse is None else _Finding(*excuse)


def _list_candidate_tokens(
    transaction: Transaction, user: User, command: Verify | PinCommand, now_ms: int, *, locked: bool
) -> tuple[Reason, list[tuple[str, Token]]]:
    """Return the tokens that may accept a code, or the reason why there are none."""
    if not user.enabled:
        return Reason.DISABLED, []
    if blocks.is_blocked(transaction, command.user_id.encode(), now_ms):
        return Reason.BLOCKED, []
    if locked:
        return Reason.LOCKED, []
    candidates = []
    has_disabled_token = False
    for token_id in _select_token_ids(user, command.token_id):
        token = transaction.read(TOKENS, token_id.encode())
        assert token is not None, "a user's token is in the table of tokens"
        if code_search.is_asked_for_codes(token):
            candidates.append((token_id, token))
        has_disabled_token = has_disabled_token or token.status is TokenStatus.DISABLED
    if candidates:
        return Reason.NONE, candidates
    if command.token_id and has_disabled_token:
        return Reason.DISABLED, []
    return Reason.NO_TOKEN, []


def _select_token_ids(user: User, token_id: str) -> tuple[str, ...]:
    """Return all of the user's token ids, or only `token_id` if the request names one of them."""
    if not token_id:
        return user.token_ids
    return (token_id,) if token_id in user.token_ids else ()


def _search_tokens(candidates: list[tuple[str, Token]], typed: TypedPasscode, context: Context) -> _Finding:
    """Search the windows of all candidates.

    If one token knows the passcode as used, it is refused, even if another token shows the same digits at present. If
    several tokens accept it, it is used up for all of them.
    """
    accepted = []
    replayed_id = ""
    too_old_id = ""
    for token_id, token in candidates:
        code = typed.codes.get(token.digits, "")
        outcome = code_search.search(token, code, context.now_ms, context.rules)
        if outcome.verdict is Verdict.ACCEPTED:
            accepted.append((token_id, token, outcome.position))
        elif outcome.verdict is Verdict.REPLAYED:
            replayed_id = replayed_id or token_id
        elif outcome.verdict is Verdict.TOO_OLD:
            too_old_id = too_old_id or token_id
    if replayed_id:
        return _Finding(Reason.REPLAYED, replayed_id)
    if accepted:
        first_id, _, _ = accepted[0]
        return _Finding(Reason.ACCEPTED, first_id, tuple(accepted))
    if too_old_id:
        return _Finding(Reason.TOO_OLD, too_old_id)
    return _Finding(Reason.WRONG)


def _record_attempt(
    transaction: Transaction, key: bytes, command: Verify | PinCommand, context: Context, finding: _Finding
) -> None:
    latest = Attempt(
        context.now_ms,
        finding.reason,
        finding.token_id,
        context.client_short,
        command.application,
        command.address,
        finding.note,
    )
    attempts.remember(transaction, key, latest)
    if isinstance(context.access, PageAccess):
        attempts.note_page(transaction, key, latest, enforcement.place_of(command, context.access).key, context)


def _build_result(
    command: Verify | PinCommand,
    context: Context,
    finding: _Finding,
    verdict: RuleVerdict,
    further_events: tuple[Event, ...],
) -> Result:
    reason = finding.reason
    token_id = finding.token_id
    event = Event(
        "verify",
        context.client,
        context.request_id,
        command.user_id,
        token_id,
        reason,
        command.application,
        command.address,
    )
    if not verdict.revision and verdict.rule is None:
        return Result(Code.OK, reason, token_id, events=(event, *further_events))
    method = _METHODS.get(token_id, Proof.CODE) if token_id else Proof.NONE
    return Result(Code.OK, reason, token_id, events=(*enforcement.events_of(event, verdict, method), *further_events))
