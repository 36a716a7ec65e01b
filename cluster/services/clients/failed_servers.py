"""The outside servers that front ends and connectors report as failed, such as an LDAP server, and their load.

Each node keeps the reports in memory only. They are not part of the replicated state, so they need no quorum.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from cluster.services.core import fields
from cluster.services.core.node_interfaces import StatusSource
from cluster.services.errors import invalid
from watchword.v1.cluster_pb2 import FailedServer, FrontEndLoad, GetStatusResponse, ReportFailedServersRequest

KEPT_MS: Final = 90_000
SERVERS_MAX: Final = 256
SERVERS_OF_A_CLIENT_MAX: Final = 32  # so that one client can't crowd out the others
LOADS_MAX: Final = 1_024
LOADS_OF_A_CLIENT_MAX: Final = 64  # one for each machine
OVERLOADED_MAX: Final = 32
TABLES_MAX: Final = 16
WORD_CHARACTERS_MAX: Final = 32
TEXT_BYTES_MAX: Final = 300


class _Key(NamedTuple):
    client: str
    kind: str
    server: str
    reporter: str  # several processes may share a client's certificate


class _Failure(NamedTuple):
    problem: str
    since_ms: int
    reported_ms: int
    is_outage: bool


class StatusWithReports:
    """A node's status, extended by the failed servers that clients have recently reported to it."""

    def __init__(self, source: StatusSource, wall_ms: Callable[[], int]) -> None:
        self._source = source
        self._wall_ms = wall_ms
        self._failures: dict[_Key, _Failure] = {}
        self._loads: dict[tuple[str, str], tuple[FrontEndLoad, int]] = {}  # by client and reporter, with the time

    def cluster_status(self) -> GetStatusResponse:
        status = self._source.cluster_status()
        reports = sorted(self._current().items(), key=lambda item: (item[1].is_outage, -item[1].since_ms))
        earliest = {key[:3]: each for key, each in reports}  # of several processes, one with an outage goes first
        for (client, kind, server), failure in sorted(earliest.items()):
            status.failed_servers.add(
                client=client,
                kind=kind,
                server=server,
                problem=failure.problem,
                since_ms=failure.since_ms,
                outage=failure.is_outage,
            )
        status.loads.extend(self.loads())
        return status

    def loads(self) -> list[FrontEndLoad]:
        """Each client's load, which is the highest among its processes."""
        found: dict[str, FrontEndLoad] = {}
        for (client, _), (load, _) in sorted(self._current_loads().items()):
            own = found.setdefault(client, FrontEndLoad(client=client))
            own.overloaded[:] = sorted({*own.overloaded, *load.overloaded})[:OVERLOADED_MAX]
            own.since_ms = min(filter(None, (own.since_ms, load.since_ms)), default=0)
            for table, ratio in load.used_ratios.items():
                if table in own.used_ratios or len(own.used_ratios) < TABLES_MAX:
                    own.used_ratios[table] = max(ratio, own.used_ratios.get(table, 0.0))
        return [*found.values()]

    def report(self, client: str, request: ReportFailedServersRequest) -> None:
        """Replace a process's previous report. Failures that exceed the node's limits are dropped.

        Raises:
            CallError: INVALID_ARGUMENT.
        """
        reporter = fields.visible_ascii("reporter", request.reporter, WORD_CHARACTERS_MAX)
        if len(request.servers) > SERVERS_OF_A_CLIENT_MAX:
            raise invalid("servers", f"must have at most {SERVERS_OF_A_CLIENT_MAX} entries")
        reported = [(*_check_report(client, reporter, each), each.outage) for each in request.servers]
        self._report_load(client, reporter, _checked_load(request.load))
        before = self._current()
        now_ms = self._wall_ms()
        kept = {key: each for key, each in before.items() if (key.client, key.reporter) != (client, reporter)}
        free = min(SERVERS_MAX - len(kept), SERVERS_OF_A_CLIENT_MAX - sum(key.client == client for key in kept))
        for key, problem, is_outage in reported[:free]:
            kept[key] = _Failure(problem, before[key].since_ms if key in before else now_ms, now_ms, is_outage)
        self._failures = kept

    def _report_load(self, client: str, reporter: str, load: FrontEndLoad) -> None:
        self._loads = kept = self._current_loads()
        before, _ = kept.pop((client, reporter), (FrontEndLoad(), 0))
        load.since_ms = (before.since_ms or self._wall_ms()) if load.overloaded else 0
        has_room = len(kept) < LOADS_MAX and sum(each == client for each, _ in kept) < LOADS_OF_A_CLIENT_MAX
        if has_room and (load.overloaded or load.used_ratios):
            kept[client, reporter] = load, self._wall_ms()

    def _current_loads(self) -> dict[tuple[str, str], tuple[FrontEndLoad, int]]:
        now_ms = self._wall_ms()
        return {key: each for key, each in self._loads.items() if abs(now_ms - each[1]) < KEPT_MS}

    def _current(self) -> dict[_Key, _Failure]:
        now_ms = self._wall_ms()  # may have been set back
        return {key: each for key, each in self._failures.items() if abs(now_ms - each.reported_ms) < KEPT_MS}


def _check_report(client: str, reporter: str, failed: FailedServer) -> tuple[_Key, str]:
    kind = fields.visible_ascii("servers.kind", failed.kind, WORD_CHARACTERS_MAX)
    server = fields.shown_text("servers.server", failed.server, TEXT_BYTES_MAX)
    return _Key(client, kind, server, reporter), fields.shown_text("servers.problem", failed.problem, TEXT_BYTES_MAX)


def _checked_load(load: FrontEndLoad) -> FrontEndLoad:
    if len(load.overloaded) > OVERLOADED_MAX:
        raise invalid("load.overloaded", f"must have at most {OVERLOADED_MAX} entries")
    if len(load.used_ratios) > TABLES_MAX or not all(0 <= each <= 1 for each in load.used_ratios.values()):
        raise invalid("load.used_ratios", f"must have at most {TABLES_MAX} entries, each from 0 to 1")
    return FrontEndLoad(
        overloaded=[fields.shown_text("load.overloaded", each, TEXT_BYTES_MAX) for each in load.overloaded],
        used_ratios={
            fields.visible_ascii("load.used_ratios", table, WORD_CHARACTERS_MAX): ratio
            for table, ratio in load.used_ratios.items()
        },
    )
