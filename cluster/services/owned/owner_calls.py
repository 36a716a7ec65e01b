"""The calls of a program with users of its own. The ordinary methods hand such a caller over to `OwnerCalls`.

Every name gets the prefix of the caller's application here, and no answer has that prefix or anything about staff.
"""

from collections.abc import Callable
from typing import Any, Final

from grpc import aio
from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.tokens.enrollment import account_label, add_token_command, label_of, provisioning_uri
from cluster.services.views import token_message, user_message
from cluster.state.apply import State
from cluster.state.core import owned_names
from cluster.state.core.records import NO_ACCESS, Role
from cluster.state.owned.commands import AddOwnedApp, ConfirmOwnedApp, EraseOwnedUser, IssueOwnedRecoveryCodes
from cluster.state.site import programs
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.commands import ReportLost, add_token_random_bytes
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import AddUser
from watchword.v1 import administration_pb2 as messages
from watchword.v1.accounts_pb2 import ReportLostRequest
from watchword.v1.codes_pb2 import IssueRecoveryCodesRequest

type Context = aio.ServicerContext[Any, Any]

_TOKEN_FIELDS: Final = frozenset(
    {"request_id", "user_id", "type", "algorithm", "digits", "period", "pending", "label", "receipt"}
)


def owned_application(state: State, client: str) -> str:
    """The application whose users this client owns; empty for any other client. Raises CallError."""
    if Role.OWNER not in state.roles_of(client):
        return ""
    access = programs.access_of(state, client, NO_ACCESS)
    if access is None:
        raise CallError(ErrorKind.NOT_THIS_APPLICATION)
    return access.key


def own_user_id(application: str, name: str) -> str:
    """Validate a program's name for a user, and return the user's ID. Raises CallError (INVALID_ARGUMENT)."""
    if not name:
        raise invalid("user_id", "must not be empty")
    return owned_names.owned_id(application, fields.shown_text("user_id", name, owned_names.NAME_BYTES_MAX))


def calls_of_owner(gateway: StateGateway) -> OwnerCalls | None:
    """The calls for the current caller, if it owns users."""
    application = owned_application(gateway.state, current_caller().identity)
    return OwnerCalls(gateway, application) if application else None


class OwnerCalls:
    """What one owner may do. Its methods raise only CallError."""

    def __init__(self, gateway: StateGateway, application: str) -> None:
        self._gateway = gateway
        self._application = application

    async def add_user(self, request: messages.AddUserRequest, context: Context, now_ms: int) -> messages.User | None:
        user_id = own_user_id(self._application, request.user_id)
        await self._gateway.propose_or_raise(AddUser(user_id), request.request_id, context)
        return _describe_user(self._gateway.state, user_id, now_ms)

    async def get_user(self, name: str, context: Context, now_ms: int) -> messages.GetUserResponse:
        user_id = own_user_id(self._application, name)
        state = await self._gateway.read_latest_state(context)
        user = _describe_user(state, user_id, now_ms)
        if user is None:
            raise CallError(ErrorKind.NO_SUCH_USER)
        response = messages.GetUserResponse(user=user)
        for token in token_reads.list_tokens(state, user_id) or ():
            response.tokens.append(token_message(token))
            response.tokens[-1].user_id = name
        return response

    async def delete_user(self, request: messages.DeleteUserRequest, context: Context) -> None:
        command = EraseOwnedUser(own_user_id(self._application, request.user_id))
        await self._gateway.propose_or_raise(command, request.request_id, context)

    async def add_token(
        self, request: messages.AddTokenRequest, context: Context, random_bytes: Callable[[int], bytes]
    ) -> messages.AddTokenResponse:
        command = self._add_app_command(request)
        name = label_of(request) or request.user_id
        generated = random_bytes(add_token_random_bytes(command.algorithm))
        result = await self._gateway.propose_or_raise(command, request.request_id, context, generated)
        state = self._gateway.state
        token = token_reads.token_with_secret(state, result.token_id)
        if token is None:
            raise CallError(ErrorKind.NO_SUCH_TOKEN, result.token_id)  # deleted before this retry
        uri = provisioning_uri(command, token, account_label(state, result.token_id, token, name), self._application)
        return messages.AddTokenResponse(token_id=result.token_id, uri=uri)

    def _add_app_command(self, request: messages.AddTokenRequest) -> AddOwnedApp:
        for field, _ in request.ListFields():
            if field.name not in _TOKEN_FIELDS:
                raise invalid(field.name, "must not be set by a program that owns its users")
        if request.type != messages.TOKEN_TYPE_TOTP:
            raise invalid("type", "must be TOKEN_TYPE_TOTP for a program's own user")
        if not request.pending:
            raise invalid("pending", "must be true for a program's own user, whose first code confirms the app")
        plain = add_token_command(request, own_user_id(self._application, request.user_id))
        return AddOwnedApp(**asdict(plain), receipt=_check_receipt(request.receipt))

    async def confirm_token(
        self, request: messages.ConfirmTokenRequest, context: Context
    ) -> messages.ConfirmTokenResponse:
        command = ConfirmOwnedApp(fields.token_id(request.token_id), fields.passcode("code", request.code))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ConfirmTokenResponse(receipt=request.request_id)

    def recovery_codes_command(self, request: IssueRecoveryCodesRequest) -> IssueOwnedRecoveryCodes:
        return IssueOwnedRecoveryCodes(own_user_id(self._application, request.user_id), _check_receipt(request.receipt))

    def report_lost_command(self, request: ReportLostRequest, kept: tuple[str, ...]) -> ReportLost:
        return ReportLost(own_user_id(self._application, request.user_id), kept)


def _check_receipt(receipt: str) -> str:
    return fields.check_max_bytes("receipt", receipt, limits.REQUEST_ID_CHARACTERS_MAX)


def _describe_user(state: State, user_id: str, now_ms: int) -> messages.User | None:
    view = user_reads.get_user(state, user_id, now_ms)
    if view is None:
        return None
    whole = user_message(view)
    return messages.User(
        user_id=owned_names.name_of(user_id),
        state=whole.state,
        created_ms=whole.created_ms,
        lockout=whole.lockout,
        token_count=whole.token_count,
        recovery_codes=whole.recovery_codes,
        had_token=whole.had_token,
    )
