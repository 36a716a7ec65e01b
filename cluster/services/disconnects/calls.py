"""The calls with which front ends record sign-ins and take disconnects."""

from collections.abc import Callable
from typing import Any, TypeAlias

from grpc import aio

from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.state.disconnects import queue
from cluster.state.disconnects.commands import RecordSignedIn, TakeDisconnects
from cluster.state.disconnects.records import ANSWERS, DISCONNECTS, SWEEPS, Progress, taken_term
from cluster.state.rules.deciding import folded
from cluster.state.site.records import APPLICATIONS_MAX
from watchword.v1 import challenges_pb2_grpc
from watchword.v1 import disconnects_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

Context: TypeAlias = aio.ServicerContext[Any, Any]


class DisconnectCalls(challenges_pb2_grpc.ChallengesServicer):
    """A mixin of ChallengesService, which sets the attributes."""

    _gateway: StateGateway
    _wall_ms: Callable[[], int]

    async def RecordSignedIn(
        self, request: messages.RecordSignedInRequest, context: Context
    ) -> messages.RecordSignedInResponse:
        command = RecordSignedIn(
            fields.user_id(request.user_id), folded(request.application), request.name, request.place
        )
        result = self._gateway.if_unchanged(command)
        if result is None or not command.ANSWER.of(result):  # this node may not have the change that lets the user in
            result = await self._gateway.change(command, request.request_id, context)
        return messages.RecordSignedInResponse(admitted=bool(command.ANSWER.of(result)))

    async def TakeDisconnects(
        self, request: messages.TakeDisconnectsRequest, context: Context
    ) -> messages.TakeDisconnectsResponse:
        """Servers ask every second, which needs a log entry only if something is due."""
        if len(request.applications) > APPLICATIONS_MAX:
            raise invalid("applications", f"must be at most {APPLICATIONS_MAX:,}")
        if not ANSWERS.issuperset(each.result for each in request.finished):
            raise invalid("finished", "must have the answers of applications")
        asked = {folded(each): each for each in request.applications}
        finished = tuple((each.disconnect_id, Progress(each.result)) for each in request.finished)
        command = TakeDisconnects(tuple(asked), finished)
        state, now_ms = self._gateway.state, self._wall_ms()
        has_work = (state.packed(SWEEPS, e.encode()) is not None or queue.due(state, e, now_ms, 1) for e in asked)
        if not finished and not any(has_work):
            return messages.TakeDisconnectsResponse()
        result = await self._gateway.change(command, request.request_id, context)
        state, answer = self._gateway.state, messages.TakeDisconnectsResponse(more=bool(command.ANSWER.of(result)))
        for key in state.find(DISCONNECTS, taken_term(request.request_id)):
            if (each := state.read(DISCONNECTS, key)) is not None and each.application in asked:
                answer.disconnects.add(
                    disconnect_id=key,
                    application=asked[each.application],
                    name=each.name,
                    places=each.places,
                    is_sign_out=each.is_sign_out,
                )
        return answer
