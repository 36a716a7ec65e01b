"""The part of the Site service that agents call, and the certificates of machines."""

import time
from collections.abc import Callable, Sequence
from hashlib import sha256
from typing import Any, Final
from urllib.parse import urlsplit

from grpc import aio
from msgspec.structs import asdict, replace

from cluster.services import limits
from cluster.services.clients.authority import Authority, Terms, check_may_issue, requested_key
from cluster.services.clients.replacement import authority_stamp
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.members.trials import trial_message
from cluster.services.site import session_cookie
from cluster.services.site.offsite import SERVICE as OFFSITE
from cluster.services.site.offsite import OffsiteCopies
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.certificates import serial_of
from cluster.state.core.names import MACHINE, client_name, client_prefix
from cluster.state.core.parts import content_of
from cluster.state.core.results import Refused
from cluster.state.members.records import MEMBERS
from cluster.state.site import console_origin, machines, revisions
from cluster.state.site.commands import (
    AddMachine,
    DeliverSecrets,
    IssueToMachine,
    RenewExpired,
    ReportMachine,
    StoreCertificate,
)
from cluster.state.site.declarations import SERVICES
from cluster.state.site.records import (
    FLOATING_ADDRESSES_MAX,
    ISSUED_BYTES_MAX,
    MACHINE_REPORTS,
    MACHINES,
    PROBLEM_BYTES_MAX,
    REVISIONS,
    SECRETS,
    SERVICE_ROLES,
    CertificateReport,
    ConnectionReport,
    MachineReport,
    ProgramReport,
)
from watchword.v1 import site_pb2 as messages
from watchword.v1 import site_pb2_grpc

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]
PAGE_BYTES: Final = 512 * 1024  # a page ends with the secret that exceeds this
REPORT_BYTES_MAX: Final = 24 * 1024
CHECK_MS: Final = 120_000  # an agent that starts later does not answer a request for a check
_NAME_BYTES_MAX: Final = 300
_IDENTITY_MAX: Final = 256
_IPV4_MAX: Final = 15


class Presence:
    """When this node last heard from each agent. It is not replicated, so a running agent costs no log entries."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._started_s = monotonic()
        self._seen_s: dict[str, float] = {}
        self.floating_addresses: dict[str, list[str]] = {}  # that each machine held then

    def note(self, name: str, floating_addresses: Sequence[str] = ()) -> None:
        self._seen_s[name] = self._monotonic()
        self.floating_addresses[name] = [*floating_addresses]

    def forget(self, name: str) -> None:
        self._seen_s.pop(name, None)
        self.floating_addresses.pop(name, None)

    def running_ms(self) -> int:
        return round(1000 * (self._monotonic() - self._started_s))

    def silent_ms(self, name: str) -> int:
        return round(1000 * (self._monotonic() - self._seen_s.get(name, self._started_s)))


class AgentCalls(site_pb2_grpc.SiteServicer):
    """Certificates are signed outside the log, after a command has checked and recorded the request."""

    def __init__(self, gateway: StateGateway, authority: Authority, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._authority = authority
        self._wall_ms = wall_ms
        self._presence = Presence()
        self._offsite = OffsiteCopies(wall_ms)

    def offsite_copy(self) -> messages.OffsiteCopy | None:
        return self._offsite.newest(self._gateway.state)

    async def AddMachine(self, request: messages.AddMachineRequest, context: Context) -> messages.MachineCertificate:
        key = requested_key(self._authority, request.csr)
        command = AddMachine(fields.node_name(request.name), services_in(request.services), sha256(key).digest())
        await session_cookie.check_services(self._gateway.state, command.services)  # a node may not ask for a fresh one
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        prefix = client_prefix(self._gateway.state.identity.cluster_id)
        return self._sign_certificate(
            f"{prefix}{MACHINE}{command.name}/{command.ANSWER.value_of(result)}", key, request.request_id
        )

    async def IssueCertificate(
        self, request: messages.IssueCertificateRequest, context: Context
    ) -> messages.MachineCertificate:
        key = requested_key(self._authority, request.csr)
        command = IssueToMachine(services_in(request.services), sha256(key).digest())
        await self._gateway.propose_or_raise(command, request.request_id, context)
        identity = "/".join(filter(None, (current_caller().identity, "+".join(command.services))))
        return self._sign_certificate(identity, key, request.request_id)

    async def RenewExpired(
        self, request: messages.RenewExpiredRequest, context: Context
    ) -> messages.MachineCertificate:
        if not self._gateway.state.position.index:
            raise CallError(ErrorKind.NOT_FILLED)
        identity = fields.visible_ascii("identity", request.identity, _IDENTITY_MAX)
        key = requested_key(self._authority, request.csr)
        issuing = client_reads.issuing_key(self._gateway.state)
        check_may_issue(self._gateway.state, identity)
        lifetime = limits.CLIENT_LIFETIME_MS, self._authority.valid_until_ms(issuing)
        command = RenewExpired(identity, request.expired_ms, sha256(key).digest(), *lifetime)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        serial = serial_of(current_caller().identity, request.request_id, command.key_digest)
        if (found := client_reads.client_with(self._gateway.state, client_name(identity), serial)) is None:
            return self._sign_certificate(identity, key, request.request_id)  # an agent's certificates have no records
        terms = Terms(identity, serial, found[1].issued_ms, found[1].valid_until_ms)
        return messages.MachineCertificate(
            certificate_chain=self._authority.sign_client(issuing, key, terms),
            root_certificate=issuing.root_certificate,
        )

    def _sign_certificate(self, identity: str, key: bytes, request_id: str) -> messages.MachineCertificate:
        return machine_certificate(self._gateway.state, self._authority, identity, key, request_id)

    async def Follow(self, request: messages.FollowRequest, context: Context) -> messages.SiteProgress:
        name = self._machine()
        if len(request.floating_addresses) > FLOATING_ADDRESSES_MAX:
            raise invalid("floating_addresses", f"must be at most {FLOATING_ADDRESSES_MAX} addresses")
        held = [fields.visible_ascii("floating_addresses", each, _IPV4_MAX) for each in request.floating_addresses]
        self._presence.note(name, held)
        if request.HasField("offsite") and OFFSITE in machines.services_of(self._gateway.state, name):
            self._offsite.note(request.offsite)
        progress = _progress(self._gateway.state, name)
        check_ms = revisions.head_of(self._gateway.state).check_ms
        if self._wall_ms() < check_ms + CHECK_MS:
            progress.check_ms = check_ms
        progress.web_machines = _web_machines(self._gateway.state)
        return progress

    async def Deliver(self, request: messages.DeliverRequest, context: Context) -> messages.Delivery:
        await self._gateway.propose_or_raise(DeliverSecrets(), request.request_id, context)
        name = self._machine()
        state = self._gateway.state
        revision = revisions.head_of(state).revision
        page = messages.Delivery(
            progress=_progress(state, name),
            revision=revision,
            services=machines.services_of(state, name),
            trial=trial_message(state),
        )
        if not request.after and (found := state.read(REVISIONS, revisions.key_of(revision))):
            page.file = content_of(state, found.parts)
        size = len(page.file)
        last = request.after or " "  # a space sorts before all names
        for secret_name in machines.secrets_of(state, name):
            if secret_name <= request.after or (secret := state.read(SECRETS, secret_name.encode())) is None:
                continue
            if size > PAGE_BYTES:
                page.next_after = last
                break
            value = content_of(state, secret.parts)
            previous = content_of(state, secret.previous)
            page.secrets.add(name=secret_name, value=value, previous=previous)
            size = size + len(value) + len(previous)
            last = secret_name
        return page

    async def StoreCertificate(
        self, request: messages.StoreCertificateRequest, context: Context
    ) -> messages.StoreCertificateResponse:
        if not 0 < len(request.value) <= ISSUED_BYTES_MAX:
            raise invalid("value", f"must have 1 to {ISSUED_BYTES_MAX:,} bytes")
        command = StoreCertificate(fields.shown_text("name", request.name, _NAME_BYTES_MAX), request.value)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.StoreCertificateResponse()

    async def ReportMachine(
        self, request: messages.ReportMachineRequest, context: Context
    ) -> messages.ReportMachineResponse:
        report = _limit_to_own_services(self._gateway.state, self._machine(), _report(request.report))
        if report != self._gateway.state.read(MACHINE_REPORTS, self._machine().encode()):
            await self._gateway.propose_or_raise(ReportMachine(report), request.request_id, context)
        return messages.ReportMachineResponse()

    def _machine(self) -> str:
        """The name of the caller's machine."""
        try:
            return machines.name_of_agent(self._gateway.state, current_caller().identity.split("/", 3)[3])
        except Refused:
            raise CallError(ErrorKind.NOT_THIS_MACHINE) from None


def machine_certificate(
    state: State, authority: Authority, identity: str, key: bytes, request_id: str
) -> messages.MachineCertificate:
    """Sign a certificate for an agent or one of its programs, right after its command. Raises CallError.

    It is dated by the log, since this node's own clock may be wrong.
    """
    now_ms = state.position.stamp_ms
    check_may_issue(state, identity)
    issuing = client_reads.issuing_key(state)
    until_ms = min(now_ms + limits.CLIENT_LIFETIME_MS, authority.valid_until_ms(issuing))
    if until_ms <= now_ms:
        raise CallError(ErrorKind.ISSUER)
    terms = Terms(identity, serial_of(identity, request_id, sha256(key).digest()), now_ms, until_ms)
    return messages.MachineCertificate(
        certificate_chain=authority.sign_client(issuing, key, terms), root_certificate=issuing.root_certificate
    )


def _limit_to_own_services(state: State, name: str, report: MachineReport) -> MachineReport:
    """Leave out what concerns other services. It is not refused: a withdrawn service runs until the agent stops it."""
    machine = state.read(MACHINES, name.encode())
    allowed = set(machine.services if machine else ())
    has_pages = any(SERVICES[each].command == "web" for each in allowed)
    others = (SERVICES.keys() - allowed) | (set() if has_pages else {"haproxy"})
    other_host = urlsplit(console_origin.url_of(state) or "").hostname if "console" in others else None
    return replace(
        report,
        programs=tuple(each for each in report.programs if allowed >= set(each.services) and each.name not in others),
        connections=tuple(each for each in report.connections if each.program not in others),
        certificates=tuple(each for each in report.certificates if has_pages and each.host != other_host),
    )


def _web_machines(state: State) -> int:
    reports = filter(None, (state.read(MACHINE_REPORTS, key) for key in state.keys(MACHINE_REPORTS)))
    return sum(each.name == "haproxy" and not each.problem for report in reports for each in report.programs)


def _progress(state: State, name: str) -> messages.SiteProgress:
    members = (state.read(MEMBERS, key) for key in state.keys(MEMBERS))
    return messages.SiteProgress(
        changed_ms=revisions.head_of(state).changed_ms,
        held_by=machines.find_holding_machine(state, name),
        endpoints=sorted(each.client_address for each in members if each),
        authority=authority_stamp(state, current_caller().identity.split("/", 3)[3]),
    )


def services_in(services: Sequence[str]) -> tuple[str, ...]:
    """Sorted and without repetitions. Raises CallError."""
    if not set(services) <= SERVICE_ROLES.keys():
        raise invalid("services", f"must be among {', '.join(SERVICE_ROLES)}")
    return tuple(sorted(set(services)))


def _report(message: messages.MachineReport) -> MachineReport:
    if message.ByteSize() > REPORT_BYTES_MAX:
        raise invalid("report", f"must be at most {REPORT_BYTES_MAX:,} bytes")
    programs = (
        ProgramReport(
            fields.shown_text("name", each.name, _NAME_BYTES_MAX),
            services_in(each.services),
            tuple(fields.shown_text("addresses", address, _NAME_BYTES_MAX) for address in each.addresses),
            fields.shown_text("problem", each.problem, PROBLEM_BYTES_MAX),
        )
        for each in message.programs
    )
    return MachineReport(
        message.changed_ms,
        fields.check_range("revision", message.revision, 0, 1 << 53),
        fields.shown_text("release", message.release, _NAME_BYTES_MAX),
        fields.shown_text("problem", message.problem, PROBLEM_BYTES_MAX),
        tuple(programs),
        message.checked_ms,
        tuple(map(_connection, message.connections)),
        tuple(map(_certificate, message.certificates)),
    )


def _certificate(message: messages.CertificateReport) -> CertificateReport:
    host, source, problem = (
        fields.shown_text("certificates", each, PROBLEM_BYTES_MAX)
        for each in (message.host, message.source, message.problem)
    )
    return CertificateReport(host, source, message.temporary, message.expires_ms, message.expires_soon, problem)


def _connection(message: messages.ConnectionReport) -> ConnectionReport:
    texts = (getattr(message, name) for name in ConnectionReport.__struct_fields__)
    return ConnectionReport(*(fields.shown_text("connections", each, PROBLEM_BYTES_MAX) for each in texts))


def report_message(report: MachineReport) -> messages.MachineReport:
    return messages.MachineReport(
        changed_ms=report.changed_ms,
        revision=report.revision,
        release=report.release,
        problem=report.problem,
        checked_ms=report.checked_ms,
        connections=[messages.ConnectionReport(**asdict(each)) for each in report.connections],
        certificates=[messages.CertificateReport(**asdict(each)) for each in report.certificates],
        programs=[
            messages.ProgramReport(
                name=each.name, services=each.services, addresses=each.addresses, problem=each.problem
            )
            for each in report.programs
        ],
    )
