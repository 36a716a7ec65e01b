"""A running node: creates its parts, connects them, and runs them until SIGTERM or a failure.

`cluster.node.startup` opens the files first. Shutdown has a fixed order: the health check reports "not serving", the
requests in progress are answered, the node transfers leadership, and it writes a final data file.
"""

import asyncio
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from random import SystemRandom
from typing import Any, NamedTuple

import uvloop
from grpc import aio
from structlog.typing import FilteringBoundLogger

from cluster.node import interpreter
from cluster.node.authority_replacement import follow_authority
from cluster.node.backup.automatic_backups import AutomaticBackups
from cluster.node.backup.on_demand_backups import free_bytes, make_on_demand_backups
from cluster.node.backup.recipients import permitted_recipients, recipients_in
from cluster.node.bootstrap_port import BootstrapPort
from cluster.node.certificates.authority import IssuingAuthority
from cluster.node.certificates.client_port import ClientPort
from cluster.node.certificates.listening_sockets import NAME_RETRY_S, listen, wait_for_names
from cluster.node.certificates.renewal import DAYS_LOW
from cluster.node.certificates.tls_files import peer_contexts
from cluster.node.certificates.x509 import days_left
from cluster.node.client_connections import ConnectionWatch
from cluster.node.clock import log_ahead_ms, log_ahead_text
from cluster.node.cluster_views import ClusterViews, Leadership
from cluster.node.configuration.options import BackupOptions
from cluster.node.consensus.consensus import Consensus
from cluster.node.consensus.local_state import LocalReplicatedState
from cluster.node.consensus.observation import Observation, open_event_writer, trail_limits
from cluster.node.consensus.refused_frames import report_refusals
from cluster.node.container import SERVICES_STARTING, control_file
from cluster.node.errors import EXIT_STOPPED, AddressError, errno_of, exit_code_of_failure
from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import DIRECTORY, TrailLimits
from cluster.node.file_reloader import FileReloader
from cluster.node.histories import fencing
from cluster.node.histories.fence_files import read_fence, write_fence
from cluster.node.histories.fence_rules import Fence
from cluster.node.histories.notices import Notices
from cluster.node.histories.pausing import Pausing
from cluster.node.known_addresses import DnsWatch, keep_addresses
from cluster.node.logs import Threshold
from cluster.node.measures import Measures
from cluster.node.metrics.exposition import Sources
from cluster.node.metrics.port import metrics_responder
from cluster.node.open_files import connections_max, raise_limit
from cluster.node.problems import Problems
from cluster.node.recovery_advice import advise_on_changed_address
from cluster.node.scrub.scrub import Scrub
from cluster.node.service_manager import ServiceManager
from cluster.node.services_wait import ServicesWait
from cluster.node.signals import handling_signals
from cluster.node.site_names import follow_site_names
from cluster.node.startup import PreparedNode
from cluster.node.storage.disk_forecast import DiskForecast
from cluster.node.storage.snapshot_policy import SnapshotPolicy, disk_space_problem
from cluster.raft.errors import RaftError
from cluster.raft.fence_notice import Notice
from cluster.services.administration import AdministrationService
from cluster.services.api_keys.api_keys import ApiKeysService
from cluster.services.app.app import AppService
from cluster.services.app.store_app import StoreAppService
from cluster.services.audit.events import EventsService
from cluster.services.backup.service import BackupService
from cluster.services.challenges.challenges import Beginner, ChallengesService
from cluster.services.challenges.jobs import ErrandsService
from cluster.services.challenges.phone_operations import PhonesService
from cluster.services.clients.failed_servers import StatusWithReports
from cluster.services.core import intake
from cluster.services.core.gate import Gate
from cluster.services.core.health import Health
from cluster.services.core.slices import run_at_once
from cluster.services.core.state_gateway import StateGateway
from cluster.services.core.streams import Streams
from cluster.services.core.versions import explain_unserved_version, refuse_unserved
from cluster.services.members.cluster import ClusterService
from cluster.services.members.membership import Hosting
from cluster.services.members.redemption import Redemption
from cluster.services.problems.calls import SiteWithProblems
from cluster.services.rules.rules import RulesService
from cluster.services.server import HEALTH_NAMES, PhoneServicers, build_server
from cluster.services.sessions.self_service import SelfService
from cluster.services.sign_in.authentication import AuthenticationService
from cluster.services.sign_in.hashing import HashPool
from cluster.services.sign_in.sign_ins import SignIns
from cluster.services.staff.console import ConsoleService
from cluster.services.staff.console_sessions import ConsoleSessions
from cluster.services.tokens.passkeys import Passkeys
from cluster.services.users.user_details import PeopleService
from cluster.state.challenges.commands import ReturnLease
from cluster.state.clients.reads import is_revoked
from cluster.state.core.names import ALL_ADDRESSES
from cluster.state.core.records import Role
from cluster.state.members import reads as member_reads
from cluster.state.members.trials import trial_of
from cluster.state.site.writing import latest_file
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from watchword.lookups import host_of

HEALTH_INTERVAL_S = 0.05
POLICY_INTERVAL_S = 1.0
TRANSFER_S = 2.0
LAST_DATA_FILE_S = 45.0  # half of the time that systemd and the containers allow for a stop
LAST_EVENTS_S = 1.0
LAST_ARCHIVE_S = 2.0


class NodeExit(NamedTuple):
    """How a node ended. `reason` says why in one line, after a failure."""

    code: int
    reason: str = ""
    errno: int = 0


def run(prepared: PreparedNode, manager: ServiceManager, log: FilteringBoundLogger, threshold: Threshold) -> NodeExit:
    """Serve until SIGTERM, SIGINT or a failure. `threshold` is the log's level, which the configuration can change.

    Raises:
        NodeError: an address can't be listened on.
    """
    if advice := advise_on_changed_address(
        prepared.configuration, prepared.opened.members.get(prepared.opened.member_id)
    ):
        log.warning("address_changed", way_out=advice)
    if prepared.repaired_from:
        log.warning("last_known_good_used", file=str(prepared.repaired_from))
    interpreter.prepare()
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(_run(prepared, manager, log, threshold))


async def _run(
    prepared: PreparedNode, manager: ServiceManager, log: FilteringBoundLogger, threshold: Threshold
) -> NodeExit:
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda _, context: _log_unhandled_error(log, context))
    # One handler serves all steps. With one for each, a signal that arrives between two steps would be lost.
    terminated: asyncio.Future[None] = loop.create_future()
    with handling_signals(lambda: None if terminated.done() else terminated.set_result(None), log):
        await _wait_for_names(prepared, manager, log, terminated)
        ended = NodeExit(EXIT_STOPPED)
        fence = read_fence(prepared.configuration.directory)
        if fence is None and not terminated.done():
            node = Node(prepared, log, threshold)
            terminated.add_done_callback(lambda _: node.stop())
            ended = await _serve(node, manager)
            fence = node.fence
        if fence is not None and ended.code == EXIT_STOPPED and not terminated.done():
            manager.report_ready()
            feeding = asyncio.create_task(manager.feed_watchdog())
            await fencing.stand_by(prepared, fence, log, terminated)
            feeding.cancel()
    if ended.code == EXIT_STOPPED:
        prepared.lock.release()
    return ended


async def _wait_for_names(
    prepared: PreparedNode, manager: ServiceManager, log: FilteringBoundLogger, terminated: asyncio.Future[None]
) -> None:
    """Wait until the host names that the node listens on resolve, or until it is told to stop."""
    hosts = [address.host for address in prepared.configuration.ports.values()]
    why = ""

    def on_wait(host: str, reason: str) -> None:
        nonlocal why
        why = f"{host}: {reason}; correct DNS, and the node starts by itself"
        log.warning("waiting_for_name", host=host, reason=reason)

    waiting = asyncio.ensure_future(wait_for_names(hosts, on_wait))
    terminated.add_done_callback(lambda _: waiting.cancel())
    while True:
        finished, _ = await asyncio.wait({waiting}, timeout=NAME_RETRY_S)
        if finished:
            return
        if why:
            manager.report_waiting(why)


async def _serve(node: Node, manager: ServiceManager) -> NodeExit:
    await node.start()
    manager.report_ready()
    feeding = asyncio.create_task(manager.feed_watchdog())
    code = await node.wait_until_stopped()
    if node.fence is None:
        manager.tell("STOPPING=1")
    if code == EXIT_STOPPED:
        await node.end()
    else:
        await node.abandon()
    feeding.cancel()
    return NodeExit(code, node.reason, node.errno)


def _log_unhandled_error(log: FilteringBoundLogger, context: dict[str, Any]) -> None:
    """Log an error that no task handles. Its message is left out, since it may quote a request."""
    error = context.get("exception")
    if isinstance(error, BaseException):
        log.error("unhandled", exc_info=error)
    else:
        log.warning("asyncio", source=type(context.get("transport") or context.get("task")).__name__)


class Node:
    """Creates the parts of one node, connects them, and owns their tasks. It decides nothing about users or data.

    A call arrives at the `ClientPort`, and the `Gate` checks its certificate and role. A servicer turns it into a
    command, which the `StateGateway` passes to the `Consensus`. Once a majority has stored the command, every node
    applies it to its `State`. This node then answers with the result, and writes the events to its audit trail.

    Beside the calls, tasks report the node's health, write data files and backups, check the stored files, and follow
    changes of the configuration and the certificates. If one of them fails, the node stops.

    Call `start`, wait for `wait_until_stopped`, and then call `end`, or `abandon` after a failure.
    """

    def __init__(self, prepared: PreparedNode, log: FilteringBoundLogger, threshold: Threshold) -> None:
        self._configuration = prepared.configuration
        self._options = prepared.configuration.options
        self._opened = prepared.opened
        self._is_temporary = prepared.is_temporary
        self._clock = prepared.clock
        self._clock_trusted = True
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._stopped: asyncio.Future[int] = self._loop.create_future()
        self.reason = ""  # why the node failed
        self.errno = 0
        self.fence: Fence | None = None
        self._wide_intake = False
        self._automatic_backups: AutomaticBackups | None = None
        self._backups_task: asyncio.Task[None] | None = None
        self._tasks: list[asyncio.Task[None]] = []
        limits = trail_limits(self._options.events)
        # Each step uses parts that the steps before it have created.
        self._create_consensus(limits)
        self._create_services()
        self._create_client_port()
        self._create_maintenance(prepared, threshold, limits)
        self._metrics = metrics_responder(self._metric_sources())
        self._health = Health(HEALTH_NAMES)

    def _create_consensus(self, limits: TrailLimits) -> None:
        """Create the consensus, the audit trail that it writes to, and the two views of it that the services use."""
        self._events = open_event_writer(
            RealFiles(),
            self._opened,
            limits,
            wall_ms=self._clock.wall_ms,
            log=self._log,
            on_defect=self._on_trail_defect,
        )
        self._consensus = Consensus(
            files=RealFiles(),
            opened=self._opened,
            options=self._options,
            tls=peer_contexts(*self._configuration.tls_files, self._opened.keys.keks),
            clock=self._clock,
            random=SystemRandom(),
            observation=Observation(self._events, Measures(), Problems(self._clock.wall_ms)),
            on_failure=self._on_failure,
            log=self._log,
        )
        self._views = ClusterViews(self._consensus)
        directory = self._configuration.directory
        self._pausing = Pausing(directory, self._consensus, self._views, self._log)
        self._notices = Notices(directory, self._consensus, self._pausing.watch, self._log)
        self._gateway = StateGateway(LocalReplicatedState(self._consensus), self._pausing.find_hold)

    def _create_services(self) -> None:
        """Create the services that outlast a gRPC server, which is replaced with each new certificate."""
        self._hashes = HashPool()
        self._sign_ins = SignIns(self._gateway, self._hashes, os.urandom)
        self._authentication, self._phones, self._self_service = self._make_user_servicers()
        self._status = StatusWithReports(self._views, self._clock.wall_ms)
        self._backups = make_on_demand_backups(self._consensus, self._log, self._backup_recipients)
        self._trail = self._make_trail_reader()
        self._site = SiteWithProblems(self._gateway, IssuingAuthority(), self._status, self._clock.wall_ms)
        self._views.offsite = self._site.offsite_copy
        self._console = self._make_console_service()
        self._call_streams = Streams()

    def _create_client_port(self) -> None:
        """Create the port for clients, with the check of its callers and the limit of its connections."""
        observation = self._consensus.observation
        self._gate = self._make_gate(observation.measures)
        self._connections = ConnectionWatch(connections_max(raise_limit()), observation.problems, self._log)
        self._client_port = ClientPort(
            self._configuration.ports["client_address"], self._build_server, drain_s=float(self._options.limits.drain_s)
        )

    def _create_maintenance(self, prepared: PreparedNode, threshold: Threshold, limits: TrailLimits) -> None:
        """Create the parts that look after the node's files: new data files, reloading, and the scrub."""
        self._policy = SnapshotPolicy(
            self._consensus.journal, self._options.snapshots, self._opened.data_file.position.index
        )
        self._files = FileReloader(
            prepared,
            self._consensus,
            self._client_port,
            policy=self._policy,
            threshold=threshold,
            trail_limits=limits,
            follow_backups=self._follow_backups,
            log=self._log,
        )
        self._scrub = Scrub(self._consensus, RealFiles(), self._log)

    def _make_trail_reader(self) -> TrailReader:
        return TrailReader(
            self._opened.directory / DIRECTORY,
            lambda: self._consensus.state,
            is_current=lambda: self._views.is_ready() and not self._events.is_stalled(),
        )

    def _make_console_service(self) -> ConsoleService:
        passkeys = Passkeys(self._gateway, self._hashes, os.urandom, self._clock.wall_ms)
        return ConsoleService(
            self._gateway, self._sign_ins, passkeys, self._status, self._site.problems, self._trail, self._clock.wall_ms
        )

    def _make_gate(self, measures: Measures) -> Gate:
        return Gate(
            cluster_id=self._opened.identity.cluster_id,
            roles_of=self._roles_of,
            is_revoked=self._is_revoked,
            sessions=ConsoleSessions(self._gateway, self._clock.wall_ms),
            api_keys=ApiKeysService(self._gateway, self._clock.wall_ms),
            is_current=self._views.is_ready,
            hold=self._pausing.find_hold,
            check_version=lambda method, metadata: refuse_unserved(self._consensus.state, method, metadata),
            incarnation=f"{self._opened.identity.incarnation_counter}-{self._opened.identity.incarnation_id}",
            log=self._log,
            on_call=measures.record_call,
            on_certificate=self._views.presented.note,
            on_incarnation=self._views.refusing.note,
        )

    def _make_user_servicers(self) -> tuple[AuthenticationService, PhoneServicers, SelfService]:
        passkeys = Passkeys(self._gateway, self._hashes, os.urandom, self._clock.wall_ms)
        room = self._consensus.observation.waiting_room
        own_proposals = self._consensus.own_proposals

        def return_lease(name: str, epoch: int, until_ms: int) -> None:
            own_proposals.submit(ReturnLease(name, epoch, until_ms), f"return-{name}-{epoch}", lambda _outcome: None)

        beginner = Beginner(self._gateway, self._hashes, os.urandom)
        challenges = ChallengesService(self._gateway, beginner, room, self._clock.wall_ms, self._views.is_cut_off)
        app = AppService(self._gateway, passkeys, room, self._clock.wall_ms)
        phones = PhoneServicers(
            challenges,
            ErrandsService(self._gateway, beginner, room, return_lease, self._views.stale_cause),
            PhonesService(self._gateway, beginner, challenges),
            app,
            StoreAppService(self._gateway, app, self._hashes, self._clock.wall_ms),
        )
        parts = (beginner, challenges)
        portal = SelfService(self._gateway, self._sign_ins, passkeys, parts, os.urandom)
        return AuthenticationService(self._gateway, self._sign_ins, passkeys), phones, portal

    def _backup_recipients(self) -> Sequence[str]:
        """The recipients of the scheduled backups. A node that makes none takes those in the site file."""
        state = self._consensus.state
        if self._automatic_backups is not None:
            return permitted_recipients(state, self._automatic_backups.options.recipients)
        return permitted_recipients(state, self._options.backups.recipients or recipients_in(latest_file(state)))

    def _follow_backups(self, options: BackupOptions) -> None:
        """Start, replace or end the archive and the scheduled backups."""
        if self._automatic_backups is not None and self._backups_task is not None:
            if options == self._automatic_backups.options:
                return
            self._backups_task.cancel()
            self._tasks.remove(self._backups_task)
            self._automatic_backups.close()
        backups = None
        if options.directory and trial_of(self._consensus.state) is None:
            path = str(self._configuration.path.parent / options.directory)
            backups = AutomaticBackups(self._consensus, options, path, self._log)
            self._backups_task = self._loop.create_task(backups.watch())
            self._backups_task.add_done_callback(self._on_task_ended)
            self._tasks.append(self._backups_task)
        self._automatic_backups = backups
        self._consensus.archiving = backups
        self._views.archiving = backups

    # Start

    async def start(self) -> None:
        """Listen on the ports, and join the consensus.

        Raises:
            AddressError: one of the addresses can't be listened on.
        """
        if reason := await intake.find_failure():
            self._log.warning("wide_intake_off", reason=reason)
        self._wide_intake = not reason
        ports = self._configuration.ports
        peers = listen(ports["peer_address"], "peer_address")
        if "metrics_address" in ports:
            await self._metrics.start(listen(ports["metrics_address"], "metrics_address"))
        try:
            await self._client_port.open(self._files.certificate.tls)
        except AddressError:
            peers.close()
            raise
        self._events.start()
        self._consensus.links.told_of_failover = self._on_notice
        self._consensus.links.on_serving_peer = self._pausing.watch.on_serving_peer
        self._consensus.engine.delay_first_election(self._pausing.watch.election_delay_s)
        self._consensus.start(peers)
        self._start_tasks()
        self._follow_backups(self._options.backups)
        days = days_left(self._files.certificate.tls.chain_pem, self._clock.wall_ms())
        self._log.info(
            "started",
            member=self._opened.member_id,
            clients=str(self._configuration.client),
            peers=str(self._configuration.peer),
            index=self._opened.state.position.index,
            last_index=self._opened.journal.last_index,
            certificate_days_left=days,
        )
        if days < DAYS_LOW:
            self._log.warning("certificate_ends_soon", days_left=days, file=str(self._configuration.certificate_file))

    def _start_tasks(self) -> None:
        """Start the background tasks, except that of the backups. If one of them fails, the node stops."""
        certificate = self._files.certificate
        coroutines = (
            self._watch_health(),
            self._maintain(),
            self._files.watch(),
            self._scrub.run(),
            self._console.keep_up(),
            self._connections.run(self._client_port.addresses, self._clock.monotonic),
            keep_addresses(self._configuration.directory, self._known_hosts),
            DiskForecast(self._opened.directory, self._clock.monotonic).run(self._consensus.observation.problems),
            follow_authority(self._consensus, certificate, self._is_settled, self._backup_recipients, self._log),
            follow_site_names(self._consensus, certificate, self._views.is_ready),
            self._make_bootstrap_port().run(),
            fencing.announce(self._notices.list_due, lambda: self._consensus.links.client_tls),
        )
        self._tasks = [self._loop.create_task(coroutine) for coroutine in coroutines]
        for task in self._tasks:
            task.add_done_callback(self._on_task_ended)

    def _needed_hosts(self) -> set[str]:
        """The hosts that this node listens on, or connects to."""
        listening = {each.host for each in self._configuration.ports.values()} - {ALL_ADDRESSES}
        return listening | self._consensus.links.hosts

    def _known_hosts(self) -> set[str]:
        """The needed hosts, the nodes that this one fences, and those that commands on this machine connect to."""
        state = self._consensus.state
        fenced = (peer for _, peers in self._notices.list_all() for peer in peers)
        clients = (each.client_address for each in member_reads.members(state).values())
        return self._needed_hosts() | {*map(host_of, (*clients, *fenced))}

    def _metric_sources(self) -> Sources:
        return Sources(
            self._consensus,
            self._views,
            self._gate,
            chain_pem=lambda: self._files.certificate.tls.chain_pem,
            offsite=self._site.offsite_copy,
            problems=lambda: run_at_once(self._site.problems()).problems,
            machines=self._site.machine_list,
            loads=self._status.loads,
            connections=self._connections,
        )

    def _make_hosting(self) -> Hosting:
        return Hosting(Leadership(self._consensus), IssuingAuthority(), os.urandom, self._trusted_roots)

    def _trusted_roots(self) -> bytes:
        return b"" if self._client_port.is_distrusting else self._files.certificate.tls.root_pem

    def _is_settled(self) -> bool:
        return self._views.is_ready() and not self._client_port.is_distrusting

    def _make_bootstrap_port(self) -> BootstrapPort:
        return BootstrapPort(
            self._configuration,
            Redemption(self._gateway, self._make_hosting(), self._clock.wall_ms),
            lambda: self._files.certificate.tls,
            self._consensus.observation.problems,
            self._log,
        )

    def _build_server(self) -> aio.Server:
        return build_server(
            gate=self._gate,
            authentication=self._authentication,
            administration=AdministrationService(
                self._gateway,
                IssuingAuthority(),
                self._sign_ins,
                random_bytes=os.urandom,
                wall_ms=self._clock.wall_ms,
            ),
            cluster=ClusterService(
                self._status,
                self._gateway,
                self._make_hosting(),
                self._clock.wall_ms,
            ),
            health_servicer=self._health,
            events=EventsService(
                self._trail, self._trail.pseudonym_of, self._views.trail_stale_cause, node=self._options.name
            ),
            backup=BackupService(self._gateway, self._backups),
            people=PeopleService(self._gateway, self._hashes, os.urandom),
            phones=self._phones,
            self_service=self._self_service,
            console=self._console,
            api_keys=ApiKeysService(self._gateway, self._clock.wall_ms),
            site=self._site,
            rules=RulesService(self._gateway, self._hashes, self._clock.wall_ms, self._console.samples),
            call_streams=self._call_streams,
            connections_max=self._connections.limit,
            wide_intake=self._wide_intake,
        )

    def _roles_of(self, identity: str) -> frozenset[Role]:
        return self._consensus.state.roles_of(identity)  # a snapshot replaces the state

    def _is_revoked(self, identity: str) -> bool:
        return is_revoked(self._consensus.state, identity)

    # While it runs

    async def _watch_health(self) -> None:
        services = ServicesWait(None if self._is_temporary else control_file(SERVICES_STARTING), self._options.name)
        while True:
            self._pausing.watch.tick()
            self._views.hold = self._pausing.find_hold()
            self._set_serving(serving=self._views.is_ready() and self._views.hold is None)
            self._consensus.observation.problems.set("version_too_old", explain_unserved_version(self._consensus.state))
            if self._views.serving:
                services.update(self._consensus.state, self._clock.monotonic())
            self._views.awaits_services = not services.is_over
            was_open = self._views.takes_calls and self._views.hold is None
            takes_calls = self._views.serving or (was_open and self._views.awaits_election())
            if takes_calls != self._views.takes_calls:
                self._views.takes_calls = takes_calls
                self._health.set_serving(serving=takes_calls)
            await asyncio.sleep(HEALTH_INTERVAL_S)

    def _on_task_ended(self, task: asyncio.Task[None]) -> None:
        """Stop the node if a background task has failed."""
        if task.cancelled():
            return
        error = task.exception()
        if isinstance(error, Exception):
            self._consensus.fail(error)

    def _set_serving(self, *, serving: bool) -> None:
        if serving != self._views.serving:
            self._views.serving = serving
            links = self._consensus.links
            links.own = replace(links.own, is_serving=serving)
            self._log.info("serving" if serving else "not_serving")

    async def _maintain(self) -> None:
        """Write data files when they are due, and compare the clock with the other nodes'."""
        dns = DnsWatch()
        while True:
            await asyncio.sleep(POLICY_INTERVAL_S)
            if self._consensus.failed:
                return
            self._policy.count(self._consensus.data_files.current.position.index)
            age_ms = self._clock.wall_ms() - self._consensus.data_files.current.created_ms
            if self._policy.is_due(age_ms) and self._consensus.data_files.is_settled:
                await self._write_data_file()
            else:
                with suppress(OSError):  # the scrub reports a missing directory
                    await self._check_disk_space()
            self._check_clock()
            self._consensus.observation.problems.set("dns_failing", dns.problem(self._needed_hosts()))
            self._consensus.observation.problems.set("disk_slow", self._consensus.syncing.problem())
            report_refusals(self._consensus)
            self._notices.report_problems()
            self._views.peer_problems.update()

    async def _write_data_file(self) -> None:
        """Write a data file, unless that would leave the journal without disk space."""
        if await self._check_disk_space():
            self._consensus.write_data_file()

    async def _check_disk_space(self) -> bool:
        """Whether the disk has room for a data file. If not, that is a problem."""
        free = await asyncio.to_thread(free_bytes, str(self._consensus.opened.directory))
        lack = disk_space_problem(free, self._consensus.data_files.current.size_bytes)
        self._consensus.observation.problems.set("disk_nearly_full", lack)
        return lack is None

    def _check_clock(self) -> None:
        """Report a clock that jumped, and trust it again as soon as a majority of the clocks agrees with it."""
        status = self._consensus.engine.status()
        trusted = self._clock.is_trusted()
        if self._clock_trusted and not trusted:
            confirm = "confirm it with `watchword node accept-clock`"
            way_out = f"correct the clock, then {confirm}"
            if status.peers:
                way_out = f"correct the clock (the node trusts it again once it agrees with a majority), or {confirm}"
            self._log.warning("clock_jumped", way_out=way_out)
            text = f"the wall clock jumped, so this node accepts no changes: {way_out}"
            self._consensus.observation.problems.set("clock_jumped", text)
        voters = self._consensus.engine.configuration.voters
        offsets_ms = [peer.clock_offset_ms for peer in status.peers if peer.member_id in voters]
        if self._clock.compare_with_voters(offsets_ms, len(offsets_ms) + 1):
            self._log.warning("clock_agrees_again")
        elif trusted and not self._clock_trusted:
            self._log.warning("clock_accepted")
        self._clock_trusted = self._clock.is_trusted()
        if self._clock_trusted:
            self._consensus.observation.problems.clear("clock_jumped")
        ahead_ms = log_ahead_ms(self._consensus.state.position.stamp_ms, self._clock.wall_ms())
        self._consensus.observation.problems.set("log_ahead_of_clock", log_ahead_text(ahead_ms))

    def _on_notice(self, notice: Notice) -> None:
        """Stop serving if a failover or a restore has replaced this node."""
        fence = self._notices.receive(notice)
        if fence is not None and not self._stopped.done():
            self.fence = fence
            self._stopped.set_result(EXIT_STOPPED)

    def _on_failure(self, error: Exception) -> None:
        """Stop the node after an error in storage or consensus."""
        reason = str(error) if isinstance(error, DatastoreError | RaftError) else type(error).__name__
        self._log.error("stopped_on_failure", reason=reason, exc_info=error)
        if not self._stopped.done():
            self.reason = reason
            self.errno = errno_of(error)
            self._stopped.set_result(exit_code_of_failure(error))

    def _on_trail_defect(self, error: Exception) -> None:
        """Stop the node. Called in the thread that writes the audit trail."""
        self._loop.call_soon_threadsafe(self._consensus.fail, error)

    # Shutdown

    def stop(self) -> None:
        """Begin a graceful shutdown, as SIGTERM does."""
        if not self._stopped.done():
            self._stopped.set_result(EXIT_STOPPED)

    async def wait_until_stopped(self) -> int:
        return await self._stopped

    def _stop_serving(self) -> None:
        """End the background tasks, and all calls that would otherwise stay open."""
        for task in self._tasks:
            task.cancel()
        self._pausing.watch.on_stop()
        self._notices.close()
        self._set_serving(serving=False)
        self._views.takes_calls = False
        self._health.close()
        self._authentication.streams.drain()
        self._call_streams.drain()
        self._consensus.observation.waiting_room.close()
        self._trail.close()
        self._backups.close()

    async def end(self) -> None:
        """Shut down in the order that the module docstring describes."""
        self._log.info("stopping")
        self._stop_serving()
        await self._client_port.close(self._client_port.drain_s if self.fence is None else 0.2)
        self._hashes.close()
        if self.fence is None:
            await self._consensus.hand_leadership_over(TRANSFER_S)
        else:
            await asyncio.to_thread(write_fence, self._configuration.directory, self.fence)
        if self._automatic_backups is not None:
            await self._automatic_backups.archive_before_stop(LAST_ARCHIVE_S)
            self._automatic_backups.close()
        if not self._is_temporary:
            await self._write_last_data_file()
        await self._consensus.close()
        if not await asyncio.to_thread(self._events.close):
            self._log.warning("events_left_to_the_journal", waiting=self._events.unsynced_count)
        await self._pausing.close()
        await self._metrics.close()
        self._log.info("stopped")

    async def _write_last_data_file(self) -> None:
        """Write a final data file to speed up the next start. Nothing is lost without it, so a slow one is dropped."""
        try:
            async with asyncio.timeout(LAST_DATA_FILE_S):
                await self._consensus.finish_data_file()
                await self._write_data_file()
                await self._consensus.finish_data_file()
        except TimeoutError:
            self._log.warning("last_data_file_skipped")

    async def abandon(self) -> None:
        """Shut down after a failure: notify the clients and close everything that is open."""
        self._hashes.close()
        self._stop_serving()
        await self._client_port.close(0.2)
        await self._pausing.close()
        await self._metrics.close()
        # The journal has the events that cannot be written any more.
        await asyncio.to_thread(self._events.close, LAST_EVENTS_S)
