"""Replaces the root CA and the issuing CA while the cluster serves, so that a stolen issuing key becomes worthless.

Until the old root is retired, a thief can pose as any client or node, and so read the state. The new issuing key
therefore stays with the operator's command until the last step, and the state only carries public certificates
between that command and the *holders*: nodes, agents and clients. Each step begins when all nodes have reported the
one before.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.state.clients.commands import CertifyHolder, ReportHolder, StepAuthority
from cluster.state.clients.records import (
    CERTIFICATE_BYTES_MAX,
    CERTIFICATES_KEPT,
    HOLDER_CERTIFICATES_MAX,
    HOLDERS,
    ISSUING_KEY,
    REPLACED_ROOTS_KEPT,
    REPLACEMENT,
    ROLES,
    Holder,
    IssuingKey,
    Replacement,
    Step,
)
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import MACHINE, client_name, client_prefix
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.members.records import INVITATIONS, JOIN_CODES, MEMBERS
from cluster.state.site import machines
from cluster.state.site.records import KIT, MACHINES

NODE: Final = "node/"
NEVER: Final = Replacement(b"", (), Step.NONE, 0)


def replacement(reads: Reads) -> Replacement:
    """The latest replacement, finished or not."""
    return reads.read(REPLACEMENT, SINGLE) or NEVER


def holder_of(reads: Reads, path: str) -> Holder:
    return reads.read(HOLDERS, path.encode()) or Holder()


def holders(reads: Reads, now_ms: int) -> Iterator[tuple[str, str, int]]:
    """The path, the name and the time of creation of each node, machine and client that may have a certificate."""
    for key in reads.keys(MEMBERS):
        if member := reads.read(MEMBERS, key):
            yield NODE + key.decode(), member.name, now_ms
    for key in reads.keys(MACHINES):
        if machine := reads.read(MACHINES, key):
            yield f"{MACHINE}{key.decode()}/{machine.enrolled_ms}", key.decode(), machine.enrolled_ms
    for key in reads.keys(ROLES):
        if (client := reads.read(ROLES, key)) and client.is_current(now_ms):
            yield key.decode().split("/", 3)[-1], client_name(key.decode()), client.created_ms


@handles(StepAuthority)
def step_authority(transaction: Transaction, command: StepAuthority, context: Context) -> Result:
    """A step that has begun already succeeds. FAILED_PRECONDITION: `authority_changed`, `authority_pending`."""
    if command.step is Step.NONE:
        raise Refused(Code.INVALID_ARGUMENT, "step")
    if command.step is Step.TRUST and command.root != replacement(transaction).root:
        _begin(transaction, command.root, context)
        return context.change_result("authority_changed", "trust")
    before = _current(transaction, command.root)
    if command.step <= before.step:
        return RESULT_OK
    reports = nodes(transaction)
    if command.step > before.step + 1 or any(each.step < before.step for each in reports):
        raise Refused(Code.FAILED_PRECONDITION, "authority_pending")
    if not all(each.chains or each.step >= Step.SWITCH for each in reports):
        raise Refused(Code.FAILED_PRECONDITION, "authority_pending")
    if command.step is Step.DONE:
        _finish(transaction, command, context)
    transaction.write(REPLACEMENT, SINGLE, replace(before, step=command.step, step_ms=context.now_ms))
    return context.change_result("authority_changed", command.step.name.lower())


def _begin(transaction: Transaction, root: bytes, context: Context) -> None:
    before = replacement(transaction)
    issuing = transaction.read(ISSUING_KEY, SINGLE)
    assert issuing is not None, "every state has an issuing key"
    replaced = tuple(dict.fromkeys(filter(None, (issuing.root_certificate, before.root, *before.replaced))))
    if not 0 < len(root) <= CERTIFICATE_BYTES_MAX or root in replaced:
        raise Refused(Code.INVALID_ARGUMENT, "root_certificate")
    for key in list(transaction.keys(HOLDERS)):
        transaction.delete(HOLDERS, key)
    transaction.write(
        REPLACEMENT, SINGLE, Replacement(root, replaced[:REPLACED_ROOTS_KEPT], Step.TRUST, context.now_ms)
    )


def _finish(transaction: Transaction, command: StepAuthority, context: Context) -> None:
    """Take the new key, and end everything that a thief may have prepared in order to get a certificate with it."""
    if not all(0 < len(each) <= CERTIFICATE_BYTES_MAX for each in (command.private_key, command.certificate)):
        raise Refused(Code.INVALID_ARGUMENT, "issuing_key")
    transaction.write(ISSUING_KEY, SINGLE, IssuingKey(command.private_key, command.certificate, command.root))
    for table in (JOIN_CODES, INVITATIONS):
        for key in list(transaction.keys(table)):
            transaction.delete(table, key)
    if kit := transaction.read(KIT, SINGLE):  # `status` then asks for a new kit
        transaction.write(KIT, SINGLE, replace(kit, until_ms=context.now_ms))
    for key in list(transaction.keys(ROLES)):
        client = transaction.read(ROLES, key)
        path = key.decode().split("/", 3)[-1]
        is_cut_off = holder_of(transaction, path).step < Step.SWITCH and path != context.client_short
        if client is not None and not client.revoked_ms and is_cut_off:
            transaction.write(ROLES, key, replace(client, revoked_ms=context.now_ms, revoked_by=context.client_short))


@handles(ReportHolder)
def report_holder(transaction: Transaction, command: ReportHolder, context: Context) -> Result:
    """Record the caller's step and request. FAILED_PRECONDITION: `authority_changed`."""
    _current(transaction, command.root)
    path = context.client_short
    is_node = path.startswith(NODE) and transaction.read_packed(MEMBERS, path.removeprefix(NODE).encode()) is not None
    if not (
        is_node or machines.machine_of(transaction, path) or transaction.read_packed(ROLES, context.client.encode())
    ):
        raise Refused(Code.PERMISSION_DENIED, "machine")  # an agent reports for its programs
    if not Step.TRUST <= command.reached <= Step.RETIRE:
        raise Refused(Code.INVALID_ARGUMENT, "step")
    _check_certificates("certificates", command.certificates, path)
    holder = replace(holder_of(transaction, path), step=command.reached)
    if command.certificates and command.certificates != holder.certificates:
        holder = Holder(command.reached, command.certificates)
    transaction.write(HOLDERS, path.encode(), holder)
    return RESULT_OK


@handles(CertifyHolder)
def certify_holder(transaction: Transaction, command: CertifyHolder, context: Context) -> Result:
    """Pass new certificates on to a holder. FAILED_PRECONDITION: `authority_changed`, `authority_pending`."""
    if _current(transaction, command.root).step is Step.DONE:
        raise Refused(Code.FAILED_PRECONDITION, "authority_changed")
    if any(each.step < Step.TRUST for each in nodes(transaction)):  # such a node would refuse the new certificate
        raise Refused(Code.FAILED_PRECONDITION, "authority_pending")
    holder = holder_of(transaction, command.holder)
    if not holder.certificates:
        raise Refused(Code.INVALID_ARGUMENT, "holder")
    _check_certificates("chains", command.chains, command.holder)
    transaction.write(HOLDERS, command.holder.encode(), replace(holder, chains=command.chains))
    identity = transaction.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    key = (client_prefix(identity.cluster_id) + command.holder).encode()
    if client := transaction.read(ROLES, key):
        certificates = (*client.certificates, command.first)[-CERTIFICATES_KEPT:]
        transaction.write(ROLES, key, replace(client, certificates=certificates))
    return context.change_result("holder_certified", command.holder)


def _current(reads: Reads, root: bytes) -> Replacement:
    found = replacement(reads)
    if found.step is Step.NONE or found.root != root:
        raise Refused(Code.FAILED_PRECONDITION, "authority_changed")
    return found


def nodes(reads: Reads) -> list[Holder]:
    return [holder_of(reads, NODE + key.decode()) for key in reads.keys(MEMBERS)]


def _check_certificates(field: str, certificates: tuple[bytes, ...], path: str) -> None:
    most = HOLDER_CERTIFICATES_MAX if path.startswith(MACHINE) else 1
    if len(certificates) > most or not all(0 < len(each) <= CERTIFICATE_BYTES_MAX for each in certificates):
        raise Refused(Code.INVALID_ARGUMENT, field)
