"""The calls that list and restore deleted users, as a part of Administration."""

import re
from itertools import islice
from typing import Any, Final

from grpc import aio

from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.state.apply import State
from cluster.state.users import deleted_users, restoring
from cluster.state.users.commands import RestoreUser
from cluster.state.users.fields import ENABLED
from cluster.state.users.identities import PERMANENT_ID_BYTES
from cluster.state.users.reads import get_details
from cluster.state.users.records import DELETED_USERS, NOBODY, USER_DETAILS, USERS
from watchword.v1 import administration_pb2_grpc
from watchword.v1 import identities_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

PAGE: Final = 200
_PERMANENT_ID: Final = re.compile(rf"(?:[0-9a-f]{{{2 * PERMANENT_ID_BYTES}}})?")


class DeletedUserAdministration(administration_pb2_grpc.AdministrationServicer):
    """A part of `AdministrationService`."""

    _gateway: StateGateway

    async def ListDeletedUsers(
        self, request: messages.ListDeletedUsersRequest, context: Context
    ) -> messages.ListDeletedUsersResponse:
        if len(request.after) not in (0, deleted_users.TIME_BYTES + PERMANENT_ID_BYTES):
            raise invalid("after", "must be the next_after of the previous response")
        name = request.user_id and fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        since_ms = max(0, request.since_ms, state.position.stamp_ms - deleted_users.kept_ms(state) + 1)
        first = max(deleted_users.key_at(since_ms), request.after + b"\0")
        found = state.find(DELETED_USERS, name.encode()) if name else state.keys_from(DELETED_USERS, first)
        keys = list(islice((key for key in found if key >= first), PAGE))
        return messages.ListDeletedUsersResponse(
            users=[_message(state, key) for key in keys], next_after=keys[-1] if len(keys) == PAGE else b""
        )

    async def RestoreUser(self, request: messages.RestoreUserRequest, context: Context) -> messages.RestoreUserResponse:
        if not _PERMANENT_ID.fullmatch(request.permanent_id):
            raise invalid("permanent_id", f"must be {2 * PERMANENT_ID_BYTES} hexadecimal digits")
        command = RestoreUser(fields.user_id(request.user_id), bytes.fromhex(request.permanent_id))
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        state = self._gateway.state
        user = state.read(USERS, command.user_id.encode())
        details = get_details(state, command.user_id)
        return messages.RestoreUserResponse(
            enabled=user is not None and user.enabled,
            awaits_directory=bool(details.left_ms) and ENABLED not in details.overrides,
            devices=len(user.token_ids) if user else 0,
            lost=command.ANSWER.value_of(result).split(),
        )


def _message(state: State, key: bytes) -> messages.DeletedUser:
    deleted = state.read(DELETED_USERS, key)
    deleted_ms = deleted_users.deleted_ms(key)
    assert deleted is not None, "every key has a record"
    return messages.DeletedUser(
        user_id=deleted.user_id,
        display_name=(deleted_users.record_of(deleted, USER_DETAILS) or NOBODY).display_name,
        permanent_id=key[deleted_users.TIME_BYTES :].hex(),
        deleted_ms=deleted_ms,
        until_ms=deleted_ms + deleted_users.kept_ms(state),
        by=deleted.by,
        by_synchronization=deleted.by_synchronization,
        devices=len(deleted.devices),
        replaced=restoring.is_replaced(state, deleted),
    )
