"""The client's call for the audit trail of a node."""

import asyncio
from collections.abc import AsyncGenerator

import grpc
import grpc.aio

from watchword import errors
from watchword.calls import Calls
from watchword.grpc_errors import RETRIED, preferred
from watchword.incarnation import checked_error
from watchword.v1 import events_pb2 as events

READ_S = 600.0


class EventCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def read_events(self, request: events.ReadEventsRequest) -> AsyncGenerator[events.ReadEventsResponse, None]:
        """Read events of the first node that answers; proto/watchword/v1/events.proto describes the messages.

        If that node stops, this raises an error. To continue at another node, set `request.after_index`. Without
        `follow`, reading takes at most READ_S: a node searches some 300 MB a second by user or kind.
        """
        failed: list[errors.Unavailable] = []
        for endpoint, stubs in self._in_turn():
            timeout_s = None if request.follow else READ_S
            call = stubs.events.Read(request, timeout=timeout_s, metadata=self._metadata)
            began = False
            try:
                # A node that accepts the call sends its metadata at once. One that does not is hanging.
                async with asyncio.timeout(self._policy.attempt_s_max):
                    metadata = await call.initial_metadata()
                async for response in call:
                    self._incarnations.check(metadata, endpoint)
                    began = True
                    yield response
            except TimeoutError:
                failed.append(errors.NoAnswerInTime(f"{endpoint} did not answer in time"))
            except errors.OlderIncarnation as older:
                if began:
                    raise
                failed.append(older)
            except grpc.aio.AioRpcError as rpc_error:
                error = checked_error(rpc_error, endpoint, self._incarnations)
                if isinstance(error, errors.OlderIncarnation) and not began:
                    failed.append(error)
                    continue
                if began or rpc_error.code() not in RETRIED or not isinstance(error, errors.Unavailable):
                    raise error from rpc_error
                failed.append(error)
            else:
                return
            finally:
                call.cancel()
            self._failed(stubs, failed[-1])
        raise preferred(failed)
