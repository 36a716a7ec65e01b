"""The metrics page for Prometheus: the node's counters, and its state at this moment (docs/metrics.md)."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from grpc import StatusCode
from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4
from prometheus_client.registry import Collector

from cluster.node.backup.automatic_backups import BackupStatus
from cluster.node.certificates.x509 import days_left
from cluster.node.client_connections import ConnectionWatch
from cluster.node.cluster_views import ROLES, ClusterViews
from cluster.node.consensus.consensus import Consensus
from cluster.node.measures import Histogram, Measures
from cluster.raft.status import EngineStatus
from cluster.services.challenges.phone_operations import routes_of
from cluster.services.core.gate import Gate
from cluster.services.limits import CALLS_IN_FLIGHT_MAX
from cluster.services.roles import ALLOWED, FOR_ANY_CERTIFICATE
from cluster.state.challenges import reads as challenge_reads
from cluster.state.challenges.records import HOUR_MS, LEASE_OF
from cluster.state.core.results import Decision, Reason, decision_of
from cluster.state.members.key_rotation import list_members_behind, rotation
from cluster.state.sign_in import failure_budget
from cluster.state.table_limits import table_limits
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS, Method
from watchword.health import Health, health_of
from watchword.problems import severity_of
from watchword.v1.cluster_pb2 import FrontEndLoad, GetStatusResponse
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse, OffsiteCopy

CONTENT_TYPE: Final = CONTENT_TYPE_PLAIN_0_0_4
KINDS: Final = ("data_file", "generation", "journal")
# The internal error counters exist from the start: Prometheus sees no increase in a counter that begins at 1.
_NO_DEFECTS: Final = {(method, StatusCode.INTERNAL.name): 0 for method in sorted({*ALLOWED, *FOR_ANY_CERTIFICATE})}


@dataclass(frozen=True, slots=True)
class Sources:
    """What the pages read. `chain_pem` returns the node's certificate that is in use now."""

    consensus: Consensus
    views: ClusterViews
    gate: Gate
    chain_pem: Callable[[], bytes]
    offsite: Callable[[], OffsiteCopy | None] = lambda: None
    problems: Callable[[], Iterable[SiteProblem]] = tuple
    machines: Callable[[], ListMachinesResponse] = ListMachinesResponse
    loads: Callable[[], Iterable[FrontEndLoad]] = tuple
    connections: ConnectionWatch | None = None


def gauge(name: str, value: float, about: str) -> Metric:
    return GaugeMetricFamily(f"watchword_{name}", about, value=float(value))


def counter(name: str, value: float, about: str) -> Metric:
    return CounterMetricFamily(f"watchword_{name}", about, value=float(value))


def counters(name: str, about: str, labels: Sequence[str], values: Iterable[tuple[Sequence[str], float]]) -> Metric:
    family = CounterMetricFamily(f"watchword_{name}", about, labels=labels)
    for label_values, value in values:
        family.add_metric(label_values, value)
    return family


def gauges(name: str, about: str, labels: Sequence[str], values: Iterable[tuple[Sequence[str], float]]) -> Metric:
    family = GaugeMetricFamily(f"watchword_{name}", about, labels=labels)
    for label_values, value in values:
        family.add_metric(label_values, value)
    return family


def histogram(name: str, about: str, measured: Histogram) -> Metric:
    return HistogramMetricFamily(f"watchword_{name}", about, buckets=measured.buckets(), sum_value=measured.total)


class Exposition(Collector):
    """Collects the node's metrics and renders the Prometheus metrics page."""

    def __init__(self, sources: Sources) -> None:
        self._sources = sources
        self._measures: Measures = sources.consensus.observation.measures
        # A registry of its own: the library's default one would also export what other code registers.
        self._registry = CollectorRegistry(auto_describe=False)
        ProcessCollector(registry=self._registry)
        self._registry.register(self)

    def page(self) -> bytes:
        return generate_latest(self._registry)

    def collect(self) -> Iterator[Metric]:
        yield from self._collect_counters()
        yield from collect_current_state(self._sources)

    def _collect_counters(self) -> Iterator[Metric]:
        measures = self._measures
        yield counters(
            "decisions",
            "Sign-ins that this node decided, by decision and reason.",
            ("decision", "reason"),
            [
                ((decision_of(reason).name, reason.name), measures.decisions[reason.name])
                for reason in Reason
                if decision_of(reason) is not Decision.NONE
            ],
        )
        yield counters(
            "challenges",
            "Calls and text messages that ended or were refused in the whole cluster, by method and reason.",
            ("method", "reason"),
            measures.challenges.items(),
        )
        yield counters(
            "unanswered",
            "Commands that got no answer at this node, by cause.",
            ("cause",),
            [((cause,), measures.unanswered[cause]) for cause in ("deadline", "stopped")],
        )
        yield histogram(
            "commit_seconds", "Time from proposing a command to applying it on this node.", measures.commit_seconds
        )
        calls = HistogramMetricFamily(
            "watchword_call_seconds", "Time from receiving a call to answering it.", labels=["method"]
        )
        for method, seconds in sorted(measures.call_seconds.items()):
            calls.add_metric([method], seconds.buckets(), seconds.total)
        yield calls
        yield counters(
            "calls",
            "Calls that this node answered, by method and status.",
            ("method", "status"),
            {**_NO_DEFECTS, **measures.calls}.items(),
        )
        yield histogram("groups_per_entry", "Groups in one entry of the log.", measures.groups_per_entry)
        yield histogram("commands_per_group", "Commands in one group.", measures.commands_per_group)
        yield histogram("sync_seconds", "Duration of one sync of the journal.", measures.sync_seconds)
        yield counter("leader_changes", measures.leader_changes, "Changes of the leader that this node saw.")
        yield counter("elections", measures.elections, "Elections that this node started.")
        yield counter(
            "digest_mismatches", measures.digest_mismatches, "Digests of peers that differed from this node's."
        )
        yield counter(
            "snapshots_installed", measures.snapshots_installed, "Snapshots that this node installed from a peer."
        )
        yield from self._collect_scrub_counters()
        yield counter("scrapes_refused", measures.scrapes_refused, "Requests to the metrics port that were refused.")

    def _collect_scrub_counters(self) -> Iterator[Metric]:
        measures = self._measures
        for name, about, counted in (
            ("damage_found", "Files that were damaged, missing, or changed by another program.", measures.damage_found),
            ("damage_mended", "Damaged files that this node repaired.", measures.damage_mended),
        ):
            yield counters(name, about, ("file",), [((kind,), counted[kind]) for kind in KINDS])
        yield gauge("damaged_files", measures.damaged_files, "Files that are damaged and not repaired yet.")
        yield gauge(
            "set_aside_files", measures.set_aside_files, "Damaged files that this node kept beside the repaired ones."
        )


def collect_current_state(sources: Sources) -> Iterator[Metric]:
    """The metrics of the node's state at this moment."""
    consensus = sources.consensus
    status = sources.views.cluster_status()
    engine = consensus.engine.status()
    yield gauge("serving", sources.views.serving, "1 if this node answers sign-ins.")
    yield gauge("fenced", 0, "1 if a failover has replaced this node's cluster.")  # see `cluster.node.fencing`
    yield from _collect_cluster(status, engine)
    yield from _collect_peers(status, engine)
    yield from _collect_phones(consensus, status)
    yield gauge(
        "clock_trusted", consensus.clock.is_trusted(), "0 after a jump of the wall clock: this node proposes nothing."
    )
    yield from _collect_queues(sources)
    if sources.connections is not None:
        yield from _collect_connections(sources.connections)
    yield from _collect_files(consensus, status)
    yield from _collect_state(consensus)
    days = days_left(sources.chain_pem(), consensus.clock.wall_ms())
    yield gauge("certificate_days_left", days, "Whole days until this node's certificate expires.")
    yield from _collect_events(consensus)
    if sources.views.archiving is not None:
        yield from _collect_archive(sources.views.archiving.status())
    yield from _collect_health(health_of({status.node.address: status}, [*sources.problems()], sources.machines()))
    if (copy := sources.offsite()) is not None:
        yield gauge("offsite_age_seconds", copy.age_ms / 1000, "Seconds of changes that are not copied off site yet.")


def _collect_health(health: Health) -> Iterator[Metric]:
    """The summary, as this node knows it."""
    recovery = health.recovery
    yield gauge("site_health", health.verdict, "0 if the site is healthy, 1 with a warning, 2 if users cannot sign in.")
    yield _site_problems(health.problems)
    if recovery.has_folder:
        about = "Seconds of changes that no copy outside this machine has; +Inf without such a copy."
        yield gauge(
            "surviving_recovery_point_seconds",
            math.inf if recovery.at_risk_ms is None else recovery.at_risk_ms / 1000,
            about,
        )
    if (period := recovery.period) is not None:
        yield gauge("restorable_from_timestamp_seconds", period.from_ms / 1000, "The earliest restorable time.")
        yield gauge("restorable_gaps", len(period.gaps), "Gaps in the period that the backup folder can restore.")
    if (drill := recovery.last_drill) is not None:
        yield gauge("last_drill_timestamp_seconds", drill.at_ms / 1000, "When the last drill ended, passed or not.")


def _site_problems(problems: Iterable[SiteProblem]) -> Metric:
    """Count the site's problems. Their subjects are left out, since the page needs no certificate."""
    counts = Counter((each.name, severity_of(each), each.machine) for each in problems if not each.acknowledged)
    about = "Problems of the whole site that are not acknowledged."
    return gauges("site_problems", about, ("name", "severity", "machine"), counts.items())


def _collect_phones(consensus: Consensus, status: GetStatusResponse) -> Iterator[Metric]:
    """The metrics of calls, text messages and app approvals. They come from the state, so all nodes agree."""
    yield gauges(
        "phone_connector",
        "1 if a voice or SMS connector is running. Absent if there has never been one.",
        ("lease",),
        [((lease.name,), lease.held) for lease in status.leases if lease.name in LEASE_OF.values()],
    )
    state = consensus.state
    lines = sum(route.lines for route in routes_of(state, LEASE_OF[Method.PHONE_CALL]))
    yield gauge("phone_lines", lines, "Calls that the trunks can carry at a time.")
    free = max(0, lines - challenge_reads.open_counts(state)[Method.PHONE_CALL])
    yield gauge("phone_lines_free", free, "Additional calls that the trunks can carry now.")
    closed = sum(bool(country.closed_ms) for _, country in challenge_reads.list_countries(state))
    yield gauge("phone_countries_closed", closed, "Countries blocked automatically because of a low acceptance rate.")
    budget = state.settings.failure_budget_hour
    yield gauges(
        "failure_budget_used_ratio",
        "Failed sign-ins without a password in the current clock hour, divided by failure_budget_hour.",
        ("application",),
        [
            ((name,), count / budget)
            for name, count in failure_budget.list_failures(state, consensus.clock.wall_ms())
            if budget
        ],
    )
    hour_ms = consensus.clock.wall_ms() // HOUR_MS * HOUR_MS
    ended = [
        ((method.name, outcome.name), tally)
        for begun_ms, method, outcome, tally in challenge_reads.outcomes(state)
        if begun_ms == hour_ms
    ]
    labels = ("method", "outcome")
    yield gauges(
        "phone_outcomes",
        "Outcomes of calls, text messages and app approvals in the current clock hour.",
        labels,
        [(label_values, tally.begun) for label_values, tally in ended],
    )
    yield gauges(
        "phone_outcome_seconds",
        "Total duration of these sign-ins.",
        labels,
        [(label_values, tally.ms / 1000) for label_values, tally in ended],
    )


def _collect_cluster(status: GetStatusResponse, engine: EngineStatus) -> Iterator[Metric]:
    node = status.node
    yield gauges("info", "Always 1; the version of the software.", ("version",), [((node.version,), 1.0)])
    yield gauge("quorum", status.quorum, "1 if a leader is known that a majority follows.")
    if status.HasField("failure_tolerance"):
        yield gauge(
            "failure_tolerance", status.failure_tolerance, "Additional voter failures that the cluster tolerates."
        )
        yield from _collect_locations(status)
    yield gauge("problems", len(node.problems), "Problems of this node; `watchword status` names each.")
    yield gauge("members", 1 + len(status.peers), "Members of the cluster.")
    roles = [((role,), float(role == engine.role)) for role in ROLES]
    yield gauges("role", "1 for the role that this node has.", ("role",), roles)
    yield gauge("term", engine.term, "Raft's term.")
    yield gauge("commit_index", engine.commit_index, "The last entry known to be committed.")
    yield gauge("applied_index", engine.applied_index, "The last entry applied.")
    yield gauge("last_index", engine.last_index, "The last entry in the log.")
    yield gauge("synced_index", engine.synced_index, "The last entry on this node's disk.")
    yield gauge("lag_entries", node.lag, "Committed entries that this node has not applied.")
    disputed = engine.disputed_index is not None
    yield gauge("digest_disputed", disputed, "1 while the digests of two nodes differ and no majority has decided.")
    if engine.clock_offset_ms is not None:
        about = "This node's wall clock minus the median of a majority's."
        yield gauge("clock_offset_seconds", engine.clock_offset_ms / 1000, about)


def _collect_locations(status: GetStatusResponse) -> Iterator[Metric]:
    now = [((each.name,), float(each.loss_survived)) for each in status.locations]
    healthy = [((each.name,), float(each.loss_survived_when_healthy)) for each in status.locations]
    if status.locations:
        about = "1 if sign-ins would continue without this location"
        yield gauges("location_loss_survived", f"{about}.", ("location",), now)
        yield gauges("location_loss_survived_when_healthy", f"{about}, with all nodes online.", ("location",), healthy)


def _collect_peers(status: GetStatusResponse, engine: EngineStatus) -> Iterator[Metric]:
    """The metrics of peers. Values that this node does not know are omitted."""
    names = {peer.member_id: peer.id for peer in status.peers}
    connected = [
        ((names[peer.member_id],), float(peer.connected))
        for peer in engine.peers
        if peer.connected is not None and peer.member_id in names
    ]
    lags = [((peer.id,), float(peer.lag)) for peer in status.peers if peer.HasField("lag")]
    offsets = [((peer.id,), peer.clock_offset_ms / 1000) for peer in status.peers if peer.HasField("clock_offset_ms")]
    yield gauges("peer_connected", "1 if this node hears that peer; absent if it cannot know.", ("peer",), connected)
    yield gauges("peer_lag_entries", "Entries that a peer lacks, according to the leader.", ("peer",), lags)
    yield gauges("peer_clock_offset_seconds", "A peer's wall clock minus this node's.", ("peer",), offsets)


def _collect_queues(sources: Sources) -> Iterator[Metric]:
    proposer = sources.consensus.proposer
    yield gauge("commands_unanswered", proposer.unanswered, "Commands that wait for their answer at this node.")
    yield gauge("groups_in_flight", proposer.groups_in_flight, "Groups handed to the leader and not applied here yet.")
    in_flight = [((service,), float(sources.gate.count_in_flight(service))) for service in sorted(CALLS_IN_FLIGHT_MAX)]
    yield gauges("calls_in_flight", "Calls that are not answered yet.", ("service",), in_flight)
    used = []
    for load in sources.loads():
        used += [((load.client, table), ratio) for table, ratio in load.used_ratios.items()]
    yield gauges("front_end_table_used_ratio", "How full a front end's table has been.", ("client", "table"), used)


def _collect_connections(connections: ConnectionWatch) -> Iterator[Metric]:
    if connections.count is not None:
        yield gauge("client_connections", connections.count, "Open connections on the client port.")
    yield gauge("client_connections_max", connections.limit, "Connections at which this node refuses new clients.")


def _collect_files(consensus: Consensus, status: GetStatusResponse) -> Iterator[Metric]:
    files = consensus.data_files
    yield gauge("journal_tail_bytes", consensus.journal.tail_bytes, "Entries of the journal that are held in memory.")
    yield gauge("data_file_bytes", files.current.size_bytes, "Size of the current data file.")
    yield gauge("data_file_age_seconds", status.node.data_file_age_ms / 1000, "Age of the current data file.")
    yield gauge("data_file_index", files.current.position.index, "The last entry that the current data file holds.")
    yield counter("snapshots_written", files.written_count, "Data files that this node wrote.")
    read_back_ms = consensus.observation.measures.read_back_ms
    if read_back_ms is not None:
        age_s = max(0, consensus.clock.wall_ms() - read_back_ms) / 1000
        yield gauge("read_back_age_seconds", age_s, "Time since all files were last read back from the disk.")
    if status.HasField("last_backup"):
        age_s = max(0, status.wall_ms - status.last_backup.made_ms) / 1000
        about = "Time since the latest backup that an operator asked for (`watchword backup create`)."
        yield gauge("last_backup_age_seconds", age_s, about)


def _collect_state(consensus: Consensus) -> Iterator[Metric]:
    state = consensus.state
    yield gauge("key_rotation", rotation(state).number, "The number of the latest rotation of keys.")
    yield gauge(
        "key_rotation_waits", len(list_members_behind(state)), "Members that have not followed the latest rotation."
    )
    yield gauge("users", state.count(USERS), "Users.")
    yield gauge("tokens", state.count(TOKENS), "Tokens.")
    yield gauge("request_ids", state.requests_remembered, "Requests that are remembered.")
    yield gauge("request_ids_max", state.settings.request_ids_max, "Requests that may be remembered.")
    limit_by_table = table_limits(state.identity.command_version)
    counts = [((table.name,), state.count(table)) for table in limit_by_table]
    yield gauges("table_records", "Records in a replicated table that has a limit.", ("table",), counts)
    limits = [((table.name,), limit) for table, limit in limit_by_table.items()]
    yield gauges("table_records_max", "Records that a replicated table may hold.", ("table",), limits)


def _collect_events(consensus: Consensus) -> Iterator[Metric]:
    events = consensus.observation.events
    yield counter("events_written", events.lines_written, "Lines written to the audit trail.")
    yield gauge("events_waiting", events.unsynced_count, "Events that are not durable in the audit trail yet.")
    yield gauge("events_failing", bool(events.trouble), "1 while the audit trail cannot be written.")
    yield gauge("events_index", events.durable_index, "The entry up to which the audit trail is durable.")


def _collect_archive(status: BackupStatus) -> Iterator[Metric]:
    known = (
        ("archive_index", status.archived_index, "The last archived entry, according to this node."),
        ("archive_lag_seconds", status.archive_lag_s, "How long the oldest entry that is not archived has waited."),
        ("backup_age_seconds", status.backup_age_s, "Age of the newest verified backup in the directory."),
        ("recovery_point_seconds", status.recovery_point_s, "Seconds of changes at risk if all nodes were lost now."),
    )
    yield from (gauge(name, value, about) for name, value, about in known if value is not None)
    yield gauge("archive_failing", status.archive_failing, "1 while this node cannot write the archive.")
    yield gauge("backup_failing", status.backup_failing, "1 while this node cannot write scheduled backups.")
    yield counter("backups_written", status.backups_written, "Scheduled backups that this node wrote and verified.")
