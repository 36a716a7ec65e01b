"""The page that shows the nodes, and the machines with their services."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.health import health_for, shown_problems
from frontends.console.pages import Console, Staff, requires_session
from frontends.site.running import services_of
from frontends.web.languages import said
from watchword.v1 import cluster_pb2 as cluster

SERVERS: Final = "/console/servers"
ROLES: Final = {
    cluster.NODE_ROLE_LEADER: said("Leader"),
    cluster.NODE_ROLE_FOLLOWER: said("Follower"),
    cluster.NODE_ROLE_CANDIDATE: said("Electing a leader"),
    cluster.NODE_ROLE_NON_VOTER: said("Not voting"),
}
STATES: Final = {
    "running": said("Running"),
    "starting": said("Starting"),
    "failed": said("Failed"),
    "offline": said("Offline"),
}


@dataclass(frozen=True, slots=True)
class ServerPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(SERVERS, self.console_servers)

    @requires_session
    async def console_servers(self, _: Request, staff: Staff) -> Response:
        status = await staff.client.get_status()
        site = await staff.client.list_machines()
        health = await health_for(staff, site)
        return self.console.page(
            "servers",
            staff,
            health=health,
            outages=shown_problems((each for each in health.problems if each.outage), staff),
            node_roles=ROLES,
            locations=status.locations,
            preferred_location=status.preferred_location,
            site=site,
            services=sorted(services_of(site), key=lambda each: each["state"] == "starting"),
            states=STATES,
            in_containers=status.node.in_container,
        )
