"""The Authentication service, which checks a passcode and returns a decision."""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.core.streams import StreamLimits
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned.owner_calls import own_user_id, owned_application
from cluster.services.roles import may_know_reasons
from cluster.services.sign_in import restored_codes
from cluster.services.sign_in.first_factor import FirstFactorCalls, code_identity_response, passkey_identity_response
from cluster.services.sign_in.ms_chap import make_wrong_passcode
from cluster.services.sign_in.programs import overwrite_claimed_application
from cluster.services.sign_in.sign_ins import PinChange, RequestContext, SignIns, without_pin
from cluster.services.sign_in.streams import Respond, VerifyStreams
from cluster.services.tokens import offline_keys
from cluster.services.tokens.passkeys import Passkeys
from cluster.services.users.identities import IdentityAuthentication
from cluster.state.core import expiring
from cluster.state.core.records import NO_ACCESS, AccessContext, PageAccess, Role
from cluster.state.core.results import Decision, Reason, Result
from cluster.state.first_factor.commands import BeginPasswordChange, IdentifyByPasskey
from cluster.state.first_factor.records import CHANGE_ID_BYTES
from cluster.state.owned.commands import VerifyOwned
from cluster.state.rules.records import METHODS
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import commands
from cluster.state.sign_in.commands import (
    IdentifyByCode,
    PutContinuation,
    TakeContinuation,
    Verify,
    VerifyPasskey,
    VerifyWithoutPassword,
)
from cluster.state.sign_in.continuations import continuation_of, find_continuation
from cluster.state.sign_in.proofs import proof_of
from cluster.state.sign_in.records import CONTINUATIONS
from cluster.state.users import resolver
from cluster.state.users.reads import get_details, has_details
from factors import ms_chap
from factors.ms_chap import Exchange
from factors.passcode import normalise
from watchword.names import normalised_name
from watchword.v1 import authentication_pb2 as messages
from watchword.v1.first_factor_pb2 import BeginPasswordChangeResponse, IdentifyByPasskeyResponse, PasswordChange

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class AuthenticationService(IdentityAuthentication, FirstFactorCalls):
    """Implements Authentication: it validates a request, builds its command, and turns the result into a response."""

    def __init__(
        self, gateway: StateGateway, sign_ins: SignIns, passkeys: Passkeys, stream_limits: StreamLimits | None = None
    ) -> None:
        self._gateway = gateway
        self._sign_ins = sign_ins
        self._passkeys = passkeys
        # The tasks of stream requests that hash a PIN. The event loop keeps only weak references to tasks.
        self._hashing: set[asyncio.Task[None]] = set()
        self.streams = VerifyStreams(self._begin_streamed_request, self._responder_for, stream_limits)

    async def Verify(self, request: messages.VerifyRequest, context: Context) -> messages.VerifyResponse:
        overwrite_claimed_application(self._gateway.state, current_caller().identity, request)
        origin = request_context_of(request.request_id, context, access_of(request.client))
        owner = owned_application(self._gateway.state, current_caller().identity)
        if request.passkey and not owner:
            result = await self._verify_passkey(request, origin, context)
        else:
            result = await self._sign_ins.verify(verify_command(request, owner), origin)
        respond = self._responder_for(current_caller().identity)
        return respond(result, request)

    async def _verify_passkey(
        self, request: messages.VerifyRequest, origin: RequestContext, context: Context
    ) -> Result:
        if request.passcode or request.HasField("token_id"):
            raise invalid("passkey", "must not be combined with a passcode or a token_id")
        user_id = fields.user_id(request.user_id)
        application, address = client_info(request.client)
        assertion = await self._passkeys.check(request.passkey, origin, Role.FRONTEND)
        command = VerifyPasskey(user_id, assertion.token_id, assertion.challenge, application, address)
        return await self._gateway.propose_or_raise(
            command, request.request_id, context, assertion.facts, origin.access
        )

    async def IdentifyByPasskey(
        self, request: messages.IdentifyByPasskeyRequest, context: Context
    ) -> IdentifyByPasskeyResponse:
        origin = request_context_of(request.request_id, context, access_of(request.client))
        assertion = await self._passkeys.check(request.passkey, origin, Role.FRONTEND)
        command = IdentifyByPasskey(assertion.token_id, assertion.challenge, *client_info(request.client))
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, assertion.facts, origin.access
        )
        return passkey_identity_response(self._gateway.state, result, assertion.token_id)

    async def IdentifyByCode(
        self, request: messages.IdentifyByCodeRequest, context: Context
    ) -> messages.IdentifyByCodeResponse:
        directory_id = fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX)
        user_id = resolver.resolve(self._gateway.state, fields.user_id(request.user_id), directory_id).user_id
        command = IdentifyByCode(
            user_id, fields.passcode("passcode", request.passcode), "", *client_info(request.client)
        )
        result = await self._sign_ins.verify(
            command, request_context_of(request.request_id, context, access_of(request.client))
        )
        return code_identity_response(self._gateway.state, result, user_id)

    async def BeginPasswordChange(
        self, request: messages.BeginPasswordChangeRequest, context: Context
    ) -> BeginPasswordChangeResponse:
        if request.method not in map(int, Proof):
            raise invalid("method", "must be a value of Proof")
        command = BeginPasswordChange(
            fields.user_id(request.user_id),
            fields.visible_ascii("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX),
            fields.check_length("change_id", request.change_id, CHANGE_ID_BYTES),
            *client_info(request.client),
            Proof(request.method),
            request.proved_ms,
            request.session and expiring.key_of(request.session),
        )
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, access=access_of(request.client)
        )
        return BeginPasswordChangeResponse(state=PasswordChange.ValueType(command.ANSWER.value_of(result)))

    async def VerifyMsChap(
        self, request: messages.VerifyMsChapRequest, context: Context
    ) -> messages.VerifyMsChapResponse:
        exchange = Exchange(
            fields.check_length("challenge", request.challenge, ms_chap.CHALLENGE_BYTES),
            fields.check_length("nt_response", request.nt_response, ms_chap.RESPONSE_BYTES),
        )
        as_typed = messages.VerifyRequest(
            user_id=request.user_id, passcode=make_wrong_passcode(exchange), client=request.client
        )
        command = verify_command(as_typed)
        await self._gateway.read_latest_state(context)  # so that this node knows the log time and the latest used codes
        origin = request_context_of(request.request_id, context, access_of(request.client))
        result, typed = await self._sign_ins.verify_ms_chap(command, exchange, origin)
        respond = self._responder_for(current_caller().identity)
        response = messages.VerifyMsChapResponse(decision=respond(result, as_typed))
        if result.decision is Decision.ACCEPT:
            response.authenticator_response = ms_chap.authenticator_response(typed, exchange)
            response.master_key = ms_chap.master_key(typed, exchange)
        return response

    async def ChangePin(self, request: messages.ChangePinRequest, context: Context) -> messages.ChangePinResponse:
        overwrite_claimed_application(self._gateway.state, current_caller().identity, request)
        change = pin_change(request)
        origin = request_context_of(request.request_id, context, access_of(request.client))
        result = await self._sign_ins.change_pin(change, origin)
        respond = self._responder_for(current_caller().identity)
        response = respond(result, messages.VerifyRequest(user_id=change.user_id))
        return messages.ChangePinResponse(decision=response.decision, reason=response.reason, advice=response.advice)

    async def BeginPasskey(
        self, request: messages.BeginPasskeyRequest, _context: Context
    ) -> messages.BeginPasskeyResponse:
        client = current_caller().identity
        if not request.user_id:
            return messages.BeginPasskeyResponse(options=self._passkeys.sign_in_options(client))
        if Role.FRONTEND not in self._gateway.state.roles_of(client):
            raise invalid("user_id", "must be empty unless the certificate has the role frontend")
        options = self._passkeys.plugin_options(fields.user_id(request.user_id), access_of(request.client))
        return messages.BeginPasskeyResponse(options=options)

    async def CheckOfflineKey(
        self, request: messages.CheckOfflineKeyRequest, context: Context
    ) -> messages.CheckOfflineKeyResponse:
        client = client_info(request.client)
        access = access_of(request.client)
        return await offline_keys.answer_key_check(self._gateway, request, client, access, context)

    async def PutContinuation(
        self, request: messages.PutContinuationRequest, context: Context
    ) -> messages.PutContinuationResponse:
        if not 0 < len(request.contents) <= limits.CONTINUATION_BYTES_MAX:
            raise invalid("contents", f"must be 1 to {limits.CONTINUATION_BYTES_MAX:,} bytes")
        seconds = fields.check_range("seconds", request.seconds, 1, limits.CONTINUATION_S_MAX)
        command = PutContinuation(fields.user_id(request.user_id), request.contents, seconds * 1000)
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.PutContinuationResponse(continuation_id=command.ANSWER.value_of(result))

    async def GetContinuation(
        self, request: messages.GetContinuationRequest, context: Context
    ) -> messages.GetContinuationResponse:
        state = await self._gateway.read_latest_state(context)
        client = current_caller().identity
        continuation_id = request.continuation_id
        if not continuation_id:
            user_id = fields.user_id(request.user_id)
            request_id = fields.request_id(request.put_request_id)
            order = state.keys(CONTINUATIONS)
            now_ms = state.position.stamp_ms
            continuation_id = find_continuation(order, client, user_id, request_id, now_ms)
        contents = continuation_of(state, client, continuation_id)
        return messages.GetContinuationResponse(contents=contents or b"")

    async def TakeContinuation(
        self, request: messages.TakeContinuationRequest, context: Context
    ) -> messages.TakeContinuationResponse:
        result = await self._gateway.propose_or_raise(
            TakeContinuation(request.continuation_id), request.request_id, context
        )
        taken = continuation_of(
            self._gateway.state, current_caller().identity, TakeContinuation.ANSWER.value_of(result)
        )
        return messages.TakeContinuationResponse(contents=taken or b"")

    async def VerifyStream(  # type: ignore[override] # it writes its responses itself
        self, request_iterator: AsyncIterator[messages.VerifyBatch], context: Context
    ) -> None:
        await self.streams.serve(request_iterator, context)

    def _begin_streamed_request(
        self,
        request: messages.VerifyRequest,
        identity: str,
        timeout_s: float,
        answer: Callable[[Result | CallError], None],
    ) -> None:
        """Start one request of a stream. `answer` gets its outcome."""
        overwrite_claimed_application(self._gateway.state, identity, request)
        command = verify_command(request, owned_application(self._gateway.state, identity))
        access = access_of(request.client)
        if not self._sign_ins.needs_pin(command) and without_pin(command) is command:
            self._gateway.propose_with_callback(command, request.request_id, identity, timeout_s, answer, access)
            return
        loop = asyncio.get_running_loop()
        origin = RequestContext(fields.request_id(request.request_id), identity, loop.time() + timeout_s, access)
        task = loop.create_task(self._verify_with_pin(command, origin, answer))
        self._hashing.add(task)
        task.add_done_callback(self._hashing.discard)

    async def _verify_with_pin(
        self, command: commands.Verify, origin: RequestContext, answer: Callable[[Result | CallError], None]
    ) -> None:
        outcome: Result | CallError = CallError(ErrorKind.INTERNAL)
        try:
            outcome = await self._sign_ins.verify(command, origin)
        except CallError as error:
            outcome = error
        finally:
            answer(outcome)  # also after an exception, or the request would keep its slot on the stream

    def _responder_for(self, identity: str) -> Respond:
        """Return a function that builds this client's response from a result and its request."""
        state = self._gateway.state
        roles = state.roles_of(identity)
        shows_reasons = may_know_reasons(roles)

        def respond(result: Result, request: messages.VerifyRequest) -> messages.VerifyResponse:
            response = verify_response(result, reasons=shows_reasons)
            if result.decision is Decision.ACCEPT:
                response.method = messages.Proof.ValueType(proof_of(state, result.token_id))
                if Role.OWNER in roles:  # its names are not those of the site's users
                    response.receipt = request.request_id
                elif roles and has_details(state):  # without a role, it may be an owner that was just revoked
                    details = get_details(state, normalised_name(request.user_id))
                    response.group = details.group
                    response.further_groups = details.other_groups
            elif result.reason is Reason.RESTORED and restored_codes.may_be_told(state, identity):
                response.reason = messages.REASON_RESTORED
                response.retry_after_ms = restored_codes.wait_ms(state, result.token_id)
            return response

        return respond


def client_info(client: messages.ClientInfo) -> tuple[str, str]:
    """Validate and return the application and the IP address. Raises CallError (INVALID_ARGUMENT)."""
    return (
        fields.shown_text("client.application", client.application, limits.APPLICATION_BYTES_MAX),
        fields.shown_text("client.address", client.address, limits.ADDRESS_BYTES_MAX),
    )


def access_of(client: messages.ClientInfo) -> AccessContext:
    """Validate and return what access rules match. Raises CallError (INVALID_ARGUMENT)."""
    key = client.application_key
    address = client.user_address
    password = client.password_checked
    if not (key or address or password or client.page_methods):
        return NO_ACCESS
    key = fields.shown_text("client.application_key", key, limits.APPLICATION_BYTES_MAX)
    address = fields.check_max_bytes("client.user_address", address, limits.ADDRESS_BYTES_MAX)
    if not client.page_methods:
        return AccessContext(key, address, password)
    if not (methods := METHODS.intersection(client.page_methods)):
        raise invalid("client.page_methods", "must have a method for the second factor")
    return PageAccess(key, address, password, tuple(sorted(methods)))


def request_context_of(request_id: str, context: Context, access: AccessContext = NO_ACCESS) -> RequestContext:
    """The origin of the current call."""
    deadline = asyncio.get_running_loop().time() + budget_s(context.time_remaining)
    return RequestContext(fields.request_id(request_id), current_caller().identity, deadline, access)


def pin_change(request: messages.ChangePinRequest) -> PinChange:
    """Validate and normalize a ChangePin request. Raises CallError (INVALID_ARGUMENT)."""
    return PinChange(
        user_id=fields.user_id(request.user_id),
        old_pin=normalise(fields.passcode("old_pin", request.old_pin)),
        code=normalise(fields.passcode("code", request.code)),
        new_pin=normalise(fields.passcode("new_pin", request.new_pin)),
        application=fields.shown_text("client.application", request.client.application, limits.APPLICATION_BYTES_MAX),
        address=fields.shown_text("client.address", request.client.address, limits.ADDRESS_BYTES_MAX),
    )


def verify_command(request: messages.VerifyRequest, owner: str = "") -> Verify:
    """Validate a Verify request and build its command. Raises CallError (INVALID_ARGUMENT).

    `owner` is the caller's application, if that has users of its own.
    """
    command_type = VerifyWithoutPassword if request.without_password else Verify
    if owner:
        if request.without_password:
            raise invalid("without_password", "must not be set by a program that owns its users")
        command_type = VerifyOwned
    return command_type(
        user_id=own_user_id(owner, request.user_id) if owner else fields.user_id(request.user_id),
        passcode=fields.passcode("passcode", request.passcode),
        token_id=fields.token_id(request.token_id) if request.HasField("token_id") else "",
        application=fields.shown_text("client.application", request.client.application, limits.APPLICATION_BYTES_MAX),
        address=fields.shown_text("client.address", request.client.address, limits.ADDRESS_BYTES_MAX),
    )


def advice_of(result: Result) -> messages.Advice.ValueType:
    """Return what the user should do. Every rejection has the same advice, so that it reveals nothing."""
    if result.decision is not Decision.ACCEPT:
        return messages.ADVICE_TRY_AGAIN
    return messages.ADVICE_CHANGE_PIN if result.reason is Reason.PIN_DUE else messages.ADVICE_UNSPECIFIED


def verify_response(result: Result, *, reasons: bool) -> messages.VerifyResponse:
    """Build the response. Without `reasons`, all rejections that depend on the user are identical."""
    is_accepted = result.decision is Decision.ACCEPT
    reasons = reasons or result.reason is Reason.UNKNOWN_APPLICATION
    return messages.VerifyResponse(
        decision=messages.DECISION_ACCEPT if is_accepted else messages.DECISION_REJECT,
        reason=messages.Reason.ValueType(result.reason) if reasons else messages.REASON_UNSPECIFIED,
        advice=advice_of(result),
        token_id=result.token_id if is_accepted or reasons else "",
    )
