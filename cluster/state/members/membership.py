"""Tracks the intended and the actual members of the cluster.

Operators request changes, which the member records show immediately. The leader then changes the configuration in the
log, one step at a time, and `configure` follows it. A member's record is deleted when a configuration without the
member is applied.

Only one change runs at a time. Another one is refused as STALE, `change_pending`. That result is not remembered, so the
same request can be retried until the first change is complete.
"""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.state.clients import certificates
from cluster.state.clients.commands import AddClient
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members.commands import (
    AcceptClock,
    AddMember,
    AddNodeOperator,
    RemoveMember,
    SettleMember,
    TransferLeadership,
)
from cluster.state.members.records import (
    COMPARED,
    FORMER_MEMBERS,
    FORMER_MEMBERS_KEPT,
    MEMBER_ADDRESS_BYTES_MAX,
    MEMBER_ID_BYTES,
    MEMBER_NAME_BYTES_MAX,
    MEMBER_REPORTS,
    MEMBERS,
    MEMBERS_MAX,
    TRANSFERS,
    FormerMember,
    Member,
    MemberReport,
    Transfer,
)

CHANGE_PENDING: Final = "change_pending"
_HEX: Final = frozenset("0123456789abcdef")


@handles(AddMember)
def add_member(transaction: Transaction, command: AddMember, context: Context) -> Result:
    """Add a member without a vote.

    STALE: `change_pending`. FAILED_PRECONDITION: `members_max`. ALREADY_EXISTS names the field whose value is in use.
    """
    member_id = command.member_id
    if len(member_id) != 2 * MEMBER_ID_BYTES or set(member_id) - _HEX:
        raise Refused(Code.INVALID_ARGUMENT, "member_id")
    add(transaction, member_id, Member(command.name, command.peer_address, command.client_address, voter=False))
    return context.change_result("member_added", member_id)


def add(transaction: Transaction, member_id: str, new: Member) -> None:
    """Add the record of a new member, which has no vote yet. Raises Refused as `add_member`."""
    _check_texts(new)
    members = members_of(transaction)
    if member_id in members or transaction.read(FORMER_MEMBERS, member_id.encode()) is not None:
        raise Refused(Code.ALREADY_EXISTS, "member_id")
    _check_free(new, members)
    if any(not member.settled for member in members.values()):
        raise Refused(Code.STALE, CHANGE_PENDING)
    if len(members) >= MEMBERS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "members_max")
    transaction.write(MEMBERS, member_id.encode(), new)


@handles(RemoveMember)
def remove_member(transaction: Transaction, command: RemoveMember, context: Context) -> Result:
    """Mark a member for removal. It also succeeds if the member was already removed.

    STALE: `change_pending`, for another member. FAILED_PRECONDITION: `last_member`.
    """
    members = members_of(transaction)
    member = members.get(command.member_id)
    if member is None:
        if transaction.read(FORMER_MEMBERS, command.member_id.encode()) is None:
            raise Refused(Code.NOT_FOUND, "member_id")
        return Result(Code.OK)
    others = [other for member_id, other in members.items() if member_id != command.member_id]
    if any(not other.settled for other in others):
        raise Refused(Code.STALE, CHANGE_PENDING)
    if not any(other.voter for other in others):
        raise Refused(Code.FAILED_PRECONDITION, "last_member")
    transaction.write(MEMBERS, command.member_id.encode(), replace(member, leaving=True))
    return context.change_result("member_removed", command.member_id)


@handles(SettleMember)
def settle_member(transaction: Transaction, command: SettleMember, context: Context) -> Result:
    """Record how the removal of a member ended. The leader's node proposes this."""
    own_member(transaction, context)
    member = transaction.read(MEMBERS, command.member_id.encode())
    if member is None or not member.leaving:
        return Result(Code.OK)  # the removal has ended already
    if command.gone:
        _forget(transaction, command.member_id, member, context.now_ms)
        return Result(Code.OK)
    transaction.write(MEMBERS, command.member_id.encode(), replace(member, leaving=False))
    return context.change_result("member_kept", command.member_id)


@handles(TransferLeadership)
def transfer_leadership(transaction: Transaction, command: TransferLeadership, context: Context) -> Result:
    """Ask the leader to transfer its leadership. FAILED_PRECONDITION: `only_voter`, `not_a_voter`."""
    members = members_of(transaction)
    leads = context.generated.decode("ascii", "replace")
    if leads not in members:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    voters = {member_id for member_id, member in members.items() if member.settled}
    if not voters - {leads}:
        raise Refused(Code.FAILED_PRECONDITION, "only_voter")
    if command.to_member and command.to_member not in voters:
        raise Refused(Code.FAILED_PRECONDITION, "not_a_voter")
    transaction.write(TRANSFERS, SINGLE, Transfer(leads, command.to_member, context.now_ms))
    return context.change_result("leadership_transferred", command.to_member)


@handles(AcceptClock)
def accept_clock(transaction: Transaction, command: AcceptClock, context: Context) -> Result:
    if command.member_id not in members_of(transaction):
        raise Refused(Code.NOT_FOUND, "member_id")
    return context.change_result("clock_accepted", command.member_id)


@handles(AddNodeOperator)
def add_node_operator(transaction: Transaction, command: AddNodeOperator, context: Context) -> Result:
    """This gives a node's machine no new power: it holds the key-encryption key, and with it the issuing CA's key."""
    name = certificates.node_operator_name(members_of(transaction)[own_member(transaction, context)].name)
    client = AddClient(name, (Role.OPERATOR,), command.key_digest, command.lifetime_ms, command.issuer_until_ms)
    return certificates.certify_node_operator(transaction, client, context)


def configure(transaction: Transaction, voters: Sequence[str], learners: Sequence[str], now_ms: int) -> None:
    """Update the member records to match a configuration from the log.

    A member may be missing from it although its removal was abandoned, if the configuration was already in the log.
    """
    configured = {*voters, *learners}
    for member_id, member in members_of(transaction).items():
        if member_id not in configured and (member.leaving or member.voter):
            _forget(transaction, member_id, member, now_ms)
        elif member.voter != (member_id in voters):
            transaction.write(MEMBERS, member_id.encode(), replace(member, voter=member_id in voters))


def _forget(transaction: Transaction, member_id: str, member: Member, now_ms: int) -> None:
    """Delete a member's record, and remember its id, so that the node is told if it comes back."""
    transaction.delete(MEMBERS, member_id.encode())
    transaction.delete(MEMBER_REPORTS, member_id.encode())
    transaction.delete(COMPARED, member_id.encode())
    certificates.revoke_node_operator(transaction, member_id, member.name, now_ms)
    transaction.write(FORMER_MEMBERS, member_id.encode(), FormerMember(member.name, now_ms))
    kept = transaction.keys(FORMER_MEMBERS)
    if len(kept) > FORMER_MEMBERS_KEPT:
        former = {key: transaction.read(FORMER_MEMBERS, key) for key in kept}
        oldest = min(kept, key=lambda key: (record.removed_ms if (record := former[key]) else 0, key))
        transaction.delete(FORMER_MEMBERS, oldest)


def own_member(transaction: Transaction, context: Context) -> str:
    """The id of the member that proposes the command. Raises Refused (PERMISSION_DENIED) if it is not a member."""
    member_id = context.client.rpartition("/")[2]
    if transaction.read(MEMBERS, member_id.encode()) is None:
        raise Refused(Code.PERMISSION_DENIED, "member_id")
    return member_id


def members_of(reads: Reads) -> dict[str, Member]:
    """The members by id, in order."""
    found = {key.decode(): reads.read(MEMBERS, key) for key in reads.keys(MEMBERS)}
    return {member_id: member for member_id, member in found.items() if member is not None}


def reports_of(reads: Reads) -> dict[str, MemberReport]:
    """The last report of each member, by id. Members that have not reported are missing."""
    found = {key.decode(): reads.read(MEMBER_REPORTS, key) for key in reads.keys(MEMBER_REPORTS)}
    return {member_id: report for member_id, report in found.items() if report is not None}


def _check_texts(member: Member) -> None:
    for field, most in (
        ("name", MEMBER_NAME_BYTES_MAX),
        ("peer_address", MEMBER_ADDRESS_BYTES_MAX),
        ("client_address", MEMBER_ADDRESS_BYTES_MAX),
    ):
        if not 0 < len(getattr(member, field).encode()) <= most:
            raise Refused(Code.INVALID_ARGUMENT, field)


def _check_free(new: Member, members: dict[str, Member]) -> None:
    """Check that no other member has the name or one of the two addresses."""
    if new.peer_address == new.client_address:
        raise Refused(Code.INVALID_ARGUMENT, "peer_address")
    for member in members.values():
        if member.name == new.name:
            raise Refused(Code.ALREADY_EXISTS, "member_name")
        for field in ("peer_address", "client_address"):
            if getattr(new, field) in (member.peer_address, member.client_address):
                raise Refused(Code.ALREADY_EXISTS, field)


def is_majority(reads: Reads, member_ids: Collection[str]) -> bool:
    """Whether these members are more than half of the voters."""
    voters = {key for key, member in members_of(reads).items() if member.voter}
    return 2 * len(voters.intersection(member_ids)) > len(voters)
