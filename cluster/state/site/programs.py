"""Programs: applications that call the cluster themselves, with a certificate or an API key that belongs to them.

The credential decides which application a sign-in is for, and whether a password counts as checked. The program can
only claim less. Credentials are revoked with their application, so no later one of the same name inherits them.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from cluster.state.api_keys.records import API_KEYS, path_of
from cluster.state.clients.records import ROLES
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import KEY
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.results import Code, Event, Refused
from cluster.state.core.store import Table, Transaction
from cluster.state.owned import owners
from cluster.state.site.declarations import OWN_PROGRAMS
from cluster.state.site.records import NEEDS, PROGRAMS, Program


def applications_by_service(reads: Reads) -> dict[str, Sequence[str]]:
    """The site's services, each with its applications. Programs count as those of the service OWN_PROGRAMS."""
    needs = ((key.decode(), reads.read(NEEDS, key)) for key in reads.keys(NEEDS))
    found: dict[str, Sequence[str]] = {service: need.applications for service, need in needs if need}
    if names := tuple(key.decode() for key in reads.keys(PROGRAMS)):
        found[OWN_PROGRAMS] = names
    return found


def access_of(reads: Reads, client: str, claimed: AccessContext) -> AccessContext | None:
    """What rules match in a sign-in by this client, which is a program's. None if it belongs to no program."""
    path = client.split("/", 3)[-1]
    is_key = path.startswith(KEY)
    credential = reads.read(API_KEYS, path.split("/")[1].encode()) if is_key else reads.read(ROLES, client.encode())
    if credential is None or (program := reads.read(PROGRAMS, credential.application.encode())) is None:
        return None
    return AccessContext(credential.application, claimed.user_address, claimed.password and program.password_checked)


def check_credential(reads: Reads, roles: tuple[Role, ...], application: str) -> None:
    """Refuse a new credential unless it has either an existing program and only that role, or neither."""
    is_for_program = bool(application) or Role.PROGRAM in roles
    if Role.OWNER in roles or (is_for_program and not (application and set(roles) == {Role.PROGRAM})):
        raise Refused(Code.INVALID_ARGUMENT, "roles")
    if application and reads.read_packed(PROGRAMS, application.encode()) is None:
        raise Refused(Code.FAILED_PRECONDITION, "no_program")


def roles_to_store(reads: Reads, roles: tuple[Role, ...], application: str) -> tuple[Role, ...]:
    """The roles of a new certificate. That of a program with users of its own has `owner` in the place of `program`."""
    return (Role.OWNER,) if owners.is_owner(reads, application) else tuple(sorted(set(roles)))


def with_application(subject: str, application: str) -> str:
    """The subject of the event for a new credential."""
    return f"{subject} application={application}" if application else subject


def store(
    transaction: Transaction, programs: Mapping[str, Program], users_max: Mapping[str, int], context: Context
) -> list[Event]:
    """Take the programs of a new site file, and revoke the credentials of all others.

    `users_max` has those that own users. A program that gains or loses this option counts as a new one.
    """
    removed = {key.decode() for key in transaction.keys(PROGRAMS)} - programs.keys()
    for name in sorted(removed):
        transaction.delete(PROGRAMS, name.encode())
    for name, program in sorted(programs.items()):
        transaction.write(PROGRAMS, name.encode(), program)
    removed |= owners.store(transaction, users_max)
    if not removed:
        return []
    certificates = (key.decode().split("/", 3)[3] for key, _ in _revoke(transaction, ROLES, removed, context))
    keys = (path_of(key.decode(), each) for key, each in _revoke(transaction, API_KEYS, removed, context))
    events = [context.change_event("client_revoked", each) for each in certificates]
    return events + [context.change_event("api_key_revoked", each) for each in keys]


def _revoke(
    transaction: Transaction, table: Table[Any], removed: set[str], context: Context
) -> Iterator[tuple[bytes, Any]]:
    for key in tuple(transaction.keys(table)):
        if (each := transaction.read(table, key)) and each.application in removed and not each.revoked_ms:
            transaction.write(table, key, replace(each, revoked_ms=context.now_ms, revoked_by=context.client_short))
            yield key, each
