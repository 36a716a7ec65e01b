"""Stores connectors' data between runs. It is kept in the cluster, so that the next run can be on another machine."""

from msgspec.structs import replace

from cluster.state.clients.commands import ApproveConnector, PutConnector, RequestSync
from cluster.state.clients.records import (
    CONNECTOR_MEMORY_BYTES_MAX,
    CONNECTORS,
    RUN_CHARACTERS_MAX,
    Connector,
    ask_for_run,
    check_lease,
)
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.disconnects import departures


@handles(PutConnector)
def put_connector(transaction: Transaction, command: PutConnector, context: Context) -> Result:
    """Store a connector's data. There is no event, since every run does this."""
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.memory) > CONNECTOR_MEMORY_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "memory")
    key = command.lease.encode()
    before = transaction.read(CONNECTORS, key) or Connector()
    transaction.write(CONNECTORS, key, replace(before, memory=command.memory, updated_ms=context.now_ms))
    return Result(Code.OK)


@handles(ApproveConnector)
def approve_connector(transaction: Transaction, command: ApproveConnector, context: Context) -> Result:
    """Approve a run that a connector has paused. The connector checks that the approval is for that run.

    The ID of disconnects that wait releases these instead.
    """
    if not 0 < len(command.run) <= RUN_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "run")
    if departures.approve(transaction, command.name, command.run, context):
        return context.change_result("connector_approved", command.name)
    key = command.name.encode()
    before = transaction.read(CONNECTORS, key)
    if before is None:
        raise Refused(Code.NOT_FOUND, "connector")
    transaction.write(CONNECTORS, key, replace(before, approved=command.run, approved_by=context.client_short))
    return context.change_result("connector_approved", command.name)


@handles(RequestSync)
def request_sync(transaction: Transaction, command: RequestSync, context: Context) -> Result:
    if not ask_for_run(transaction, command.name, context):
        raise Refused(Code.NOT_FOUND, "connector")
    return context.change_result("sync_requested", command.name)
