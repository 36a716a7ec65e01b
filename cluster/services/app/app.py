"""The App service, with which users activate the Watchword app on a phone and answer sign-in requests."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
from google.protobuf.message import DecodeError
from grpc import aio

from cluster.services import limits
from cluster.services.app.activations import Searches
from cluster.services.challenges.challenges import await_s, challenge_id
from cluster.services.challenges.waiting_room import WaitingRoom
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import error_of_result, raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.sessions.self_service import device_name
from cluster.services.sign_in.authentication import request_context_of
from cluster.services.tokens.passkeys import Passkeys
from cluster.state.app import app_devices
from cluster.state.app.app_devices import Visit
from cluster.state.app.commands import Activate, AnswerQuestion, OpenVisit, SetPush
from cluster.state.app.records import SEEN_MS, Activation, Answer, AppDevice, is_listed
from cluster.state.apply import State
from cluster.state.challenges import reads as challenge_reads
from cluster.state.challenges.challenge_ends import end_of
from cluster.state.challenges.records import CHALLENGES, LEASE_OF, USER_CHALLENGES, Challenge, Expected
from cluster.state.clients.records import CONNECTORS
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason, Refused
from cluster.state.tokens.records import Token
from cluster.state.users.reads import get_details
from cluster.state.users.records import Method
from factors import recovery
from factors.passcode import normalise
from watchword.v1 import app_pb2 as messages
from watchword.v1 import app_pb2_grpc, phones_pb2

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]

_encode: Final = msgspec.msgpack.Encoder().encode
_ACTIVATED: Final = {
    Reason.ACCEPTED: messages.ActivateResponse.OUTCOME_ACTIVATED,
    Reason.WRONG: messages.ActivateResponse.OUTCOME_PASSKEY,
}


class AppService(app_pb2_grpc.AppServicer):
    """Implements App. It needs the node's clock (`wall_ms`), because log time stops in an idle cluster."""

    def __init__(
        self, gateway: StateGateway, passkeys: Passkeys, room: WaitingRoom, wall_ms: Callable[[], int]
    ) -> None:
        self._gateway = gateway
        self._passkeys = passkeys
        self._room = room
        self._wall_ms = wall_ms
        self._searches = Searches(wall_ms)

    # Activation

    async def BeginActivation(
        self, request: messages.BeginActivationRequest, context: Context
    ) -> messages.BeginActivationResponse:
        digest, activation = await self.activation(request.code, context)
        if activation is None:
            return messages.BeginActivationResponse()
        if activation.device:
            # Another user may have seen the code. This command is refused, but records an event, at most once a
            # minute for each code.
            await self._gateway.propose_or_raise(Activate(digest, b"", ""), f"spent-{digest.hex()}", context)
            return messages.BeginActivationResponse()
        options = self._passkeys.activation_options(activation.user_id, digest)
        return messages.BeginActivationResponse(passkey_options=options)

    async def Activate(self, request: messages.ActivateRequest, context: Context) -> messages.ActivateResponse:
        name = device_name(request.name)
        origin = request_context_of(request.request_id, context)
        digest, activation = await self.activation(request.code, context)
        if activation is None:
            return messages.ActivateResponse(outcome=messages.ActivateResponse.OUTCOME_CODE)
        made = await self._passkeys.check_new(request.passkey, digest, origin, in_app=True)
        if made is None:
            return messages.ActivateResponse(outcome=messages.ActivateResponse.OUTCOME_PASSKEY)
        command = Activate(digest, made.credential, made.domain, made.synced, name)
        left_s = origin.deadline - asyncio.get_running_loop().time()
        result = await self._gateway.propose(command, origin.request_id, origin.client, left_s, made.facts)
        if (result.code, result.field) == (Code.FAILED_PRECONDITION, "tokens_per_user"):
            return messages.ActivateResponse(outcome=messages.ActivateResponse.OUTCOME_FULL)
        raise_if_refused(result)
        answer = messages.ActivateResponse(
            outcome=_ACTIVATED.get(result.reason, messages.ActivateResponse.OUTCOME_CODE), device_id=result.token_id
        )
        if result.token_id:
            answer.visit = self._visit_of(origin.request_id, result.token_id)
        return answer

    async def activation(self, typed: str, context: Context) -> tuple[bytes, Activation | None]:
        """Return the digest of a code and its activation, if any. Another node may have just issued the code."""
        code = recovery.canonical(normalise(fields.check_max_bytes("code", typed, limits.PASSCODE_BYTES_MAX)))
        state = self._gateway.state
        digest = app_devices.digest_of(state, code)
        found = app_devices.find(state, digest, state.position.stamp_ms)
        if found is None and self._searches.may_begin():
            state = await self._gateway.read_latest_state(context)
            found = app_devices.find(state, digest, state.position.stamp_ms)
        return digest, None if found is None else found[1]

    # Visits

    async def BeginVisit(self, request: messages.BeginVisitRequest, context: Context) -> messages.BeginVisitResponse:
        return messages.BeginVisitResponse(passkey_options=self._passkeys.visit_options())

    async def OpenVisit(self, request: messages.OpenVisitRequest, context: Context) -> messages.OpenVisitResponse:
        answer = await self._passkeys.check(
            request.passkey, request_context_of(request.request_id, context), Role.RELAY
        )
        command = OpenVisit(answer.token_id, answer.challenge)
        result = await self._gateway.propose_or_raise(command, request.request_id, context, answer.facts)
        if not result.token_id:
            return messages.OpenVisitResponse()
        visit = self._visit_of(request.request_id, result.token_id)
        return messages.OpenVisitResponse(device_id=result.token_id, visit=visit)

    def _visit_of(self, request_id: str, token_id: str) -> bytes:
        return app_devices.visit_of(self._gateway.state, current_caller().identity, request_id, token_id)

    async def _device(self, visit: Visit, context: Context) -> tuple[Token, AppDevice]:
        """Return the device that has this visit secret. Raises CallError (FAILED_PRECONDITION)."""
        with suppress(Refused):
            return app_devices.device_of(self._gateway.state, *visit)
        try:
            return app_devices.device_of(await self._gateway.read_latest_state(context), *visit)
        except Refused as refused:
            raise error_of_result(refused.result) or CallError(ErrorKind.INTERNAL) from None

    async def SetPush(self, request: messages.SetPushRequest, context: Context) -> messages.SetPushResponse:
        visit = visit_of(request.visit)
        address = request.address
        if address and not is_listed(address, self._gateway.state.settings.push_services):
            raise invalid("address", "must be an https URL on a host in the setting push_services")
        _token, device = await self._device(visit, context)
        same = (device.push_address, device.push_p256dh, device.push_auth) == (address, request.p256dh, request.auth)
        if not same or self._wall_ms() >= device.seen_ms + SEEN_MS:
            command = SetPush(*visit, address, request.p256dh, request.auth)
            await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.SetPushResponse()

    # Questions

    async def GetQuestions(
        self, request: messages.GetQuestionsRequest, context: Context
    ) -> messages.GetQuestionsResponse:
        visit = visit_of(request.visit)
        known = set(request.known)
        loop = asyncio.get_running_loop()
        caller = current_caller()
        until_s = loop.time() + await_s(context.time_remaining)
        while True:
            token, device = await self._device(visit, context)
            answer = self._questions(visit.token_id, token, device)
            left_s = until_s - loop.time()
            is_same = {each.question_id for each in answer.questions} == known
            if not request.wait or not is_same or left_s <= 0 or self._room.closed:
                return answer
            await self._room.wait_for_change(token.user_id, min(left_s, limits.AWAIT_LOOK_S))
            caller.authorize()

    def _questions(self, token_id: str, token: Token, device: AppDevice) -> messages.GetQuestionsResponse:
        state = self._gateway.state
        user_id = token.user_id
        now_ms = max(self._wall_ms(), state.position.stamp_ms)
        block = challenge_reads.get_block(state, user_id, now_ms)
        answer = messages.GetQuestionsResponse(
            user_id=user_id,
            device_id=token_id,
            device_name=token.name,
            language=get_details(state, user_id).language,
            push_key=push_key(state),
            push=bool(device.push_address),
            paused_until_ms=challenge_reads.paused_until_ms(state, user_id, now_ms),
            blocked_until_ms=block.until_ms if block is not None else 0,
        )
        if (found := open_question(state, user_id, now_ms)) is not None:
            answer.questions.append(self._question(found[0].hex(), found[1], token))
        return answer

    def _question(self, question_id: str, challenge: Challenge, token: Token) -> messages.Question:
        return messages.Question(
            question_id=question_id,
            application=challenge.application,
            address=challenge.address,
            began_ms=challenge.began_ms,
            until_ms=challenge.until_ms,
            number_needed=challenge.expected is Expected.NUMBER,
            passkey_options=self._passkeys.approval_options(token, question_id, challenge.application),
        )

    async def Answer(self, request: messages.AnswerRequest, context: Context) -> messages.AnswerResponse:
        if request.answer not in set(map(int, Answer)):
            raise invalid("answer", "must be one of the values defined in watchword.v1")
        visit = visit_of(request.visit)
        key = challenge_id(request.question_id)
        answer = Answer(request.answer)
        number = ""
        facts = b""
        if answer is Answer.APPROVE:
            number = "".join(fields.check_max_bytes("number", request.number, limits.APP_NUMBER_BYTES_MAX).split())
            token, _device = await self._device(visit, context)
            challenge = self._gateway.state.read(CHALLENGES, key)
            if challenge is None:
                challenge = (await self._gateway.read_latest_state(context)).read(CHALLENGES, key)
            signed = (key.hex(), challenge.application if challenge is not None else "", number)
            origin = request_context_of(request.request_id, context)
            facts = _encode(await self._passkeys.check_approval(request.passkey, token, signed, origin))
        command = AnswerQuestion(*visit, key, answer, number)
        result = await self._gateway.propose_or_raise(command, request.request_id, context, facts)
        return messages.AnswerResponse(
            outcome=messages.AnswerResponse.Outcome.ValueType(command.ANSWER.value_of(result))
        )


def open_question(state: State, user_id: str, now_ms: int) -> tuple[bytes, Challenge] | None:
    """Return the id and the record of the user's pending app challenge, if there is one."""
    own = state.read(USER_CHALLENGES, user_id.encode())
    challenge = None if own is None else state.read(CHALLENGES, own.latest)
    if own is None or challenge is None or challenge.method is not Method.APP:
        return None
    return (own.latest, challenge) if end_of(state, challenge, now_ms) is Reason.NONE else None


def visit_of(secret: bytes) -> Visit:
    """Parse a visit secret. Raises CallError (INVALID_ARGUMENT)."""
    return app_devices.split_visit_secret(fields.check_length("visit", secret, app_devices.VISIT_BYTES))


def push_key(state: State) -> str:
    """Return the public key of the push connector, or an empty string if there is none."""
    connector = state.read(CONNECTORS, LEASE_OF[Method.APP].encode())
    with suppress(DecodeError):
        return phones_pb2.Routes.FromString(b"" if connector is None else connector.memory).push_key
    return ""
