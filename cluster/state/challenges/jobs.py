"""Applies connectors' reports about calls and text messages, and the effects of a challenge's outcome."""

import re
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.challenges import challenge_ends, challenges, rate_limits
from cluster.state.challenges.commands import ReportFacts, ReportJob, ReturnLease
from cluster.state.challenges.records import (
    CHALLENGES,
    DETAIL_CHARACTERS_MAX,
    LEASE_OF,
    USER_CHALLENGES,
    Challenge,
    Tried,
    UserChallenges,
    place_of,
)
from cluster.state.clients.records import LEASES, check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Event, Next, Reason, Refused, Result
from cluster.state.core.store import Table, Transaction
from cluster.state.sign_in import attempts, failure_budget, long_locks, working_factors
from cluster.state.sign_in.failures import count_failure
from cluster.state.sign_in.records import FAILURES_WITHOUT_PASSWORD, MAIN_FAILURES, PINS, Attempt, Failures
from cluster.state.users import blocks, fraud_reports
from cluster.state.users.records import NOBODY, USER_DETAILS, Method
from factors.challenge import TYPED, Effect, Impossible, Outcome, State, event_of, step
from factors.challenge import Event as ChallengeEvent
from factors.lockout import Guess

BACKUP_MARK: Final = "backup phone: "  # in the stored note of an attempt, so it can never be reworded
FRAUD: Final = "fraud reported by phone"
FRAUD_IN_APP: Final = "fraud reported in the app"
_DETAIL: Final = re.compile(r"[\x20-\x7e]*")
_facts: Final = msgspec.msgpack.Decoder(ReportFacts)
REASONS: Final = {
    State.ACCEPTED: Reason.ACCEPTED,
    State.DENIED: Reason.DENIED,
    State.REFUSED: Reason.WRONG,
    State.BLOCKED: Reason.BLOCKED,
    State.FAILED: Reason.NOT_REACHED,
    State.CANCELLED: Reason.CANCELLED,
}


@handles(ReportJob)
def report_job(transaction: Transaction, command: ReportJob, context: Context) -> Result:
    """Advance a challenge by a connector's report. The result's `token_id` is the number of a Next.

    Raises Refused: FAILED_PRECONDITION, `lease_lost`; STALE if the user's PIN has changed since the service read it.
    """
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.detail) > DETAIL_CHARACTERS_MAX or not _DETAIL.fullmatch(command.detail):
        raise Refused(Code.INVALID_ARGUMENT, "detail")
    challenge = transaction.read(CHALLENGES, command.challenge_id)
    if challenge is None or not _is_of(transaction, challenge, command, context):
        return _result_with_next(Next.OVER)
    if challenge.method is Method.APP:  # only the user's device can answer
        raise Refused(Code.INVALID_ARGUMENT, "outcome")
    if command.outcome is Outcome.REPLIED and not challenge.reply:
        return _result_with_next(Next.OVER)
    facts = _facts_of(context)
    if challenge.pin and command.outcome in TYPED and facts.pin_version != _pin_version(transaction, challenge):
        raise Refused(Code.STALE, "pin")
    try:
        event = event_of(
            challenge.state,
            command.outcome,
            right=facts.answer_right and (facts.pin_right or not challenge.pin),
            tries=challenge.tries,
            phones_left=len(challenge.phones) > 1,
        )
    except Impossible:
        raise Refused(Code.INVALID_ARGUMENT, "outcome") from None
    reason = _objection(transaction, challenge, context) if event is ChallengeEvent.CONFIRMED else Reason.NONE
    is_guess = command.outcome in TYPED and (challenge.pin or challenge.state is State.TEXTED)
    if is_guess and context.command_version >= features.BLIND_ANSWERS:
        reason = _objection_to_guess(transaction, challenge, context)
    if reason is not Reason.NONE:
        return _result_with_next(
            Next.REFUSED, challenge_ends.end(transaction, command.challenge_id, challenge, reason, context)
        )
    return _apply_step(transaction, command, challenge, event, facts, context)


def _is_of(transaction: Transaction, challenge: Challenge, command: ReportJob, context: Context) -> bool:
    """Whether the report is about the current step of an open challenge. An SMS outlives the epoch of its lease."""
    return (
        LEASE_OF[challenge.method] == command.lease
        and command.attempt == challenge.attempt
        and challenge_ends.end_of(transaction, challenge, context.now_ms) is Reason.NONE
    )


def _pin_version(transaction: Transaction, challenge: Challenge) -> bytes:
    pin = transaction.read(PINS, challenge.user_id.encode())
    return b"" if pin is None else pin.version


def _objection(transaction: Transaction, challenge: Challenge, context: Context) -> Reason:
    """Return why a confirmation no longer signs the user in, if the account has changed since the call began."""
    key = challenge.user_id.encode()
    if not key:
        return Reason.NONE
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if challenge.phone.number not in details.phones_at(context.now_ms):
        return Reason.NO_PHONE
    return challenges.objection(transaction, challenge, context)


def _objection_to_guess(transaction: Transaction, challenge: Challenge, context: Context) -> Reason:
    """Return why a PIN or a code from the phone is not examined, or NONE."""
    key = challenge.user_id.encode()
    counted = _choose_failure_table(challenge)
    if attempts.refuses_guesses(transaction, key, counted, context.now_ms, after_password=challenge.place.password):
        return Reason.LOCKED
    return _objection(transaction, challenge, context)


def _choose_failure_table(challenge: Challenge) -> Table[Failures]:
    return FAILURES_WITHOUT_PASSWORD if challenge.apart else MAIN_FAILURES


def _apply_step(
    transaction: Transaction,
    command: ReportJob,
    before: Challenge,
    event: ChallengeEvent,
    facts: ReportFacts,
    context: Context,
) -> Result:
    state, effect = step(before.state, event)
    tried = (*before.tried, Tried(before.attempt, command.outcome, command.detail))
    after = replace(before, state=state, tries=before.tries + 1, tried=tried)
    events: list[Event] = []
    if Effect.JOB in effect:
        after, events = _next_phone(transaction, before, after, context)
    is_code = before.state is State.TEXTED or (before.pin and not facts.pin_right)
    if Effect.FAILURE in effect and is_code:  # a wrong digit is a typing error, not a guess
        guess = Guess(is_pin=before.pin and not facts.pin_right, after_password=before.place.password)
        counted = _choose_failure_table(before)
        is_possible = before.state is State.TEXTED or facts.pin_right is not None
        if locked := count_failure(transaction, before.user_id, counted, guess, context, is_possible=is_possible):
            events += locked
            after = replace(after, state=State.REFUSED)
    if not after.state.is_open:
        after = replace(after, ended_ms=context.now_ms, reason=REASONS[after.state])
        events.extend(apply_ending(transaction, before, after, effect, context))
    transaction.write(CHALLENGES, command.challenge_id, after)
    if after.state.is_open:
        events.append(challenge_ends.event_of(after, "phone_tried", context, command.challenge_id))
        return _result_with_next(Next.ELSEWHERE if Effect.JOB in effect else Next.AGAIN, *events)
    events.append(challenge_ends.decision_event(transaction, after, context, command.challenge_id))
    return _result_with_next(Next.VERIFIED if after.state is State.ACCEPTED else Next.REFUSED, *events)


def _next_phone(
    transaction: Transaction, before: Challenge, after: Challenge, context: Context
) -> tuple[Challenge, list[Event]]:
    """Move the challenge on to the backup phone, or fail it if that phone may not be called now."""
    phone = before.phones[-1]
    reason, events = rate_limits.refusal(transaction, before.user_id, phone, before.method, context, apart=before.apart)
    rate_limits.count(transaction, context.now_ms, before.user_id, before.phone, missed=1, apart=before.apart)
    rate_limits.count_outcome(transaction, context.now_ms, before, Outcome(after.tried[-1].outcome))
    if reason is not Reason.NONE:
        return replace(after, state=State.FAILED), list(events)
    rate_limits.count(transaction, context.now_ms, before.user_id, phone, begun=1, apart=before.apart)
    until_ms = context.now_ms + challenges.call_ms(context.rules.phones)
    return replace(after, attempt=before.attempt + 1, tries=0, until_ms=until_ms), list(events)


def apply_ending(
    transaction: Transaction, before: Challenge, after: Challenge, effect: Effect, context: Context
) -> list[Event]:
    """Apply the effects of a finished challenge on counters, lockouts, attempts and blocks. Returns the events."""
    is_accepted = after.state is State.ACCEPTED
    if Effect.JOB not in effect:  # otherwise the first phone was already counted, and the second was not called
        rate_limits.count(
            transaction,
            context.now_ms,
            before.user_id,
            before.phone,
            accepted=int(is_accepted),
            missed=int(not is_accepted),
            apart=before.apart,
        )
        rate_limits.count_outcome(transaction, context.now_ms, before, Outcome(after.tried[-1].outcome))
    key = before.user_id.encode()
    if not key:
        return []
    if Effect.CLEAR in effect:
        transaction.delete(MAIN_FAILURES, key)
        if before.state is State.TEXTED:
            long_locks.restart_streak(transaction, key, _choose_failure_table(before))
        elif before.pin:
            long_locks.take_back_pins(transaction, key, _choose_failure_table(before))
    if is_accepted and context.command_version >= features.ENROLLMENT_BY_PHONE:
        working_factors.mark_enrolled(transaction, key)
        failure_budget.note_address(transaction, key, before.address, context)
    if is_accepted and before.method in {Method.PHONE_CALL, Method.APP}:
        own = transaction.read(USER_CHALLENGES, key) or UserChallenges()
        place = place_of(before.client, before.application, before.address)
        transaction.write(USER_CHALLENGES, key, replace(own, accepted_ms=context.now_ms, accepted_at=place))
    # An approval request in the app was already counted when it began.
    if Effect.PAUSE in effect and before.method is not Method.APP and not before.apart:
        own = transaction.read(USER_CHALLENGES, key) or UserChallenges()
        transaction.write(USER_CHALLENGES, key, rate_limits.with_miss(own, context.now_ms, context.rules.phones))
    who = (before.client, before.application, before.address)
    latest = Attempt(context.now_ms, after.reason, after.token_id, *who, _note(after))
    attempts.remember(transaction, key, latest)
    if before.on_page:
        attempts.note_page(transaction, key, latest, before.place.key, context)
    if Effect.BLOCK not in effect:
        return []
    fraud_reports.note(transaction, before.user_id, before.application, before.address, context)
    why = FRAUD_IN_APP if before.method is Method.APP else FRAUD
    return [blocks.block_after_fraud(transaction, before.user_id, why, context)]


def _note(challenge: Challenge) -> str:
    """Summarize the attempts for operators, for example "busy (486), then backup phone: pressed"."""
    told = []
    second = BACKUP_MARK if challenge.method is Method.PHONE_CALL else ""
    for tried in challenge.tried:
        outcome = Outcome(tried.outcome).name.lower().replace("_", " ")
        told.append(f"{second if tried.attempt > 1 else ''}{outcome}{f' ({tried.detail})' if tried.detail else ''}")
    return ", then ".join(told)


@handles(ReturnLease)
def return_lease(transaction: Transaction, command: ReturnLease, context: Context) -> Result:
    """End a lease if it is still as the node saw it. Nothing changes if it was renewed or acquired again."""
    lease = transaction.read(LEASES, command.name.encode())
    if (
        command.name not in LEASE_OF.values()
        or lease is None
        or (lease.epoch, lease.until_ms) != (command.epoch, command.until_ms)
        or not lease.is_held(context.now_ms)
    ):
        return Result(Code.OK)
    transaction.write(LEASES, command.name.encode(), replace(lease, until_ms=context.now_ms))
    return context.change_result("lease_released", f"{command.name} {lease.epoch}")


def _result_with_next(next_: Next, *events: Event) -> Result:
    return Result(Code.OK, value=ReportJob.ANSWER.encode(next_), events=events)


def _facts_of(context: Context) -> ReportFacts:
    try:
        return _facts.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
