"""The Cluster calls for the keys that encrypt the nodes' files."""

from collections.abc import Iterable
from typing import Any

from grpc import aio

from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.members.membership import Hosting
from cluster.state.apply import State
from cluster.state.core.results import Code
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import RotateKeys
from cluster.state.members.key_rotation import list_members_behind, without_kek
from cluster.state.members.reads import KeysView, key_status
from watchword.v1 import cluster_pb2_grpc
from watchword.v1 import keys_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class KeyAdministration(cluster_pb2_grpc.ClusterServicer):
    """A mixin of ClusterService, which sets the attributes. Messages contain key numbers and ids, but never a key."""

    _gateway: StateGateway
    _hosting: Hosting

    async def RotateKeys(self, request: messages.RotateKeysRequest, context: Context) -> messages.RotateKeysResponse:
        kek_id = fields.kek_id(request.kek_id) if request.kek_id else ""
        in_force = self._hosting.membership.kek_id().encode()
        result = await self._gateway.propose(
            RotateKeys(kek_id),
            request.request_id,
            current_caller().identity,
            budget_s(context.time_remaining),
            in_force,
        )
        if result.code is Code.FAILED_PRECONDITION:
            raise _rotation_error(result.field, self._gateway.state, kek_id)
        if result.code is Code.INVALID_ARGUMENT and result.field == "generated":
            raise invalid("kek_id", "cannot be compared with the current key, which this node does not know")
        raise_if_refused(result)
        return messages.RotateKeysResponse(keys=self._status(self._gateway.state))

    async def GetKeys(self, request: messages.GetKeysRequest, context: Context) -> messages.GetKeysResponse:  # noqa: ARG002
        return messages.GetKeysResponse(keys=self._status(await self._gateway.read_latest_state(context)))

    def _status(self, state: State) -> messages.KeyStatus:
        return keys_message(key_status(state, self._hosting.membership.kek_id()))


def keys_message(view: KeysView) -> messages.KeyStatus:
    latest = view.rotation
    return messages.KeyStatus(
        number=latest.number,
        kek_id=view.kek_id,
        previous_kek_id=latest.previous_kek_id,
        retired_kek_id=latest.retired_kek_id,
        rotated_by=view.rotated_by,
        rotated_ms=latest.asked_ms,
        done=view.done,
        nodes=[
            messages.NodeKeys(
                id=node.name,
                member_id=node.member_id,
                data_key_number=node.data_key_number,
                kek_ids=node.kek_ids,
                done=node.done,
            )
            for node in view.nodes
        ],
    )


def _rotation_error(field: str, state: State, kek_id: str) -> CallError:
    """Return the error for a refused rotation, naming the nodes that prevent it according to the current state."""
    if field == "kek_in_force":
        return CallError(ErrorKind.KEK_IN_FORCE, kek_id)
    if field == "kek_not_held":
        return CallError(ErrorKind.KEK_NOT_HELD, kek_id, _names(state, without_kek(state, kek_id)))
    return CallError(ErrorKind.ROTATION_PENDING, _names(state, list_members_behind(state)))


def _names(state: State, member_ids: Iterable[str]) -> str:
    members = member_reads.members(state)
    return ", ".join(sorted(members[each].name for each in member_ids if each in members)) or "its last step"
