"""The calls of first_factor.proto."""

from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in import refusals
from cluster.state.apply import State
from cluster.state.core.names import is_user_id
from cluster.state.core.results import ACCEPTANCES, Reason, Result
from cluster.state.first_factor import deciding
from cluster.state.first_factor.commands import (
    FinishPasswordChange,
    IdentifyByPasskey,
    PasskeyWorth,
    ReleasePasswordTry,
    ReserveFamiliarTry,
    ReserveLogonTry,
    ReservePasswordTry,
)
from cluster.state.first_factor.records import PasswordChange
from cluster.state.rules import enforcement
from cluster.state.sign_in.commands import RecordLogonNames
from cluster.state.sign_in.proofs import proof_of
from cluster.state.sign_in.records import ATTEMPTS, LOGON_NAMES, REPORTED_NAMES_MAX
from cluster.state.users import standing
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import USER_DETAILS, USERS, email_term
from cluster.state.users.resolver import bound_account
from watchword.first_factor_calls import NAME_BYTES_MAX, NAMES_MAX
from watchword.names import bare_name, normalised_name
from watchword.v1 import authentication_pb2_grpc
from watchword.v1 import first_factor_pb2 as messages
from watchword.v1.authentication_pb2 import IdentifyByCodeResponse, Proof

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class FirstFactorCalls(authentication_pb2_grpc.AuthenticationServicer):
    """A part of `AuthenticationService`."""

    _gateway: StateGateway

    async def ReservePasswordTry(
        self, request: messages.ReservePasswordTryRequest, context: Context
    ) -> messages.ReservePasswordTryResponse:
        command_type: type[ReservePasswordTry]
        if request.logon:
            command_type = ReserveLogonTry
        elif request.familiar:
            command_type = ReserveFamiliarTry
        else:
            command_type = ReservePasswordTry
        command = command_type(
            fields.user_id(request.user_id),
            fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX),
            fields.check_max_bytes("user_address", request.user_address, limits.ADDRESS_BYTES_MAX),
            fields.check_max_bytes("passkey_user_id", request.passkey_user_id, limits.USER_ID_BYTES_MAX),
        )
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReservePasswordTryResponse(
            allowed=result.reason is Reason.ACCEPTED, user_id=command.ANSWER.value_of(result)
        )

    async def ReleasePasswordTry(
        self, request: messages.ReleasePasswordTryRequest, context: Context
    ) -> messages.ReleasePasswordTryResponse:
        command = ReleasePasswordTry(
            fields.user_id(request.user_id),
            fields.visible_ascii("reserve_request_id", request.reserve_request_id, limits.REQUEST_ID_CHARACTERS_MAX),
            request.accepted,
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReleasePasswordTryResponse(
            permanent_id=permanent_id(self._gateway.state, command.user_id).hex()
        )

    async def FinishPasswordChange(
        self, request: messages.FinishPasswordChangeRequest, context: Context
    ) -> messages.FinishPasswordChangeResponse:
        if request.outcome not in [int(each) for each in PasswordChange if each.is_outcome]:
            raise invalid("outcome", "must be one of the outcomes of PasswordChange")
        begin_request_id = fields.visible_ascii(
            "begin_request_id", request.begin_request_id, limits.REQUEST_ID_CHARACTERS_MAX
        )
        command = FinishPasswordChange(
            fields.user_id(request.user_id), begin_request_id, PasswordChange(request.outcome)
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.FinishPasswordChangeResponse()

    async def RecordRefusals(
        self, request: messages.RecordRefusalsRequest, context: Context
    ) -> messages.RecordRefusalsResponse:
        command = refusals.command_of(self._gateway.state, request.refusals)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RecordRefusalsResponse()

    async def FindKnownNames(
        self, request: messages.FindKnownNamesRequest, _context: Context
    ) -> messages.FindKnownNamesResponse:
        if len(request.names) > NAMES_MAX or any(len(each.encode()) > NAME_BYTES_MAX for each in request.names):
            raise invalid("names", f"must have at most {NAMES_MAX} entries, each of at most {NAME_BYTES_MAX} bytes")
        return messages.FindKnownNamesResponse(known=[_is_known(self._gateway.state, each) for each in request.names])

    async def RecordLogonNames(
        self, request: messages.RecordLogonNamesRequest, context: Context
    ) -> messages.RecordLogonNamesResponse:
        if len(request.users) > REPORTED_NAMES_MAX:
            raise invalid("users", f"must have at most {REPORTED_NAMES_MAX} entries")
        pairs = ((normalised_name(user), bare_name(typed)) for typed, user in request.users.items())
        valid = sorted(
            (user_id, name) for user_id, name in pairs if is_user_id(user_id.encode()) and is_user_id(name.encode())
        )
        await self._gateway.propose_or_raise(RecordLogonNames(tuple(valid)), request.request_id, context)
        return messages.RecordLogonNamesResponse()

    async def RecheckFirstFactor(
        self, request: messages.RecheckFirstFactorRequest, context: Context
    ) -> messages.RecheckFirstFactorResponse:
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        stands = deciding.stands(state, user_id, request.permanent_id, request.directory_id, by_pin=request.by_pin)
        return messages.RecheckFirstFactorResponse(stands=stands)


def _is_known(state: State, typed: str) -> bool:
    """Whether a typed name or email address may belong to a user who has recent sign-in attempts."""
    bare = bare_name(typed).encode()
    by_name = (bare, *state.find(USERS, bare), *state.find(LOGON_NAMES, bare))
    users = (*by_name, *state.find(USER_DETAILS, email_term(typed)))
    return any(state.read_packed(ATTEMPTS, each) is not None for each in users)


def passkey_identity_response(state: State, result: Result, token_id: str) -> messages.IdentifyByPasskeyResponse:
    if (identification := IdentifyByPasskey.ANSWER.value_of(result)) is None:
        return messages.IdentifyByPasskeyResponse()
    proved_ms, (worth, user_id) = identification
    return messages.IdentifyByPasskeyResponse(
        user_id=user_id,
        directory_id=bound_account(state, user_id),
        accepted=worth >= PasskeyWorth.SECOND_FACTOR,
        sufficient=worth is PasskeyWorth.BOTH_FACTORS,
        proved_ms=proved_ms,
        token_id=token_id,
        unmatched=standing.needs_mark(state, user_id),
    )


def code_identity_response(state: State, result: Result, user_id: str) -> IdentifyByCodeResponse:
    """Build the response to IdentifyByCode.

    The time is that of the recorded attempt, because the result may be the remembered one of a repeated request.
    """
    attempts = state.read(ATTEMPTS, user_id.encode()) or ()
    decided = (result.reason, result.token_id)
    proved_ms = max((each.at_ms for each in attempts if (each.reason, each.token_id) == decided), default=0)
    if not proved_ms or result.reason not in ACCEPTANCES | enforcement.REFUSALS:
        return IdentifyByCodeResponse()
    method = proof_of(state, result.token_id) if result.reason is Reason.ACCEPTED else 0
    return IdentifyByCodeResponse(user_id=user_id, method=Proof.ValueType(method), proved_ms=proved_ms)
