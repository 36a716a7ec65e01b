"""Finds and repeats the revocations of certificates, API keys and machines, and the changes of the site's secrets."""

import dataclasses
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from cluster.node.restore.revocations.model import Kind, Revocation, Target, caller_of
from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import site_file
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.certificates import client_identity
from cluster.state.clients.records import CLIENT_GENERATIONS_MAX, CLIENTS_MAX, ROLES, IssuedCertificate, Roles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import client_name
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.site import contents, revisions
from cluster.state.site.permitted_option import OPTION
from cluster.state.site.records import HEAD, ISSUED, MACHINES, SECRETS, Secret

_ISSUED_SECRETS: Final = frozenset(name for names in ISSUED.values() for name in names)  # agents renew these

# Certificates and API keys


def compare_client(restored: State, later: Reads, key: bytes) -> Iterator[Revocation]:
    """A client that was added later counts too. Its certificates would work again once its name is added again."""
    own = restored.read(ROLES, key)
    other = later.read(ROLES, key)
    if other is None or not other.revoked_ms or (own and (own.revoked_ms or own.belongs_to_node)):
        return
    identity = key.decode()
    repeat = partial(_revoke_client, restored.identity.cluster_id, identity, other)
    target = Target(Kind.CLIENT_REVOKED, client_name(identity), identity)
    yield Revocation(target, repeat, is_routine=other.belongs_to_node)


def _revoke_client(cluster_id: str, identity: str, other: Roles, transaction: Transaction, context: Context) -> None:
    """Revoke an identity, even that of the last operator.

    The earlier ones of its name are revoked too, because `watchword client revoke` reaches only the latest.
    """
    for generation in range(1, CLIENT_GENERATIONS_MAX + 1):
        earlier = client_identity(cluster_id, client_name(identity), generation)
        own = transaction.read(ROLES, earlier.encode())
        if own is None:
            if transaction.count(ROLES) >= CLIENTS_MAX:
                raise Refused(Code.FAILED_PRECONDITION, "clients_max")
            transaction.write(ROLES, earlier.encode(), other)
        elif not own.revoked_ms:
            transaction.write(ROLES, earlier.encode(), _as_revoked(own, context))
        if earlier == identity:
            return
    raise Refused(Code.INVALID_ARGUMENT, "name")


def _as_revoked(record: Any, context: Context) -> Any:
    return replace(record, revoked_ms=context.now_ms, revoked_by=context.client_short)


def add_operator_again(
    cluster_id: str, name: str, certificate: IssuedCertificate, transaction: Transaction, context: Context
) -> None:
    """Add the next identity of a revoked operator's name. No earlier certificate has it."""
    generation = 1
    while transaction.read_packed(ROLES, client_identity(cluster_id, name, generation).encode()) is not None:
        generation += 1
    identity = client_identity(cluster_id, name, generation)
    # Without an author, like the cluster's first operator. That of a node would be revoked with the node.
    transaction.write(ROLES, identity.encode(), Roles((Role.OPERATOR,), context.now_ms, certificates=(certificate,)))


def compare_api_key(restored: State, later: Reads, key: bytes, now_ms: int) -> Iterator[Revocation]:
    own = restored.read(API_KEYS, key)
    other = later.read(API_KEYS, key)
    if own is None or other is None or not own.is_valid(now_ms):
        return
    is_revoked = other.revoked_ms if other.digest == own.digest else other.generation > own.generation
    if is_revoked:
        yield Revocation(Target(Kind.API_KEY_REVOKED, key.decode()), partial(_revoke_api_key, key))


def _revoke_api_key(key: bytes, transaction: Transaction, context: Context) -> None:
    own = transaction.read(API_KEYS, key)
    if own is not None and not own.revoked_ms:
        transaction.write(API_KEYS, key, _as_revoked(own, context))


# Machines


def compare_machine(restored: State, later: Reads, key: bytes) -> Iterator[Revocation]:
    own = restored.read(MACHINES, key)
    other = later.read(MACHINES, key)
    if own is None:
        return
    name = key.decode()
    if other is None or other.enrolled_ms > own.enrolled_ms:
        # It is routine, because the recovery's own `leave` and `join` look the same.
        yield Revocation(Target(Kind.MACHINE_REMOVED, name), partial(_end_enrollment, key), is_routine=True)
    if other is not None and (withdrawn := frozenset(own.services).difference(other.services)):
        repeat = partial(_withdraw_services, key, withdrawn)
        yield Revocation(Target(Kind.SERVICES_WITHDRAWN, name), repeat, version=withdrawn)


def _end_enrollment(key: bytes, transaction: Transaction, context: Context) -> None:
    """End a machine's certificates. Its record stays, so that it gets no further services when it joins again."""
    if machine := transaction.read(MACHINES, key):
        head = revisions.head_of(transaction)
        enrolled_ms = max(context.now_ms, head.enrolled_ms + 1)
        transaction.write(HEAD, SINGLE, replace(head, enrolled_ms=enrolled_ms))
        transaction.write(MACHINES, key, replace(machine, enrolled_ms=enrolled_ms))


def _withdraw_services(key: bytes, withdrawn: frozenset[str], transaction: Transaction, context: Context) -> None:
    if machine := transaction.read(MACHINES, key):
        services = tuple(service for service in machine.services if service not in withdrawn)
        transaction.write(MACHINES, key, replace(machine, services=services))
        revisions.note_change(transaction, context)


# Secrets


def compare_secret(restored: State, later: Reads, key: bytes, later_key: bytes) -> Iterator[Revocation]:
    """`later_key` differs if the applications that had this secret name another one."""
    own = restored.read(SECRETS, key)
    other = later.read(SECRETS, later_key)
    name = key.decode()
    if own is None or other is None or other.parts == own.parts or name in _ISSUED_SECRETS:
        return
    if other.set_ms < own.set_ms and later_key == key:
        return
    values = (content_of(later, other.parts), content_of(later, other.previous))
    yield Revocation(
        Target(Kind.SECRET_CHANGED, name),
        partial(write_secret, key, other, *values),
        version=other.parts,
        at_ms=other.set_ms,
        caller=caller_of(other.set_by),
        needs_review=True,
    )


def check_uses(restored: State, later: State, revocation: Revocation) -> Revocation:
    """Give a secret an obstacle if the tables that name it have changed. Its value may be for another server.

    An application's own secret is sent nowhere, so the later value is always the safer one.
    """
    if revocation.kind is not Kind.SECRET_CHANGED:
        return revocation
    text = f"secret:{revocation.subject}"
    own = dict(_find_tables(tables_in(site_file(restored)), text))
    other = dict(_find_tables(tables_in(site_file(later)), text))
    if own == other:
        return revocation
    return dataclasses.replace(revocation, obstacle="the tables of the site file that name it have changed too")


def _find_tables(table: dict[str, Any], text: str, path: tuple[str, ...] = ()) -> Iterator[tuple[Any, Any]]:
    """Yield the path and the options of each table that has this text, apart from those of applications."""
    options = {name: value for name, value in table.items() if not isinstance(value, dict) and name != OPTION}
    if repr(text) in repr(options):
        yield path, options
    for name, value in table.items():
        if isinstance(value, dict) and (path or name != "applications"):
            yield from _find_tables(value, text, (*path, name))


def write_secret(
    key: bytes, other: Secret, value: bytes, previous: bytes, transaction: Transaction, context: Context
) -> None:
    own = transaction.read(SECRETS, key) or other
    changed = replace(
        own,
        parts=contents.store(transaction, value),
        previous=contents.store(transaction, previous),
        version=own.version + 1,
        set_ms=min(max(other.set_ms, own.set_ms), context.now_ms),
        set_by=other.set_by,
        is_fresh=False,
    )
    transaction.write(SECRETS, key, changed)
    revisions.note_change(transaction, context)
    contents.tidy(transaction, (), context)
