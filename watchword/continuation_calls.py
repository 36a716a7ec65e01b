"""The client's calls for front ends whose sign-ins take several steps, at any of the front end's servers."""

from watchword.calls import Calls
from watchword.v1 import authentication_pb2 as authentication
from watchword.verification import text


class ContinuationCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes:
        """Store the state of a sign-in, up to 4,608 encrypted bytes, for 1 to 660 seconds. Returns its id.

        Raises:
            FailedPrecondition: with reason LIMIT_REACHED.
        """
        request = authentication.PutContinuationRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            contents=contents,
            seconds=seconds,
        )
        response = await self._call(lambda stubs: stubs.authentication.PutContinuation, request)
        return response.continuation_id

    async def get_continuation(self, continuation_id: bytes) -> bytes | None:
        """The state that this client's identity stored under the id; None if there is none or it has expired."""
        request = authentication.GetContinuationRequest(continuation_id=continuation_id)
        response = await self._call(lambda stubs: stubs.authentication.GetContinuation, request)
        return response.contents or None

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None:
        """Look up stored state by the user and the request id of the call that stored it. See `get_continuation`."""
        request = authentication.GetContinuationRequest(user_id=text("user_id", user_id), put_request_id=request_id)
        response = await self._call(lambda stubs: stubs.authentication.GetContinuation, request)
        return response.contents or None

    async def take_continuation(self, continuation_id: bytes, *, request_id: str | None = None) -> bytes | None:
        """As `get_continuation`, and only once: a later call with another request id gets None."""
        request = authentication.TakeContinuationRequest(
            request_id=self._request_id(request_id), continuation_id=continuation_id
        )
        response = await self._call(lambda stubs: stubs.authentication.TakeContinuation, request)
        return response.contents or None
