"""The status of the cluster as this node sees it: for `watchword status`, for health checks and for metrics."""

import os
from collections.abc import Callable, Sequence
from dataclasses import asdict
from typing import Final

from cluster.node.backup.automatic_backups import AutomaticBackups
from cluster.node.backup.period_watch import RestorableTimes
from cluster.node.backup.sharing import FolderKind
from cluster.node.certificates.presented_certificates import PresentedCertificates
from cluster.node.clock import log_ahead_ms
from cluster.node.consensus.consensus import Consensus
from cluster.node.container import is_in_container
from cluster.node.peer_problems import PeerProblems
from cluster.node.problems import Problem
from cluster.raft.status import EngineStatus, PeerStatus
from cluster.services.clients.leases import lease_message
from cluster.services.clients.refusing_clients import RefusingClients
from cluster.services.core.node_interfaces import UnavailableCause
from cluster.services.errors import ErrorKind
from cluster.services.members.keys import keys_message
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import list_leases
from cluster.state.core.digest import hash_to_show
from cluster.state.core.store import SINGLE
from cluster.state.genesis import UNFILLED_INDEX
from cluster.state.members import locations
from cluster.state.members import reads as member_reads
from cluster.state.members.reads import key_status
from cluster.state.members.records import BACKUP_REQUEST, LAST_BACKUP, BackupRequest, Member, MemberReport
from cluster.state.members.versions import is_served
from cluster.state.settings.declarations import unsafe_settings
from cluster.state.site.records import KIT
from cluster.state.staff.records import WAITING_CHANGES
from datastore.keys import key_text
from watchword.incarnation import Incarnation
from watchword.v1 import cluster_pb2
from watchword.v1.site_pb2 import OffsiteCopy
from watchword.version import __version__

ROLES: Final = {
    "leader": cluster_pb2.NODE_ROLE_LEADER,
    "follower": cluster_pb2.NODE_ROLE_FOLLOWER,
    "candidate": cluster_pb2.NODE_ROLE_CANDIDATE,
    "non-voter": cluster_pb2.NODE_ROLE_NON_VOTER,
}


class ClusterViews:
    """Reports the status of this node and the cluster.

    Implements `cluster.services.core.node_interfaces.StatusSource`.
    """

    def __init__(self, consensus: Consensus, archiving: AutomaticBackups | None = None) -> None:
        self._consensus = consensus
        self._started_s = consensus.clock.monotonic()
        self.archiving = archiving
        self.offsite: Callable[[], OffsiteCopy | None] = lambda: None
        self.peer_problems = PeerProblems(consensus)
        self.presented = PresentedCertificates(consensus.clock.wall_ms)
        identity = consensus.opened.identity
        self.refusing = RefusingClients(
            Incarnation(identity.incarnation_counter, identity.incarnation_id), consensus.clock.monotonic
        )
        self.serving = False
        self.takes_calls = False  # what the health checks answer: it serves, or did so until an election began
        self.hold: ErrorKind | None = None  # what sign-ins get while they are held; see `pause_watch`
        self.awaits_services = False  # only /readyz follows this; see `services_wait`

    def is_ready(self) -> bool:
        """Whether this node may serve: there is a quorum, its state has caught up, and nothing forbids it."""
        if not self._is_fit():
            return False
        status = self._consensus.engine.status()
        return status.quorum and status.caught_up

    def awaits_election(self) -> bool:
        """Whether this node lacks nothing but a leader, and no longer than an election takes. Calls wait for that."""
        engine = self._consensus.engine
        return self._is_fit() and not engine.is_behind() and not engine.is_cut_off()

    def is_cut_off(self) -> bool:
        return self._consensus.engine.is_cut_off()

    def stale_cause(self) -> UnavailableCause | None:
        """Why this node's state doesn't follow the cluster's; None if it does, or only waits for an election."""
        consensus = self._consensus
        if consensus.failed:
            return UnavailableCause.STOPPED
        if consensus.replica.out_of_service:
            return UnavailableCause.OUT_OF_SERVICE
        if consensus.engine.is_cut_off():
            return UnavailableCause.NO_QUORUM
        return UnavailableCause.CATCHING_UP if consensus.engine.is_behind() else None

    def trail_stale_cause(self) -> UnavailableCause | None:
        """Why this node's audit trail doesn't get the cluster's events; None if it does."""
        is_stalled = self._consensus.observation.events.is_stalled()
        return self.stale_cause() or (UnavailableCause.CATCHING_UP if is_stalled else None)

    def _is_fit(self) -> bool:
        consensus = self._consensus
        if consensus.failed or consensus.replica.out_of_service or consensus.state.position.index == UNFILLED_INDEX:
            return False
        return is_served(consensus.state) and not log_ahead_ms(
            consensus.state.position.stamp_ms, consensus.clock.wall_ms()
        )

    def cluster_status(self) -> cluster_pb2.GetStatusResponse:
        """Return the cluster's status. Fields that this node does not know are left unset."""
        consensus = self._consensus
        status = consensus.engine.status()
        members = member_reads.members(consensus.state)
        voters = consensus.engine.configuration.voters
        identity = consensus.opened.identity
        reports = member_reads.member_reports(consensus.state)
        leader = members.get(status.leader) if status.leader else None
        peers = [
            _make_peer_status(status, peer, member, peer.member_id in voters, reports.get(peer.member_id))
            for peer in status.peers
            if (member := members.get(peer.member_id)) is not None
        ]
        for peer_status in peers:
            peer_status.problems.extend(
                map(_make_problem_message, self.peer_problems.list_for_member(peer_status.member_id))
            )
        own_status = self._build_own_status(
            status, members.get(status.member_id, self._member_from_configuration), status.member_id in voters
        )
        for node_status in (own_status, *peers):
            node_status.location = locations.record_of(consensus.state, node_status.id).name
        return cluster_pb2.GetStatusResponse(
            cluster_id=identity.cluster_id,
            incarnation=cluster_pb2.Incarnation(counter=identity.incarnation_counter, id=identity.incarnation_id),
            quorum=status.quorum,
            failure_tolerance=failure_tolerance(status, voters),
            leader=leader.name if leader else "",
            leader_member_id=(leader and status.leader) or "",
            node=own_status,
            peers=sorted(peers, key=lambda peer: peer.id),
            locations=_list_location_statuses(consensus.state, status),
            preferred_location=locations.preferred_location(consensus.state),
            leases=map(lease_message, list_leases(consensus.state, consensus.clock.wall_ms())),
            wall_ms=consensus.clock.wall_ms(),
            command_version=consensus.state.identity.command_version,
            keys=keys_message(key_status(consensus.state, consensus.keys.kek.id)),
            last_backup=last_backup(consensus.state),
            has_sign_ins=consensus.pace.has_sign_ins,
            is_busy=consensus.pace.is_busy,
            waiting_changes=consensus.state.count(WAITING_CHANGES),
            outdated_certificates=self.presented.list_outdated(consensus.state),
            refusing_clients=self.refusing.current(),
            unsafe_settings=[
                cluster_pb2.UnsafeSetting(name=name, text=warning)
                for name, warning in unsafe_settings(consensus.state.settings, consensus.state.identity.command_version)
            ],
        )

    @property
    def _member_from_configuration(self) -> Member:
        """This node as its configuration describes it, while the state does not list it."""
        options = self._consensus.options
        return Member(options.name, options.peer_address, options.client_address, voter=False)

    def _build_own_status(self, status: EngineStatus, member: Member, votes: bool) -> cluster_pb2.NodeStatus:
        consensus = self._consensus
        data_file = consensus.data_files.current
        # Out of service, the node still receives log entries, but applies none.
        stopped_at = consensus.state.position if consensus.replica.out_of_service else None
        digest = stopped_at.running_digest if stopped_at else status.digest
        state = consensus.state
        return cluster_pb2.NodeStatus(
            id=member.name,
            member_id=status.member_id,
            address=member.client_address,
            peer_address=member.peer_address,
            role=ROLES[status.role],
            voter=votes,
            version=__version__,
            term=status.term,
            commit_index=status.commit_index,
            applied_index=stopped_at.index if stopped_at else status.applied_index,
            last_index=status.last_index,
            synced_index=status.synced_index,
            lag=status.lag + (max(0, status.applied_index - stopped_at.index) if stopped_at else 0),
            digest=hash_to_show(digest),
            digest_is_hashed=True,
            digest_index=stopped_at.index if stopped_at else status.digest_index,
            data_file_age_ms=max(0, consensus.clock.wall_ms() - data_file.created_ms),
            data_file_index=data_file.position.index,
            clock_offset_ms=status.clock_offset_ms,
            serving=self.serving,
            events_failing=bool(consensus.observation.events.trouble),
            heard_ms_ago=0,
            in_container=is_in_container(),
            command_version=consensus.state.vocabulary.version,
            archive=_make_archive_status(
                self.archiving, self.offsite(), state, consensus.clock.monotonic() - self._started_s
            ),
            problems=map(_make_problem_message, consensus.observation.problems.list_all()),
        )


def _make_problem_message(problem: Problem) -> cluster_pb2.Problem:
    return cluster_pb2.Problem(name=problem.name, since=problem.since_ms, text=problem.text)


def last_backup(state: State) -> cluster_pb2.LastBackup | None:
    """The latest backup that an operator asked for; times are the log's."""
    record = state.read(LAST_BACKUP, SINGLE)
    if record is None:
        return None
    made_by = client_reads.full_client(state, record.made_by)
    return cluster_pb2.LastBackup(made_ms=record.made_ms, made_by=made_by, index=record.index)


def _make_archive_status(
    archiving: AutomaticBackups | None, offsite: OffsiteCopy | None, state: State, running_s: float | None = None
) -> cluster_pb2.ArchiveStatus | None:
    if archiving is None:
        return None
    status = archiving.status()
    offsite = None if status.is_stopped else offsite
    # A share that is full still has its files.
    kept_in = status.folder
    if status.was_shared and status.restorable and status.restorable.periods:
        kept_in = FolderKind.SHARED
    request = state.read(BACKUP_REQUEST, SINGLE) or BackupRequest(0, 0)
    return cluster_pb2.ArchiveStatus(
        archived_index=status.archived_index,
        lag_ms=_milliseconds(status.archive_lag_s),
        backup_index=status.backup_index,
        backup_age_ms=_milliseconds(status.backup_age_s),
        recovery_point_ms=_milliseconds(status.recovery_point_s),
        surviving_recovery_point_ms=surviving_point_ms(kept_in, _milliseconds(status.recovery_point_s), offsite),
        folder=status.folder,
        idle=status.is_idle,
        schedule_ms=1000 * archiving.options.schedule_s,
        running_ms=_milliseconds(running_s),
        requested_ms=request.at_ms,
        requested_index=request.index,
        restorable=None if status.restorable is None else _make_period_message(status.restorable),
        directory=os.path.abspath(archiving.path),
        retention=cluster_pb2.ArchiveStatus.Retention(**asdict(archiving.keep_numbers)),
        damaged_backups=status.damaged_backups,
        lacks_recovery_key=not archiving.options.recipients and state.read(KIT, SINGLE) is None,
    )


def _make_period_message(restorable: RestorableTimes) -> cluster_pb2.RestorablePeriod:
    return cluster_pb2.RestorablePeriod(
        directory=restorable.directory,
        parts=(cluster_pb2.RestorablePeriod.Part(from_ms=first, until_ms=last) for first, last in restorable.periods),
        earlier_kit_before_ms=restorable.earlier_kit_before_ms,
        backups_ms=restorable.backups_ms,
    )


def surviving_point_ms(folder: FolderKind, point_ms: int | None, offsite: OffsiteCopy | None) -> int | None:
    """The recovery point of a shared folder or a current off-site copy, whichever is better; None without either."""
    points = [point_ms] if folder is FolderKind.SHARED and point_ms is not None else []
    if offsite is not None and offsite.confirmed and not offsite.overdue:
        points.append(offsite.age_ms)
    return min(points, default=None)


def _milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


def failure_tolerance(status: EngineStatus, voters: Sequence[str]) -> int | None:
    """How many more voters may fail: the voters that are up, minus a majority of all. 0 without a quorum.

    None on a follower: only the leader hears from every node.
    """
    if not status.quorum:
        return 0
    if status.role != "leader":
        return None
    up = {status.member_id} | {peer.member_id for peer in status.peers if peer.connected}
    return max(0, len(up.intersection(voters)) - (len(voters) // 2 + 1))


def _list_location_statuses(state: State, status: EngineStatus) -> list[cluster_pb2.LocationStatus]:
    online = {status.member_id, *(peer.member_id for peer in status.peers if peer.connected is not False)}
    return [
        cluster_pb2.LocationStatus(
            name=each.location, loss_survived=each.is_survived, loss_survived_when_healthy=each.is_survived_when_healthy
        )
        for each in locations.losses(state, online if status.quorum else ())
    ]


def _make_peer_status(
    status: EngineStatus, peer: PeerStatus, member: Member, votes: bool, report: MemberReport | None
) -> cluster_pb2.NodeStatus:
    if peer.connected is False:
        role = cluster_pb2.NODE_ROLE_UNREACHABLE
    elif not votes:
        role = ROLES["non-voter"]
    else:
        role = ROLES["leader" if peer.member_id == status.leader else "follower"]
    return cluster_pb2.NodeStatus(
        id=member.name,
        member_id=peer.member_id,
        address=member.client_address,
        peer_address=member.peer_address,
        role=role,
        voter=votes,
        lag=max(0, status.commit_index - peer.match_index) if peer.match_index is not None else None,
        clock_offset_ms=peer.clock_offset_ms,
        version=report.release if report else "",
        command_version=report.command_version if report else None,
    )


class Leadership:
    """Gives services access to leadership and membership.

    Implements `cluster.services.core.node_interfaces.Membership`.
    """

    def __init__(self, consensus: Consensus) -> None:
        self._consensus = consensus

    def leader(self) -> str | None:
        status = self._consensus.engine.status()
        return status.leader if status.quorum else None

    def kek_id(self) -> str:
        return self._consensus.keys.kek.id

    def member_id(self) -> str:
        return self._consensus.opened.member_id

    def accept_clock(self) -> bool:
        clock = self._consensus.clock
        was_untrusted = not clock.is_trusted()
        clock.accept()
        return was_untrusted

    def kek_text(self) -> str:
        return key_text(self._consensus.keys.kek)
