"""Makes the kept revocations in the state of a new incarnation, before any node has it."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from cluster.node.restore.revocations import of_credentials
from cluster.node.restore.revocations.model import Kind, Repeat, Revocation
from cluster.state.apply import State
from cluster.state.clients.records import IssuedCertificate
from cluster.state.core.commands import Barrier
from cluster.state.core.context import Context
from cluster.state.core.names import client_prefix
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.members.records import MEMBERS
from cluster.state.rules import group_uses
from cluster.state.sessions import revocation as consequences
from cluster.state.site import programs
from cluster.state.users import ended_by_staff
from cluster.state.users.records import USERS

# The events for which `sessions.revocation` ends what a user has obtained earlier, such as unsent setup links.
_EVENTS: Final[Mapping[Kind, str]] = {
    Kind.USER_DISABLED: "user_disabled",
    Kind.USER_BLOCKED: "user_blocked",
    Kind.PHONE_LOST: "phone_lost",
    Kind.PIN_CHANGED: "pin_set",
    Kind.TOKEN_DISABLED: "token_disabled",
    Kind.TOKEN_UNASSIGNED: "token_unassigned",
    Kind.TOKEN_DELETED: "token_deleted",
}
_ORDER: Final = {kind: place for place, kind in enumerate(Kind)}


def repeat_revocations(state: State, revocations: Iterable[Revocation]) -> list[Revocation]:
    """Change a state from `reincarnate`. Returns the revocations that it refuses.

    No event reaches the audit trail, so there is no alert either.
    """
    context = _context_of(state)
    refused = []
    for revocation in sorted(revocations, key=lambda each: (_ORDER[each.kind], each.at_ms, each.target)):
        try:
            _commit(state, partial(_repeat, state, revocation), context)
        except Refused:
            refused.append(revocation)
    return refused


def try_revocations(state: State, revocations: Iterable[Revocation]) -> Transaction:
    """A draft with the changes that these revocations would make. The state stays as it is."""
    draft = state.begin_draft()
    context = _context_of(state)
    for revocation in sorted(revocations, key=lambda each: (_ORDER[each.kind], each.at_ms, each.target)):
        with suppress(Refused):
            revocation.repeat(draft, context)
    return draft


def add_operator_again(state: State, name: str, certificate: IssuedCertificate) -> None:
    """Let the restoring operator in, although the later data has revoked that name."""
    change = partial(of_credentials.add_operator_again, state.identity.cluster_id, name, certificate)
    _commit(state, change, _context_of(state))


def _repeat(state: State, revocation: Revocation, transaction: Transaction, context: Context) -> None:
    change = revocation.repeat if revocation.is_proven else revocation.restrict
    assert change is not None, "`choose` keeps no other unproven ones"
    change(transaction, context)
    kind = _EVENTS.get(revocation.kind)
    is_complete = revocation.is_proven and revocation.has_subject
    if kind and is_complete and transaction.read_packed(USERS, revocation.user.encode()) is not None:
        event = context.event(kind, revocation.user, revocation.subject)
        consequences.follow(state, transaction, Barrier(), Result(Code.OK, events=(event,)), context)


def _commit(state: State, change: Repeat, context: Context) -> None:
    """Each change has its own transaction, because lookups in a transaction take longer with each write."""
    transaction = state.begin_draft()
    change(transaction, context)
    ended_by_staff.follow(transaction, Barrier())
    group_uses.follow(transaction, context)
    state.commit_draft(transaction)


def _context_of(state: State) -> Context:
    """The new node makes the changes, with an operator's rights."""
    member_id = min(state.keys(MEMBERS))
    author = f"node/{member_id.decode()}"
    applications = programs.applications_by_service(state)
    return Context(
        now_ms=state.position.stamp_ms,
        rules=state.rules,
        client=client_prefix(state.identity.cluster_id) + author,
        client_short=author,
        request_id="",
        generated=b"",
        roles=frozenset({Role.OPERATOR}),
        command_version=state.identity.command_version,
        applications={service: frozenset(names) for service, names in applications.items()},
    )
