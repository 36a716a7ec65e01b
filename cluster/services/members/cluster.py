"""The Cluster service: the status as this node sees it, and the calls for members, leases, keys and the CA."""

from collections.abc import Callable
from typing import Any

from grpc import aio

from cluster.services.clients.failed_servers import StatusWithReports
from cluster.services.clients.leases import LeaseAdministration
from cluster.services.clients.replacement import AuthorityAdministration
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.members.keys import KeyAdministration
from cluster.services.members.membership import Hosting, MemberAdministration
from cluster.services.members.trials import trial_message
from cluster.services.roles import LEASES, READERS
from cluster.state.core.records import Role
from cluster.state.site.records import MAINTENANCE
from watchword.machines import machine_in
from watchword.v1 import cluster_pb2


class ClusterService(MemberAdministration, LeaseAdministration, KeyAdministration, AuthorityAdministration):
    """Implements Cluster. The status is this node's local view and needs no quorum; other calls go through the log."""

    def __init__(
        self, source: StatusWithReports, gateway: StateGateway, hosting: Hosting, wall_ms: Callable[[], int]
    ) -> None:
        super().__init__(gateway, wall_ms)
        self._source = source
        self._hosting = hosting
        self._authority = hosting.authority
        self._trust = lambda: (hosting.membership.member_id(), hosting.trusted_roots())

    async def GetStatus(  # noqa: N802 - named as in the contract
        self, _request: cluster_pb2.GetStatusRequest, _context: aio.ServicerContext[Any, Any]
    ) -> cluster_pb2.GetStatusResponse:
        roles = self._gateway.state.roles_of(current_caller().identity)
        status = self._source.cluster_status()
        status.pins_required = bool(self._gateway.state.settings.oath_pin)
        holders = (each.holder for each in status.leases if each.name == MAINTENANCE and each.held)
        status.drained_machine = machine_in(next(holders, ""))
        status.MergeFrom(cluster_pb2.GetStatusResponse(trial=trial_message(self._gateway.state)))
        return filter_status(roles, status)

    async def ReportFailedServers(  # noqa: N802 - named as in the contract
        self, request: cluster_pb2.ReportFailedServersRequest, _context: aio.ServicerContext[Any, Any]
    ) -> cluster_pb2.ReportFailedServersResponse:
        self._source.report(current_caller().identity.rpartition("/")[2], request)
        return cluster_pb2.ReportFailedServersResponse()


def filter_status(roles: frozenset[Role], status: cluster_pb2.GetStatusResponse) -> cluster_pb2.GetStatusResponse:
    """The status without the fields that a client with these roles may not see."""
    if roles.isdisjoint(LEASES):
        status.ClearField("leases")
    if roles.isdisjoint(READERS):
        status.ClearField("keys")
        status.ClearField("last_backup")
        status.ClearField("unsafe_settings")
        status.ClearField("waiting_changes")
        status.ClearField("failed_servers")
        status.ClearField("loads")
        if status.node.HasField("archive"):
            for name in ("restorable", "directory", "retention", "damaged_backups", "lacks_recovery_key"):
                status.node.archive.ClearField(name)
        status.ClearField("outdated_certificates")
        status.ClearField("refusing_clients")
        for node in (status.node, *status.peers):
            # The digest covers the results of sign-ins: its changes could reveal why a sign-in failed.
            node.ClearField("digest")
            for problem in node.problems:
                problem.ClearField("text")
    return status
