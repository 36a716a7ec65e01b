"""Gets the summary of health and recovery for a page, from the same calls as `watchword status`."""

from typing import Final

from frontends.console import problems
from frontends.console.pages import Staff
from watchword import errors
from watchword.health import Health, for_dashboard, health_of
from watchword.problems import UNKNOWN, listed, of_cluster, warning
from watchword.v1.site_pb2 import ListMachinesResponse

ASK_S: Final = 3.0  # a node that is offline delays the page by this


async def machines_for(staff: Staff) -> ListMachinesResponse:
    try:
        return await staff.client.list_machines()
    except errors.FailedPrecondition as error:
        if error.reason != "CLUSTER_VERSION":
            raise
        return ListMachinesResponse()


async def health_for(staff: Staff, site: ListMachinesResponse) -> Health:
    answers = await staff.client.get_statuses(timeout_s=ASK_S)
    try:
        found = await staff.client.list_problems(answers)
    except errors.NotAllowed:  # by nodes before release 0.7.0
        why = "until a node is upgraded, only `watchword status` shows all problems"
        found = listed([*of_cluster(answers), warning(UNKNOWN, why)], ())
    return health_of(answers, found, site)


def shown_problems(health: Health, staff: Staff) -> list[problems.Shown]:
    return [problems.shown(each, staff.clock) for each in for_dashboard(health.problems) if not each.consequence]
