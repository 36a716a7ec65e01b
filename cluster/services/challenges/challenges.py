"""The Challenges service: front ends begin calls, text messages and app approvals, and await them at any node."""

import asyncio
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import Any, Final

import msgspec
from grpc import aio

from cluster.services import limits
from cluster.services.browsers.browsers import BrowserCalls
from cluster.services.challenges.phones import country_of, last_digits
from cluster.services.challenges.waiting_room import WaitingRoom
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.disconnects.calls import DisconnectCalls
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.roles import may_know_reasons
from cluster.services.rules.assessing import assess_sign_in
from cluster.services.sign_in import hashing
from cluster.services.sign_in.authentication import access_of, request_context_of
from cluster.services.sign_in.hashing import HashPool
from cluster.services.sign_in.programs import overwrite_claimed_application
from cluster.services.sign_in.sign_ins import RequestContext, findings_of, repeat_while_stale, version_of_hash
from cluster.services.views import enrollment_status
from cluster.state.challenges import reads as challenges
from cluster.state.challenges.challenges import ID_BYTES
from cluster.state.challenges.commands import Asked, BeginChallenge, BeginFacts, CancelChallenge
from cluster.state.challenges.first_method import Screen, first_method
from cluster.state.challenges.records import PROOF_OF, RANDOM_BYTES, SESSION_BYTES, Challenge, Expected
from cluster.state.core.records import AccessContext, PinFinding, Role
from cluster.state.core.results import Decision, Reason, Result
from cluster.state.rules import enforcement
from cluster.state.rules.enforcement import place_of
from cluster.state.rules.records import Rule
from cluster.state.sessions.commands import TryOwnPhone
from cluster.state.sign_in import attempts, working_factors
from cluster.state.sign_in.barring import is_portal
from cluster.state.sign_in.commands import Exempt
from cluster.state.sign_in.exemptions import REMEMBERED_MS_MAX, was_exempted
from cluster.state.sign_in.records import FAILURES_WITHOUT_PASSWORD, Pin, PinHash
from cluster.state.tokens import reads as token_reads
from cluster.state.users.reads import get_details
from cluster.state.users.records import Method
from factors.passcode import LETTERED, Split, normalise
from watchword.gateway_exemptions import EnrollmentStatus
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as messages
from watchword.v1 import people_pb2

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

_encode: Final = msgspec.msgpack.Encoder().encode
_ADVICE: Final = {
    Reason.NO_CONNECTOR: authentication.ADVICE_OTHER_METHOD,
    Reason.NO_PHONE: authentication.ADVICE_OTHER_METHOD,
    Reason.METHOD_NOT_ALLOWED: authentication.ADVICE_OTHER_METHOD,
    Reason.COUNTRY_CLOSED: authentication.ADVICE_OTHER_METHOD,
    Reason.LIMITED: authentication.ADVICE_OTHER_METHOD,
    Reason.PAUSED: authentication.ADVICE_OTHER_METHOD,
    Reason.NUMBER_NEEDED: authentication.ADVICE_OTHER_METHOD,
    Reason.NOT_REACHED: authentication.ADVICE_OTHER_METHOD,
    Reason.METHOD_NOT_POSSIBLE: authentication.ADVICE_OTHER_METHOD,
    Reason.RULE_METHOD: authentication.ADVICE_OTHER_METHOD,
    Reason.PIN_MISSING: authentication.ADVICE_ASK_PIN,
    Reason.CONTESTED: authentication.ADVICE_BEGIN_AGAIN,
    Reason.CONNECTOR_LOST: authentication.ADVICE_BEGIN_AGAIN,
    Reason.CANCELLED: authentication.ADVICE_BEGIN_AGAIN,
    Reason.EXPIRED: authentication.ADVICE_BEGIN_AGAIN,
}


class Beginner:
    """Begins challenges. It computes what apply can't: the countries of numbers, random bytes, and the PIN check."""

    def __init__(self, gateway: StateGateway, hashes: HashPool, random_bytes: Callable[[int], bytes]) -> None:
        self._gateway = gateway
        self._hashes = hashes
        self._random_bytes = random_bytes

    async def begin(
        self,
        command: Asked | TryOwnPhone,
        origin: RequestContext,
        numbers: Callable[[], tuple[str, ...]],
        user_id: str = "",
        pin: str = "",
    ) -> Result:
        """Propose a command that begins a challenge, and return its result. `numbers()` lists the callable numbers."""
        random = self._random_bytes(RANDOM_BYTES)

        async def decide(_: Pin | None, current: PinHash | None) -> Result:
            countries = tuple((number, country_of(number)) for number in numbers())
            facts = BeginFacts(random, countries)
            if pin:
                facts = BeginFacts(random, countries, version_of_hash(current), await self.is_pin(pin, current, origin))
            left_s = origin.deadline - asyncio.get_running_loop().time()
            return await self._gateway.propose(
                command, origin.request_id, origin.client, left_s, _encode(facts), origin.access
            )

        return await repeat_while_stale(self._gateway, user_id, decide)

    async def is_pin(self, typed: str, current: PinHash | None, origin: RequestContext) -> PinFinding:
        """Return whether the text is the PIN. It takes the same time if the user has no PIN."""
        split = Split(typed, "", LETTERED)
        checked = await self._hashes.run(
            lambda: hashing.check_splits([split], current), 1, origin.client, origin.deadline
        )
        return findings_of([split], checked)[0]


class ChallengesService(BrowserCalls, DisconnectCalls):
    """Implements Challenges. It needs the node's clock (`wall_ms`), because log time stops in an idle cluster."""

    def __init__(
        self,
        gateway: StateGateway,
        beginner: Beginner,
        room: WaitingRoom,
        wall_ms: Callable[[], int],
        is_cut_off: Callable[[], bool] = lambda: False,
    ) -> None:
        self._gateway = gateway
        self._beginner = beginner
        self._room = room
        self._wall_ms = wall_ms
        self._is_cut_off = is_cut_off

    async def Assess(self, request: messages.AssessRequest, context: Context) -> messages.Requirement:
        overwrite_claimed_application(self._gateway.state, current_caller().identity, request)
        return await assess_sign_in(self._gateway, request, context, self._list_other_methods)

    async def Begin(self, request: messages.BeginRequest, context: Context) -> messages.Challenge:
        state = self._gateway.state
        lacks_password = overwrite_claimed_application(state, current_caller().identity, request)
        command = begin_command(request)
        if lacks_password:
            return self._code_only(command.method)
        if is_portal(state.roles_of(current_caller().identity), command.application):
            return await self._begin_at_portal(command, request, context)
        place = place_of(command, access_of(request.client))
        key = command.user_id.encode()
        rule = self._rule(command.user_id, place)
        screen = Screen(command.shows_number, request.passkeys)
        now_ms = state.position.stamp_ms
        method = command.method or first_method(state, key, rule, place, screen, now_ms) or Method.OATH_TOKEN
        if method in {Method.OATH_TOKEN, Method.PASSKEY}:
            return messages.Challenge(
                decision=authentication.DECISION_CHALLENGE,
                method=people_pb2.Method.ValueType(method),
                others=self._list_other_methods(command.user_id, method, rule),
            )
        return self.response_to_begin(await self._begin(command, request, context), command.user_id, method, rule)

    def _code_only(self, method: Method) -> messages.Challenge:
        """The answer for a program that has checked no password. It is the same for all names, and rings no phone."""
        if method in {Method.UNSPECIFIED, Method.OATH_TOKEN}:
            return messages.Challenge(decision=authentication.DECISION_CHALLENGE, method=people_pb2.METHOD_OATH_TOKEN)
        return self._rejection(Reason.METHOD_NOT_POSSIBLE, "", method)

    def _rule(self, user_id: str, place: AccessContext) -> Rule | None:
        """The access rule that matches, to list only the methods that it allows."""
        state = self._gateway.state
        return enforcement.verdict_at(state, state.access_rules, place, user_id, state.position.stamp_ms).rule

    async def _begin_at_portal(
        self, command: BeginChallenge, request: messages.BeginRequest, context: Context
    ) -> messages.Challenge:
        """Begin a challenge for a portal, which has checked no first factor.

        All rejections look alike, so they reveal neither which users exist nor their methods. The exception is a lock,
        whose end is in `until_ms`, if there is no PIN: the portal sends none only after a correct password.
        """
        result = await self._begin(command, request, context)
        if challenge_id := Asked.ANSWER.value_of(result):
            return self._message(challenge_id)
        if result.reason is Reason.LOCKED and not command.pin_given:
            state = self._gateway.state
            key = command.user_id.encode()
            locked = self._rejection(Reason.LOCKED, "", command.method)
            locked.reason = authentication.REASON_LOCKED
            locked.until_ms = attempts.locked_until_ms(state, key, state.position.stamp_ms, FAILURES_WITHOUT_PASSWORD)
            return locked
        reason = result.reason if result.reason is Reason.PIN_MISSING else Reason.WRONG
        return self._rejection(reason, "", command.method)

    async def _begin(self, command: BeginChallenge, request: messages.BeginRequest, context: Context) -> Result:
        pin = normalise(request.pin)
        origin = request_context_of(request.request_id, context, access_of(request.client))
        numbers = partial(self.numbers_of, command.user_id)
        return await self._beginner.begin(command, origin, numbers, command.user_id, pin)

    def numbers_of(self, user_id: str) -> tuple[str, ...]:
        """Return the user's phone numbers that may be called."""
        own = get_details(self._gateway.state, user_id)
        return tuple(dict.fromkeys((*own.phones, *own.phones_before)))

    def response_to_begin(
        self, result: Result, user_id: str, method: Method, rule: Rule | None = None
    ) -> messages.Challenge:
        """Build the response from the result of a command that begins a challenge."""
        if challenge_id := Asked.ANSWER.value_of(result):
            return self._message(challenge_id)
        return self._rejection(result.reason, user_id, method, rule)

    async def Await(self, request: messages.AwaitRequest, context: Context) -> messages.Challenge:
        key = challenge_id(request.challenge_id)
        loop = asyncio.get_running_loop()
        caller = current_caller()
        is_program = Role.PROGRAM in self._gateway.state.roles_of(caller.identity)
        until_s = loop.time() + await_s(context.time_remaining)
        if challenges.get_challenge(self._gateway.state, key, caller.identity) is None:
            await self._gateway.read_latest_state(context)  # another node may have just begun it
        while True:
            answer = self._message(key)
            moved = request.attempt and answer.attempt > request.attempt
            is_open = answer.decision in {authentication.DECISION_PENDING, authentication.DECISION_CHALLENGE}
            left_s = until_s - loop.time()
            if is_open and self._is_cut_off() and is_program:
                # This node would never learn the outcome. Gateways wait on, since some admit users during an outage.
                raise CallError(ErrorKind.NO_QUORUM)
            if not is_open or moved or left_s <= 0 or self._room.closed:
                return answer
            if self._is_over_by_clock(key, caller.identity):
                await self._gateway.read_latest_state(context)  # advances log time, so that all nodes decide alike
                if self._message(key).decision != answer.decision:
                    continue
            await self._room.wait_for_change(key, min(left_s, limits.AWAIT_LOOK_S))
            caller.authorize()

    def _is_over_by_clock(self, key: bytes, client: str) -> bool:
        """Return whether the challenge has ended by this node's clock, which may be ahead of log time."""
        state = self._gateway.state
        challenge = challenges.get_challenge(state, key, client)
        return (
            challenge is not None
            and challenges.standing_of(state, challenge, self._wall_ms()).reason is not Reason.NONE
        )

    async def Exempt(self, request: messages.ExemptRequest, context: Context) -> messages.Challenge:
        command = exempt_command(request)
        access = access_of(request.client)
        state = self._gateway.state
        result = self._gateway.dry_run(command, access=access)
        raise_if_refused(result)
        # Without an exemption the log needs no entry, unless this may be the retry of a request that was accepted.
        if result.token_id or was_exempted(state, command.user_id):
            result = await self._gateway.propose_or_raise(command, request.request_id, context, access=access)
        if not result.token_id:
            rule = self._rule(command.user_id, place_of(command, access))
            return self._rejection(result.reason, command.user_id, Method.UNSPECIFIED, rule)
        details = get_details(state, command.user_id)
        return messages.Challenge(
            decision=authentication.DECISION_ACCEPT,
            token_id=result.token_id,
            group=details.group,
            further_groups=details.other_groups,
        )

    async def GetEnrollment(
        self, request: messages.GetEnrollmentRequest, context: Context
    ) -> messages.GetEnrollmentResponse:
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        enrollment = {
            EnrollmentStatus.UNKNOWN: messages.ENROLLMENT_UNKNOWN_USER,
            EnrollmentStatus.NEVER_HAD_A_TOKEN: messages.ENROLLMENT_NOT_ENROLLED,
            EnrollmentStatus.USER: messages.ENROLLMENT_FACTOR_REQUIRED,
        }[enrollment_status(state, user_id, self._wall_ms())]
        return messages.GetEnrollmentResponse(enrollment=enrollment)

    async def Cancel(self, request: messages.CancelRequest, context: Context) -> messages.CancelResponse:
        await self._gateway.propose_or_raise(
            CancelChallenge(challenge_id(request.challenge_id)), request.request_id, context
        )
        return messages.CancelResponse()

    def _message(self, key: bytes) -> messages.Challenge:
        state = self._gateway.state
        challenge = challenges.get_challenge(state, key, current_caller().identity)
        if challenge is None:
            return self._rejection(Reason.EXPIRED, "", Method.UNSPECIFIED)
        standing = challenges.standing_of(state, challenge, state.position.stamp_ms)
        rule = self._rule(challenge.user_id, challenge.place)
        if standing.decision is Decision.REJECT:
            answer = self._rejection(standing.reason, challenge.user_id, challenge.method, rule)
        else:
            answer = messages.Challenge(
                decision=authentication.Decision.ValueType(standing.decision),
                method=people_pb2.Method.ValueType(challenge.method),
                others=self._list_other_methods(challenge.user_id, challenge.method, rule),
            )
        answer.challenge_id = key.hex()
        answer.where = self._describe_destination(challenge)
        answer.until_ms = challenge.until_ms
        answer.attempt = challenge.attempt
        answer.reply = challenge.reply
        if challenge.expected is Expected.NUMBER:
            answer.number = challenge.answer
        if standing.decision is Decision.ACCEPT:
            answer.token_id = challenge.token_id
            details = get_details(state, challenge.user_id)
            answer.group = details.group
            answer.further_groups = details.other_groups
        if may_know_reasons(state.roles_of(current_caller().identity)):
            answer.reason = authentication.Reason.ValueType(standing.reason)
            answer.tried.extend(tried_messages(challenge))
        return answer

    def _describe_destination(self, challenge: Challenge) -> str:
        """Return the phone's last digits, or the name of the app device if it is the only one or has responded."""
        if challenge.method is not Method.APP:
            return last_digits(challenge.phone.number)
        tokens = token_reads.list_tokens(self._gateway.state, challenge.user_id) or ()
        names = [each.name for each in tokens if each.app and challenge.device in {"", each.token_id}]
        return names[0] if len(names) == 1 else ""

    def _rejection(self, reason: Reason, user_id: str, method: Method, rule: Rule | None = None) -> messages.Challenge:
        state = self._gateway.state
        knows = reason is Reason.UNKNOWN_APPLICATION or may_know_reasons(state.roles_of(current_caller().identity))
        return messages.Challenge(
            decision=authentication.DECISION_REJECT,
            method=people_pb2.Method.ValueType(method),
            reason=authentication.Reason.ValueType(reason) if knows else authentication.REASON_UNSPECIFIED,
            advice=_ADVICE.get(reason, authentication.ADVICE_TRY_AGAIN),
            others=self._list_other_methods(user_id, method, rule),
        )

    def _list_other_methods(self, user_id: str, but: Method, rule: Rule | None) -> list[people_pb2.Method.ValueType]:
        if not user_id:
            return []
        state = self._gateway.state
        key = user_id.encode()
        first = working_factors.method_to_ask_first(state, key, get_details(state, user_id))
        found = working_factors.selectable_methods(state, key, state.position.stamp_ms)
        allowed = (method for method in found if rule is None or rule.allows(PROOF_OF[method]))
        sorted_ = sorted(allowed, key=lambda method: method is not first)
        return [people_pb2.Method.ValueType(method) for method in sorted_ if method is not but]


def tried_messages(challenge: Challenge) -> list[messages.Tried]:
    """Return the outcome for each phone that was tried."""
    is_call = challenge.method is Method.PHONE_CALL
    numbers = [last_digits(phone.number) for phone in challenge.phones] or [""]
    return [
        messages.Tried(
            where=numbers[min(each.attempt, len(numbers)) - 1 if is_call else 0],
            outcome=messages.Outcome.ValueType(each.outcome),
            detail=each.detail,
        )
        for each in challenge.tried
    ]


def begin_command(request: messages.BeginRequest) -> BeginChallenge:
    """Validate a Begin request and build its command. Raises CallError (INVALID_ARGUMENT)."""
    if len(request.session) != SESSION_BYTES:
        raise invalid("session", f"must be {SESSION_BYTES} random bytes")
    if request.method not in people_pb2.Method.values():
        raise invalid("method", "must be one of the values defined in watchword.v1")
    if request.pin:
        fields.passcode("pin", request.pin)
    return BeginChallenge(
        user_id=fields.user_id(request.user_id),
        session=blake2b(request.session, digest_size=SESSION_BYTES).digest(),
        method=Method(request.method),
        shows_number=request.shows_number,
        pin_given=bool(request.pin),
        language=language(request.language),
        application=fields.shown_text("client.application", request.client.application, limits.APPLICATION_BYTES_MAX),
        address=fields.shown_text("client.address", request.client.address, limits.ADDRESS_BYTES_MAX),
    )


def exempt_command(request: messages.ExemptRequest) -> Exempt:
    """Validate an Exempt request and build its command. Raises CallError (INVALID_ARGUMENT)."""
    return Exempt(
        user_id=fields.user_id(request.user_id),
        network=request.network,
        remembered_ms=1000
        * fields.check_range("remembered_seconds", request.remembered_seconds, 0, REMEMBERED_MS_MAX // 1000),
        bypass=request.bypass,
        application=fields.shown_text("client.application", request.client.application, limits.APPLICATION_BYTES_MAX),
        address=fields.shown_text("client.address", request.client.address, limits.ADDRESS_BYTES_MAX),
    )


def language(tag: str) -> str:
    return fields.visible_ascii("language", tag, limits.LANGUAGE_CHARACTERS_MAX) if tag else ""


def challenge_id(text: str) -> bytes:
    """Decode a challenge id. Raises CallError (INVALID_ARGUMENT)."""
    try:
        key = bytes.fromhex(text)
    except ValueError:
        key = b""
    if len(key) != ID_BYTES:
        raise invalid("challenge_id", f"must be the {2 * ID_BYTES} hexadecimal digits of a response's challenge_id")
    return key


def await_s(time_remaining: Callable[[], float | None]) -> float:
    """Return how many seconds a call may wait for a user. Raises CallError (DEADLINE_EXCEEDED).

    Such a call usually waits until its time is up, so the margin must cover the whole round trip of a distant or busy
    caller. A call that is too short for that margin still waits a while, or its caller would poll without a pause.
    """
    remaining = time_remaining()
    if remaining is None:
        return limits.DEADLINE_S_DEFAULT
    if remaining <= 0:
        raise CallError(ErrorKind.DEADLINE_PASSED)
    remaining = min(remaining, limits.AWAIT_S_MAX)
    return max(remaining - limits.AWAIT_MARGIN_S, remaining * limits.AWAIT_FRACTION_MIN)
