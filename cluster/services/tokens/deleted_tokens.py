"""The calls that delete tokens, and list and restore deleted ones, as a part of Administration."""

from itertools import islice
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.views import token_message
from cluster.state.apply import State
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens import restorable_tokens, restoring
from cluster.state.tokens.commands import DeleteToken, EraseToken, RestoreToken
from cluster.state.users import deleted_users
from cluster.state.users.records import RESTORABLE_TOKENS, RestorableToken
from watchword.v1 import administration_pb2 as messages
from watchword.v1 import administration_pb2_grpc

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

PAGE: Final = 100  # also the number of IDs in one request


class DeletedTokenAdministration(administration_pb2_grpc.AdministrationServicer):
    """A part of `AdministrationService`."""

    _gateway: StateGateway

    async def DeleteToken(self, request: messages.DeleteTokenRequest, context: Context) -> messages.DeleteTokenResponse:
        token_id = fields.token_id(request.token_id)
        command = DeleteToken(token_id)
        if request.final:
            command = EraseToken(token_id)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        state = self._gateway.state
        kept = restorable_tokens.find(state, token_id)
        return messages.DeleteTokenResponse(
            restorable_until_ms=restorable_tokens.restorable_until_ms(state, kept) if kept else 0
        )

    async def ListDeletedTokens(
        self, request: messages.ListDeletedTokensRequest, context: Context
    ) -> messages.ListDeletedTokensResponse:
        if len(request.after) > deleted_users.TIME_BYTES + limits.TOKEN_ID_CHARACTERS_MAX:
            raise invalid("after", "must be the next_after of the previous response")
        if len(request.token_ids) > PAGE:
            raise invalid("token_ids", f"must have at most {PAGE} IDs")
        token_ids = {fields.token_id(token_id) for token_id in request.token_ids}
        state = await self._gateway.read_latest_state(context)
        unexpired_from_ms = state.position.stamp_ms - restorable_tokens.kept_ms(state.settings) + 1
        first_key = max(deleted_users.key_at(max(0, request.since_ms, unexpired_from_ms)), request.after + b"\0")
        response = messages.ListDeletedTokensResponse()
        if token_ids:
            named = (restorable_tokens.find(state, token_id) for token_id in token_ids)
            keys = sorted(restorable_tokens.key_of(kept) for kept in named if kept is not None)
        else:
            keys = list(islice(state.keys_from(RESTORABLE_TOKENS, first_key), PAGE))
            if len(keys) == PAGE:
                response.next_after = keys[-1]
        for key in keys:
            if key >= first_key and (kept := state.read(RESTORABLE_TOKENS, key)):
                response.tokens.append(_message(state, kept, is_chosen_by_id=bool(token_ids)))
        return response

    async def RestoreToken(
        self, request: messages.RestoreTokenRequest, context: Context
    ) -> messages.RestoreTokenResponse:
        command = RestoreToken(fields.token_id(request.token_id), request.deleted_ms, request.chosen_by_id)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RestoreTokenResponse()


def _message(state: State, kept: RestorableToken, *, is_chosen_by_id: bool) -> messages.DeletedToken:
    return messages.DeletedToken(
        token=token_message(token_reads.view_of(kept.token_id, kept.token, kept.app)),
        deleted_ms=kept.deleted_ms,
        until_ms=restorable_tokens.restorable_until_ms(state, kept),
        by=kept.by,
        obstacle=restoring.obstacle_to(state, kept, is_chosen_by_id=is_chosen_by_id) or "",
    )
