"""The metrics page for Prometheus: the values of the metrics in `declarations`, as they are at this moment."""

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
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
from cluster.node.metrics.declarations import COUNTER, GAUGE, METRICS, PREFIX, MetricType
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


_FAMILIES: Final[Mapping[MetricType, type[GaugeMetricFamily | CounterMetricFamily]]] = {
    GAUGE: GaugeMetricFamily,
    COUNTER: CounterMetricFamily,
}


def _sample(name: str, value: float) -> Metric:
    """The value of a declared gauge or counter that has no labels."""
    return _samples(name, [((), float(value))])


def _samples(name: str, values: Iterable[tuple[Sequence[str], float]]) -> Metric:
    """The values of a declared gauge or counter, each with the values of its labels."""
    declared = METRICS[name]
    family = _FAMILIES[declared.type](PREFIX + name, declared.about, labels=declared.labels)
    for label_values, value in values:
        family.add_metric(label_values, value)
    return family


def _histogram(name: str, measured: Histogram) -> Metric:
    return _histograms(name, [((), measured)])


def _histograms(name: str, values: Iterable[tuple[Sequence[str], Histogram]]) -> Metric:
    declared = METRICS[name]
    family = HistogramMetricFamily(PREFIX + name, declared.about, labels=declared.labels)
    for label_values, measured in values:
        family.add_metric(label_values, measured.buckets(), measured.total)
    return family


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
        yield _samples(
            "decisions",
            [
                ((decision_of(reason).name, reason.name), measures.decisions[reason.name])
                for reason in Reason
                if decision_of(reason) is not Decision.NONE
            ],
        )
        yield _samples("challenges", measures.challenges.items())
        yield _samples("unanswered", [((cause,), measures.unanswered[cause]) for cause in ("deadline", "stopped")])
        yield _histogram("commit_seconds", measures.commit_seconds)
        calls = [((method,), seconds) for method, seconds in sorted(measures.call_seconds.items())]
        yield _histograms("call_seconds", calls)
        yield _samples("calls", {**_NO_DEFECTS, **measures.calls}.items())
        yield _histogram("groups_per_entry", measures.groups_per_entry)
        yield _histogram("commands_per_group", measures.commands_per_group)
        yield _histogram("sync_seconds", measures.sync_seconds)
        yield _sample("leader_changes", measures.leader_changes)
        yield _sample("elections", measures.elections)
        yield _sample("digest_mismatches", measures.digest_mismatches)
        yield _sample("snapshots_installed", measures.snapshots_installed)
        yield from self._collect_scrub_counters()
        yield _sample("scrapes_refused", measures.scrapes_refused)

    def _collect_scrub_counters(self) -> Iterator[Metric]:
        measures = self._measures
        yield _samples("damage_found", [((kind,), measures.damage_found[kind]) for kind in KINDS])
        yield _samples("damage_mended", [((kind,), measures.damage_mended[kind]) for kind in KINDS])
        yield _sample("damaged_files", measures.damaged_files)
        yield _sample("set_aside_files", measures.set_aside_files)


def collect_current_state(sources: Sources) -> Iterator[Metric]:
    """The metrics of the node's state at this moment."""
    consensus = sources.consensus
    status = sources.views.cluster_status()
    engine = consensus.engine.status()
    yield _sample("serving", sources.views.serving)
    yield _sample("fenced", 0)  # see `cluster.node.histories.fencing`
    yield from _collect_cluster(status, engine)
    yield from _collect_peers(status, engine)
    yield from _collect_phones(consensus, status)
    yield _sample("clock_trusted", consensus.clock.is_trusted())
    yield from _collect_queues(sources)
    if sources.connections is not None:
        yield from _collect_connections(sources.connections)
    yield from _collect_files(consensus, status)
    yield from _collect_state(consensus)
    days = days_left(sources.chain_pem(), consensus.clock.wall_ms())
    yield _sample("certificate_days_left", days)
    yield from _collect_events(consensus)
    if sources.views.archiving is not None:
        yield from _collect_archive(sources.views.archiving.status())
    yield from _collect_health(health_of({status.node.address: status}, [*sources.problems()], sources.machines()))
    if (copy := sources.offsite()) is not None:
        yield _sample("offsite_age_seconds", copy.age_ms / 1000)


def _collect_health(health: Health) -> Iterator[Metric]:
    """The summary, as this node knows it."""
    recovery = health.recovery
    yield _sample("site_health", health.verdict)
    yield _site_problems(health.problems)
    if recovery.has_folder:
        yield _sample(
            "surviving_recovery_point_seconds", math.inf if recovery.at_risk_ms is None else recovery.at_risk_ms / 1000
        )
    if (period := recovery.period) is not None:
        yield _sample("restorable_from_timestamp_seconds", period.from_ms / 1000)
        yield _sample("restorable_gaps", len(period.gaps))
    if (drill := recovery.last_drill) is not None:
        yield _sample("last_drill_timestamp_seconds", drill.at_ms / 1000)


def _site_problems(problems: Iterable[SiteProblem]) -> Metric:
    """Count the site's problems. Their subjects are left out, since the page needs no certificate."""
    counts = Counter((each.name, severity_of(each), each.machine) for each in problems if not each.acknowledged)
    return _samples("site_problems", counts.items())


def _collect_phones(consensus: Consensus, status: GetStatusResponse) -> Iterator[Metric]:
    """The metrics of calls, text messages and app approvals. They come from the state, so all nodes agree."""
    yield _samples(
        "phone_connector", [((lease.name,), lease.held) for lease in status.leases if lease.name in LEASE_OF.values()]
    )
    state = consensus.state
    lines = sum(route.lines for route in routes_of(state, LEASE_OF[Method.PHONE_CALL]))
    yield _sample("phone_lines", lines)
    free = max(0, lines - challenge_reads.open_counts(state)[Method.PHONE_CALL])
    yield _sample("phone_lines_free", free)
    closed = sum(bool(country.closed_ms) for _, country in challenge_reads.list_countries(state))
    yield _sample("phone_countries_closed", closed)
    budget = state.settings.failure_budget_hour
    yield _samples(
        "failure_budget_used_ratio",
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
    yield _samples("phone_outcomes", [(label_values, tally.begun) for label_values, tally in ended])
    yield _samples("phone_outcome_seconds", [(label_values, tally.ms / 1000) for label_values, tally in ended])


def _collect_cluster(status: GetStatusResponse, engine: EngineStatus) -> Iterator[Metric]:
    node = status.node
    yield _samples("info", [((node.version,), 1.0)])
    yield _sample("quorum", status.quorum)
    if status.HasField("failure_tolerance"):
        yield _sample("failure_tolerance", status.failure_tolerance)
        yield from _collect_locations(status)
    yield _sample("problems", len(node.problems))
    yield _sample("members", 1 + len(status.peers))
    roles = [((role,), float(role == engine.role)) for role in ROLES]
    yield _samples("role", roles)
    yield _sample("term", engine.term)
    yield _sample("commit_index", engine.commit_index)
    yield _sample("applied_index", engine.applied_index)
    yield _sample("last_index", engine.last_index)
    yield _sample("synced_index", engine.synced_index)
    yield _sample("lag_entries", node.lag)
    disputed = engine.disputed_index is not None
    yield _sample("digest_disputed", disputed)
    if engine.clock_offset_ms is not None:
        yield _sample("clock_offset_seconds", engine.clock_offset_ms / 1000)


def _collect_locations(status: GetStatusResponse) -> Iterator[Metric]:
    now = [((each.name,), float(each.loss_survived)) for each in status.locations]
    healthy = [((each.name,), float(each.loss_survived_when_healthy)) for each in status.locations]
    if status.locations:
        yield _samples("location_loss_survived", now)
        yield _samples("location_loss_survived_when_healthy", healthy)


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
    yield _samples("peer_connected", connected)
    yield _samples("peer_lag_entries", lags)
    yield _samples("peer_clock_offset_seconds", offsets)


def _collect_queues(sources: Sources) -> Iterator[Metric]:
    proposer = sources.consensus.proposer
    yield _sample("commands_unanswered", proposer.unanswered)
    yield _sample("groups_in_flight", proposer.groups_in_flight)
    in_flight = [((service,), float(sources.gate.count_in_flight(service))) for service in sorted(CALLS_IN_FLIGHT_MAX)]
    yield _samples("calls_in_flight", in_flight)
    used = []
    for load in sources.loads():
        used += [((load.client, table), ratio) for table, ratio in load.used_ratios.items()]
    yield _samples("front_end_table_used_ratio", used)


def _collect_connections(connections: ConnectionWatch) -> Iterator[Metric]:
    if connections.count is not None:
        yield _sample("client_connections", connections.count)
    yield _sample("client_connections_max", connections.limit)


def _collect_files(consensus: Consensus, status: GetStatusResponse) -> Iterator[Metric]:
    files = consensus.data_files
    yield _sample("journal_tail_bytes", consensus.journal.tail_bytes)
    yield _sample("data_file_bytes", files.current.size_bytes)
    yield _sample("data_file_age_seconds", status.node.data_file_age_ms / 1000)
    yield _sample("data_file_index", files.current.position.index)
    yield _sample("snapshots_written", files.written_count)
    read_back_ms = consensus.observation.measures.read_back_ms
    if read_back_ms is not None:
        age_s = max(0, consensus.clock.wall_ms() - read_back_ms) / 1000
        yield _sample("read_back_age_seconds", age_s)
    if status.HasField("last_backup"):
        age_s = max(0, status.wall_ms - status.last_backup.made_ms) / 1000
        yield _sample("last_backup_age_seconds", age_s)


def _collect_state(consensus: Consensus) -> Iterator[Metric]:
    state = consensus.state
    yield _sample("key_rotation", rotation(state).number)
    yield _sample("key_rotation_waits", len(list_members_behind(state)))
    yield _sample("users", state.count(USERS))
    yield _sample("tokens", state.count(TOKENS))
    yield _sample("request_ids", state.requests_remembered)
    yield _sample("request_ids_max", state.settings.request_ids_max)
    limit_by_table = table_limits(state.identity.command_version)
    counts = [((table.name,), state.count(table)) for table in limit_by_table]
    yield _samples("table_records", counts)
    limits = [((table.name,), limit) for table, limit in limit_by_table.items()]
    yield _samples("table_records_max", limits)


def _collect_events(consensus: Consensus) -> Iterator[Metric]:
    events = consensus.observation.events
    yield _sample("events_written", events.lines_written)
    yield _sample("events_waiting", events.unsynced_count)
    yield _sample("events_failing", bool(events.trouble))
    yield _sample("events_index", events.durable_index)


def _collect_archive(status: BackupStatus) -> Iterator[Metric]:
    values = {
        "archive_index": status.archived_index,
        "archive_lag_seconds": status.archive_lag_s,
        "backup_age_seconds": status.backup_age_s,
        "recovery_point_seconds": status.recovery_point_s,
    }
    yield from (_sample(name, value) for name, value in values.items() if value is not None)
    yield _sample("archive_failing", status.archive_failing)
    yield _sample("backup_failing", status.backup_failing)
    yield _sample("backups_written", status.backups_written)
