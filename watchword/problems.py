"""The entries of the site's list of problems, and the problems that follow from the nodes' statuses. It is pure.

Both nodes and clients use this module, since only a client can tell that no node answers.
"""

from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from functools import partial
from typing import Any, Final

from watchword.causes import mark_consequences
from watchword.errors import NoConnection, WatchwordError
from watchword.v1.cluster_pb2 import NODE_ROLE_LEADER, NODE_ROLE_UNREACHABLE, GetStatusResponse, NodeStatus
from watchword.v1.problems_pb2 import (
    SEVERITY_CRITICAL,
    SEVERITY_NOTICE,
    SEVERITY_WARNING,
    Acknowledgment,
    Severity,
    SiteProblem,
)

Answers = Mapping[str, GetStatusResponse | WatchwordError]  # by endpoint

CLOCK_WAS_AHEAD: Final = "clock was ahead"  # in the error of a resync, whose reason is that of wrong codes
RECOVERY_HAS_SKIPPED: Final = "a restore or failover has skipped"  # the same, also of a confirmation
NO_QUORUM: Final = "no_quorum"
NO_NODE_SERVES: Final = "no_node_serves"
NODE_AWAY: Final = "node_away"
FENCE_WITHHELD: Final = "fence_withheld"
UNKNOWN: Final = "problems_unknown"
MACHINE_PROBLEMS_MAX: Final = 32  # in an agent's report
ACCOUNT_REFUSED: Final = "refuses the account"  # how a directory connector reports its service account
ENDS_CRITICAL_MS: Final = 3 * 86_400_000  # before a credential expires
ARCHIVE_LAGS_MS: Final = 10 * 60_000
_MAY_BE_FULL: Final = (
    "closes new connections at once, as a node does at its limit of connections: look for connections_full in the"
    " node's log"
)


def _problem(severity: Severity.ValueType, name: str, text: str, **details: Any) -> SiteProblem:
    return SiteProblem(name=name, severity=severity, text=text, **details)


critical: Final = partial(_problem, SEVERITY_CRITICAL)
# Users can't sign in now. That alone decides what leads `status` and alerts, and whether `--check` exits with 2.
outage: Final = partial(critical, outage=True)
warning: Final = partial(_problem, SEVERITY_WARNING)
notice: Final = partial(_problem, SEVERITY_NOTICE)


def id_of(problem: SiteProblem) -> str:
    """Return the problem's ID. It stays the same while the problem lasts, although its text and severity may change."""
    problem_id = problem.name
    if problem.subject:
        problem_id += f":{problem.subject}"
    if problem.machine:
        problem_id += f"@{problem.machine}"
    return problem_id


def needs_attention(problem: SiteProblem) -> bool:
    """Whether the problem fails `watchword status --check`."""
    return problem.severity != SEVERITY_NOTICE and not problem.acknowledged


def serves(node: NodeStatus) -> bool:
    """Whether users can sign in through a node, by its own status. After a jump of its clock it accepts no changes."""
    is_ready = node.serving or not node.HasField("serving")
    return is_ready and all(each.name != "clock_jumped" for each in node.problems)


def severity_of(problem: SiteProblem) -> str:
    return {SEVERITY_CRITICAL: "critical", SEVERITY_NOTICE: "notice"}.get(problem.severity, "warning")


def line_of(problem: SiteProblem) -> str:
    return f"{'acknowledged' if problem.acknowledged else severity_of(problem)} [{id_of(problem)}] {problem.text}"


def listed(problems: Iterable[SiteProblem], acknowledgments: Iterable[Acknowledgment]) -> list[SiteProblem]:
    """Keep the first problem with each ID, mark acknowledged ones and consequences, and put the worst first."""
    at_ms = {acknowledgment.id: acknowledgment.at_ms for acknowledgment in acknowledgments}
    by_id: dict[str, SiteProblem] = {}
    for problem in problems:
        by_id.setdefault(id_of(problem), copy(problem))
    for key, problem in by_id.items():
        problem.acknowledged = key in at_ms and problem.severity != SEVERITY_CRITICAL and problem.since_ms <= at_ms[key]
    mark_consequences(by_id)
    return sorted(
        by_id.values(),
        key=lambda problem: (problem.acknowledged, not problem.outage, -problem.severity, id_of(problem)),
    )


def current_statuses(answers: Answers) -> dict[str, GetStatusResponse]:
    """The statuses by endpoint, the best informed first, without those from before a restore."""
    statuses = {endpoint: answer for endpoint, answer in answers.items() if isinstance(answer, GetStatusResponse)}
    newest = max((status.incarnation.counter for status in statuses.values()), default=0)

    def rank(endpoint: str) -> tuple[bool, bool, int]:
        return (
            statuses[endpoint].quorum,
            statuses[endpoint].node.role == NODE_ROLE_LEADER,
            statuses[endpoint].node.applied_index,
        )

    ordered = sorted(statuses, key=rank, reverse=True)
    return {endpoint: statuses[endpoint] for endpoint in ordered if statuses[endpoint].incarnation.counter == newest}


def completed(answers: Answers, known: Iterable[SiteProblem]) -> Iterator[SiteProblem]:
    """The problems in the answers, and those from another source on which the answers have no news."""
    yield from of_cluster(answers)
    answered = {status.node.id for status in current_statuses(answers).values()}
    for problem in known:
        if problem.name not in {NO_QUORUM, NO_NODE_SERVES, NODE_AWAY} and not (
            problem.of_node and problem.machine in answered
        ):
            yield problem


def outage_of_nodes(answers: Answers) -> SiteProblem | None:
    """The problem if no node serves. A running node that has not answered here may serve, so it rules that out."""
    statuses = [*current_statuses(answers).values()]
    if not (statuses and statuses[0].quorum):
        text = (
            "a majority of the nodes is unreachable, so no user can sign in: start the nodes that are offline, or"
            " let fenced ones rejoin; only if they are lost, run `watchword failover` on a remaining machine"
        )
        if closing := [endpoint for endpoint, answer in answers.items() if _closes_at_once(answer)]:
            text = (
                f"a majority of the nodes is unreachable from here: {closing[0]} {_MAY_BE_FULL}, since a full node"
                " still serves its connected clients; otherwise start the nodes that are offline; only if they are"
                " lost, run `watchword failover` on a remaining machine"
            )
        return outage(NO_QUORUM, text)
    idle = {status.node.id for status in statuses if not serves(status.node)}
    running = (node for node in (statuses[0].node, *statuses[0].peers) if node.role != NODE_ROLE_UNREACHABLE)
    if any(serves(status.node) for status in statuses) or any(node.id not in idle for node in running):
        return None
    return outage(NO_NODE_SERVES, "no node serves, so no user can sign in: see the problems of the nodes")


def of_cluster(answers: Answers) -> Iterator[SiteProblem]:
    """The problems in the nodes' answers, and the nodes that gave none."""
    statuses = current_statuses(answers)
    best = next(iter(statuses.values()), GetStatusResponse())
    if stopped := outage_of_nodes(answers):
        yield stopped
    nodes = [node for status in statuses.values() for node in (status.node, *status.peers)]
    node_problems = [problem for node in nodes for problem in of_node(node)]
    yield from node_problems
    for peer in best.peers:
        answer = answers.get(peer.address)
        is_cut_off = best.quorum and isinstance(answer, GetStatusResponse) and not answer.quorum
        if peer.role == NODE_ROLE_UNREACHABLE or isinstance(answer, WatchwordError) or is_cut_off:
            is_explained = any(each.machine == peer.id and each.name != "node_copied" for each in node_problems)
            text = _explain_offline_node(peer, answer, is_explained=is_explained)
            level = warning if best.failure_tolerance else critical
            yield level(NODE_AWAY, text, machine=peer.id)
    for endpoint, answer in answers.items():
        if isinstance(answer, GetStatusResponse):
            if endpoint not in statuses:
                yield warning(
                    "node_before_restore", f"{endpoint} is a node from before a restore: stop it", subject=endpoint
                )
        elif all(peer.address != endpoint for peer in best.peers):
            text = f"{endpoint} {_MAY_BE_FULL}" if _closes_at_once(answer) else str(answer)
            yield warning("endpoint_failed", text, subject=endpoint)
    yield from _find_server_problems(statuses.values())
    yield from _find_overload_problems(statuses.values())
    yield from _find_refusing_clients(statuses.values())
    yield from _find_backup_problems(statuses.values())
    outdated = [certificate for status in statuses.values() for certificate in status.outdated_certificates]
    for old in sorted(outdated, key=lambda certificate: certificate.valid_until_ms):
        advice = "it was renewed, but the old one is still in use; deploy the new one to every copy of the profile"
        yield certificate_ends(old.client, old.valid_until_ms, best.wall_ms, advice)


def certificate_ends(client: str, until_ms: int, now_ms: int, advice: str) -> SiteProblem:
    level = critical if until_ms < now_ms + ENDS_CRITICAL_MS else warning
    text = f"the certificate of {client} is expiring: {advice}"
    return level("certificate_ends", text, until_ms=until_ms, subject=client)


def _closes_at_once(answer: GetStatusResponse | WatchwordError | None) -> bool:
    """Whether an endpoint behaves like a full node. So does a load balancer that has no node left."""
    return isinstance(answer, NoConnection) and answer.closed_at_once


def _explain_offline_node(
    peer: NodeStatus, answer: GetStatusResponse | WatchwordError | None, *, is_explained: bool
) -> str:
    if is_explained:
        return f"{peer.id} ({peer.address}) is out of service: see its other problem"
    if isinstance(answer, NoConnection) and answer.refused:
        return f"{peer.id} ({peer.address}) does not answer: start it"
    if _closes_at_once(answer) and peer.role != NODE_ROLE_UNREACHABLE:
        return f"{peer.id} ({peer.address}) is running, but {_MAY_BE_FULL}"
    if isinstance(answer, WatchwordError) and peer.role != NODE_ROLE_UNREACHABLE:
        return f"{peer.id}: {answer}"
    return f"{peer.id} is unreachable: start its machine, or repair the network to it"


def _find_server_problems(statuses: Iterable[GetStatusResponse]) -> Iterator[SiteProblem]:
    """Yield one problem for each client that has reported failed outside servers."""
    reports = [report for status in statuses for report in status.failed_servers]
    reports.sort(key=lambda report: report.since_ms)
    for client in {report.client for report in reports}:
        earliest = {report.server: report for report in reversed(reports) if report.client == client}
        servers_by_problem: dict[str, list[str]] = {}
        for server in sorted(earliest):
            servers_by_problem.setdefault(earliest[server].problem, []).append(server)
        causes = [f"{', '.join(servers)}: {problem}" for problem, servers in servers_by_problem.items()]
        cause = "; ".join(sorted(causes))
        level = warning
        text = f"client {client} can't use {cause}; check that server and the network"
        if any(each.outage for each in reports if each.client == client):
            level = outage
            text = f"{client} can use no directory server, so it can't check passwords: {cause}"
            text += "; `watchword site check` tests the servers from each machine"
        # The latest time, so that an acknowledgment covers no further server.
        since_ms = max(report.since_ms for report in earliest.values())
        yield level("server_failed", text, subject=client, since_ms=since_ms, cause=cause)


def _find_overload_problems(statuses: Iterable[GetStatusResponse]) -> Iterator[SiteProblem]:
    loads = [load for status in statuses for load in status.loads]
    for load in sorted(loads, key=lambda load: load.since_ms):
        if cause := ", ".join(load.overloaded):
            text = (
                f"client {load.client} keeps turning away sign-ins to {cause}; check for a slow directory, and for a"
                " flood of unknown names with `watchword events`"
            )
            yield warning("overloaded", text, subject=load.client, since_ms=load.since_ms, cause=cause)


def _find_refusing_clients(statuses: Iterable[GetStatusResponse]) -> Iterator[SiteProblem]:
    for status in statuses:
        for refusal in status.refusing_clients:
            text = (
                f"client {refusal.client} refuses all answers, because it has seen another restore (incarnation"
                f" {refusal.incarnation}; these nodes have {status.incarnation.counter}): after a repeated restore,"
                " or if it was used in a rehearsal, delete client.incarnation beside its profile and restart it; but if"
                " a restore or a failover has replaced these nodes, stop them, and give it the new ones"
            )
            yield warning("client_refuses_nodes", text, subject=refusal.client)


def _find_backup_problems(statuses: Iterable[GetStatusResponse]) -> Iterator[SiteProblem]:
    """These name no machine, so the nodes that share a folder report each of them only once."""
    for node in (status.node for status in statuses):
        for name in node.archive.damaged_backups:
            text = (
                f"the backup {node.archive.directory}/{name} is damaged or can't be read on {node.id}: check that"
                " storage, and delete the file or replace it with a good copy"
            )
            yield warning("backup_damaged", text, subject=name)
        if node.archive.lacks_recovery_key:
            advice = "run `watchword kit create`"
            if not node.in_container:
                advice += ", or on nodes that were set up by hand, add a recipient (docs/by-hand.md#prepare)"
            text = f"only the nodes' own key opens the backups, so they would be lost together with it: {advice}"
            yield critical("backups_without_key", text)


def of_node(node: NodeStatus) -> Iterator[SiteProblem]:
    def node_warning(name: str, text: str, since_ms: int = 0) -> SiteProblem:
        return warning(name, f"{node.id}: {text}", machine=node.id, since_ms=since_ms, of_node=True)

    for reported in node.problems:
        problem = node_warning(reported.name, reported.text, reported.since)
        if reported.name == FENCE_WITHHELD:  # it may return with each restart, long after the former nodes are gone
            problem.severity = SEVERITY_NOTICE
        yield problem
    if node.events_failing:
        yield node_warning("events_failing", "the node cannot write its audit trail: see its log")
    archive = node.archive
    if archive.lag_ms > ARCHIVE_LAGS_MS:
        yield node_warning(
            "archive_lags", "the archive lags behind: check that its directory is mounted, writable and not full"
        )
    if archive.folder == "unmounted":
        yield node_warning(
            "share_unmounted", "the backup share is in /etc/fstab, but is not mounted: run `mount -a` there"
        )
    elif archive.folder == "unwritable":
        yield node_warning(
            "share_unwritable", "the backup folder can't be written: check its mount, owner and free space"
        )
    elif archive.folder in {"local", "unproven"} and not archive.HasField("surviving_recovery_point_ms"):
        if node.in_container:
            sharing = "check that the other containers have joined and mount the same volume"
        else:
            sharing = "mount the same share on all machines and run `watchword setup backups`"
        problem = node_warning(
            "backups_not_shared",
            "no other machine sees the backup folder, so the backups may be lost with this machine's own disk:"
            f" {sharing}, or copy the backups off site",
        )
        if archive.folder == "unproven":
            problem.severity = SEVERITY_NOTICE
            problem.text = f"{node.id}: until another machine sees the backup folder, it counts as this one's own disk"
        yield problem
