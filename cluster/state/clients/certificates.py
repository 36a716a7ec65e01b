"""Adds, renews and revokes clients: the programs and staff that hold a certificate of the cluster, with their roles.

Keys and signatures are created outside the log, but the record determines all contents of a certificate. So a client
that retries a request at any node gets a certificate with the same name, serial number and expiry.
"""

from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.clients.commands import AddClient, AddProgramClient, AddScopedClient, RenewClient, RevokeClient
from cluster.state.clients.records import (
    CERTIFICATES_KEPT,
    CLIENT_GENERATIONS_MAX,
    CLIENT_LIFETIME_MS_MAX,
    CLIENT_LIFETIME_MS_MIN,
    CLIENTS_MAX,
    KEY_DIGEST_BYTES,
    ROLES,
    SERIAL_BYTES,
    IssuedCertificate,
    Roles,
)
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import CLIENT_NAME, CertificateIdentity
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.site import programs
from cluster.state.staff import scopes

FIRST_LIFETIME_MS: Final = 730 * 24 * 3600 * 1000


def client_identity(cluster_id: str, name: str, generation: int) -> str:
    """The URI in a client's certificates. If a revoked name is added again, it gets another URI."""
    return CertificateIdentity(cluster_id, "client", name if generation == 1 else f"{name}/{generation}").uri


def serial_of(asked_by: str, request_id: str, key_digest: bytes) -> bytes:
    """Derive a certificate's serial number from its request: a positive big-endian number of SERIAL_BYTES."""
    head = f"{len(request_id)} {request_id}{asked_by} ".encode()
    digest = sha256(b"watchword certificate " + head + key_digest).digest()[:SERIAL_BYTES]
    return bytes((digest[0] & 0x7F | 0x40,)) + digest[1:]


@handles(AddClient, AddScopedClient, AddProgramClient)
def add_client(transaction: Transaction, command: AddClient, context: Context) -> Result:
    """Add a client. The name may be that of a revoked client."""
    _check_name(command.name)
    if not command.roles:
        raise Refused(Code.INVALID_ARGUMENT, "roles")
    application = command.application if isinstance(command, AddProgramClient) else ""
    programs.check_credential(transaction, command.roles, application)
    _check_certificate(command)
    if len(transaction.keys(ROLES)) >= CLIENTS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "clients_max")
    generation = _latest(transaction, command.name) + 1
    if generation > CLIENT_GENERATIONS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "clients_max")
    if generation > 1:
        latest = transaction.read(ROLES, _identity(transaction, command.name, generation - 1).encode())
        assert latest is not None, "_latest found it"
        if not latest.revoked_ms:
            raise Refused(Code.ALREADY_EXISTS, "name")
    client = Roles(
        programs.roles_to_store(transaction, command.roles, application),
        created_ms=context.now_ms,
        created_by=context.client_short,
        certificates=(_certificate(command, context),),
        application=application,
    )
    if isinstance(command, AddScopedClient):
        client = replace(
            client, scope=scopes.check_new_scope(transaction, command.scope, command.roles, context.now_ms)
        )
    identity = _identity(transaction, command.name, generation)
    transaction.write(ROLES, identity.encode(), client)
    subject = programs.with_application(_short(identity), application)
    return context.change_result("client_added", scopes.with_scope(subject, client.scope))


def node_operator_name(node_name: str) -> str:
    return f"root@{node_name.replace(':', '-')}"[:64]


def certify_node_operator(transaction: Transaction, command: AddClient, context: Context) -> Result:
    """Add the calling node's operator, or give it another certificate."""
    key, client = _latest_client(transaction, command.name)
    if client is None or client.revoked_ms or client.created_by != context.client_short:
        return add_client(transaction, command, context)
    return add_certificate(transaction, key, client, command, context)


def add_certificate(
    transaction: Transaction, key: bytes, client: Roles, command: AddClient | RenewClient, context: Context
) -> Result:
    _check_certificate(command)
    certificates = (*client.certificates, _certificate(command, context))[-CERTIFICATES_KEPT:]
    transaction.write(ROLES, key, replace(client, certificates=certificates))
    return context.change_result("client_renewed", _short(key.decode()))


def revoke_node_operator(transaction: Transaction, member_id: str, node_name: str, now_ms: int) -> None:
    """Revoke the operator of a node that was removed, if it has one."""
    key, client = _latest_client(transaction, node_operator_name(node_name))
    if client is not None and not client.revoked_ms and client.created_by == f"node/{member_id}":
        transaction.write(ROLES, key, replace(client, revoked_ms=now_ms, revoked_by=client.created_by))


def _latest_client(transaction: Transaction, name: str) -> tuple[bytes, Roles | None]:
    key = _identity(transaction, name, max(1, _latest(transaction, name))).encode()
    return key, transaction.read(ROLES, key)


@handles(RevokeClient)
def revoke_client(transaction: Transaction, command: RevokeClient, context: Context) -> Result:
    """Revoke all certificates of a name, immediately and permanently. It also succeeds if they were already revoked."""
    _check_name(command.name)
    generation = _latest(transaction, command.name)
    if not generation:
        raise Refused(Code.NOT_FOUND, "name")
    identity = _identity(transaction, command.name, generation)
    client = transaction.read(ROLES, identity.encode())
    assert client is not None, "_latest found it"
    if not client.revoked_ms:
        if Role.OPERATOR in client.roles and not _another_operator(transaction, identity, context):
            raise Refused(Code.FAILED_PRECONDITION, "last_operator")
        revoked = replace(client, revoked_ms=context.now_ms, revoked_by=context.client_short)
        transaction.write(ROLES, identity.encode(), revoked)
    return context.change_result("client_revoked", _short(identity))


@handles(RenewClient)
def renew_client(transaction: Transaction, command: RenewClient, context: Context) -> Result:
    """Issue a new certificate to the calling client. Its earlier certificates stay valid until they expire."""
    _check_certificate(command)
    key = context.client.encode()
    client = transaction.read(ROLES, key)
    if client is None:  # agents renew the certificates of machines and their services
        raise Refused(Code.PERMISSION_DENIED, "machine")
    return add_certificate(transaction, key, client, command, context)


def _check_name(name: str) -> None:
    """Check a client name. It has no slash, so it cannot imitate a name that was added again (vpn/2)."""
    if CLIENT_NAME.fullmatch(name) is None:
        raise Refused(Code.INVALID_ARGUMENT, "name")


def _check_certificate(command: AddClient | RenewClient) -> None:
    if len(command.key_digest) != KEY_DIGEST_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "csr")
    if not CLIENT_LIFETIME_MS_MIN <= command.lifetime_ms <= CLIENT_LIFETIME_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "lifetime")


def _certificate(command: AddClient | RenewClient, context: Context) -> IssuedCertificate:
    """Return the record of a new certificate, which expires no later than the issuing certificate."""
    until_ms = min(context.now_ms + command.lifetime_ms, command.issuer_until_ms)
    if until_ms <= context.now_ms:
        raise Refused(Code.FAILED_PRECONDITION, "issuer")
    serial = serial_of(context.client, context.request_id, command.key_digest)
    return IssuedCertificate(serial, context.now_ms, until_ms)


def _identity(transaction: Transaction, name: str, generation: int) -> str:
    identity = transaction.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    return client_identity(identity.cluster_id, name, generation)


def _latest(transaction: Transaction, name: str) -> int:
    """Return how many times the name has been added; 0 if it is unknown."""
    generation = 0
    while transaction.read_packed(ROLES, _identity(transaction, name, generation + 1).encode()) is not None:
        generation += 1
    return generation


def _another_operator(transaction: Transaction, identity: str, context: Context) -> bool:
    """Whether another client can still act as an operator. That of a node does not count: a restore revokes it."""
    cluster = transaction.read(IDENTITY, SINGLE)
    assert cluster is not None, "every state has an identity"
    # The records of the cluster's initial clients do not list their certificates. After this time all of them have
    # expired.
    over = context.now_ms >= cluster.created_ms + FIRST_LIFETIME_MS
    for key in transaction.keys(ROLES):
        client = transaction.read(ROLES, key)
        assert client is not None, "every key has a record"
        is_known = bool(client.certificates) or not over or key == context.client.encode()
        is_current = client.is_current(context.now_ms) and is_known and not client.belongs_to_node
        if key != identity.encode() and Role.OPERATOR in client.roles and is_current:
            return True
    return False


def _short(identity: str) -> str:
    """The identity without `watchword://CLUSTER/`."""
    return identity.split("/", 3)[3]
