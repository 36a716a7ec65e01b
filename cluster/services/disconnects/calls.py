"""The calls with which front ends record sign-ins and take disconnects."""

from collections.abc import Callable
from typing import Any

from grpc import aio

from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.state.core.names import fold_name
from cluster.state.disconnects import departures, queue, signed_in
from cluster.state.disconnects.commands import RecordSignedIn, RecordWithoutSession, TakeDisconnects
from cluster.state.disconnects.records import ANSWERS, DISCONNECTS, SWEEPS, Progress, taken_term
from cluster.state.site.records import APPLICATIONS_MAX
from watchword.v1 import challenges_pb2_grpc
from watchword.v1 import disconnects_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class DisconnectCalls(challenges_pb2_grpc.ChallengesServicer):
    """A mixin of ChallengesService, which sets the attributes."""

    _gateway: StateGateway
    _wall_ms: Callable[[], int]

    def _progress_of(self, finished: messages.FinishedDisconnect) -> Progress:
        is_partial = finished.is_partial and finished.result == messages.DISCONNECT_RESULT_ENDED
        return Progress.PARTLY_ENDED if is_partial else Progress(finished.result)

    async def RecordSignedIn(
        self, request: messages.RecordSignedInRequest, context: Context
    ) -> messages.RecordSignedInResponse:
        command = (RecordWithoutSession if request.without_session else RecordSignedIn)(
            fields.user_id(request.user_id), fold_name(request.application), request.name, request.place
        )
        result = self._gateway.result_if_unchanged(command)
        # This node may not have the change that lets the user in.
        if result is None or not command.ANSWER.value_of(result):
            result = await self._gateway.propose_or_raise(command, request.request_id, context)
        answer = messages.RecordSignedInResponse(admitted=bool(command.ANSWER.value_of(result)))
        if command.ANSWER.value_of(result) == RecordWithoutSession.RECORDED:
            answer.place = signed_in.standing_index(self._gateway.state, command.user_id.encode(), command.application)
        return answer

    async def TakeDisconnects(
        self, request: messages.TakeDisconnectsRequest, context: Context
    ) -> messages.TakeDisconnectsResponse:
        """Servers ask every second, which needs a log entry only if something is due."""
        if len(request.applications) > APPLICATIONS_MAX:
            raise invalid("applications", f"must be at most {APPLICATIONS_MAX:,}")
        if not (ANSWERS - {Progress.PARTLY_ENDED}).issuperset(each.result for each in request.finished):
            raise invalid("finished", "must have the answers of applications")
        asked = {fold_name(each): each for each in request.applications}
        finished = tuple((each.disconnect_id, self._progress_of(each)) for each in request.finished)
        command = TakeDisconnects(tuple(asked), finished)
        state = self._gateway.state
        now_ms = self._wall_ms()
        has_work = (
            state.read_packed(SWEEPS, e.encode()) is not None or queue.list_due(state, e, now_ms, 1) for e in asked
        )
        if not (finished or any(has_work) or departures.complete_holds(state, asked, now_ms)):
            return messages.TakeDisconnectsResponse()
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        state = self._gateway.state
        answer = messages.TakeDisconnectsResponse(more=bool(command.ANSWER.value_of(result)))
        for key in state.find(DISCONNECTS, taken_term(request.request_id)):
            if (each := state.read(DISCONNECTS, key)) is not None and each.application in asked:
                answer.disconnects.add(
                    disconnect_id=key,
                    application=asked[each.application],
                    name=each.name,
                    places=(place for place in each.places if place not in each.spared),
                    is_incomplete=each.is_incomplete,
                    spared=each.spared,
                    is_sign_out=each.is_sign_out,
                )
        return answer
