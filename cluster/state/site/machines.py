"""Machines, and what their agents may get: only the secrets and roles of the services that each may run.

An agent's certificate has the identity `machine/NAME/ENROLLED`. Those of its programs add the services, as in
`machine/NAME/ENROLLED/console+portal`. So removing a machine, or a service from it, ends these certificates at once.
In the log, all programs with the same services are one client, `service/console+portal`: a gateway may repeat a
request at another machine.
"""

from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import MACHINE, NODE_NAME, SERVICE
from cluster.state.core.records import Role
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members.records import MEMBERS
from cluster.state.members.trials import runnable
from cluster.state.site import console_origin, contents, revisions
from cluster.state.site.commands import (
    AddMachine,
    DeliverSecrets,
    IssueToMachine,
    PutPart,
    RemoveMachine,
    ReportMachine,
    SetMachine,
    SetSecret,
    StoreCertificate,
)
from cluster.state.site.declarations import services_at
from cluster.state.site.records import (
    BARRED,
    HEAD,
    ISSUED,
    ISSUED_BYTES_MAX,
    MACHINE_REPORTS,
    MACHINES,
    MACHINES_MAX,
    NEEDS,
    SECRETS,
    SINGLY,
    Machine,
)

_NODE: Final = "node/"


def roles_of(reads: Reads, path: str) -> frozenset[Role]:
    """The roles of an identity of a machine or a service, given without `watchword://CLUSTER/`."""
    if path.startswith(SERVICE):
        services = path.removeprefix(SERVICE).split("+")
        needs = (reads.read(NEEDS, each.encode()) for each in services)
        return frozenset(role for need in needs if need for role in need.roles)
    machine = machine_of(reads, path)
    listed = "".join(path.split("/")[3:])
    if machine is None or (listed and not set(listed.split("+")) <= set(machine.services)):
        return frozenset()
    return roles_of(reads, SERVICE + listed) if listed else frozenset({Role.AGENT})


def machine_of(reads: Reads, path: str) -> Machine | None:
    """The machine of an identity; None if it was removed or has enrolled again since."""
    if not path.startswith(MACHINE):
        return None
    name, _, rest = path.removeprefix(MACHINE).partition("/")
    enrolled, _, _ = rest.partition("/")
    machine = reads.read(MACHINES, name.encode())
    return machine if machine is not None and str(machine.enrolled_ms) == enrolled else None


def name_of_agent(reads: Reads, path: str) -> str:
    """The name of an agent's machine. PERMISSION_DENIED: `machine`."""
    if machine_of(reads, path) is None:
        raise Refused(Code.PERMISSION_DENIED, "machine")
    return path.split("/")[1]


def services_of(reads: Reads, name: str) -> list[str]:
    """The services that the machine runs now: those that it may run, and that the site needs."""
    machine = reads.read(MACHINES, name.encode())
    services = [each for each in (machine.services if machine else ()) if reads.read_packed(NEEDS, each.encode())]
    earlier = (reads.read(MACHINES, key) for key in reads.keys(MACHINES) if key < name.encode())
    if SINGLY in services and any(each and SINGLY in each.services for each in earlier):
        services.remove(SINGLY)
    return runnable(reads, services)


def secrets_of(reads: Reads, name: str) -> list[str]:
    """The names of the secrets that the machine's agent may read, in order."""
    needs = (reads.read(NEEDS, each.encode()) for each in services_of(reads, name))
    return sorted({secret for need in needs if need for secret in need.secrets})


def find_holding_machine(reads: Reads, name: str) -> str:
    """A machine that shares a service with this one, and has failed to take the latest change; or ""."""
    changed_ms = revisions.head_of(reads).changed_ms
    for key in reads.keys(MACHINE_REPORTS):
        report = reads.read(MACHINE_REPORTS, key)
        has_failed = report and report.problem and report.changed_ms == changed_ms and key != name.encode()
        if has_failed and set(services_of(reads, name)).intersection(services_of(reads, key.decode())):
            return key.decode()
    return ""


@handles(AddMachine)
def add_machine(transaction: Transaction, command: AddMachine, context: Context) -> Result:
    """Add or update a machine. Refuses with FAILED_PRECONDITION `machines_max` if there are too many."""
    if not NODE_NAME.fullmatch(command.name):
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if Role.OPERATOR not in context.roles:
        member_id = context.client_short.removeprefix(_NODE).encode()
        member = transaction.read(MEMBERS, member_id)
        if member is None or member.name != command.name or command.services:
            raise Refused(Code.PERMISSION_DENIED, "machine")
        if transaction.read_packed(BARRED, member_id) is not None:
            raise Refused(Code.PERMISSION_DENIED, "machine_removed")
    enrolled_ms = enroll(transaction, command.name, command.services, context)
    return context.change_result("machine_added", command.name, command.ANSWER.encode(enrolled_ms))


def is_taken(reads: Reads, name: str) -> bool:
    """Whether a machine has this name. One that has not been heard from since a restore does not count."""
    machine = reads.read(MACHINES, name.encode())
    return machine is not None and (
        not machine.is_restored or reads.read_packed(MACHINE_REPORTS, name.encode()) is not None
    )


def enroll(transaction: Transaction, name: str, wanted: tuple[str, ...], context: Context) -> int:
    """Write a machine's record as AddMachine describes it, and return its `enrolled_ms`."""
    key = name.encode()
    before = transaction.read(MACHINES, key) or Machine(services_at(context.command_version), 0)
    services = checked_services(wanted, context) or before.services
    console_origin.check(transaction, services, before.services)
    head = revisions.head_of(transaction)
    enrolled_ms = max(context.now_ms, head.enrolled_ms + 1)
    transaction.write(HEAD, SINGLE, replace(head, enrolled_ms=enrolled_ms))
    transaction.write(MACHINES, key, Machine(services, enrolled_ms))
    if transaction.count(MACHINES) > MACHINES_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "machines_max")
    transaction.delete(MACHINE_REPORTS, key)
    for member_id in transaction.keys(BARRED):
        if transaction.read(BARRED, member_id) == name or transaction.read_packed(MEMBERS, member_id) is None:
            transaction.delete(BARRED, member_id)
    if SINGLY in services or SINGLY in before.services:
        _note_change(transaction, context, only_if=SINGLY)
    return enrolled_ms


def _note_change(transaction: Transaction, context: Context, only_if: str) -> None:
    """Make the agents look again if the site has this service, which may move to another machine."""
    if transaction.read_packed(NEEDS, only_if.encode()) is not None:
        revisions.note_change(transaction, context)


def allow_new_services(transaction: Transaction, before: int, after: int) -> None:
    """Update the machines for a rise of the command version."""
    for key in transaction.keys(MACHINES):
        machine = _require_machine(transaction, key.decode())
        if (upgraded := machine.with_new_services(before, after)) != machine:
            transaction.write(MACHINES, key, upgraded)


def checked_services(services: tuple[str, ...], context: Context) -> tuple[str, ...]:
    if not set(services) <= set(services_at(context.command_version)):
        raise Refused(Code.INVALID_ARGUMENT, "services")
    return tuple(sorted(set(services)))


def _require_machine(reads: Reads, name: str) -> Machine:
    machine = reads.read(MACHINES, name.encode())
    if machine is None:
        raise Refused(Code.NOT_FOUND, "machine")
    return machine


@handles(SetMachine)
def set_machine(transaction: Transaction, command: SetMachine, context: Context) -> Result:
    before = _require_machine(transaction, command.name)
    machine = replace(before, services=checked_services(command.services, context))
    console_origin.check(transaction, machine.services, before.services)
    transaction.write(MACHINES, command.name.encode(), machine)
    revisions.note_change(transaction, context)
    return context.change_result("machine_changed", " ".join((command.name, *machine.services)))


@handles(RemoveMachine)
def remove_machine(transaction: Transaction, command: RemoveMachine, context: Context) -> Result:
    _require_machine(transaction, command.name)
    transaction.delete(MACHINES, command.name.encode())
    transaction.delete(MACHINE_REPORTS, command.name.encode())
    for member_id in transaction.keys(MEMBERS):
        if (member := transaction.read(MEMBERS, member_id)) and member.name == command.name:
            transaction.write(BARRED, member_id, command.name)
    _note_change(transaction, context, only_if=SINGLY)
    return context.change_result("machine_removed", command.name)


@handles(DeliverSecrets)
def deliver_secrets(transaction: Transaction, _: DeliverSecrets, context: Context) -> Result:
    name = name_of_agent(transaction, context.client_short)
    return context.change_result("secrets_delivered", " ".join((name, *services_of(transaction, name))))


@handles(IssueToMachine)
def issue_to_machine(transaction: Transaction, command: IssueToMachine, context: Context) -> Result:
    """PERMISSION_DENIED: `machine`, it doesn't run one of the services."""
    name = name_of_agent(transaction, context.client_short)
    if not set(command.services) <= set(services_of(transaction, name)):
        raise Refused(Code.PERMISSION_DENIED, "machine")
    return context.change_result("machine_certificate_issued", " ".join((name, *command.services)))


@handles(StoreCertificate)
def store_certificate(transaction: Transaction, command: StoreCertificate, context: Context) -> Result:
    """PERMISSION_DENIED: `machine`, it doesn't serve that host name, or the site doesn't use ACME for it."""
    readable = secrets_of(transaction, name_of_agent(transaction, context.client_short))
    secret = transaction.read(SECRETS, command.name.encode())
    if secret is None or dict(ISSUED.values()).get(command.name) not in readable:
        raise Refused(Code.PERMISSION_DENIED, "machine")
    if len(command.value) > ISSUED_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "data")
    contents.put_part(transaction, PutPart(command.value), context)
    parts = (sha256(command.value).digest(),)
    return revisions.set_secret(transaction, SetSecret(command.name, parts, secret.version), context)


@handles(ReportMachine)
def report_machine(transaction: Transaction, command: ReportMachine, context: Context) -> Result:
    name = name_of_agent(transaction, context.client_short)
    transaction.write(MACHINE_REPORTS, name.encode(), command.report)
    return RESULT_OK
