"""The console's start page: fraud reports, current problems, and the sign-ins of the last 24 hours."""

from collections import Counter
from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import charts, problems
from frontends.console.pages import START, Console, Staff, number_in, signed_in
from frontends.console.words import REASONS, STATES
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from frontends.web.method_labels import PROOFS

OTHERS = said("others")


@dataclass(frozen=True, slots=True)
class Overview:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(START, self.console_overview),
            self.console.form(f"{START}/fraud-report", self.console_fraud_reviewed),
        )

    @signed_in
    async def console_fraud_reviewed(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user, at_ms = form.get("user", ""), number_in(form, "at_ms")
        await staff.client.review_fraud_report(user, at_ms, request_id=self.console.request_id(form, "review", user))
        return self.console.back(staff.visit, "fraud_reviewed")

    @signed_in
    async def console_overview(self, _: Request, staff: Staff) -> Response:
        found = await staff.client.get_overview()
        bars, scale = charts.day_of(found.hours, staff.clock, found.now_ms)
        today = [each for each in found.hours if each.hour_ms > found.now_ms - charts.HOURS * charts.HOUR_MS]
        reasons = charts.in_words(((each.reason, each.count) for hour in today for each in hour.reasons), REASONS)
        ways = charts.in_words(((each.method, each.count) for hour in today for each in hour.methods), PROOFS)
        applications: Counter[str] = Counter()
        for hour in today:
            for each in hour.applications:
                applications[each.application or translated(OTHERS)] += each.accepted + each.rejected
        return self.console.page(
            "overview",
            staff,
            problems=[problems.shown(each, staff.clock) for each in found.problems],
            people=found.people,
            states=[(each.state, STATES[each.state], each.count) for each in found.states if each.state in STATES],
            fraud_reports=found.fraud_reports,
            fraud_report_count=found.fraud_report_count,
            bars=bars,
            scale=scale,
            accepted=sum(each.accepted for each in bars),
            refused=sum(each.refused for each in bars),
            reasons=charts.rows_of(reasons),
            ways=charts.rows_of(ways),
            applications=charts.rows_of(applications),
        )
