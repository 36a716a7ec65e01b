"""Invitations, with which new nodes join. An invitation works once, and expires by the log time."""

import hmac
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.clients.records import KEY_DIGEST_BYTES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import REQUEST_KEY, SINGLE, Transaction
from cluster.state.members import failovers, membership
from cluster.state.members.commands import Invite, Join
from cluster.state.members.records import (
    INVITATION_ID_BYTES,
    INVITATION_KEPT_MS,
    INVITATION_MS_MAX,
    INVITATION_MS_MIN,
    INVITATION_SECRET_BYTES,
    INVITATIONS,
    INVITATIONS_MAX,
    MEMBER_ID_BYTES,
    MEMBERS,
    Invitation,
    Member,
)
from cluster.state.site import machines

SECRET_DIGEST_BYTES: Final = 32
_PURPOSE: Final = b"watchword invitation"  # separates this key from others derived from the same secret
INVITE_GENERATED_BYTES: Final = INVITATION_ID_BYTES + SECRET_DIGEST_BYTES


@handles(Invite)
def invite(transaction: Transaction, command: Invite, context: Context) -> Result:
    """Make an invitation; the result has its id. FAILED_PRECONDITION: `invitations_max`."""
    if not INVITATION_MS_MIN <= command.lifetime_ms <= INVITATION_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "lifetime")
    invitation_id = add_invitation(transaction, context, context.now_ms + command.lifetime_ms)
    return context.change_result("node_invited", invitation_id, invitation_id)


def add_invitation(
    transaction: Transaction, context: Context, expires_ms: int, name: str = "", services: tuple[str, ...] = ()
) -> str:
    """Store the invitation that `context.generated` describes, and return its id."""
    if len(context.generated) != INVITE_GENERATED_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    for key in transaction.keys(INVITATIONS):
        known = transaction.read(INVITATIONS, key)
        if known is not None and known.expires_ms + INVITATION_KEPT_MS <= context.now_ms:
            transaction.delete(INVITATIONS, key)
    if len(transaction.keys(INVITATIONS)) >= INVITATIONS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "invitations_max")
    invitation_id = context.generated[:INVITATION_ID_BYTES].hex()
    secret_digest = context.generated[INVITATION_ID_BYTES:]
    invitation = Invitation(secret_digest, expires_ms, context.client_short, name=name, services=services)
    transaction.write(INVITATIONS, invitation_id.encode(), invitation)
    return invitation_id


@handles(Join)
def join(transaction: Transaction, command: Join, context: Context) -> Result:
    """Use an invitation to add a member; the result has the member's id.

    NOT_FOUND: `invitation`. FAILED_PRECONDITION: `invitation_expired`, `invitation_spent`, and those of `add_member`.
    """
    if len(command.key_digest) != KEY_DIGEST_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "csr")
    key = context.client.rpartition("/")[2].encode()
    invitation = transaction.read(INVITATIONS, key)
    if invitation is None or not hmac.compare_digest(invitation.secret_digest, command.secret_digest):
        raise Refused(Code.NOT_FOUND, "invitation")
    new = Member(command.name, command.peer_address, command.client_address, voter=False)
    if invitation.member_id:
        return _answer_retry(transaction, command, invitation, new)
    if invitation.expires_ms <= context.now_ms:
        raise Refused(Code.FAILED_PRECONDITION, "invitation_expired")
    if len(context.generated) != MEMBER_ID_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    member_id = context.generated.hex()
    membership.add(transaction, member_id, new)
    if invitation.name:
        _join_by_code(transaction, command.name, invitation, context)
    transaction.write(INVITATIONS, key, replace(invitation, member_id=member_id, key_digest=command.key_digest))
    return context.change_result("member_added", member_id, member_id)


def _join_by_code(transaction: Transaction, name: str, invitation: Invitation, context: Context) -> None:
    """Hold a node to the name and the services for which its join code has admitted it."""
    if name != invitation.name:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if failovers.may_rejoin(transaction, name) and machines.is_taken(transaction, name):
        return  # its agent has followed the new cluster, and keeps its certificate
    if machines.is_taken(transaction, name):
        raise Refused(Code.ALREADY_EXISTS, "machine")
    machines.enroll(transaction, name, invitation.services, context)


def _answer_retry(transaction: Transaction, command: Join, invitation: Invitation, new: Member) -> Result:
    """Answer the retry of a node that has already used the invitation, and may have missed the response."""
    member = transaction.read(MEMBERS, invitation.member_id.encode())
    same = hmac.compare_digest(invitation.key_digest, command.key_digest)
    if not same or member is None or member.leaving or replace(member, voter=False) != new:
        raise Refused(Code.FAILED_PRECONDITION, "invitation_spent")
    return Result(Code.OK, value=invitation.member_id)


def secret_of(state: Reads, client: str, request_id: str, invitation_id: bytes) -> bytes:
    """The secret of the invitation that a request makes.

    It is derived from the request, not random. So if the client repeats the request at any node, it gets the same
    secret. The state does not reveal it, since request ids are not stored.
    """
    key = state.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has a request key"
    derived = blake2b(_PURPOSE, key=key.key, digest_size=32).digest()
    parts = (invitation_id, client.encode(), request_id.encode())
    asked = b"".join(len(part).to_bytes(4, "big") + part for part in parts)
    return blake2b(asked, key=derived, digest_size=INVITATION_SECRET_BYTES).digest()
