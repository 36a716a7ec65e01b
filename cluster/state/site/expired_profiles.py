"""Decides whether a node may renew an expired certificate on its machine. It never adds or revives a client."""

from cluster.state.clients import certificates
from cluster.state.clients.commands import RenewClient
from cluster.state.clients.records import ROLES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.members.membership import members_of, own_member
from cluster.state.site.commands import RenewExpired
from cluster.state.site.machines import machine_of


@handles(RenewExpired)
def renew_expired(transaction: Transaction, command: RenewExpired, context: Context) -> Result:
    """PERMISSION_DENIED: `not_renewable`."""
    name = members_of(transaction)[own_member(transaction, context)].name
    prefix = context.client.removesuffix(context.client_short)
    if command.expired_ms < context.now_ms:
        machine = machine_of(transaction, command.identity.removeprefix(prefix))
        if machine is not None and command.identity == f"{prefix}machine/{name}/{machine.enrolled_ms}":
            return context.change_result("machine_certificate_issued", name)
        client = transaction.read(ROLES, command.identity.encode())
        if client is not None and not client.revoked_ms and client.created_by == context.client_short:
            renewal = RenewClient(command.key_digest, command.lifetime_ms, command.issuer_until_ms)
            return certificates.add_certificate(transaction, command.identity.encode(), client, renewal, context)
    raise Refused(Code.PERMISSION_DENIED, "not_renewable")
