"""Gets the summary of health and recovery for a page, from the same calls as `watchword status`."""

from collections.abc import Iterable
from typing import Final

from frontends.console import problems
from frontends.console.pages import Staff
from watchword.health import Health, for_dashboard, health_of
from watchword.problems import id_of
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse

ASK_S: Final = 3.0  # a node that is offline delays the page by this


async def health_for(staff: Staff, site: ListMachinesResponse) -> Health:
    answers = await staff.client.get_statuses(timeout_s=ASK_S)
    found = await staff.client.list_problems(answers)
    return health_of(answers, found, site)


def shown_problems(
    found: Iterable[SiteProblem], staff: Staff, *, with_consequences: bool = False
) -> list[problems.Shown]:
    """A problem that several nodes have is shown once, as in `watchword status`."""
    alike: dict[tuple[str, str, str], list[OverviewProblem]] = {}
    for problem in found:
        for row in for_dashboard([problem]):
            if with_consequences or not row.consequence:
                alike.setdefault((row.name, row.text, "" if problem.of_node else id_of(problem)), []).append(row)
    return [
        problems.format_problem(first, staff.clock)._replace(also_on=", ".join(each.subject for each in others))
        for first, *others in alike.values()
    ]
