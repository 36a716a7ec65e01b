"""Read-only queries about members, keys and backups, for services and nodes."""

from dataclasses import dataclass

from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.core.store import SINGLE
from cluster.state.members.key_rotation import list_members_behind, rotation
from cluster.state.members.membership import members_of, reports_of
from cluster.state.members.records import (
    FORMER_MEMBERS,
    INVITATIONS,
    MEMBER_REPORTS,
    TRANSFERS,
    Invitation,
    KeyRotation,
    Member,
    MemberReport,
    Transfer,
)


def members(state: State) -> dict[str, Member]:
    """The members by id, in order."""
    return members_of(state)


def member_reports(state: State) -> dict[str, MemberReport]:
    """The last report of each member, by id. Members that have not reported are missing."""
    return reports_of(state)


def was_removed(state: State, member_id: str) -> bool:
    """Whether the id belonged to a member that was removed. The latest FORMER_MEMBERS_KEPT are known."""
    return state.read(FORMER_MEMBERS, member_id.encode()) is not None


def former_member(state: State, name: str) -> str | None:
    """The id of the last removed member with this name."""
    removed = [
        (record.removed_ms, key)
        for key in state.keys(FORMER_MEMBERS)
        if (record := state.read(FORMER_MEMBERS, key)) is not None and record.name == name
    ]
    return max(removed)[1].decode() if removed else None


def invitation(state: State, invitation_id: str) -> Invitation | None:
    return state.read(INVITATIONS, invitation_id.encode())


def latest_leadership_transfer(state: State) -> Transfer | None:
    """Return the latest request to transfer leadership, which may be completed or expired."""
    return state.read(TRANSFERS, SINGLE)


def configuration(state: State) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """The ids of the members with a vote, and of those without one yet; sorted."""
    listed = sorted(members(state).items())
    return (
        tuple(member_id for member_id, member in listed if member.voter),
        tuple(member_id for member_id, member in listed if not member.voter),
    )


@dataclass(frozen=True, slots=True)
class NodeKeysView:
    """A member with the last rotation that it has completed, and its key-encryption keys, as it has reported."""

    name: str
    member_id: str
    data_key_number: int
    kek_ids: tuple[str, ...]
    done: bool


@dataclass(frozen=True, slots=True)
class KeysView:
    """The latest rotation. `kek_id` is the key-encryption key in force, `rotated_by` a complete identity."""

    rotation: KeyRotation
    kek_id: str
    rotated_by: str
    done: bool
    nodes: tuple[NodeKeysView, ...]  # by name


def key_status(state: State, own_kek_id: str) -> KeysView:
    """Return the status of key rotation. This node's `own_kek_id` is the current key if none was ever replaced."""
    latest = rotation(state)
    late = set(list_members_behind(state))
    nodes = []
    for member_id, member in members(state).items():
        report = state.read(MEMBER_REPORTS, member_id.encode()) or MemberReport(0, "")
        nodes.append(
            NodeKeysView(member.name, member_id, report.data_key_number, report.kek_ids, member_id not in late)
        )
    return KeysView(
        latest,
        latest.kek_id or own_kek_id,
        client_reads.full_client(state, latest.asked_by) if latest.asked_by else "",
        not late and not latest.previous_kek_id,
        tuple(sorted(nodes, key=lambda node: (node.name, node.member_id))),
    )
