"""Leases, which ensure that only one client or one node does a task at a time.

Each time a lease is acquired, it gets the next epoch. Its record is never deleted, so no epoch is issued twice. A lease
ends when it expires by the log time, or when it is released. A holder that was suspended in the meantime still uses the
old epoch, so its commands change nothing.
"""

import re
from typing import Final

from msgspec.structs import replace

from cluster.state.challenges.records import LEASE_OF
from cluster.state.clients.commands import AcquireLease, HoldNodeLease, ReleaseLease, RenewLease
from cluster.state.clients.records import LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, LEASES, LEASES_MAX, Lease, check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import LEASE_NAME
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.site import machines
from cluster.state.site.records import ISSUED, MAINTENANCE, RENEWAL, TURN

MAIL: Final = "mail"
ALERTS: Final = "watchword/alerts"
_EPOCH_BITS: Final = 32
_NODE_NAME: Final = re.compile(r"node:[a-z-]{1,32}")  # names of other leases have no colon


@handles(AcquireLease)
def acquire_lease(transaction: Transaction, command: AcquireLease, context: Context) -> Result:
    """Acquire a lease.

    FAILED_PRECONDITION: `lease_held`, even if by this client; `leases_max`.
    """
    key = _key(command.name)
    _check_role(command.name, context)
    _check_machine(transaction, command.name, context)
    _check_ttl(command.ttl_ms)
    before = transaction.read(LEASES, key)
    if before is None:
        if _is_full(transaction, of_nodes=False):
            raise Refused(Code.FAILED_PRECONDITION, "leases_max")
        epoch = epoch_floor(_incarnation(transaction)) + 1
    elif before.is_held(context.now_ms):
        raise Refused(Code.FAILED_PRECONDITION, "lease_held")
    else:
        epoch = before.epoch + 1
    until_ms = context.now_ms + command.ttl_ms
    transaction.write(LEASES, key, Lease(context.client_short, epoch, until_ms, context.now_ms))
    return context.change_result("lease_acquired", f"{command.name} {epoch}", command.ANSWER.encode(epoch))


def _check_role(name: str, context: Context) -> None:
    """Check that the client's roles allow this lease. FAILED_PRECONDITION: `lease_role`.

    Only the role `caller` gets the leases for calls, text messages and push messages, and it gets no others. A mailer
    gets only leases whose names begin with MAIL, so that it cannot replace what a directory connector stores.
    """
    has_agents = context.command_version >= features.AGENTS
    of_agents = {TURN, RENEWAL, *[MAINTENANCE] * (context.command_version >= features.MAINTENANCE_LEASE)}
    if has_agents and (name in of_agents) is not (Role.AGENT in context.roles):  # their only ones
        raise Refused(Code.FAILED_PRECONDITION, "lease_role")
    if context.command_version >= features.ALERTS and (name == ALERTS) is not (Role.ALERTS in context.roles):
        raise Refused(Code.FAILED_PRECONDITION, "lease_role")  # any other holder could silence the alerts
    is_for_callers = context.command_version >= features.CALLERS and name in LEASE_OF.values()
    others = context.roles - {Role.CALLER} - (set() if name.startswith(MAIL) else {Role.MAILER})
    if Role.CALLER not in context.roles if is_for_callers else not others:
        raise Refused(Code.FAILED_PRECONDITION, "lease_role")


def _check_machine(reads: Reads, name: str, context: Context) -> None:
    """Only a machine that restarts services or orders certificates may make the others wait for it.

    FAILED_PRECONDITION: `lease_role`, after which an agent goes on without its turn. PERMISSION_DENIED: `machine`.
    """
    if name == TURN and context.command_version >= features.MACHINE_LEASES:
        machine = machines.machine_of(reads, context.client_short)
        if machine is None or not machine.services:
            raise Refused(Code.FAILED_PRECONDITION, "lease_role")
    if name == RENEWAL and context.command_version >= features.MACHINE_LEASES:
        readable = machines.secrets_of(reads, machines.name_of_agent(reads, context.client_short))
        if not any(account in readable for _, account in ISSUED.values()):
            raise Refused(Code.PERMISSION_DENIED, "machine")


def _is_full(transaction: Transaction, *, of_nodes: bool) -> bool:
    """Whether the limit of leases is reached. Nodes have their own limit, so that clients cannot exhaust it."""
    names = [name for name in transaction.keys(LEASES) if name.startswith(b"node:") is of_nodes]
    return len(names) >= LEASES_MAX


def epoch_floor(incarnation_counter: int) -> int:
    """Return the number just below an incarnation's first epoch. After a restore, earlier epochs are unknown."""
    return (incarnation_counter - 1) << _EPOCH_BITS


def _incarnation(transaction: Transaction) -> int:
    identity = transaction.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    return identity.incarnation_counter


@handles(RenewLease)
def renew_lease(transaction: Transaction, command: RenewLease, context: Context) -> Result:
    """Extend a lease. There is no event, since this happens every few seconds. FAILED_PRECONDITION: `lease_lost`."""
    key = _key(command.name)
    _check_ttl(command.ttl_ms)
    check_lease(transaction, command.name, command.epoch, context)
    _check_machine(transaction, command.name, context)
    lease = transaction.read(LEASES, key)
    assert lease is not None, "check_lease found it"
    transaction.write(LEASES, key, replace(lease, until_ms=context.now_ms + command.ttl_ms))
    return Result(Code.OK, value=command.ANSWER.encode(command.epoch))


@handles(ReleaseLease)
def release_lease(transaction: Transaction, command: ReleaseLease, context: Context) -> Result:
    """Release a lease, for its holder or for an operator if the holder has failed. It also succeeds after expiry.

    FAILED_PRECONDITION: `lease_lost`, if the epoch was never issued or another client holds the lease.
    """
    key = _key(command.name)
    lease = transaction.read(LEASES, key)
    if lease is None:
        raise Refused(Code.NOT_FOUND, "lease")
    if not 0 < command.epoch <= lease.epoch:
        raise Refused(Code.FAILED_PRECONDITION, "lease_lost")
    if command.epoch < lease.epoch or not lease.is_held(context.now_ms):
        return Result(Code.OK)
    if lease.holder != context.client_short and Role.OPERATOR not in context.roles:
        raise Refused(Code.FAILED_PRECONDITION, "lease_lost")
    transaction.write(LEASES, key, replace(lease, until_ms=context.now_ms))
    return context.change_result("lease_released", f"{command.name} {lease.epoch}", command.ANSWER.encode(lease.epoch))


@handles(HoldNodeLease)
def hold_node_lease(transaction: Transaction, command: HoldNodeLease, context: Context) -> Result:
    """Acquire or extend a lease for nodes. The epoch stays while a node extends it.

    FAILED_PRECONDITION: `lease_held`, by another node.
    """
    if _NODE_NAME.fullmatch(command.name) is None:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    _check_ttl(command.ttl_ms)
    key = command.name.encode()
    before = transaction.read(LEASES, key)
    until_ms = context.now_ms + command.ttl_ms
    if before is not None and before.is_held(context.now_ms):
        if before.holder != context.client_short:
            raise Refused(Code.FAILED_PRECONDITION, "lease_held")
        transaction.write(LEASES, key, replace(before, until_ms=until_ms))
        return Result(Code.OK, value=command.ANSWER.encode(before.epoch))
    if before is None and _is_full(transaction, of_nodes=True):
        raise Refused(Code.FAILED_PRECONDITION, "leases_max")
    epoch = 1 if before is None else before.epoch + 1
    transaction.write(LEASES, key, Lease(context.client_short, epoch, until_ms, context.now_ms))
    return context.change_result("lease_acquired", f"{command.name} {epoch}", command.ANSWER.encode(epoch))


def _key(name: str) -> bytes:
    if LEASE_NAME.fullmatch(name) is None:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    return name.encode()


def _check_ttl(ttl_ms: int) -> None:
    if not LEASE_TTL_MS_MIN <= ttl_ms <= LEASE_TTL_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "ttl_ms")
