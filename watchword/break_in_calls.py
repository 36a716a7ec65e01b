"""The client's calls for the recovery from a break-in. Only `watchword break-in` uses them."""

from collections.abc import Sequence

from watchword.calls import Calls
from watchword.v1 import break_in_pb2 as messages
from watchword.verification import text


class BreakInCalls(Calls):
    """A part of `InternalClient`."""

    async def get_break_in(self) -> messages.GetBreakInResponse:
        """Return the remaining recovery work. This reads all pages of the list."""
        request = messages.GetBreakInRequest()
        response = messages.GetBreakInResponse()
        while True:
            page = await self._call(lambda stubs: stubs.site.GetBreakIn, request)
            response.MergeFrom(page)
            if not page.next_after:
                return response
            request.after = page.next_after

    async def change_break_in(
        self,
        step: str,
        *,
        began_ms: int = 0,
        kind: str = "",
        version: str = "",
        items: Sequence[messages.BreakInItem] = (),
    ) -> None:
        """ChangeBreakInRequest describes the arguments."""
        request = messages.ChangeBreakInRequest(
            request_id=self._request_id(None), step=step, began_ms=began_ms, kind=kind, version=version, items=items
        )
        await self._call(lambda stubs: stubs.site.ChangeBreakIn, request)

    async def replace_exposed(
        self, also: Sequence[str], *, owners: Sequence[bytes] = (), group: str = "", after: bytes = b""
    ) -> messages.ReplaceExposedResponse:
        """Replace the secrets of `owners`. Without any, return a page of the plan."""
        request = messages.ReplaceExposedRequest(
            request_id=self._request_id(None), also=also, owners=owners, group=text("group", group), after=after
        )
        return await self._call(lambda stubs: stubs.site.ReplaceExposed, request)
