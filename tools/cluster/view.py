"""Combines the statuses that nodes report into one view of the cluster. Pure.

A node's own report takes precedence. Reports from its peers are used only if it was not queried. A node that was
queried and did not respond is unreachable, whatever its peers report. Problems are included from every source.
"""

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from tools.cluster.key_view import key_document
from watchword.client import name_of
from watchword.errors import WatchwordError
from watchword.health import period_of
from watchword.plurals import counted
from watchword.problems import serves
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1.keys_pb2 import KeyStatus
from watchword.v1.leases_pb2 import Lease

Answer = cluster.GetStatusResponse | WatchwordError
UNREACHABLE = "unreachable"
OPTIONAL = (
    "term",
    "commit_index",
    "applied_index",
    "last_index",
    "synced_index",
    "lag",
    "digest_index",
    "data_file_age_ms",
    "data_file_index",
    "clock_offset_ms",
    "serving",
    "events_failing",
    "command_version",
)


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The state of the cluster. `nodes` holds the documents of `watchword status --json`, sorted by name."""

    quorum: bool
    failure_tolerance: int
    leader: str | None
    nodes: tuple[dict[str, Any], ...]
    command_version: int | None = None  # the cluster's; None if no node reported it
    leases: tuple[dict[str, Any], ...] = ()  # in the order of their names
    keys: KeyStatus | None = None  # the keys that encrypt the nodes' files
    last_backup: dict[str, Any] | None = None  # `age_ms` is by the clock of the node that reported it
    leader_answered: bool = True
    unsafe_settings: tuple[dict[str, str], ...] = ()  # each has a name, and a text with the command that fixes it
    waiting_changes: int = 0  # the number of staff members with a directory change awaiting approval
    failed_servers: tuple[dict[str, Any], ...] = ()  # external servers, as front ends and connectors report them
    locations: tuple[dict[str, Any], ...] = ()  # those with a voter, in the order of their names
    preferred_location: str | None = None
    trial: dict[str, Any] | None = None  # None at a live site
    in_containers: bool = False

    def document(self) -> dict[str, Any]:
        return {
            "quorum": self.quorum,
            "failure_tolerance": self.failure_tolerance,
            "leader": self.leader,
            "command_version": self.command_version,
            "nodes": list(self.nodes),
            "leases": list(self.leases),
            "keys": None if self.keys is None else key_document(self.keys),
            "last_backup": self.last_backup,
            "unsafe_settings": list(self.unsafe_settings),
            "waiting_changes": self.waiting_changes,
            "failed_servers": list(self.failed_servers),
            "locations": list(self.locations),
            "preferred_location": self.preferred_location,
            "trial": self.trial,
        }

    def may_elect(self) -> bool:
        """Whether a majority of the voters is running without a leader, so that an election should finish soon."""
        voters = [node["role"] for node in self.nodes if node["voter"]]
        running = [role for role in voters if role != UNREACHABLE]
        return not self.quorum and len(running) > len(voters) // 2

    def headline(self) -> str:
        """Summarize whether users can sign in, and how many node failures the cluster tolerates."""
        if not self.quorum:
            return "NO QUORUM: users cannot sign in; start nodes until a majority is running"
        if self.failure_tolerance == 0 and not self.leader_answered:
            leader = f", {self.leader}," if self.leader else ""
            return f"the cluster tolerates no further failure, as seen from here: its leader{leader} does not answer"
        if self.failure_tolerance == 0 and len(self.nodes) == 1:
            return "the cluster tolerates no further failure: users can sign in only while its one node is running"
        if self.failure_tolerance == 0:
            return "the cluster tolerates no further failure: if another node fails, users cannot sign in"
        failures = "failure" if self.failure_tolerance == 1 else "failures"
        return f"the cluster tolerates {self.failure_tolerance} node {failures}"

    def check_line(self) -> str:
        """The same for `status --check`. Monitoring rules match these words, so they never change."""
        if not self.quorum:
            return "NO QUORUM: nobody can sign in; start nodes until a majority runs"
        if self.failure_tolerance == 0 and not self.leader_answered:
            leader = f", {self.leader}," if self.leader else ""
            return f"the cluster can lose no node, as far as can be seen here: its leader{leader} does not answer"
        if self.failure_tolerance == 0:
            return "the cluster can lose no node: if one more fails, nobody can sign in"
        return f"the cluster can lose {counted(self.failure_tolerance, 'more node')}"


def view_of(answers: Mapping[str, Answer]) -> ClusterView:
    """The view that results from the answers, by endpoint."""
    statuses = {endpoint: answer for endpoint, answer in answers.items() if not isinstance(answer, WatchwordError)}
    silent = [endpoint for endpoint in answers if endpoint not in statuses]
    if not statuses:
        rows = tuple(_document(cluster.NodeStatus(id=endpoint, address=endpoint), UNREACHABLE) for endpoint in silent)
        return ClusterView(quorum=False, failure_tolerance=0, leader=None, nodes=rows)

    newest = max(status.incarnation.counter for status in statuses.values())
    left_out = tuple(endpoint for endpoint, status in statuses.items() if status.incarnation.counter < newest)
    believed = [status for endpoint, status in statuses.items() if endpoint not in left_out]
    # The node with the latest term knows the leader; among several, the leader itself is the best source.
    believed.sort(key=lambda status: (status.node.term, status.node.role == cluster.NODE_ROLE_LEADER), reverse=True)
    with_quorum = [status for status in believed if status.quorum]
    best = with_quorum[0] if with_quorum else None
    leads = best is not None and best.node.role == cluster.NODE_ROLE_LEADER
    return ClusterView(
        quorum=best is not None,
        failure_tolerance=_tolerance(best, believed, silent) if best else 0,
        leader=(best.leader or None) if best else None,
        nodes=_nodes(best if leads else None, believed, silent),
        command_version=max(status.command_version for status in believed) or None,
        leases=_leases(believed),
        keys=_keys(_most_advanced_status(believed)),
        last_backup=_last_backup(_most_advanced_status(believed)),
        locations=_locations(best or _most_advanced_status(believed)),
        preferred_location=(best or _most_advanced_status(believed)).preferred_location or None,
        leader_answered=leads,
        trial=_trial(_most_advanced_status(believed)),
        in_containers=_most_advanced_status(believed).node.in_container,
        failed_servers=_failed_servers(believed),
        waiting_changes=_most_advanced_status(believed).waiting_changes,
        unsafe_settings=tuple(
            {"name": each.name, "text": each.text} for each in _most_advanced_status(believed).unsafe_settings
        ),
    )


def _trial(status: cluster.GetStatusResponse) -> dict[str, Any] | None:
    return {"began": status.trial.began_ms, "networks": [*status.trial.networks]} if status.HasField("trial") else None


def _tolerance(best: cluster.GetStatusResponse, believed: list[cluster.GetStatusResponse], silent: list[str]) -> int:
    """Return the number of node failures that the cluster can still tolerate.

    If the leader responded, this is its own figure, minus the nodes that it can reach but that did not respond here or
    have no leader. Otherwise it is counted from the nodes that responded, plus the leader if they can reach it.
    """
    members = [best.node, *best.peers]
    voters = {member.member_id for member in members if member.voter}
    # A node that doesn't serve and has no problem is only catching up.
    well = {e.node.member_id for e in believed if e.quorum and (serves(e.node) or not e.node.problems)}
    ill = {status.node.member_id for status in believed} - well
    ill |= {member.member_id for member in members if member.address in silent} - well
    # An unknown endpoint that is unreachable may be an alias of an unreachable member.
    nameless = len(silent) - sum(member.address in silent for member in members)
    if best.node.role == cluster.NODE_ROLE_LEADER:
        heard = {member.member_id for member in members if _role(member) != UNREACHABLE} & voters
        unknown = heard - well - ill
        return max(0, best.failure_tolerance - len(heard & ill) - min(nameless, len(unknown)))
    up = well if best.leader_member_id in ill or nameless else well | {best.leader_member_id}
    return max(0, len(up & voters) - (len(voters) // 2 + 1))


def not_asked(answers: Mapping[str, Answer]) -> tuple[str, ...]:
    """The addresses of members that others report as running, and that have not answered themselves."""
    statuses = [answer for answer in answers.values() if not isinstance(answer, WatchwordError)]
    answered = {status.node.member_id for status in statuses}
    peers = {peer.member_id: peer for status in statuses for peer in status.peers if _role(peer) != UNREACHABLE}
    addresses = (peer.address for member_id, peer in sorted(peers.items()) if member_id not in answered)
    return tuple(address for address in addresses if address and address not in answers)


def _nodes(
    leader: cluster.GetStatusResponse | None, believed: list[cluster.GetStatusResponse], silent: list[str]
) -> tuple[dict[str, Any], ...]:
    """One document for each member: from its own status, or else from that of the best informed node.

    A node may not know how far it is behind; then its lag is counted from the leader's log.
    """
    found: dict[str, dict[str, Any]] = {}
    for status in believed:
        own = found[status.node.member_id] = _document(status.node, _role(status.node))
        if leader is not None and own["lag"] is not None and own["applied_index"] is not None:
            own["lag"] = max(own["lag"], leader.node.commit_index - own["applied_index"])
    for status in believed:
        for peer in status.peers:
            if peer.member_id not in found:
                found[peer.member_id] = _document(peer, UNREACHABLE if peer.address in silent else _role(peer))
            problems = found[peer.member_id]["problems"]
            problems += [each for each in _problems(peer) if all(each["name"] != known["name"] for known in problems)]
    return tuple(sorted(found.values(), key=lambda node: (node["id"], node["member_id"])))


def _locations(best: cluster.GetStatusResponse) -> tuple[dict[str, Any], ...]:
    return tuple(
        {
            "name": each.name,
            "nodes": sorted(node.id for node in (best.node, *best.peers) if node.location == each.name),
            "loss_survived": each.loss_survived,
            "loss_survived_when_healthy": each.loss_survived_when_healthy,
        }
        for each in best.locations
    )


def _leases(believed: list[cluster.GetStatusResponse]) -> tuple[dict[str, Any], ...]:
    """Return the leases as reported by the most up-to-date node."""
    return tuple(lease_document(lease) for lease in _most_advanced_status(believed).leases)


def _failed_servers(believed: list[cluster.GetStatusResponse]) -> tuple[dict[str, Any], ...]:
    """List each failure once, as the node reports it that has known of it the longest."""
    reports = sorted((each for status in believed for each in status.failed_servers), key=lambda each: -each.since_ms)
    earliest = {(each.client, each.kind, each.server): each for each in reports}
    names = ("client", "kind", "server", "problem", "since_ms")
    return tuple({name: getattr(earliest[key], name) for name in names} for key in sorted(earliest))


def _last_backup(best: cluster.GetStatusResponse) -> dict[str, Any] | None:
    if not best.HasField("last_backup"):
        return None
    last = best.last_backup
    age_ms = max(0, best.wall_ms - last.made_ms)
    return {"made_ms": last.made_ms, "made_by": last.made_by, "index": last.index, "age_ms": age_ms}


def _most_advanced_status(believed: list[cluster.GetStatusResponse]) -> cluster.GetStatusResponse:
    return max(believed, key=lambda status: status.node.applied_index)


def _keys(best: cluster.GetStatusResponse) -> KeyStatus | None:
    return best.keys if best.HasField("keys") else None


def lease_document(lease: Lease) -> dict[str, Any]:
    """A lease for --json."""
    return {field.name: getattr(lease, field.name) for field in lease.DESCRIPTOR.fields}


def holder_of(lease: dict[str, Any]) -> str:
    """The name of the client or node that holds a lease."""
    return re.sub("^watchword://[^/]*/(client/)?", "", lease["holder"]) if lease["held"] else "(free)"


def _role(node: cluster.NodeStatus) -> str:
    """`leader`, `follower`, `candidate`, `non-voter` or `unreachable`, which also stands for an unknown role."""
    return name_of(cluster.NodeRole, node.role, "NODE_ROLE_").lower().replace("_", "-") or UNREACHABLE


def _document(node: cluster.NodeStatus, role: str) -> dict[str, Any]:
    document: dict[str, Any] = {
        "id": node.id,
        "member_id": node.member_id or None,
        "address": node.address or None,
        "peer_address": node.peer_address or None,
        "location": node.location or None,
        "role": role,
        "voter": node.voter if node.member_id else None,
        "version": node.version or None,
        "digest": node.digest.hex() if node.digest_is_hashed else None,
        "archive": _archive(node.archive) if node.HasField("archive") else None,
        "problems": _problems(node),
    }
    for name in OPTIONAL:
        document[name] = getattr(node, name) if node.HasField(name) else None  # type: ignore[arg-type]
    return document


def _problems(node: cluster.NodeStatus) -> list[dict[str, Any]]:
    return [{"name": each.name, "since": each.since, "text": each.text} for each in node.problems]


def _archive(archive: cluster.ArchiveStatus) -> dict[str, Any]:
    known = {field.name: value for field, value in archive.ListFields()}
    known["restorable"] = (period := period_of(archive.restorable)) and asdict(period)
    # These are for other commands, or are shown as problems.
    left_out = {"directory", "retention", "damaged_backups", "lacks_recovery_key"}
    return {field.name: known.get(field.name) for field in archive.DESCRIPTOR.fields if field.name not in left_out}
