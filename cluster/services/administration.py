"""The Administration service: calls for users and single tokens. Its other calls are in mixins, by feature."""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from grpc import aio
from msgspec.structs import astuple

from cluster.services import limits
from cluster.services.break_in.remaining import with_unreviewed
from cluster.services.clients.authority import Authority
from cluster.services.clients.clients import ClientAdministration
from cluster.services.core import fields
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.refusals import raise_if_refused, subject_of
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned.listing import check_may_list, prefix_in
from cluster.services.owned.owner_calls import calls_of_owner
from cluster.services.settings.settings import SettingsAdministration
from cluster.services.sign_in.restored_codes import explain_refused_resync
from cluster.services.sign_in.sign_ins import SignIns
from cluster.services.tokens.codes import CodeAdministration
from cluster.services.tokens.deleted_tokens import DeletedTokenAdministration
from cluster.services.tokens.enrollment import (
    account_label,
    add_token_command,
    label_of,
    provisioning_uri,
    with_kind_and_revival,
)
from cluster.services.tokens.tokens import TokenAdministration
from cluster.services.users.accounts import AccountAdministration
from cluster.services.users.deleted_users import DeletedUserAdministration
from cluster.services.users.identities import IdentityAdministration
from cluster.services.users.unbound_users import UnboundUsers
from cluster.services.views import add_user_status, attempt_message, token_message, user_message
from cluster.state.owned.commands import EraseOwnedUser
from cluster.state.sign_in import reads as sign_in_reads
from cluster.state.sign_in.attempts import locked_anywhere_until_ms
from cluster.state.tokens import commands as token_commands
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.commands import (
    AddNumberedToken,
    ConfirmToken,
    DisableImportedToken,
    DisableToken,
    EnableToken,
    PutToken,
    ResyncToken,
    add_token_random_bytes,
)
from cluster.state.tokens.records import TOKENS
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, UnlockUser
from cluster.state.users.reads import UserFilter
from cluster.state.users.records import FORMER_USERS
from cluster.state.users.resolver import spelled_like
from watchword.v1 import administration_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

FULL_NAMES_MAX = 10
PARTS_A_PAGE: Final = 40  # each takes a few milliseconds
_ENABLED: Final = {
    messages.USER_STATE_UNSPECIFIED: None,
    messages.USER_STATE_ENABLED: True,
    messages.USER_STATE_DISABLED: False,
}


class AdministrationService(
    DeletedTokenAdministration,
    DeletedUserAdministration,
    AccountAdministration,
    ClientAdministration,
    CodeAdministration,
    IdentityAdministration,
    SettingsAdministration,
    TokenAdministration,
):
    """Implements Administration. `random_bytes` generates secrets; `wall_ms` is the node's clock, for display only."""

    def __init__(
        self,
        gateway: StateGateway,
        authority: Authority,
        sign_ins: SignIns,
        *,
        random_bytes: Callable[[int], bytes],
        wall_ms: Callable[[], int],
    ) -> None:
        super().__init__(gateway, authority)
        self._sign_ins = sign_ins
        self._unbound = UnboundUsers()
        self._random_bytes = random_bytes
        self._wall_ms = wall_ms

    async def AddUser(self, request: messages.AddUserRequest, context: Context) -> messages.AddUserResponse:
        if owner := calls_of_owner(self._gateway):
            return messages.AddUserResponse(user=await owner.add_user(request, context, self._wall_ms()))
        user_id = fields.user_id(request.user_id)
        await self._gateway.propose_or_raise(AddUser(user_id), request.request_id, context)
        user = user_reads.get_user(self._gateway.state, user_id, self._wall_ms())
        # None if the user was deleted before this retry. The first request did add it.
        return messages.AddUserResponse(user=user_message(user) if user else None)

    async def GetUser(self, request: messages.GetUserRequest, context: Context) -> messages.GetUserResponse:
        if owner := calls_of_owner(self._gateway):
            return await owner.get_user(request.user_id, context, self._wall_ms())
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        user = user_reads.get_user(state, user_id, self._wall_ms())
        if user is None:
            may_be_short = request.or_full_names and state.read_packed(FORMER_USERS, user_id.encode()) is None
            if may_be_short and (names := spelled_like(state, user_id)):
                return messages.GetUserResponse(full_names=names[:FULL_NAMES_MAX])
            raise CallError(ErrorKind.NO_SUCH_USER)
        return messages.GetUserResponse(
            user=add_user_status(user_message(user), state, self._wall_ms()),
            tokens=[token_message(token) for token in token_reads.list_tokens(state, user_id) or ()],
            attempts=[attempt_message(attempt) for attempt in sign_in_reads.list_history(state, user_id)],
        )

    async def ListUsers(self, request: messages.ListUsersRequest, context: Context) -> messages.ListUsersResponse:
        wanted = user_filter(request)
        limit = fields.check_range("page_size", request.page_size or limits.PAGE_SIZE_DEFAULT, 1, limits.PAGE_SIZE_MAX)
        after = decode_page_token(request.page_token)
        state = await self._gateway.read_latest_state(context)
        if request.application:
            check_may_list(state, request.application)
        users: list[messages.User] = []
        for _ in range(PARTS_A_PAGE):
            part = user_reads.list_users(self._gateway.state, after, limit - len(users), self._wall_ms(), wanted)
            users += (with_unreviewed(user_message(user), self._gateway.state) for user in part.users)
            if part.next_after is None:
                return messages.ListUsersResponse(users=users)
            after = part.next_after
            if len(users) == limit:
                break
            await asyncio.sleep(0)  # let sign-ins run between the parts
        return messages.ListUsersResponse(users=users, next_page_token=encode_page_token(after))

    async def EnableUser(self, request: messages.EnableUserRequest, context: Context) -> messages.EnableUserResponse:
        await self._gateway.propose_or_raise(EnableUser(fields.user_id(request.user_id)), request.request_id, context)
        return messages.EnableUserResponse()

    async def DisableUser(self, request: messages.DisableUserRequest, context: Context) -> messages.DisableUserResponse:
        await self._gateway.propose_or_raise(DisableUser(fields.user_id(request.user_id)), request.request_id, context)
        return messages.DisableUserResponse()

    async def DeleteUser(self, request: messages.DeleteUserRequest, context: Context) -> messages.DeleteUserResponse:
        if owner := calls_of_owner(self._gateway):
            await owner.delete_user(request, context)
        else:
            command_type = EraseOwnedUser if request.final else DeleteUser
            command = command_type(fields.user_id(request.user_id))
            await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.DeleteUserResponse()

    async def UnlockUser(self, request: messages.UnlockUserRequest, context: Context) -> messages.UnlockUserResponse:
        await self._gateway.propose_or_raise(UnlockUser(fields.user_id(request.user_id)), request.request_id, context)
        return messages.UnlockUserResponse()

    async def AddToken(self, request: messages.AddTokenRequest, context: Context) -> messages.AddTokenResponse:
        if owner := calls_of_owner(self._gateway):
            return await owner.add_token(request, context, self._random_bytes)
        command = self._add_token_command(request)
        label = label_of(request)
        generated = self._random_bytes(add_token_random_bytes(command.algorithm))
        result = await self._gateway.propose_or_raise(command, request.request_id, context, generated)
        token = token_reads.token_with_secret(self._gateway.state, result.token_id)
        if token is None:
            raise CallError(ErrorKind.NO_SUCH_TOKEN, result.token_id)  # deleted before this retry
        account = account_label(self._gateway.state, result.token_id, token, label)
        uri = provisioning_uri(command, token, account, self._gateway.state.settings.issuer)
        return messages.AddTokenResponse(token_id=result.token_id, uri=uri)

    async def CheckToken(self, request: messages.AddTokenRequest, context: Context) -> messages.CheckTokenResponse:
        await self._gateway.read_latest_state(context)
        command = self._add_token_command(request)
        generated = self._random_bytes(add_token_random_bytes(command.algorithm))
        raise_if_refused(self._gateway.dry_run(command, generated), subject_of(command))
        return messages.CheckTokenResponse()

    def _add_token_command(self, request: messages.AddTokenRequest) -> token_commands.AddToken:
        command = add_token_command(request)
        if isinstance(command, PutToken):
            command = AddNumberedToken(*astuple(command))
        return with_kind_and_revival(command, request)

    async def ConfirmToken(
        self, request: messages.ConfirmTokenRequest, context: Context
    ) -> messages.ConfirmTokenResponse:
        if owner := calls_of_owner(self._gateway):
            return await owner.confirm_token(request, context)
        command = ConfirmToken(fields.token_id(request.token_id), fields.passcode("code", request.code))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ConfirmTokenResponse()

    async def ResyncToken(self, request: messages.ResyncTokenRequest, context: Context) -> messages.ResyncTokenResponse:
        command = ResyncToken(
            fields.token_id(request.token_id),
            fields.passcode("first_code", request.first_code),
            fields.passcode("second_code", request.second_code),
        )
        try:
            await self._gateway.propose_or_raise(command, request.request_id, context)
        except CallError as error:
            if error.reason != ErrorKind.FIRST_CODE.reason:
                raise
            raise explain_refused_resync(self._gateway.state, command, error) from None
        state = self._gateway.state
        token = state.read(TOKENS, command.token_id.encode())
        until_ms = locked_anywhere_until_ms(state, token.user_id.encode(), state.position.stamp_ms) if token else 0
        return messages.ResyncTokenResponse(locked_until_ms=until_ms)

    async def EnableToken(self, request: messages.EnableTokenRequest, context: Context) -> messages.EnableTokenResponse:
        await self._gateway.propose_or_raise(
            EnableToken(fields.token_id(request.token_id)), request.request_id, context
        )
        return messages.EnableTokenResponse()

    async def DisableToken(
        self, request: messages.DisableTokenRequest, context: Context
    ) -> messages.DisableTokenResponse:
        # Earlier versions can't tell whether staff have enabled the token, so there an import disables it in any case.
        is_import = request.is_import and self._gateway.state.identity.command_version >= DisableImportedToken.SINCE
        command_type = DisableImportedToken if is_import else DisableToken
        await self._gateway.propose_or_raise(
            command_type(fields.token_id(request.token_id)), request.request_id, context
        )
        return messages.DisableTokenResponse()


def user_filter(request: messages.ListUsersRequest) -> UserFilter:
    """Build the filter for a ListUsers request. Raises CallError (INVALID_ARGUMENT)."""
    if request.state not in _ENABLED:
        raise invalid("state", "must be USER_STATE_ENABLED, USER_STATE_DISABLED or unspecified")
    if len(request.user_ids) + len(request.source_ids) > limits.USERS_ASKED_MAX:
        raise invalid("user_ids", f"must have at most {limits.USERS_ASKED_MAX} values, together with source_ids")
    return UserFilter(
        prefix=prefix_in(request),
        enabled=_ENABLED[request.state],
        locked=request.locked if request.HasField("locked") else None,
        source=fields.lease_name(request.source) if request.source else "",
        user_ids=tuple(fields.check_max_bytes("user_ids", each, limits.USER_ID_BYTES_MAX) for each in request.user_ids),
        source_ids=tuple(
            fields.check_max_bytes("source_ids", each, limits.USER_ID_BYTES_MAX) for each in request.source_ids
        ),
    )
