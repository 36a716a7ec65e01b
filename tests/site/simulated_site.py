"""One machine of a site with default settings, on a simulated clock.

These parts are the product's own: the state, the list of problems, the archive and the backups, the client library's
calls, and the main loops of the directory and alerts connectors. There is no Raft and no network, and the directory
never changes. The agent, the email connector and the drill are reduced to what they tell the cluster.
"""

import asyncio
import re
import selectors
from contextlib import nullcontext
from dataclasses import fields
from datetime import UTC, datetime
from itertools import count, cycle
from pathlib import Path
from random import Random
from types import SimpleNamespace

import structlog

from agent.browser_certificates import report_of
from cluster.node import cluster_views
from cluster.node.backup import automatic_backups
from cluster.node.configuration.options import BackupOptions
from cluster.node.problems import Problems
from cluster.raft.entries import Group, pack_groups
from cluster.services.core import gate
from cluster.state.core.codec import pack, pack_group
from connectors.alerts import configuration as alerts_configuration
from connectors.alerts import options as alerts_options
from connectors.alerts import running as alerts
from connectors.alerts.channels import Result
from connectors.directory import daemon, run
from connectors.directory.configuration import Access, Configuration
from connectors.directory.options import DirectoryOptions, ItemOptions, Options
from connectors.durations import MILLISECONDS
from connectors.lease import always_under_lease
from connectors.outgoing import Failover
from datastore.segment import JournalEntry
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.node.archive_stage import IDENTITY, KEYS, PATH, Worker
from tests.support.services.direct_node import MEMBER_ID, DirectNode
from tests.support.state.fixtures import OPERATOR, START_MS
from tests.support.state.site import PREFIX, Site, needs_of
from watchword.incarnation import IncarnationMemory
from watchword.internal_client import InternalClient
from watchword.v1 import site_pb2
from watchword.v1.events_pb2 import AuditEvent, ReadEventsResponse
from watchword.version import __version__

DAY_S = 86_400
STEP_S = 20  # timers fire up to this late, which is within the 30 seconds of a lease
SERVICES = ("alerts", "backups", "directory", "mail", "portal")
DRILL_TIMER = Path(__file__).parents[2] / "packaging/watchword-drill.timer"
LOG = structlog.wrap_logger(structlog.ReturnLogger(), wrapper_class=structlog.make_filtering_bound_logger(50))


class Clock(selectors.SelectSelector):
    """Moves the time whenever the event loop would wait."""

    seconds = 0

    def select(self, timeout=None):
        self.seconds += STEP_S * (timeout != 0)
        return []

    def monotonic(self):
        return self.seconds

    def wall_ms(self):
        return START_MS + self.seconds * 1000

    def is_trusted(self):
        return True


class Loop(asyncio.SelectorEventLoop):
    def __init__(self, clock):
        super().__init__(clock)
        self.time = clock.monotonic

    async def run_in_executor(self, _executor, work, *arguments):
        return work(*arguments)


class Node(DirectNode):
    """Applies commands at the clock's time, and keeps the journal that the archive reads."""

    def __init__(self, state, clock):
        self.clock, self.entries, self.base_index = clock, [], state.position.index
        super().__init__(state)
        self.trail, self.has_events, self.problems = [], asyncio.Event(), Problems(clock.wall_ms)
        consensus = SimpleNamespace(
            state=state,
            clock=clock,
            keys=KEYS,
            journal=self,
            pace=SimpleNamespace(pause=lambda: None),
            observation=self,
            engine=SimpleNamespace(leads=True),
            replica=SimpleNamespace(digest_at=lambda _index: None),
            opened=SimpleNamespace(identity=IDENTITY, member_id=MEMBER_ID),
            own_proposals=SimpleNamespace(submit=self._submit_own),
        )
        self.backups = automatic_backups.AutomaticBackups(consensus, BackupOptions(), PATH, LOG)

    now_ms = property(lambda self: self.clock.wall_ms(), lambda *_: None)

    def entries_between(self, after, last):
        return self.entries[after - self.base_index : last - self.base_index]

    def _commit(self, command):
        index, payload = self.state.position.index + 1, pack_group([command])
        self.entries.append(JournalEntry(pack_groups(self.now_ms, [Group(bytes(16), payload)]), index, 1))
        ((result,),) = self.state.apply(index, 1, self.now_ms, [payload])
        for number, each in enumerate(result.events):
            self.trail.append(AuditEvent(kind=each.kind, at_ms=self.now_ms, index=index, number=number))
            self.has_events.set()
        return result

    async def propose(self, command, _timeout_s, _client=""):
        return self._commit(command)

    def _submit_own(self, command, name, settled):
        settled(self._commit(pack(command, request_id=f"{name}-{self.now_ms}", client=f"{PREFIX}node/{MEMBER_ID}")))
        return True

    def cluster_status(self):
        status = super().cluster_status()
        status.node.archive.CopyFrom(cluster_views._make_archive_status(self.backups, None, self.state))
        for each in self.problems.list_all():
            status.node.problems.add(name=each.name, text=each.text)
        return status


class DirectClient(InternalClient):
    """Calls the services without a network."""

    _incarnations = IncarnationMemory(None)

    def __init__(self, node, services, identity):
        self._node = node
        self._timeout_s, self._new_request_id = 5, map(str, count()).__next__
        self._stubs = SimpleNamespace(
            **{each.name: Stub(identity, getattr(services, each.name)) for each in fields(services)}
        )

    async def _call(self, method, request, *_):
        return await method(self._stubs)(request)

    def _stubs_of(self, _endpoint):
        return self._stubs

    async def get_statuses(self):
        return {"": self._node.cluster_status()}

    async def read_events(self, request):
        trail, until_ms = self._node.trail, request.until_ms or 1 << 62
        read = len(trail)
        past = [each for each in trail if request.since_ms <= each.at_ms < until_ms]
        yield ReadEventsResponse(events=past[-request.limit :])
        while request.follow:
            if read == len(trail):
                self._node.has_events.clear()
                await self._node.has_events.wait()
            new, read = trail[read:], len(trail)
            yield ReadEventsResponse(events=new)


class Stub:
    def __init__(self, identity, servicer):
        self._identity, self._servicer = identity, servicer

    def __getattr__(self, name):
        service = next(each for each in type(self._servicer).__mro__ if each.__name__.endswith("Servicer"))
        method = f"/watchword.v1.{service.__name__.removesuffix('Servicer')}/{name}"
        caller, context = (
            gate.Caller(self._identity, method, lambda: None),
            SimpleNamespace(time_remaining=lambda: None),
        )

        async def call(request, **_):
            gate._caller.set(caller)
            return await getattr(self._servicer, name)(request, context)

        setattr(self, name, call)
        return call


class SimulatedSite:
    """`chain` is the web certificate. `alerts` and `heartbeats` get what the administrator would, with the time."""

    def __init__(self, monkeypatch, chain, kit_until_ms):
        self.clock, self.chain, self._kit_until_ms = Clock(), chain, kit_until_ms
        self.alerts, self.heartbeats, self.problems, self.synchronizations = [], [], set(), 0
        files = MemoryFiles(Random(0))
        files.make_directory(PATH)
        own_time = SimpleNamespace(
            time_ns=lambda: self.clock.wall_ms() * 1_000_000, monotonic=self.clock.monotonic, sleep=lambda _: None
        )
        for module in (alerts, run):
            monkeypatch.setattr(module, "time", own_time)
        monkeypatch.setattr(automatic_backups, "WorkerThread", lambda _: Worker())
        monkeypatch.setattr(automatic_backups, "BackupFiles", lambda: files)
        monkeypatch.setattr(alerts, "report_in_background", nullcontext)
        for module in (alerts, daemon):
            monkeypatch.setattr(module, "cluster_client", lambda name, **_: nullcontext(self._program(name)))
        monkeypatch.setattr(run, "compare", self._compare)
        monkeypatch.setattr(run, "watch_accounts", self._watch_accounts)
        site = Site()
        site.activate(needs=needs_of(**dict.fromkeys(SERVICES, ())))
        self._machine, self._changed_ms = site.add_machine("node-1"), site.changed_ms
        self.node = Node(site.state, self.clock)

    def run(self, seconds, *further):
        """Runs the site for this time, together with these coroutines."""
        with asyncio.Runner(loop_factory=lambda: Loop(self.clock)) as runner:
            runner.run(self._run(seconds, further))
        self.node.hashes.close()

    async def _run(self, seconds, further):
        self._services = self.node.services(None, LOG)
        self.operator, self._agent = self.client(OPERATOR), self.client(self._machine)
        await self.operator.record_kit(site_pb2.RecoveryKit(client="kit", until_ms=self._kit_until_ms, verified=True))
        directory = Options(
            profile="",
            directory=DirectoryOptions("ldap", ("ldaps://dc",), "cn=a", "file:a"),
            items=(ItemOptions("all"),),
        )
        alerting = alerts_options.Options(profile="", heartbeat="file:a")
        programs = (
            self._report(),
            self._back_up(),
            self._drill(),
            always_under_lease(self._program("mail"), "mail", lambda _: asyncio.Future(), LOG),
            daemon.serve(Configuration(directory, "directory", Access(Failover(["dc"], "directory"), "", "")), LOG),
            alerts.run(alerts_configuration.Configuration(alerting, "alerts", {"email": self}, self), LOG),
        )
        async with asyncio.TaskGroup() as group:
            tasks = [*map(group.create_task, (*programs, *further))]
            await asyncio.sleep(seconds)
            for each in tasks:
                each.cancel()

    def client(self, identity):
        return DirectClient(self.node, self._services, identity)

    def _program(self, service):
        client = self.client(f"{self._machine}/{service}")
        list_problems = client.list_problems

        async def listed():
            """An agent calls the nodes each second, so it has done that since the clock's last step."""
            await self._agent._call(lambda stubs: stubs.site.Follow, site_pb2.FollowRequest())
            found = await list_problems()
            self.problems.update(each.name for each in found)
            return found

        client.list_problems = listed
        return client

    async def _compare(self, *_, full, **__):
        self.synchronizations += 1
        return run.Comparison((), (), 0, 0, full=full, mark="1")

    async def _watch_accounts(self, *_, **__):
        return []

    async def _report(self):
        entrance = SimpleNamespace(host="mfa.example.org", source="file")
        while True:
            report = site_pb2.MachineReport(changed_ms=self._changed_ms, revision=1, release=__version__)
            for each in SERVICES:
                report.programs.add(name=each, services=[each])
            now = datetime.fromtimestamp(self.clock.wall_ms() / 1000, UTC)
            report.certificates.append(report_of(entrance, self.chain, now))
            await self._agent.report_machine(report)
            await asyncio.sleep(300)

    async def _back_up(self):
        while True:
            for _ in ("list", "write"):
                self.node.backups._tick()
            await asyncio.sleep(automatic_backups.TICK_S)

    async def _drill(self):
        """Follows the packaged timer, with its shortest and its longest random delay in turn."""
        timer = DRILL_TIMER.read_text()
        hour, minute = map(int, re.search(r"^OnCalendar=\*-\*-\* (\d+):(\d+):00$", timer, re.M).groups())
        delay, unit = re.search(r"^RandomizedDelaySec=(\d+)(\w+)$", timer, re.M).groups()
        for delay_s in cycle((1, int(delay) * MILLISECONDS[unit] / 1000)):
            await asyncio.sleep((hour * 3600 + minute * 60 - self.clock.wall_ms() // 1000) % DAY_S + delay_s)
            await self.operator.record_drill(site_pb2.Drill())

    async def send(self, message):
        self.alerts += [(self.clock.seconds, each.kind, each.name) for each in message.alerts]
        return Result(has_arrived=True)

    async def call(self):
        self.heartbeats.append(self.clock.seconds)
        return Result(has_arrived=True)
