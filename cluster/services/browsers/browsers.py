"""The calls of browsers.proto that front ends make."""

import re
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Final, TypeAlias

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in.authentication import access_of, client_info
from cluster.services.users.identities import checked_groups, claims_message
from cluster.state.browsers import finishing, forgetting
from cluster.state.browsers.commands import (
    AccountCheck,
    FinishSignIn,
    FirstProof,
    RecheckSignIn,
    RememberBrowser,
    UseBrowser,
    WantedClaims,
)
from cluster.state.browsers.forgetting import remembered
from cluster.state.browsers.records import METHODS, NAME_BYTES_MAX, SIGN_IN_ID_BYTES
from cluster.state.core import expiring
from cluster.state.core.results import Reason
from cluster.state.rules import enforcement
from cluster.state.sessions import links
from cluster.state.sessions.commands import RequestSetupLink
from cluster.state.sessions.records import Proof
from cluster.state.users.identities import PERMANENT_ID_BYTES
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import browsers_pb2 as messages
from watchword.v1 import challenges_pb2_grpc
from watchword.v1.identities_pb2 import GetClaimsResponse

# ruff: noqa: N802 - methods are named as in the contract

Context: TypeAlias = aio.ServicerContext[Any, Any]

SECRET_BYTES: Final = 32


class BrowserCalls(challenges_pb2_grpc.ChallengesServicer):
    """A mixin of ChallengesService, which sets the attribute."""

    _gateway: StateGateway

    async def RememberBrowser(
        self, request: messages.RememberBrowserRequest, context: Context
    ) -> messages.RememberBrowserResponse:
        if len(request.name.encode()) > NAME_BYTES_MAX or not request.name.isprintable():
            raise invalid("name", f"must be at most {NAME_BYTES_MAX} bytes of printable text")
        user_id, method = fields.user_id(request.user_id), next(iter(_methods([request.method])), Proof.NONE)
        command = RememberBrowser(
            user_id, _digest(request.secret), method, request.name, *client_info(request.client), request.needs_factor
        )
        result = await self._gateway.change(command, request.request_id, context, access=access_of(request.client))
        state = self._gateway.state
        found = (
            each for each in remembered(state, user_id, state.position.stamp_ms) if each.id == command.ANSWER.of(result)
        )
        return messages.RememberBrowserResponse(until_ms=next((each.until_ms for each in found), 0))

    async def UseBrowser(self, request: messages.UseBrowserRequest, context: Context) -> messages.UseBrowserResponse:
        """Decide in the log, so that a node that lags behind a revocation accepts no browser."""
        command = UseBrowser(
            fields.user_id(request.user_id),
            _digest(request.secret),
            _methods(request.methods),
            request.max_age_seconds * 1000 if request.HasField("max_age_seconds") else None,
            *client_info(request.client),
            request.needs_factor,
        )
        result = await self._gateway.change(command, request.request_id, context, access=access_of(request.client))
        signed_in = command.ANSWER.of(result)
        if signed_in is None:
            return messages.UseBrowserResponse(decision=authentication.DECISION_REJECT)
        method, signed_in_ms = signed_in
        return messages.UseBrowserResponse(
            decision=authentication.DECISION_ACCEPT,
            method=authentication.Proof.ValueType(method),
            signed_in_ms=signed_in_ms,
        )

    async def RecheckSignIn(
        self, request: messages.RecheckSignInRequest, context: Context
    ) -> messages.RecheckSignInResponse:
        if not request.method or request.method not in set(map(int, Proof)):
            raise invalid("method", "must be the method with which the user was accepted")
        user_id, method = fields.user_id(request.user_id), Proof(request.method)
        command = RecheckSignIn(user_id, method, request.proved_ms, *client_info(request.client), request.needs_factor)
        result = await self._gateway.change(command, request.request_id, context, access=access_of(request.client))
        stands = result.reason is Reason.ACCEPTED
        return messages.RecheckSignInResponse(checked_ms=self._gateway.state.position.stamp_ms if stands else 0)

    async def FinishSignIn(
        self, request: messages.FinishSignInRequest, context: Context
    ) -> messages.FinishSignInResponse:
        """The claims are read after the command, since results are remembered. A later entry may have changed them."""
        command = _finish_command(request, self._gateway.state.identity.command_version)
        result = await self._gateway.change(command, request.request_id, context, access=access_of(request.client))
        state, cause = self._gateway.state, command.ANSWER.of(result)
        generation = 0 if cause else forgetting.generation(state, command.user_id)
        if command.claims is None or cause not in {"", finishing.GROUPS_UNKNOWN}:
            return messages.FinishSignInResponse(
                accepted=result.reason is Reason.ACCEPTED, cause=cause, generation=generation
            )
        if not finishing.is_same_user(state, command):
            return messages.FinishSignInResponse(cause=finishing.ENDED)
        claims = claims_message(state, command.user_id, command.claims.groups)
        if cause or claims.unknown_groups:
            unknown = GetClaimsResponse(unknown_groups=claims.unknown_groups)
            return messages.FinishSignInResponse(cause=finishing.GROUPS_UNKNOWN, claims=unknown)
        return messages.FinishSignInResponse(accepted=True, claims=claims, generation=generation)

    async def RequestSetupLink(
        self, request: messages.RequestSetupLinkRequest, context: Context
    ) -> messages.RequestSetupLinkResponse:
        user_id, access = fields.user_id(request.user_id), access_of(request.client)
        command = RequestSetupLink(user_id, request.by_email, *client_info(request.client), request.needs_factor)
        result = await self._gateway.change(command, request.request_id, context, access=access)
        key = command.ANSWER.of(result)
        if not key:
            return messages.RequestSetupLinkResponse(granted=key is not None)
        state, place = self._gateway.state, enforcement.place_of(command, access)
        rule = enforcement.verdict_at(state, state.access_rules, place, user_id, state.position.stamp_ms).rule
        drawn = links.drawn_for(state, current_caller().identity, request.request_id, user_id)
        return messages.RequestSetupLinkResponse(
            granted=True,
            secret=links.text_of(key[: expiring.MINUTE_BYTES] + drawn),
            methods=(authentication.Proof.ValueType(each) for each in sorted(METHODS) if not rule or rule.allows(each)),
        )


def _finish_command(request: messages.FinishSignInRequest, command_version: int) -> FinishSignIn:
    for name, values in (("method", Proof), ("first", FirstProof), ("account_check", AccountCheck)):
        if getattr(request, name) not in list(values):
            raise invalid(name, f"must be a value of {values.__name__}")
    email = fields.bounded("claims.email", request.claims.email, limits.USER_TEXT_BYTES_MAX)
    claims = WantedClaims(checked_groups(request.claims.groups, command_version), request.claims.needs_email, email)
    return FinishSignIn(
        fields.user_id(request.user_id),
        Proof(request.method),
        request.proved_ms,
        *client_info(request.client),
        request.needs_factor,
        sign_in_id=fields.exactly("sign_in_id", request.sign_in_id, SIGN_IN_ID_BYTES),
        remembered=request.remembered,
        first=FirstProof(request.first),
        permanent_id=fields.bounded("permanent_id", request.permanent_id, 2 * PERMANENT_ID_BYTES),
        directory_id=fields.bounded("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX),
        passkey_id=request.passkey_id and fields.token_id(request.passkey_id),
        passwordless=request.passwordless,
        account_check=AccountCheck(request.account_check),
        claims=claims if request.HasField("claims") else None,
        unsuitable=request.unsuitable,
    )


def _methods(values: Sequence[int]) -> tuple[Proof, ...]:
    """Those of the methods that can be remembered."""
    return tuple(each for each in sorted(METHODS) if each in values)


def browser_id(text: str) -> str:
    if not re.fullmatch("[0-9a-f]{16}", text):
        raise invalid("browser_id", "must be the id of a remembered browser")
    return text


def _digest(secret: bytes) -> bytes:
    if len(secret) != SECRET_BYTES:
        raise invalid("secret", f"must be {SECRET_BYTES} bytes")
    return sha256(secret).digest()
