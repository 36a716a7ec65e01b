"""The checklist that leads from `watchword setup` to a finished rollout. It tests connections, and changes none."""

import asyncio
from collections.abc import Awaitable
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.checklist_steps import (
    TOPICS,
    Enrollment,
    Facts,
    State,
    has_work,
    is_finished,
    is_testing,
    steps_of,
)
from frontends.console.pages import Console, Staff, address, number_in, requires_session
from frontends.console.user_list import USERS
from frontends.web.languages import said
from watchword import errors
from watchword.v1 import console_pb2 as console

CHECKLIST: Final = "/console/checklist"
TEST_S: Final = 120  # agents ignore an older request
STATES: Final = {
    State.DONE: said("Completed"),
    State.TO_DO: said("To do"),
    State.UNKNOWN: said("Unknown"),
}


async def _answer[T](call: Awaitable[T]) -> T | None:
    """Return the answer, or None if there is none. The end of the session is still an error."""
    try:
        return await call
    except errors.WatchwordError as error:
        if error.reason in {"SESSION_OVER", "PASSWORD_NEEDED"}:
            raise
        return None


async def _enrollment(staff: Staff) -> Enrollment:
    async def count(*states: console.PersonState.ValueType, but: console.PersonState.ValueType) -> int:
        request = console.FindPeopleRequest(states=states, page_size=1)
        total = (await staff.client.find_people(request)).total
        request.states.append(but)
        return total - (await staff.client.find_people(request)).total

    without = console.PERSON_STATE_NO_FACTOR
    disabled = console.PERSON_STATE_DISABLED
    of_staff = console.PERSON_STATE_STAFF
    users, unenrolled, others, others_without = await asyncio.gather(
        count(but=disabled), count(without, but=disabled), count(but=of_staff), count(without, but=of_staff)
    )
    return Enrollment(users, unenrolled, others, others - others_without)


async def is_unfinished(staff: Staff) -> bool:
    """Whether a step is left to do, for the dashboard. Users are counted only if nothing else is."""
    status, site = await asyncio.gather(_answer(staff.client.get_status()), _answer(staff.client.list_machines()))
    return has_work(steps_of(Facts(status, site, None))) or has_work(
        steps_of(Facts(status, site, await _answer(_enrollment(staff))))
    )


@dataclass(frozen=True, slots=True)
class Checklist:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(CHECKLIST, self.console_checklist, self.console_checklist_tested)

    @requires_session
    async def console_checklist(self, request: Request, staff: Staff) -> Response:
        status, site, overview, enrollment = await asyncio.gather(
            _answer(staff.client.get_status()),
            _answer(staff.client.list_machines()),
            _answer(staff.client.get_overview()),
            _answer(_enrollment(staff)),
        )
        steps = steps_of(Facts(status, site, enrollment))
        check_ms = number_in(request.query_params, "test")
        is_recent = self.console.site.now_s() < check_ms / 1000 + TEST_S
        is_awaited = site is not None and is_testing(site, check_ms)
        return self.console.page(
            "checklist",
            staff,
            topics=TOPICS,
            steps=steps,
            states=STATES,
            completed=sum(each.state is State.DONE for each in steps.values()),
            is_finished=is_finished(steps),
            is_testing=is_recent and is_awaited,
            was_tested=site is not None and check_ms > site.changed_ms and not is_awaited,
            enrollment=enrollment,
            unenrolled=address(USERS, state=console.PERSON_STATE_NO_FACTOR),
            problem_count=sum(not (each.notice or each.consequence) for each in overview.problems) if overview else 0,
        )

    @requires_session
    async def console_checklist_tested(self, _: Request, staff: Staff) -> Response:
        check_ms = await staff.client.request_site_check()
        return self.console.go(address(CHECKLIST, test=check_ms), staff.visit.but(next=""))
