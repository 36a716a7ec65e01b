"""The Cluster calls for leases."""

from collections.abc import Callable
from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind
from cluster.state.clients.commands import AcquireLease, ReleaseLease, RenewLease
from cluster.state.clients.reads import LeaseView, get_lease, list_leases
from watchword.v1 import cluster_pb2_grpc
from watchword.v1 import leases_pb2 as messages

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]


class LeaseAdministration(cluster_pb2_grpc.ClusterServicer):
    """A mixin of ClusterService. The log decides who holds a lease; `wall_ms` is for display only."""

    def __init__(self, gateway: StateGateway, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._wall_ms = wall_ms

    async def AcquireLease(
        self, request: messages.AcquireLeaseRequest, context: Context
    ) -> messages.AcquireLeaseResponse:
        command = AcquireLease(fields.lease_name(request.name), _ttl_ms(request.ttl_ms))
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.AcquireLeaseResponse(
            lease=self._require_held_lease(command.name, command.ANSWER.value_of(result))
        )

    async def RenewLease(self, request: messages.RenewLeaseRequest, context: Context) -> messages.RenewLeaseResponse:
        command = RenewLease(fields.lease_name(request.name), _epoch(request.epoch), _ttl_ms(request.ttl_ms))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RenewLeaseResponse(lease=self._require_held_lease(command.name, command.epoch))

    async def ReleaseLease(
        self, request: messages.ReleaseLeaseRequest, context: Context
    ) -> messages.ReleaseLeaseResponse:
        command = ReleaseLease(fields.lease_name(request.name), _epoch(request.epoch))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReleaseLeaseResponse()

    async def ListLeases(self, request: messages.ListLeasesRequest, context: Context) -> messages.ListLeasesResponse:
        state = await self._gateway.read_latest_state(context)
        return messages.ListLeasesResponse(
            leases=[lease_message(lease) for lease in list_leases(state, self._wall_ms())]
        )

    def _require_held_lease(self, name: str, epoch: int) -> messages.Lease:
        """Return the current lease. Raises CallError if it was lost, so that a late retry does not report success."""
        lease = get_lease(self._gateway.state, name, 0)
        if lease is None or lease.epoch != epoch or not lease.held:
            raise CallError(ErrorKind.LEASE_LOST)
        return lease_message(lease)


def lease_message(lease: LeaseView) -> messages.Lease:
    return messages.Lease(
        name=lease.name,
        holder=lease.holder,
        epoch=lease.epoch,
        acquired_ms=lease.acquired_ms,
        until_ms=lease.until_ms,
        held=lease.held,
    )


def _ttl_ms(value: int) -> int:
    return fields.check_range("ttl_ms", value, limits.LEASE_TTL_MS_MIN, limits.LEASE_TTL_MS_MAX)


def _epoch(value: int) -> int:
    return fields.check_range("epoch", value, 1, limits.LEASE_EPOCH_MAX)
