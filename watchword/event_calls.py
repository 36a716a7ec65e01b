"""The client's call for the audit trail of a node."""

from collections.abc import AsyncGenerator
from contextlib import aclosing

from watchword.calls import Calls
from watchword.v1 import events_pb2 as events

READ_S = 600.0


class EventCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def read_events(self, request: events.ReadEventsRequest) -> AsyncGenerator[events.ReadEventsResponse]:
        """Read events of the first node that answers; proto/watchword/v1/events.proto describes the messages.

        If that node stops, or falls behind while it is followed, this raises `Unavailable`. `EventFollower` then goes
        on at another node. Without `follow`, reading takes at most READ_S: a node searches
        some 300 MB a second by user or kind.
        """
        timeout_s = None if request.follow else READ_S
        responses = self._read_stream(
            lambda stubs: stubs.events.Read(request, timeout=timeout_s, metadata=self._metadata),
            self._policy.attempt_s_max,
        )
        async with aclosing(responses):
            async for response in responses:
                yield response
