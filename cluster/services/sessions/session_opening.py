"""Opens a session with a code or a passkey, for users in a portal and for staff in the console."""

from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.sign_in.authentication import access_of, advice_of, client_info, request_context_of
from cluster.services.sign_in.sign_ins import SignIns
from cluster.services.tokens.passkeys import Passkeys
from cluster.state.core import expiring
from cluster.state.core.results import Decision, Result
from cluster.state.sessions import sessions
from cluster.state.sessions.commands import OpenByCode, OpenByPasskey
from cluster.state.sessions.records import SESSIONS, Session
from cluster.state.sign_in.commands import VerifyPasskey, VerifyWithoutPassword
from cluster.state.users import resolver
from cluster.state.users.records import USERS
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1.console_pb2 import StaffSignInRequest
from watchword.v1.self_service_pb2 import OpenSessionRequest, ProveCallerRequest

type Context = aio.ServicerContext[Any, Any]
type Request = StaffSignInRequest | OpenSessionRequest | ProveCallerRequest


class SessionOpening:
    """Checks a proof with the command `by_code` or `by_passkey`, which opens a session or verifies a caller."""

    def __init__(
        self,
        gateway: StateGateway,
        sign_ins: SignIns,
        passkeys: Passkeys,
        by_code: type[VerifyWithoutPassword] = OpenByCode,
        by_passkey: type[VerifyPasskey] = OpenByPasskey,
    ) -> None:
        self._gateway = gateway
        self._sign_ins = sign_ins
        self._passkeys = passkeys
        self._by_code = by_code
        self._by_passkey = by_passkey
        (self._role,) = by_passkey.ACCESS.roles

    async def open(self, request: Request, context: Context) -> Result | None:
        """Propose the command for the request's passcode or passkey. Returns None if it has neither."""
        application, address = client_info(request.client)
        origin = request_context_of(request.request_id, context, access_of(request.client))
        match request.WhichOneof("proof"):
            case "passcode":
                user_id = self._user_of(request)
                passcode = fields.passcode("passcode", request.passcode)
                return await self._sign_ins.verify(self._by_code(user_id, passcode, "", application, address), origin)
            case "passkey":
                answer = await self._passkeys.check(request.passkey, origin, self._role)
                command = self._by_passkey("", answer.token_id, answer.challenge, application, address)
                return await self._gateway.propose_or_raise(
                    command, request.request_id, context, answer.facts, origin.access
                )
        return None

    def _user_of(self, request: Request) -> str:
        """A user's own name comes first, so that no directory account can take it away."""
        typed = fields.user_id(request.user_id)
        state = self._gateway.state
        if not request.account_name or state.read_packed(USERS, typed.encode()):
            return typed
        directory_id = fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX)
        return resolver.resolve(state, fields.user_id(request.account_name), directory_id).user_id

    def opened_session(self, result: Result) -> Session | None:
        """Return the session that a command opened, unless it has since been closed."""
        is_open = result.decision is Decision.ACCEPT and result.value
        return self._gateway.state.read(SESSIONS, OpenByCode.ANSWER.value_of(result)) if is_open else None

    def response_fields(self, result: Result, session: Session, request_id: str) -> dict[str, Any]:
        """Return the response fields that SelfService and Console have in common."""
        minute = OpenByCode.ANSWER.value_of(result)[: expiring.MINUTE_BYTES]
        return {
            "decision": authentication.DECISION_ACCEPT,
            "session": sessions.secret_of(self._gateway.state, current_caller().identity, request_id, minute),
            "until_ms": session.until_ms,
            "user_id": session.user_id,
            "method": session.proof,
            "confirmed": session.confirmed,
            "local": resolver.is_local(self._gateway.state, session.user_id.encode()),
            "advice": advice_of(result),
        }
