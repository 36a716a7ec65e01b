"""Read-only queries about clients, leases and connectors, for services and nodes."""

from bisect import bisect_right
from dataclasses import dataclass

from cluster.state.apply import State
from cluster.state.clients.certificates import FIRST_LIFETIME_MS, client_identity
from cluster.state.clients.records import (
    CLIENT_GENERATIONS_MAX,
    CLIENTS_MAX,
    CONNECTORS,
    ISSUING_KEY,
    LEASES,
    ROLES,
    Connector,
    IssuedCertificate,
    IssuingKey,
)
from cluster.state.core.names import MACHINE, client_prefix
from cluster.state.core.records import Role
from cluster.state.core.store import SINGLE
from cluster.state.site import machines, revisions


def roles_of(state: State, client: str) -> frozenset[Role]:
    return state.roles_of(client)


def issuing_key(state: State) -> IssuingKey:
    key = state.read(ISSUING_KEY, SINGLE)
    assert key is not None, "every state has an issuing key"
    return key


def full_client(state: State, client: str) -> str:
    """Return the complete identity for one that a record stores without `watchword://CLUSTER/`."""
    return client if not client or "://" in client else client_prefix(state.identity.cluster_id) + client


def get_connector(state: State, name: str) -> Connector | None:
    return state.read(CONNECTORS, name.encode())


@dataclass(frozen=True, slots=True)
class ClientView:
    """A client. Times are 0 if something never happened, or is as old as the cluster. `certificates`: oldest first."""

    identity: str
    name: str
    roles: tuple[Role, ...]
    created_ms: int
    created_by: str  # a complete identity, as `revoked_by`
    revoked_ms: int
    revoked_by: str
    certificates: tuple[IssuedCertificate, ...]
    scope: tuple[str, ...] = ()
    application: str = ""


@dataclass(frozen=True, slots=True)
class ClientPage:
    """Clients in the order of their identities. `next_after` is the `after` of the next page, or None on the last."""

    clients: tuple[ClientView, ...]
    next_after: str | None


def get_client(state: State, identity: str) -> ClientView | None:
    record = state.read(ROLES, identity.encode())
    if record is None:
        return None
    certificates = record.certificates
    if not certificates and not record.created_ms:  # an initial client, whose serial number was not recorded
        since_ms = state.identity.created_ms
        certificates = (IssuedCertificate(b"", since_ms, since_ms + FIRST_LIFETIME_MS),)
    return ClientView(
        identity,
        identity.removeprefix(f"{client_prefix(state.identity.cluster_id)}client/").partition("/")[0],
        record.roles,
        record.created_ms,
        full_client(state, record.created_by),
        record.revoked_ms,
        full_client(state, record.revoked_by),
        certificates,
        record.scope,
        record.application,
    )


def list_clients(state: State, after: str, limit: int) -> ClientPage:
    """Up to `limit` clients whose identities come after `after`, including revoked ones."""
    assert limit > 0, "a page holds at least one client"
    order = state.keys(ROLES)
    start = bisect_right(order, after.encode()) if after else 0
    views = [get_client(state, key.decode()) for key in order[start : start + limit]]
    clients = tuple(view for view in views if view is not None)
    return ClientPage(clients, clients[-1].identity if start + limit < len(order) else None)


def operators(state: State) -> dict[str, str]:
    """The identities of all operators that are not revoked, by name. Those of nodes are left out."""
    clients = list_clients(state, "", CLIENTS_MAX).clients
    return {
        client.name: client.identity
        for client in clients
        if Role.OPERATOR in client.roles
        and not client.revoked_ms
        and not ((record := state.read(ROLES, client.identity.encode())) and record.belongs_to_node)
    }


def client_with(state: State, name: str, serial: bytes) -> tuple[ClientView, IssuedCertificate] | None:
    """The client of that name with a certificate of this serial number, and the certificate."""
    found = None
    for generation in range(1, CLIENT_GENERATIONS_MAX + 1):
        view = get_client(state, client_identity(state.identity.cluster_id, name, generation))
        if view is None:
            break
        for certificate in view.certificates:
            if certificate.serial == serial:
                found = view, certificate
    return found


def is_revoked(state: State, identity: str) -> bool:
    """Whether the identity belonged to a client that was revoked."""
    if (path := identity.split("/", 3)[-1]).startswith(MACHINE):
        # A node whose state is older than the certificate doesn't know the machine yet.
        is_known = int(path.split("/")[2]) <= revisions.head_of(state).enrolled_ms
        return is_known and machines.machine_of(state, path) is None
    record = state.read(ROLES, identity.encode())
    return record is not None and record.revoked_ms > 0


@dataclass(frozen=True, slots=True)
class LeaseView:
    """A lease. `holder` is a complete identity; if the lease is not `held`, that of the last holder."""

    name: str
    holder: str
    epoch: int
    acquired_ms: int
    until_ms: int
    held: bool


def get_lease(state: State, name: str, now_ms: int) -> LeaseView | None:
    """Return a lease. `now_ms` is the caller's clock; the log time is used instead if it is later."""
    lease = state.read(LEASES, name.encode())
    if lease is None:
        return None
    held = lease.is_held(max(now_ms, state.position.stamp_ms))
    return LeaseView(name, full_client(state, lease.holder), lease.epoch, lease.acquired_ms, lease.until_ms, held)


def list_leases(state: State, now_ms: int) -> tuple[LeaseView, ...]:
    """All leases, in the order of their names."""
    views = (get_lease(state, key.decode(), now_ms) for key in state.keys(LEASES))
    return tuple(view for view in views if view is not None)
