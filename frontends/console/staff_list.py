"""The page that shows the staff's roles and the API keys. Only a certificate changes them."""

import asyncio
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, address, requires_session
from watchword.v1.administration_pb2 import Role
from watchword.v1.console_pb2 import REPORT_KIND_STAFF, GetReportRequest

STAFF: Final = "/console/staff"
SHOWN: Final = 50


@dataclass(frozen=True, slots=True)
class StaffList:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(STAFF, self.console_staff)

    @requires_session
    async def console_staff(self, request: Request, staff: Staff) -> Response:
        """The report lists users before certificates, and has no scopes."""
        page = request.query_params.get("page", "")
        found = await staff.client.get_report(
            GetReportRequest(kind=REPORT_KIND_STAFF, page_size=SHOWN, page_token=page)
        )
        rows = [dict(zip(found.columns, row.cells, strict=True)) for row in found.rows]
        rows = [each for each in rows if each["kind"] == "person"]
        users = await asyncio.gather(*(staff.client.get_user(each["who"]) for each in rows))
        has_more = found.next_page_token and len(rows) == len(found.rows)
        return self.console.page(
            "staff",
            staff,
            members=[(row, each.user) for row, each in zip(rows, users, strict=True)],
            following=address(STAFF, page=found.next_page_token) if has_more else "",
            keys=await staff.client.list_api_keys(),
            role_names={number: name.removeprefix("ROLE_").lower() for name, number in Role.items()},
            now_ms=self.console.site.now_s() * 1000,
        )
