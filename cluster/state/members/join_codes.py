"""Join codes, which admit a stated number of machines within an hour.

A machine with a node gets an invitation for its name, and one without a node is enrolled at once. A machine that was
interrupted may ask again until it has started, without using up another place.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import NODE_NAME
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.members import failovers
from cluster.state.members.commands import CreateJoinCode, RedeemJoinCode, RevokeJoinCode
from cluster.state.members.joining import SECRET_DIGEST_BYTES, add_invitation
from cluster.state.members.membership import members_of
from cluster.state.members.records import (
    INVITATION_ID_BYTES,
    INVITATION_KEPT_MS,
    INVITATIONS,
    JOIN_CODE_MACHINES_MAX,
    JOIN_CODE_MS,
    JOIN_CODES,
    JOIN_CODES_MAX,
    MEMBER_ADDRESS_BYTES_MAX,
    Admitted,
    JoinCode,
)
from cluster.state.site import console_origin, machines
from cluster.state.site.records import MACHINE_REPORTS, MACHINES

ID_LENGTH: Final = 8


def kept_codes(reads: Reads, now_ms: int) -> dict[bytes, JoinCode]:
    """The codes that are valid, or expired so recently that a machine is still told so."""
    found = {key: reads.read(JOIN_CODES, key) for key in reads.keys(JOIN_CODES)}
    return {key: code for key, code in found.items() if code and now_ms < code.expires_ms + INVITATION_KEPT_MS}


def valid_codes(reads: Reads, now_ms: int) -> dict[bytes, JoinCode]:
    return {key: code for key, code in kept_codes(reads, now_ms).items() if now_ms < code.expires_ms}


def id_of(secret_digest: bytes) -> str:
    """The ID by which operators name a code. It does not reveal the secret."""
    return secret_digest[: ID_LENGTH // 2].hex()


@handles(CreateJoinCode)
def create_join_code(transaction: Transaction, command: CreateJoinCode, context: Context) -> Result:
    """The result has the time of expiry. FAILED_PRECONDITION: `join_codes_max`."""
    kept = kept_codes(transaction, context.now_ms)
    if len(command.secret_digest) != SECRET_DIGEST_BYTES or command.secret_digest in kept:
        raise Refused(Code.INVALID_ARGUMENT, "secret_digest")
    if not 1 <= command.machines <= JOIN_CODE_MACHINES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "machines")
    if len(kept) >= JOIN_CODES_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "join_codes_max")
    for key in [key for key in transaction.keys(JOIN_CODES) if key not in kept]:
        transaction.delete(JOIN_CODES, key)
    services = machines.checked_services(command.services, context)
    console_origin.check(transaction, services)
    code = JoinCode(context.now_ms + JOIN_CODE_MS, command.machines, command.with_node, services)
    transaction.write(JOIN_CODES, command.secret_digest, code)
    subject = " ".join((str(code.machines), "with_node" if code.with_node else "without_node", *services))
    return context.change_result("join_code_created", subject, command.ANSWER.encode(code.expires_ms))


@handles(RevokeJoinCode)
def revoke_join_code(transaction: Transaction, command: RevokeJoinCode, context: Context) -> Result:
    """NOT_FOUND: `code_id`."""
    valid = valid_codes(transaction, context.now_ms)
    digest = next((each for each in valid if id_of(each) == command.code_id), None)
    if digest is None:
        raise Refused(Code.NOT_FOUND, "code_id")
    code = valid[digest]
    transaction.write(JOIN_CODES, digest, replace(code, expires_ms=context.now_ms))
    for key in transaction.keys(INVITATIONS):
        invitation = transaction.read(INVITATIONS, key)
        if invitation and invitation.expires_ms == code.expires_ms and Admitted(invitation.name) in code.admitted:
            transaction.write(INVITATIONS, key, replace(invitation, expires_ms=context.now_ms))
    return context.change_result("join_code_revoked", command.code_id)


@handles(RedeemJoinCode)
def redeem_join_code(transaction: Transaction, command: RedeemJoinCode, context: Context) -> Result:
    """The result has the id of the invitation, or `enrolled_ms` of a machine without a node.

    NOT_FOUND: `join_code`. FAILED_PRECONDITION: `join_code_expired`, `join_code_used`. ALREADY_EXISTS: `machine`.
    """
    code = transaction.read(JOIN_CODES, command.secret_digest)
    name = command.name
    if code is None:
        raise Refused(Code.NOT_FOUND, "join_code")
    if not NODE_NAME.fullmatch(name):
        raise Refused(Code.INVALID_ARGUMENT, "name")
    if len(command.host.encode()) > MEMBER_ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "host")
    if code.expires_ms <= context.now_ms:
        raise Refused(Code.FAILED_PRECONDITION, "join_code_expired")
    others = tuple(each for each in code.admitted if each.name != name)
    if len(others) >= code.machines:
        raise Refused(Code.FAILED_PRECONDITION, "join_code_used")
    if code.with_node:
        answer = _invite_node(transaction, code, name, context)
        admitted = Admitted(name)
    else:
        admitted = _enroll_machine(transaction, code, name, context)
        answer = str(admitted.enrolled_ms)
    transaction.write(JOIN_CODES, command.secret_digest, replace(code, admitted=(*others, admitted)))
    return context.change_result("join_code_redeemed", f"{name} {command.host}", answer)


def _invite_node(transaction: Transaction, code: JoinCode, name: str, context: Context) -> str:
    invitation_id = context.generated[:INVITATION_ID_BYTES].hex()
    earlier = transaction.read(INVITATIONS, invitation_id.encode())
    if earlier is not None and earlier.member_id:
        # The invitation now works only with the key that has joined, so its token is of no use to anyone else.
        member = members_of(transaction).get(earlier.member_id)
        if member is None or member.voter:
            raise Refused(Code.FAILED_PRECONDITION, "join_code_used")
        return invitation_id
    _check_name_is_free(transaction, name, of_machines=not failovers.may_rejoin(transaction, name))
    return invitation_id if earlier else add_invitation(transaction, context, code.expires_ms, name, code.services)


def _enroll_machine(transaction: Transaction, code: JoinCode, name: str, context: Context) -> Admitted:
    earlier = next((each for each in code.admitted if each.name == name), None)
    if earlier is None:
        _check_name_is_free(transaction, name)
    else:
        machine = transaction.read(MACHINES, name.encode())
        has_started = transaction.read_packed(MACHINE_REPORTS, name.encode()) is not None
        if has_started or machine is None or machine.enrolled_ms != earlier.enrolled_ms:
            raise Refused(Code.FAILED_PRECONDITION, "join_code_used")
    # A repetition keeps the services, which an operator may have reduced since.
    return Admitted(name, machines.enroll(transaction, name, () if earlier else code.services, context))


def _check_name_is_free(reads: Reads, name: str, *, of_machines: bool = True) -> None:
    if (of_machines and machines.is_taken(reads, name)) or any(
        member.name == name for member in members_of(reads).values()
    ):
        raise Refused(Code.ALREADY_EXISTS, "machine")
