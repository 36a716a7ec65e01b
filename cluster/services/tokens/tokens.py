"""The Administration calls for tokens in bulk, and for tokens with a serial number."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from grpc import aio
from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.refusals import error_of_result, status_of_element
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.tokens.enrollment import put_token_command, with_kind_and_revival
from cluster.services.views import token_message
from cluster.state.core.names import STAFF_USER, client_prefix
from cluster.state.core.results import Result
from cluster.state.tokens import deleted_tokens, ended_secrets
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.commands import TOKEN_ID_RANDOM_BYTES, AssignToken, ImportToken, PutToken, UnassignToken
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS
from factors.otp import Otp
from watchword.v1 import administration_pb2 as messages
from watchword.v1 import administration_pb2_grpc

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

CHECKED_AT_ONCE: Final = 20  # takes about a millisecond
PARTS_A_PAGE: Final = 10  # each takes a few milliseconds


class TokenAdministration(administration_pb2_grpc.AdministrationServicer):
    """A mixin of AdministrationService, which sets the attributes."""

    _gateway: StateGateway
    _random_bytes: Callable[[int], bytes]

    async def PutTokens(self, request: messages.PutTokensRequest, context: Context) -> messages.PutTokensResponse:
        _check_count(request)
        characters_max = limits.BATCH_REQUEST_ID_CHARACTERS_MAX
        request_id = fields.visible_ascii("request_id", request.request_id, characters_max)
        put = partial(self._put_token, client=current_caller().identity, timeout_s=budget_s(context.time_remaining))
        answers = [put(token, f"{request_id}.{place}") for place, token in enumerate(request.tokens)]
        return messages.PutTokensResponse(results=await asyncio.gather(*answers))

    async def _put_token(
        self, token: messages.AddTokenRequest, request_id: str, client: str, timeout_s: float
    ) -> messages.TokenResult:
        try:
            command = self._token_command(token)
            generated = self._random_bytes(TOKEN_ID_RANDOM_BYTES)
            result = await self._gateway.propose(command, request_id, client, timeout_s, generated)
        except CallError as error:
            return messages.TokenResult(error=status_of_element(error))
        return self._token_result(command, result, token_id=result.token_id)

    async def CheckTokens(self, request: messages.PutTokensRequest, context: Context) -> messages.PutTokensResponse:
        _check_count(request)
        await self._gateway.read_latest_state(context)
        results = []
        for place, token in enumerate(request.tokens):
            if place and place % CHECKED_AT_ONCE == 0:
                await asyncio.sleep(0)  # let sign-ins run
            results.append(self._check_token(token))
        return messages.PutTokensResponse(results=results)

    def _check_token(self, token: messages.AddTokenRequest) -> messages.TokenResult:
        try:
            command = self._token_command(token)
            result = self._gateway.dry_run(command, self._random_bytes(TOKEN_ID_RANDOM_BYTES))
        except CallError as error:
            return messages.TokenResult(error=status_of_element(error))
        stored = self._token_of_result(result)
        token_result = self._token_result(command, result, token_id=result.token_id if stored else "")
        state = self._gateway.state
        if stored and not token_result.HasField("error"):
            token_result.stored.CopyFrom(stored)
            token_result.advances = any(event.kind == "token_resynchronised" for event in result.events)
            record = state.read(TOKENS, result.token_id.encode())
            assert record is not None, "it is stored"
            token_result.was_disabled_by_import = ended_secrets.was_disabled_by_import(state, result.token_id, record)
        otp = Otp(command.secret, command.algorithm, command.digits)
        token_result.was_deleted = not stored and deleted_tokens.was_deleted(state, otp, state.identity.command_version)
        return token_result

    def _token_command(self, token: messages.AddTokenRequest) -> PutToken:
        command = put_token_command(token)
        staff = client_prefix(self._gateway.state.identity.cluster_id) + STAFF_USER
        if current_caller().identity.startswith(staff):
            command = ImportToken(**asdict(command))
        extended = with_kind_and_revival(command, token)
        assert isinstance(extended, PutToken), "it was one before"
        return extended

    def _token_result(self, command: PutToken, result: Result, token_id: str) -> messages.TokenResult:
        refused = error_of_result(result, command.serial)
        if refused is not None:
            return messages.TokenResult(error=status_of_element(refused))
        user = self._gateway.state.read(USERS, command.user_id.encode())
        return messages.TokenResult(token_id=token_id, user_tokens=len(user.token_ids) if user else 0)

    async def AssignToken(self, request: messages.AssignTokenRequest, context: Context) -> messages.AssignTokenResponse:
        command = AssignToken(fields.serial_number(request.serial), fields.user_id(request.user_id))
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.AssignTokenResponse(token=self._token_of_result(result))

    async def UnassignToken(
        self, request: messages.UnassignTokenRequest, context: Context
    ) -> messages.UnassignTokenResponse:
        command = UnassignToken(fields.serial_number(request.serial))
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.UnassignTokenResponse(token=self._token_of_result(result))

    def _token_of_result(self, result: Result) -> messages.Token | None:
        """The token of a result; None if it was deleted before this retry."""
        token = token_reads.get_token(self._gateway.state, result.token_id)
        return token_message(token) if token else None

    async def ListTokens(self, request: messages.ListTokensRequest, context: Context) -> messages.ListTokensResponse:
        selectors = [bool(request.user_id), request.unassigned, bool(request.serial)]
        if selectors.count(True) > 1:
            raise invalid("user_id", "must be the only one of user_id, unassigned and serial")
        if request.unassigned:
            return await self._list_unassigned(request, context)
        if request.serial:
            serial = fields.serial_number(request.serial)
            numbered = token_reads.find_token(await self._gateway.read_latest_state(context), serial)
            if numbered is None:
                raise CallError(ErrorKind.NO_SUCH_SERIAL_NUMBER, serial)
            return messages.ListTokensResponse(tokens=[token_message(numbered)])
        user_id = fields.user_id(request.user_id)
        tokens = token_reads.list_tokens(await self._gateway.read_latest_state(context), user_id)
        if tokens is None:
            raise CallError(ErrorKind.NO_SUCH_USER)
        return messages.ListTokensResponse(tokens=[token_message(token) for token in tokens])

    async def _list_unassigned(
        self, request: messages.ListTokensRequest, context: Context
    ) -> messages.ListTokensResponse:
        limit = fields.check_range("page_size", request.page_size or limits.PAGE_SIZE_DEFAULT, 1, limits.PAGE_SIZE_MAX)
        after = decode_page_token(request.page_token)
        await self._gateway.read_latest_state(context)
        tokens: list[messages.Token] = []
        for _ in range(PARTS_A_PAGE):
            part, next_after = token_reads.list_unassigned_tokens(self._gateway.state, after, limit - len(tokens))
            tokens += map(token_message, part)
            if next_after is None:
                return messages.ListTokensResponse(tokens=tokens)
            after = next_after
            if len(tokens) == limit:
                break
            await asyncio.sleep(0)  # let sign-ins run between the parts
        return messages.ListTokensResponse(tokens=tokens, next_page_token=encode_page_token(after))


def _check_count(request: messages.PutTokensRequest) -> None:
    if len(request.tokens) > limits.TOKENS_MAX:
        raise invalid("tokens", f"must be at most {limits.TOKENS_MAX}")
