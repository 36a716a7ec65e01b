"""The console's start page: fraud reports, current problems, recovery, and figures of sign-ins and users."""

from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import charts, checklist
from frontends.console.application_names import names_of
from frontends.console.health import health_for, shown_problems
from frontends.console.pages import START, Console, Staff, address, number_in, requires_session
from frontends.console.sign_ins import SIGN_INS
from frontends.console.words import STATES
from frontends.web.forms import form_of
from watchword.v1.authentication_pb2 import PROOF_PASSKEY
from watchword.v1.console_pb2 import PERSON_STATE_NO_FACTOR


@dataclass(frozen=True, slots=True)
class Overview:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(START, self.console_overview),
            self.console.form(f"{START}/fraud-report", self.console_fraud_reviewed),
        )

    @requires_session
    async def console_fraud_reviewed(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user = form.get("user", "")
        at_ms = number_in(form, "at_ms")
        await staff.client.review_fraud_report(user, at_ms, request_id=self.console.request_id(form, "review", user))
        return self.console.back(staff.visit, "fraud_reviewed")

    @requires_session
    async def console_overview(self, request: Request, staff: Staff) -> Response:
        days = asked if (asked := number_in(request.query_params, "days")) in charts.PERIODS else 1
        edges = charts.edges_of(days, staff.clock)
        found = await staff.client.get_overview(since_ms=edges[0])
        names = await names_of(staff)
        bars = charts.bars_of(found, edges, staff.clock)
        since_ms = max(edges[0], charts.counted_since_ms(found))
        health = await health_for(staff, await staff.client.list_machines())
        return self.console.page(
            "overview",
            staff,
            health=health,
            problems=shown_problems(health.problems, staff),
            is_unfinished=staff.is_operator and await checklist.is_unfinished(staff),
            people=found.people,
            states=STATES,
            counts={each.state: each.count for each in found.states},
            no_method=PERSON_STATE_NO_FACTOR,
            fraud_reports=found.fraud_reports,
            fraud_report_count=found.fraud_report_count,
            sign_ins_hidden=found.sign_ins_hidden,
            bars=bars,
            scale=charts.scale_of(bars),
            periods=charts.PERIODS,
            days=days,
            unknown_until_ms=since_ms if since_ms > edges[0] else 0,
            sign_ins=address(SIGN_INS, since=since_ms),
            passkey=PROOF_PASSKEY,
            by_passkey=sum(each.count for each in found.period.methods if each.method == PROOF_PASSKEY),
            breakdowns=charts.breakdowns(found.period, since_ms, names) if found.HasField("period") else None,
        )
