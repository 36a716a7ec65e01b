"""Runs the alerts connector: watches the site's problems and the audit trail, and sends what is due.

The holder of the lease sends, and stores in the cluster what has arrived. A machine that finds no quorum can't know
whether another one sends, so it sends too. An alert may therefore arrive twice.
"""

import asyncio
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, NoReturn

import msgspec
from msgspec.structs import replace
from structlog.typing import FilteringBoundLogger

from cluster.state.core.event_kinds import causes_alert
from connectors.alerts import own_node
from connectors.alerts.channels import Result
from connectors.alerts.collecting import Collector, Delivered, Problems
from connectors.alerts.configuration import Configuration
from connectors.alerts.messages import GAP, PROBLEM, Alert, alert_of, message_of, without_details
from connectors.certificates import cluster_client
from connectors.lease import always_under_lease
from connectors.outgoing import Failover
from connectors.reporting import report_in_background
from watchword.errors import FailedPrecondition, Unavailable, WatchwordError
from watchword.event_follower import EventFollower, EventPosition, find_start
from watchword.internal_client import InternalClient
from watchword.problems import NO_QUORUM, NODE_AWAY, UNKNOWN, id_of, line_of, needs_attention, severity_of
from watchword.v1.events_pb2 import EventGap
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.problems_pb2 import SiteProblem

LEASE: Final = "watchword/alerts"
HEARTBEAT_MS: Final = 60_000
PAUSE_S_MAX: Final = 3600.0  # whatever a server asks for
CHECKS_PER_COLLECTION: Final = 6
FAILURES_MAX: Final = 6  # attempts in a row on every channel; then another machine may try
STORED_BYTES_MAX: Final = 32 * 1024  # the limit of PutConnector
SILENCES: Final = frozenset({NODE_AWAY, "machine_silent"})  # these problems hide a machine's other problems


async def run(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Send alerts until canceled. Raises errors that a retry can't fix, such as NotAllowed."""
    async with cluster_client(configuration.profile) as client, report_in_background(client):
        alerter = Alerter(client, configuration, log, lambda: time.time_ns() // 1_000_000)
        holding = asyncio.ensure_future(always_under_lease(client, LEASE, alerter.hold, log))
        try:
            while not holding.done():
                await alerter.check()
                await asyncio.wait({holding}, timeout=configuration.options.collect_s / CHECKS_PER_COLLECTION)
            holding.result()
        finally:
            holding.cancel()
            await asyncio.gather(holding, alerter.stop_reading(), return_exceptions=True)


class Alerter:
    """One machine's part in sending alerts."""

    def __init__(
        self,
        client: InternalClient,
        configuration: Configuration,
        log: FilteringBoundLogger,
        wall_ms: Callable[[], int],
    ) -> None:
        self._client = client
        self._configuration = configuration
        self._log = log
        self._wall_ms = wall_ms
        options = configuration.options
        nothing = Delivered(EventPosition(wall_ms()))
        self._collectors = {
            name: Collector(nothing, options.collect_s * 1000, options.per_hour) for name in configuration.channels
        }
        self._servers = {name: Failover([name], "alerts") for name in self._collectors}
        self._failures = dict.fromkeys(self._collectors, 0)
        self._paused_until_ms = dict.fromkeys(self._collectors, 0)
        self._lease: HeldLease | None = None
        self._giving_up = asyncio.Event()
        self._stored = b""
        self._reading: asyncio.Task[None] | None = None
        self._heartbeat_ms = 0

    async def hold(self, lease: HeldLease) -> NoReturn:
        """Be the machine that sends. Raises Unavailable if no channel works from here."""
        self._lease = lease
        self._failures = dict.fromkeys(self._collectors, 0)
        self._giving_up.clear()
        try:
            await self._giving_up.wait()
        finally:
            self._lease = None
        raise Unavailable("this machine can't deliver alerts")

    async def check(self) -> None:
        """Look at the site once, and send what is due."""
        lease = self._lease  # before loading, so that everything that the previous holder has stored is known
        has_quorum = await self._load()
        standby = has_quorum and lease is None
        is_reading = False
        if standby:
            await self.stop_reading()
        else:
            is_reading = self._keep_reading()
        problems = Problems({}, is_complete=False)
        if not standby or any(each.unshared for each in self._collectors.values()):
            problems = await self._problems(has_quorum=has_quorum)
        for collector in self._collectors.values():
            collector.see_problems(problems, self._wall_ms(), standby=standby)
        await asyncio.gather(*map(self._send, self._collectors))
        if lease is not None and has_quorum:
            await self._store(lease)
            is_told = bool(self._collectors) or not problems.current  # without a channel, only the heartbeat tells
            if is_reading and problems.is_complete and is_told and not any(self._failures.values()):
                await self._call_heartbeat()
            if min(self._failures.values(), default=0) >= FAILURES_MAX:
                self._giving_up.set()

    async def _problems(self, *, has_quorum: bool) -> Problems:
        try:
            listed = await self._client.list_problems()
        except WatchwordError as error:
            text = f"the list of problems can't be read: {error}"
            unknown = Alert(PROBLEM, text, name=UNKNOWN, severity="critical")
            return Problems({unknown.name: unknown}, is_complete=False)
        if (path := self._configuration.node_problems) and any(each.name == UNKNOWN for each in listed):
            listed = [*await asyncio.to_thread(own_node.read, path), *listed]
        return problems_of(listed, has_quorum=has_quorum)

    async def _load(self) -> bool:
        """Take over what another machine has stored. Returns whether the cluster has answered, which needs a quorum."""
        try:
            found = await self._client.get_connector(LEASE)
        except WatchwordError:
            return False
        if found is not None and found.memory != self._stored:
            self._stored = found.memory
            await self.stop_reading()
            with suppress(msgspec.DecodeError):  # the current problems are then announced again
                stored = msgspec.json.decode(found.memory, type=dict[str, Delivered])
                for name in stored.keys() & self._collectors.keys():
                    if stored[name].messages != self._collectors[name].delivered.messages:
                        self._servers[name].reset()  # the channel works from the other machine
                    self._collectors[name].adopt(stored[name])
        return True

    async def _store(self, lease: HeldLease) -> None:
        memory = pack_deliveries({name: each.delivered for name, each in self._collectors.items()})
        with suppress(Unavailable, FailedPrecondition):  # the next check tries again
            if memory != self._stored:
                await self._client.put_connector(lease, memory)
                self._stored = memory
            for collector in self._collectors.values():
                collector.unshared.clear()

    async def _send(self, name: str) -> None:
        collector = self._collectors[name]
        if (
            self._wall_ms() < self._paused_until_ms[name]
            or (batch := collector.find_due_batch(self._wall_ms())) is None
        ):
            return
        result = await self._deliver(name, batch.alerts())
        if result.is_refused:  # it would stay in the way of all later alerts
            self._log.warning("alert_failed", channel=name, why=result.problem)
            result = await self._deliver(name, without_details(batch.alerts()))
        if result.pause_s:
            self._paused_until_ms[name] = self._wall_ms() + round(min(result.pause_s, PAUSE_S_MAX) * 1000)
        self._report(name, result.problem)
        self._failures[name] = 0 if result.has_arrived else self._failures[name] + 1
        if result.has_arrived:
            collector.record_delivery(batch, self._wall_ms())
            self._log.info("alert_sent", channel=name, topic=batch.topic)

    async def _deliver(self, name: str, alerts: Sequence[Alert]) -> Result:
        message = message_of(alerts, self._configuration.options.organization, socket.gethostname())
        return await self._configuration.channels[name].send(message)

    async def _call_heartbeat(self) -> None:
        """Request the heartbeat URL. A failure is only logged, since the monitoring service will report it."""
        if self._configuration.heartbeat and abs(self._wall_ms() - self._heartbeat_ms) >= HEARTBEAT_MS:
            self._heartbeat_ms = self._wall_ms()
            if problem := (await self._configuration.heartbeat.call()).problem:
                self._log.warning("alert_failed", channel="heartbeat", why=problem)

    def _report(self, name: str, problem: str) -> None:
        """Make a failing channel a problem of the site, which `status` and the other channel then show."""
        server = self._servers[name]
        if not problem:
            server.record_answer(name)
        elif problem != server.problems.get(name):
            server.failed(name, problem)
            self._log.warning("alert_failed", channel=name, why=problem)

    def _keep_reading(self) -> bool:
        """Start reading the audit trail if necessary. Returns whether that has worked since the last check."""
        if not self._collectors or (self._reading is not None and not self._reading.done()):
            return True
        if self._reading is not None:
            self._reading.result()
        self._reading = asyncio.create_task(self._read())
        return False

    async def stop_reading(self) -> None:
        """Leave the events that have not been sent to whichever machine reads next."""
        if (reading := self._reading) is not None:
            self._reading = None
            reading.cancel()
            await asyncio.wait({reading})
            for collector in self._collectors.values():
                collector.rewind()

    async def _read(self) -> None:
        with suppress(Unavailable):
            for collector in self._collectors.values():
                collector.begin_by(await find_start(self._client, collector.place))
            follower = EventFollower(self._client, min(each.place for each in self._collectors.values()))
            async for event in follower.events():
                alert: Alert | None
                if isinstance(event, EventGap):
                    place = EventPosition(follower.position.at_ms, event.to_index)
                    entries = f"log entries {event.from_index} to {event.to_index}"
                    alert = Alert(
                        GAP, f"{entries} were not checked for alerts, because the node's audit trail lacks them"
                    )
                else:
                    place = follower.position
                    alert = alert_of(event) if causes_alert(event.kind, event.subject) else None
                for collector in self._collectors.values():
                    collector.see_event(place, alert, self._wall_ms())


def problems_of(listed: Sequence[SiteProblem], *, has_quorum: bool) -> Problems:
    """Turn the site's list into alerts: one for each problem that makes `status --check` fail."""
    current = {
        id_of(each): Alert(
            PROBLEM,
            line_of(each),
            each.name,
            each.machine,
            severity_of(each),
            caused_by=each.caused_by,
            outage=each.outage,
        )
        for each in filter(needs_attention, listed)
    }
    return Problems(
        current,
        acknowledged={id_of(each) for each in listed if each.acknowledged},
        silent={each.machine for each in listed if each.name in SILENCES and each.machine},
        is_complete=has_quorum and all(each.name not in {NO_QUORUM, UNKNOWN} for each in listed),
    )


def pack_deliveries(channels: dict[str, Delivered]) -> bytes:
    """Encode what the channels have received. Problems that don't fit are announced again by the next machine."""
    while len(memory := msgspec.json.encode(channels)) > STORED_BYTES_MAX:
        channels = {
            name: replace(each, problems=dict([*each.problems.items()][: len(each.problems) * 3 // 4]))
            for name, each in channels.items()
        }
    return memory
