"""The Administration calls for PINs, and for codes that are issued to users."""

from collections.abc import Callable, Sequence
from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.app import activations
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned.owner_calls import calls_of_owner
from cluster.services.rules.review import refusing_bypass
from cluster.services.sign_in.authentication import request_context_of
from cluster.services.sign_in.sign_ins import SignIns
from cluster.state.app.commands import IssueActivation
from cluster.state.apply import State
from cluster.state.sessions.commands import SendEnrollment
from cluster.state.sign_in import one_time_codes
from cluster.state.sign_in.commands import ImportPin, IssueBypass, IssueOpenBypass, IssueRecoveryCodes, RevokeBypass
from cluster.state.sign_in.records import BYPASSES, RECOVERY_CODES, PinHash
from factors import pin as pins
from factors import recovery
from factors.passcode import normalise
from watchword.v1 import administration_pb2_grpc
from watchword.v1 import codes_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class CodeAdministration(administration_pb2_grpc.AdministrationServicer):
    """A mixin of AdministrationService, which sets the attributes."""

    _gateway: StateGateway
    _sign_ins: SignIns
    _random_bytes: Callable[[int], bytes]

    async def SetPin(self, request: messages.SetPinRequest, context: Context) -> messages.SetPinResponse:
        user_id = fields.user_id(request.user_id)
        pin = normalise(fields.passcode("pin", request.pin))
        await self._sign_ins.set_pin(user_id, pin, request.must_change, request_context_of(request.request_id, context))
        return messages.SetPinResponse()

    async def ImportPin(self, request: messages.ImportPinRequest, context: Context) -> messages.ImportPinResponse:
        imported = request.hash
        hashed = PinHash(imported.salt, imported.hash, imported.memory_kib, imported.passes, imported.lanes)
        if not pins.is_importable(hashed.salt, hashed.hash, hashed.cost):
            raise invalid("hash", "must have the lengths that the contract names, and at most its cost")
        await self._gateway.propose_or_raise(
            ImportPin(fields.user_id(request.user_id), hashed), request.request_id, context
        )
        return messages.ImportPinResponse()

    async def IssueRecoveryCodes(
        self, request: messages.IssueRecoveryCodesRequest, context: Context
    ) -> messages.IssueRecoveryCodesResponse:
        owner = calls_of_owner(self._gateway)
        command = (
            owner.recovery_codes_command(request) if owner else IssueRecoveryCodes(fields.user_id(request.user_id))
        )
        user_id = command.user_id
        generated = make_fingerprints(
            self._gateway.state,
            request.request_id,
            user_id,
            recovery.RECOVERY_CODES,
            self._random_bytes(recovery.SALT_BYTES),
        )
        await self._gateway.propose_or_raise(command, request.request_id, context, generated)
        stored = self._gateway.state.read(RECOVERY_CODES, user_id.encode())
        if stored is None:
            raise CallError(ErrorKind.CODES_REPLACED)
        codes = recover_issued_codes(
            self._gateway.state, request.request_id, user_id, recovery.RECOVERY_CODES, stored.salt, stored.fingerprints
        )
        return messages.IssueRecoveryCodesResponse(codes=codes)

    async def IssueBypass(self, request: messages.IssueBypassRequest, context: Context) -> messages.IssueBypassResponse:
        user_id = fields.user_id(request.user_id)
        if request.revoke:
            await self._gateway.propose_or_raise(RevokeBypass(user_id), request.request_id, context)
            return messages.IssueBypassResponse()
        if not request.reason.strip():
            raise invalid("reason", "must not be empty")
        command_type = IssueOpenBypass if request.without_code else IssueBypass
        command = command_type(
            user_id,
            fields.check_range(
                "seconds",
                request.seconds or limits.BYPASS_SECONDS_DEFAULT,
                limits.BYPASS_SECONDS_MIN,
                limits.BYPASS_SECONDS_MAX,
            ),
            fields.shown_text("reason", request.reason, limits.BYPASS_REASON_BYTES_MAX),
        )
        generated = make_fingerprints(
            self._gateway.state, request.request_id, user_id, 1, self._random_bytes(recovery.SALT_BYTES)
        )
        await self._gateway.propose_or_raise(command, request.request_id, context, generated)
        bypass = self._gateway.state.read(BYPASSES, user_id.encode())
        if bypass is None:
            raise CallError(ErrorKind.CODES_REPLACED)
        (passcode,) = recover_issued_codes(
            self._gateway.state, request.request_id, user_id, 1, bypass.salt, (bypass.fingerprint,)
        )
        return messages.IssueBypassResponse(
            passcode=passcode, expires_ms=bypass.expires_ms, refused_at=refusing_bypass(self._gateway.state, user_id)
        )

    async def SendEnrolment(
        self, request: messages.SendEnrolmentRequest, context: Context
    ) -> messages.SendEnrolmentResponse:
        await self._gateway.propose_or_raise(
            SendEnrollment(fields.user_id(request.user_id)), request.request_id, context
        )
        return messages.SendEnrolmentResponse()

    async def IssueActivation(
        self, request: messages.IssueActivationRequest, context: Context
    ) -> messages.IssueActivationResponse:
        user_id = fields.user_id(request.user_id)
        state = self._gateway.state
        generated = activations.make_generated(state, request.request_id, user_id)
        await self._gateway.propose_or_raise(IssueActivation(user_id), request.request_id, context, generated)
        activation = activations.activation_message(self._gateway.state, request.request_id, user_id)
        return messages.IssueActivationResponse(activation=activation)


def make_fingerprints(state: State, request_id: str, user_id: str, count: int, salt: bytes) -> bytes:
    """Return the salt and the fingerprints of new codes, which go into the log instead of the codes."""
    codes = _derive_codes(state, request_id, user_id, count, salt)
    return salt + b"".join(recovery.fingerprint(code, salt) for code in codes)


def recover_issued_codes(
    state: State, request_id: str, user_id: str, count: int, salt: bytes, kept: Sequence[bytes]
) -> tuple[str, ...]:
    """The codes that this request issued. Raises CallError if they were used or replaced since."""
    codes = _derive_codes(state, request_id, user_id, count, salt)
    if not {recovery.fingerprint(code, salt) for code in codes}.issuperset(kept):
        raise CallError(ErrorKind.CODES_REPLACED)
    return codes


def _derive_codes(state: State, request_id: str, user_id: str, count: int, salt: bytes) -> tuple[str, ...]:
    return one_time_codes.codes_of(
        state, current_caller().identity, fields.request_id(request_id), user_id, salt, count
    )
