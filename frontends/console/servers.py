"""The page that shows the nodes, the machines with their services, and the state of backups."""

from dataclasses import dataclass
from typing import Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, signed_in
from frontends.site.running import services_of
from frontends.web.languages import said
from watchword import errors
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1.site_pb2 import ListMachinesResponse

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


class Backups(NamedTuple):
    """`last_ms` is 0 if no backup is known. `recovery_point_s` is None if the responding node keeps no archive."""

    last_ms: int
    recovery_point_s: int | None


def backups_of(status: cluster.GetStatusResponse) -> Backups:
    archive = status.node.archive
    scheduled_ms = status.wall_ms - archive.backup_age_ms if archive.HasField("backup_age_ms") else 0
    point_s = -(-archive.recovery_point_ms // 1000) if archive.HasField("recovery_point_ms") else None
    return Backups(max(scheduled_ms, status.last_backup.made_ms), point_s)


@dataclass(frozen=True, slots=True)
class ServerPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(SERVERS, self.console_servers)

    @signed_in
    async def console_servers(self, _: Request, staff: Staff) -> Response:
        status = await staff.client.get_status()
        try:
            site = await staff.client.list_machines()
        except errors.FailedPrecondition as error:
            if error.reason != "CLUSTER_VERSION":
                raise
            site = ListMachinesResponse()
        nodes = sorted((status.node, *status.peers), key=lambda each: each.id)
        return self.console.page(
            "servers",
            staff,
            quorum=status.quorum,
            nodes=nodes,
            online=sum(each.role in ROLES for each in nodes),
            node_roles=ROLES,
            locations=status.locations,
            preferred_location=status.preferred_location,
            site=site,
            services=services_of(site),
            states=STATES,
            backups=backups_of(status),
            offsite_ms=status.wall_ms - site.offsite.age_ms,
        )
