"""The Administration calls for clients and their certificates."""

from hashlib import sha256
from typing import Any, Final

from grpc import aio
from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.clients.authority import Authority, Terms, check_may_issue, requested_key
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.staff.scopes import scope_in
from cluster.services.views import client_message
from cluster.state.clients import reads as client_reads
from cluster.state.clients.certificates import serial_of
from cluster.state.clients.commands import AddClient, AddProgramClient, AddScopedClient, RenewClient, RevokeClient
from cluster.state.clients.records import IssuedCertificate
from cluster.state.core.records import Role
from watchword.v1 import administration_pb2 as messages
from watchword.v1 import administration_pb2_grpc
from watchword.v1.api_keys_pb2 import AddApiKeyRequest

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

ROLES: Final = {
    messages.ROLE_OPERATOR: Role.OPERATOR,
    messages.ROLE_FRONTEND: Role.FRONTEND,
    messages.ROLE_HELPDESK: Role.HELPDESK,
    messages.ROLE_AUDITOR: Role.AUDITOR,
    messages.ROLE_CONNECTOR: Role.CONNECTOR,
    messages.ROLE_CALLER: Role.CALLER,
    messages.ROLE_PORTAL: Role.PORTAL,
    messages.ROLE_RELAY: Role.RELAY,
    messages.ROLE_MAILER: Role.MAILER,
    messages.ROLE_API: Role.API,
    messages.ROLE_CONSOLE: Role.CONSOLE,
    messages.ROLE_EXEMPTIONS: Role.EXEMPTIONS,
    messages.ROLE_PROGRAM: Role.PROGRAM,
    messages.ROLE_SESSIONS: Role.SESSIONS,
}


class ClientAdministration(administration_pb2_grpc.AdministrationServicer):
    """Manages clients. A client's record goes through the log; any node can sign its certificate outside the log."""

    def __init__(self, gateway: StateGateway, authority: Authority) -> None:
        self._gateway = gateway
        self._authority = authority

    async def AddClient(self, request: messages.AddClientRequest, context: Context) -> messages.AddClientResponse:
        name = fields.client_name(request.name)
        roles = client_roles(request)
        key = requested_key(self._authority, request.csr)
        check_may_issue(self._gateway.state)
        command = AddClient(name, roles, sha256(key).digest(), limits.CLIENT_LIFETIME_MS, self._issuer_until_ms())
        if application := application_in(request, roles):
            command = AddProgramClient(**asdict(command), application=application)
        elif request.scope:
            command = AddScopedClient(
                **asdict(command), scope=scope_in(self._gateway.state, request.scope, command.roles)
            )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        found = client_reads.client_with(self._gateway.state, name, self._serial(request.request_id, key))
        if found is None:
            # A late retry: after many renewals the state no longer has this certificate.
            raise CallError(ErrorKind.NO_SUCH_CLIENT, name)
        client, certificate = found
        return messages.AddClientResponse(
            client=client_message(client),
            certificate_chain=self._sign(client, certificate, key),
            root_certificate=client_reads.issuing_key(self._gateway.state).root_certificate,
        )

    async def ListClients(self, request: messages.ListClientsRequest, context: Context) -> messages.ListClientsResponse:
        limit = fields.check_range("page_size", request.page_size or limits.PAGE_SIZE_DEFAULT, 1, limits.PAGE_SIZE_MAX)
        after = decode_page_token(request.page_token)
        page = client_reads.list_clients(await self._gateway.read_latest_state(context), after, limit)
        return messages.ListClientsResponse(
            clients=[client_message(client) for client in page.clients],
            next_page_token="" if page.next_after is None else encode_page_token(page.next_after),
        )

    async def RevokeClient(
        self, request: messages.RevokeClientRequest, context: Context
    ) -> messages.RevokeClientResponse:
        await self._gateway.propose_or_raise(
            RevokeClient(fields.client_name(request.name)), request.request_id, context
        )
        return messages.RevokeClientResponse()

    async def RenewClient(self, request: messages.RenewClientRequest, context: Context) -> messages.RenewClientResponse:
        key = requested_key(self._authority, request.csr)
        check_may_issue(self._gateway.state, current_caller().identity)
        command = RenewClient(sha256(key).digest(), limits.CLIENT_LIFETIME_MS, self._issuer_until_ms())
        await self._gateway.propose_or_raise(command, request.request_id, context)
        client = client_reads.get_client(self._gateway.state, current_caller().identity)
        serial = self._serial(request.request_id, key)
        for certificate in client.certificates if client else ():
            if client is not None and certificate.serial == serial:
                return messages.RenewClientResponse(
                    client=client_message(client),
                    certificate_chain=self._sign(client, certificate, key),
                    root_certificate=client_reads.issuing_key(self._gateway.state).root_certificate,
                )
        raise CallError(ErrorKind.NO_SUCH_CLIENT, current_caller().identity)

    def _issuer_until_ms(self) -> int:
        return self._authority.valid_until_ms(client_reads.issuing_key(self._gateway.state))

    def _serial(self, request_id: str, key: bytes) -> bytes:
        return serial_of(current_caller().identity, request_id, sha256(key).digest())

    def _sign(self, client: client_reads.ClientView, certificate: IssuedCertificate, key: bytes) -> bytes:
        if client.revoked_ms:
            raise CallError(ErrorKind.CLIENT_REVOKED, client.name)
        terms = Terms(client.identity, certificate.serial, certificate.issued_ms, certificate.valid_until_ms)
        return self._authority.sign_client(client_reads.issuing_key(self._gateway.state), key, terms)


def application_in(request: messages.AddClientRequest | AddApiKeyRequest, roles: tuple[Role, ...]) -> str:
    """Return the program to which a new credential is to belong, if any. Raises CallError (INVALID_ARGUMENT)."""
    if Role.PROGRAM in roles and not request.application:
        raise invalid("application", "must name the program to which the role program is limited")
    if request.application and (roles != (Role.PROGRAM,) or request.scope):
        raise invalid("roles", "must be only program, without a scope, for the credential of an application")
    return fields.check_max_bytes("application", request.application, limits.APPLICATION_BYTES_MAX)


def client_roles(request: messages.AddClientRequest) -> tuple[Role, ...]:
    """Return the roles sorted and deduplicated, so that a retry in another order is the same command.

    Raises CallError (INVALID_ARGUMENT).
    """
    if not 0 < len(request.roles) <= limits.ROLES_MAX or any(role not in ROLES for role in request.roles):
        raise invalid("roles", f"must be one or more of {', '.join(ROLES.values())}")
    return tuple(sorted({ROLES[role] for role in request.roles}))
