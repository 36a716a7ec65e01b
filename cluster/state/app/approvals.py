"""Handles answers in the Watchword app. A user approves a challenge with the device's passkey, or declines it.

The passkey signs the challenge's id, the application and the typed number. The service verifies the signature before it
proposes the command. Declining needs only the visit secret. A request is answered once, and repeating the same answer
gives the same result, because a phone that times out sends it again, perhaps to another server.
"""

from hmac import compare_digest
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.app import app_devices
from cluster.state.app.commands import AnswerQuestion
from cluster.state.app.records import APP_DEVICES, NUMBER_CHARACTERS_MAX, Answer, Answered
from cluster.state.challenges import challenge_ends, challenges, jobs, rate_limits
from cluster.state.challenges.records import CHALLENGES, USER_CHALLENGES, Challenge, Expected, Tried, UserChallenges
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Event, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.tokens.passkeys import digest_of
from cluster.state.tokens.records import TOKENS, Token
from cluster.state.users import blocks, fraud_reports
from cluster.state.users.records import Method
from factors.challenge import Outcome, State, event_of, step

_WRONG_NUMBER: Final = "wrong number"
_OUTCOMES: Final = {Answer.APPROVE: Outcome.APPROVED, Answer.DECLINE: Outcome.DENIED, Answer.NOT_ME: Outcome.FRAUD}


class Given(NamedTuple):
    """An answer from a recognized device. `signed`: its key signed it. `copied`: see `app_devices.is_copied`."""

    token_id: str
    challenge_id: bytes
    answer: Answer
    number: str = ""
    signed: bool = False
    copied: bool = False


@handles(AnswerQuestion)
def answer_question(transaction: Transaction, command: AnswerQuestion, context: Context) -> Result:
    """Handle an answer from the Watchword app; see `take`. FAILED_PRECONDITION: `visit_over`."""
    if len(command.number) > NUMBER_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "number")
    token, device = app_devices.device_of(transaction, command.token_id, command.visit)
    given = Given(command.token_id, command.challenge_id, command.answer, command.number)
    if command.answer is not Answer.APPROVE:
        return take(transaction, given, token, context)
    facts = app_devices.facts_of(context)
    signed = facts.right and facts.credential == digest_of(token.secret)
    copied = app_devices.is_copied(device, facts)
    if signed and facts.signatures > device.signatures:
        transaction.write(APP_DEVICES, command.token_id.encode(), replace(device, signatures=facts.signatures))
    return take(transaction, given._replace(signed=signed, copied=copied), token, context)


def take(transaction: Transaction, given: Given, token: Token, context: Context) -> Result:
    """Apply the answer of an active device. The result's `token_id` is the number of an Answered."""
    challenge = transaction.read(CHALLENGES, given.challenge_id)
    if challenge is None or challenge.method is not Method.APP or challenge.user_id != token.user_id:
        return refusal_result(Answered.OVER, token, given, Reason.EXPIRED, context)
    if given.answer is Answer.APPROVE and not given.signed:
        return refusal_result(Answered.NOT_SIGNED, token, given, Reason.WRONG, context)
    if (before := _find_earlier_outcome(challenge, given)) is not None:
        return _answer_result(before)
    is_other_thought = given.answer is Answer.NOT_ME and _was_declined_by(challenge, given.token_id)
    reason = challenge_ends.end_of(transaction, challenge, context.now_ms)
    if reason is not Reason.NONE and not is_other_thought:
        return refusal_result(Answered.OVER, token, given, reason, context)
    if given.copied:
        return refusal_result(Answered.NOT_SIGNED, token, given, Reason.REPLAYED, context)
    if given.answer is Answer.APPROVE:
        barred = challenges.objection(transaction, replace(challenge, device=given.token_id), context)
        if barred is not Reason.NONE:  # the user's state has changed, or the rule refuses this device
            ended = challenge_ends.end(transaction, given.challenge_id, challenge, barred, context)
            return _answer_result(Answered.OVER, ended)
    return _apply_answer(transaction, given, challenge, token, context)


def _apply_answer(
    transaction: Transaction, given: Given, challenge: Challenge, token: Token, context: Context
) -> Result:
    outcome = _OUTCOMES[given.answer]
    is_right = _is_right(challenge, given.number)
    event = event_of(challenge.state, outcome, right=is_right, tries=0, phones_left=False)
    state, effect = step(challenge.state, event)
    is_mistyped = given.answer is Answer.APPROVE and not is_right
    after = replace(
        challenge,
        state=state,
        tried=(*challenge.tried, Tried(challenge.attempt, outcome, _WRONG_NUMBER if is_mistyped else "")),
        device=given.token_id,
        ended_ms=context.now_ms,
        reason=Reason.WRONG if is_mistyped else jobs.REASONS[state],
    )
    transaction.write(CHALLENGES, given.challenge_id, after)
    events: list[Event]
    if challenge.state.is_open:
        events = jobs.apply_ending(transaction, challenge, after, effect, context)
    else:
        fraud_reports.note(transaction, token.user_id, challenge.application, challenge.address, context)
        events = [blocks.block_after_fraud(transaction, token.user_id, jobs.FRAUD_IN_APP, context)]
    if state is State.ACCEPTED:
        key = token.user_id.encode()
        own = transaction.read(USER_CHALLENGES, key) or UserChallenges()
        transaction.write(USER_CHALLENGES, key, rate_limits.without_miss(own, challenge.began_ms))
        transaction.write(TOKENS, given.token_id.encode(), replace(token, last_used_ms=context.now_ms))
    events.append(challenge_ends.decision_event(transaction, after, context, given.challenge_id))
    answered = _find_earlier_outcome(after, given)
    assert answered is not None, "it was answered just now"
    return _answer_result(answered, *events)


def _is_right(challenge: Challenge, number: str) -> bool:
    return challenge.expected is not Expected.NUMBER or compare_digest(challenge.answer.encode(), number.encode())


def _find_earlier_outcome(challenge: Challenge, given: Given) -> Answered | None:
    """Return the outcome of this answer if the device has already given it; otherwise None."""
    if challenge.device != given.token_id or challenge.tried[-1].outcome != _OUTCOMES[given.answer]:
        return None
    if given.answer is Answer.DECLINE:
        return Answered.DECLINED
    if given.answer is Answer.NOT_ME:
        return Answered.BLOCKED
    is_right = _is_right(challenge, given.number)
    if is_right != (challenge.state is State.ACCEPTED):
        return None
    return Answered.APPROVED if is_right else Answered.WRONG_NUMBER


def _was_declined_by(challenge: Challenge, token_id: str) -> bool:
    is_declined = challenge.state is State.DENIED and challenge.tried[-1].outcome == Outcome.DENIED
    return is_declined and challenge.device == token_id


def refusal_result(answered: Answered, token: Token, given: Given, reason: Reason, context: Context) -> Result:
    return _answer_result(answered, app_devices.refusal_event(context, "answer", token.user_id, given.token_id, reason))


def _answer_result(answered: Answered, *events: Event) -> Result:
    return Result(Code.OK, value=AnswerQuestion.ANSWER.encode(answered), events=events)
