"""Lets staff list the users of programs. Every other list of users omits them."""

from collections.abc import Generator, Sequence
from itertools import islice
from typing import Final

from cluster.services import limits
from cluster.services.audit.event_source import EventRecord
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.roles import READERS
from cluster.services.staff.user_index import Found
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core import owned_names
from cluster.state.core.names import client_prefix
from cluster.state.core.records import Role
from cluster.state.owned import owners
from watchword.v1.administration_pb2 import ListUsersRequest
from watchword.v1.console_pb2 import FindPeopleRequest

COUNTED_AT_ONCE: Final = 1_000


def check_may_list(state: State, application: str) -> None:
    """Raises CallError unless the caller is staff, and the application owns users."""
    if READERS.isdisjoint(state.roles_of(current_caller().identity)):
        raise invalid("application", "must be empty for a connector")
    if not owners.is_owner(state, application):
        raise CallError(ErrorKind.NO_OWNER)


def prefix_in(request: ListUsersRequest) -> str:
    """The beginning of the IDs that a request asks for. Raises CallError (INVALID_ARGUMENT)."""
    if not request.application:
        return fields.name_part("prefix", request.prefix)
    application = fields.shown_text("application", request.application, limits.APPLICATION_BYTES_MAX)
    return owned_names.owned_id(application, fields.shown_text("prefix", request.prefix, owned_names.NAME_BYTES_MAX))


def find_users(state: State, request: FindPeopleRequest, after: str, limit: int) -> Generator[None, None, Found]:
    """Find the owned users whose IDs begin with the request's text. They have no groups, and no index of states."""
    if request.group or request.states:
        return Found((), is_last=True, total=0)
    prefix = request.text.encode()
    keys = list(islice(owners.keys_with_prefix(state, prefix, after.encode() + b"\0"), limit + 1))
    total = 0
    last = b""
    while part := list(islice(owners.keys_with_prefix(state, prefix, last + b"\0"), COUNTED_AT_ONCE)):
        total += len(part)
        last = part[-1]
        yield
    return Found(tuple(key.decode() for key in keys[:limit]), len(keys) <= limit, total)


def without_owners_changes(state: State, events: Sequence[EventRecord]) -> list[EventRecord]:
    """The events without those in which a program has changed its own users. They would bury the site's changes."""
    prefix = client_prefix(state.identity.cluster_id)
    owning = set()
    for client in {event.client for event in events}:
        credential = state.read(ROLES, (prefix + client.removeprefix(prefix)).encode())
        if credential is not None and Role.OWNER in credential.roles:
            owning.add(client)
    return [event for event in events if not (event.client in owning and event.pseudonym)]
