"""The calls of browsers.proto that front ends make."""

import asyncio
import re
from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Final

from grpc import aio
from msgspec.structs import astuple, replace

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in.authentication import access_of, client_info
from cluster.services.sign_in.programs import overwrite_claimed_application
from cluster.services.site.session_cookie import with_sessions
from cluster.services.users.identities import checked_groups, claims_message
from cluster.state.browsers import finishing, forgetting, web_sessions
from cluster.state.browsers.callers import SessionRight, session_right
from cluster.state.browsers.commands import (
    AccountCheck,
    EndCause,
    EndWebSession,
    FinishSignIn,
    FinishWithSession,
    FirstProof,
    RecheckSignIn,
    RememberBrowser,
    UseBrowser,
    UseWebSession,
    WantedClaims,
)
from cluster.state.browsers.forgetting import list_remembered
from cluster.state.browsers.records import METHODS, NAME_BYTES_MAX, SESSION_MS_MAX, SIGN_IN_ID_BYTES
from cluster.state.core import expiring
from cluster.state.core.names import client_prefix
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.results import Code, Reason
from cluster.state.rules import enforcement
from cluster.state.sessions import links
from cluster.state.sessions.commands import EmailSetupLink, RequestSetupLink
from cluster.state.sessions.records import Proof
from cluster.state.site import revisions
from cluster.state.site.records import REVISIONS, Revision
from cluster.state.site.writing import present_file
from cluster.state.users.identities import PERMANENT_ID_BYTES, permanent_id
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import browsers_pb2 as messages
from watchword.v1 import challenges_pb2_grpc
from watchword.v1.identities_pb2 import GetClaimsResponse

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

SECRET_BYTES: Final = 32
HINTS_MAX: Final = 4
_INDEX_BYTES_MAX: Final = 64


class BrowserCalls(challenges_pb2_grpc.ChallengesServicer):
    """A mixin of ChallengesService, which sets the attribute."""

    _gateway: StateGateway
    _with_sessions: tuple[Revision | None, asyncio.Task[frozenset[str]]] | None = None

    async def _may_have_sessions(self, command: FinishWithSession | UseWebSession, access: AccessContext) -> bool:
        """Apply checks the caller's right again, but only a node can read the option in the site file."""
        state = self._gateway.state
        client = current_caller().identity
        application = enforcement.place_of(command, access).key
        service = enforcement.service_of(state, application)
        short = client.removeprefix(client_prefix(state.identity.cluster_id))
        if session_right(state, short, state.roles_of(client), service) is SessionRight.NONE:
            return False
        if not service:
            return True
        number = revisions.head_of(state).revision
        revision = state.read(REVISIONS, revisions.key_of(number))
        if self._with_sessions is None or self._with_sessions[0] != revision:  # all sign-ins share one parse
            self._with_sessions = revision, asyncio.create_task(with_sessions(present_file(state, number)))
        return application in await asyncio.shield(self._with_sessions[1])

    async def RememberBrowser(
        self, request: messages.RememberBrowserRequest, context: Context
    ) -> messages.RememberBrowserResponse:
        name = _browser_name("name", request.name)
        user_id = fields.user_id(request.user_id)
        method = next(iter(_methods([request.method])), Proof.NONE)
        command = RememberBrowser(
            user_id, _digest(request.secret), method, name, *client_info(request.client), request.needs_factor
        )
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, access=access_of(request.client)
        )
        state = self._gateway.state
        found = (
            each
            for each in list_remembered(state, user_id, state.position.stamp_ms)
            if each.id == command.ANSWER.value_of(result)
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
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, access=access_of(request.client)
        )
        signed_in = command.ANSWER.value_of(result)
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
        user_id = fields.user_id(request.user_id)
        method = Proof(request.method)
        command = RecheckSignIn(user_id, method, request.proved_ms, *client_info(request.client), request.needs_factor)
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, access=access_of(request.client)
        )
        stands = result.reason is Reason.ACCEPTED
        return messages.RecheckSignInResponse(checked_ms=self._gateway.state.position.stamp_ms if stands else 0)

    async def FinishSignIn(
        self, request: messages.FinishSignInRequest, context: Context
    ) -> messages.FinishSignInResponse:
        """The claims are read after the command, since results are remembered. A later entry may have changed them."""
        command = _finish_command(request, self._gateway.state.identity.command_version)
        access = access_of(request.client)
        is_refused = False
        if isinstance(command, FinishWithSession) and not await self._may_have_sessions(command, access):
            command = replace(command, session=b"", opens=b"")
            is_refused = True
        result = await self._gateway.propose_or_raise(command, request.request_id, context, access=access)
        state = self._gateway.state
        cause = command.ANSWER.value_of(result)
        response = messages.FinishSignInResponse(accepted=result.reason is Reason.ACCEPTED, cause=cause)
        response.sessions_refused = is_refused
        if not cause:
            response.generation = forgetting.generation(state, command.user_id)
        if isinstance(command, FinishWithSession) and not cause:
            if session := web_sessions.session_after_finish(state, command, state.position.stamp_ms):
                application = enforcement.place_of(command, access).key
                response.session_index = session.index_at(application)
                response.signed_in_ms = session.signed_in_ms
            elif command.uses_session:
                return messages.FinishSignInResponse(cause=finishing.ENDED)
        if command.claims is None or cause not in {"", finishing.GROUPS_UNKNOWN}:
            return response
        if not finishing.is_same_user(state, command):
            return messages.FinishSignInResponse(cause=finishing.ENDED)
        claims = claims_message(state, command.user_id, command.claims.groups)
        if cause or claims.unknown_groups:
            unknown = GetClaimsResponse(unknown_groups=claims.unknown_groups)
            return messages.FinishSignInResponse(cause=finishing.GROUPS_UNKNOWN, claims=unknown)
        response.claims.CopyFrom(claims)
        return response

    async def UseWebSession(
        self, request: messages.UseWebSessionRequest, context: Context
    ) -> messages.UseWebSessionResponse:
        """FinishSignIn decides in the log. So this needs an entry only if this node may not have the session yet."""
        if len(request.hints) > HINTS_MAX:
            raise invalid("hints", f"must be at most {HINTS_MAX}")
        hints = tuple(fields.check_max_bytes("hints", each, limits.USER_TEXT_BYTES_MAX) for each in request.hints)
        user_id = fields.user_id(request.user_id)
        access = access_of(request.client)
        command = UseWebSession(user_id, _digest(request.secret), hints, *client_info(request.client))
        if not await self._may_have_sessions(command, access):
            return messages.UseWebSessionResponse()
        result = self._gateway.dry_run(command, access=access)
        if result.code is not Code.OK or not result.value:
            result = await self._gateway.propose_or_raise(command, request.request_id, context, access=access)
        state = self._gateway.state
        method = command.ANSWER.value_of(result)
        session = web_sessions.find(state, user_id, command.digest, state.position.stamp_ms)
        if method is None or session is None:
            return messages.UseWebSessionResponse()
        return messages.UseWebSessionResponse(
            is_open=True,
            is_first_factor=web_sessions.is_first_factor(state, session, passwordless=request.passwordless),
            method=authentication.Proof.ValueType(method),
            has_password=session.has_password,
            signed_in_ms=session.signed_in_ms,
            permanent_id=permanent_id(state, user_id).hex(),
            directory_id=session.directory_id,
            password_ms=session.password_ms,
        )

    async def EndWebSession(
        self, request: messages.EndWebSessionRequest, context: Context
    ) -> messages.EndWebSessionResponse:
        if not request.cause or request.cause not in set(map(int, EndCause)):
            raise invalid("cause", "must be a value of EndCause")
        index = fields.check_max_bytes("index", request.index, _INDEX_BYTES_MAX) if request.HasField("index") else None
        user_id = fields.user_id(request.user_id)
        cause = EndCause(request.cause)
        command = EndWebSession(user_id, _digest(request.secret), cause, index, *client_info(request.client))
        result = await self._gateway.propose_or_raise(
            command, request.request_id, context, access=access_of(request.client)
        )
        return messages.EndWebSessionResponse(is_open=bool(command.ANSWER.value_of(result)))

    async def RequestSetupLink(
        self, request: messages.RequestSetupLinkRequest, context: Context
    ) -> messages.RequestSetupLinkResponse:
        caller = current_caller()
        overwrite_claimed_application(self._gateway.state, caller.identity, request)
        user_id = fields.user_id(request.user_id)
        access = access_of(request.client)
        only_emails = caller.is_api_key or Role.PROGRAM in self._gateway.state.roles_of(caller.identity)
        kind = EmailSetupLink if only_emails else RequestSetupLink
        command = kind(user_id, request.by_email, *client_info(request.client), request.needs_factor)
        result = await self._gateway.propose_or_raise(command, request.request_id, context, access=access)
        key = command.ANSWER.value_of(result)
        if not key:
            return messages.RequestSetupLinkResponse(granted=key is not None)
        state = self._gateway.state
        place = enforcement.place_of(command, access)
        rule = enforcement.verdict_at(state, state.access_rules, place, user_id, state.position.stamp_ms).rule
        drawn = links.derive_secret(state, caller.identity, request.request_id, user_id)
        return messages.RequestSetupLinkResponse(
            granted=True,
            secret=links.text_of(key[: expiring.MINUTE_BYTES] + drawn),
            methods=(authentication.Proof.ValueType(each) for each in sorted(METHODS) if not rule or rule.allows(each)),
        )


def _finish_command(request: messages.FinishSignInRequest, command_version: int) -> FinishSignIn:
    for name, values in (("method", Proof), ("first", FirstProof), ("account_check", AccountCheck)):
        if getattr(request, name) not in list(values):
            raise invalid(name, f"must be a value of {values.__name__}")
    email = fields.check_max_bytes("claims.email", request.claims.email, limits.USER_TEXT_BYTES_MAX)
    claims = WantedClaims(checked_groups(request.claims.groups, command_version), request.claims.needs_email, email)
    command = FinishSignIn(
        fields.user_id(request.user_id),
        Proof(request.method),
        request.proved_ms,
        *client_info(request.client),
        request.needs_factor,
        sign_in_id=fields.check_length("sign_in_id", request.sign_in_id, SIGN_IN_ID_BYTES),
        remembered=request.remembered,
        first=FirstProof(request.first),
        permanent_id=fields.check_max_bytes("permanent_id", request.permanent_id, 2 * PERMANENT_ID_BYTES),
        directory_id=fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX),
        passkey_id=request.passkey_id and fields.token_id(request.passkey_id),
        passwordless=request.passwordless,
        account_check=AccountCheck(request.account_check),
        claims=claims if request.HasField("claims") else None,
        unsuitable=request.unsuitable,
    )
    if not request.HasField("single_sign_on"):
        if command.first is FirstProof.SESSION:
            raise invalid("first", "can be a session only with single_sign_on")
        return command
    own = request.single_sign_on
    if own.lifetime_seconds * 1000 > SESSION_MS_MAX:
        raise invalid("single_sign_on.lifetime_seconds", f"must be at most {SESSION_MS_MAX // 1000}")
    return replace(
        FinishWithSession(*astuple(command)),
        session=own.secret and _digest(own.secret),
        by_session=own.by_session,
        opens=own.new_secret and _digest(own.new_secret),
        lifetime_ms=own.lifetime_seconds * 1000,
        password_ms=own.password_ms,
        browser_name=_browser_name("single_sign_on.browser", own.browser),
    )


def _browser_name(field: str, name: str) -> str:
    if len(name.encode()) > NAME_BYTES_MAX or not name.isprintable():
        raise invalid(field, f"must be at most {NAME_BYTES_MAX} bytes of printable text")
    return name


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
