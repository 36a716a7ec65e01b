"""The search for changes in the audit trail, and its export as a spreadsheet."""

from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import change_labels, change_values
from frontends.console.pages import Console, Staff, requires_session
from frontends.console.trail_search import Found, Search
from frontends.web.languages import said
from watchword.v1.console_pb2 import ListChangesRequest
from watchword.v1.events_pb2 import AuditEvent

AUDIT: Final = "/console/audit"


@dataclass(frozen=True, slots=True)
class AuditPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(AUDIT, self.console_audit),
            *self.console.route(f"{AUDIT}/table", self.console_audit_table),
        )

    @requires_session
    async def console_audit(self, request: Request, staff: Staff) -> Response:
        search = await Search.from_request(AUDIT, request, staff)
        found = await search.page(_read, request.query_params.get("page", ""))
        return self.console.page(
            "audit", staff, search=search, found=found, labels=change_labels, values=change_values.rows
        )

    @requires_session
    async def console_audit_table(self, request: Request, staff: Staff) -> Response:
        search = await Search.from_request(AUDIT, request, staff)
        return await search.export(
            _read,
            {
                said("Time"): lambda row: staff.clock.at(row.at_ms),
                said("Changed by"): change_labels.actor_of,
                said("IP address"): lambda row: row.address,
                said("Activity"): change_labels.activity,
                said("User"): lambda row: row.user_id or (row.pseudonym and f"~{row.pseudonym}"),
                said("Application"): lambda row: search.application(row.application),
                said("Rule"): lambda row: row.rule,
                said("Details"): lambda row: change_values.text(row, search.names) or change_labels.details(row),
                said("Type"): lambda row: row.kind,
            },
            "audit-trail",
        )


async def _read(search: Search, filters: dict[str, Any]) -> Found[AuditEvent]:
    by = search.user("by")
    rule = search.asked.get("rule", "")
    kind = search.asked.get("kind", "")
    kinds = change_labels.KINDS.get(kind, [kind] if kind else [])
    found = await search.staff.client.list_changes(ListChangesRequest(by=by, rule=rule, kinds=list(kinds), **filters))
    return Found(found.changes, found.next_page_token, found.coverage)
