"""The alerts of one or two machines, with a simulated cluster and clock."""

import asyncio
import errno
import random
from dataclasses import replace
from types import SimpleNamespace

import pytest
import structlog

from agent.children import Children
from agent.node_units import NodeUnits, why_stopped
from agent.plans import Plan
from agent.processes import Supervised
from agent.program_files import OPTIONS_FILE
from cluster.state.clients.leases import ALERTS
from cluster.state.clients.records import CONNECTOR_MEMORY_BYTES_MAX
from connectors.alerts import own_node
from connectors.alerts.channels import Result
from connectors.alerts.collecting import HOUR_MS
from connectors.alerts.configuration import Configuration, load_configuration
from connectors.alerts.messages import EVENTS
from connectors.alerts.options import Options
from connectors.alerts.running import LEASE, Alerter
from connectors.outgoing import reported_failures
from watchword.errors import Unavailable
from watchword.problems import UNKNOWN, completed, critical, listed, notice, outage, warning
from watchword.v1.events_pb2 import AuditEvent, ReadEventsResponse
from watchword.v1.people_pb2 import HeldLease

BACKUPS = warning("share_unmounted", "the backup share is not mounted", machine="vpn-2")
PER_HOUR = 8


class Inbox:
    def __init__(self, site):
        self.site, self.messages, self.problem = site, [], ""
        self.attempts, self.pause_s, self.forbidden = 0, 0, None

    async def send(self, message=None):
        await self.site.meanwhile()
        self.attempts += 1
        if self.forbidden and self.forbidden in message.text:
            return Result(False, "it answers with HTTP 400", is_refused=True)
        if not self.problem:
            self.messages.append((self.site.now_ms, message))
        return Result(not self.problem, self.problem, pause_s=self.pause_s)

    call = send

    def count(self, kind, name=""):
        alerts = (each for _, message in self.messages for each in message.alerts)
        return sum(each.count for each in alerts if each.kind == kind and name in ("", each.name))


class Site:
    """The cluster as its client shows it, and two machines that run the connector."""

    def __init__(self):
        self.now_ms, self.problems, self.events, self.memory, self.has_quorum = 10**12, [], [], b"", True
        self.without_quorum = [critical("no_quorum", "no user can sign in")]
        self.email, self.webhook, self.heartbeat = Inbox(self), Inbox(self), Inbox(self)
        self.machines, self.holding = [self.new_machine(), self.new_machine()], None

    def new_machine(self, *, has_channels=True):
        options = Options(profile="", webhook="file:url", per_hour=PER_HOUR)
        channels = {"email": self.email, "webhook": self.webhook} if has_channels else {}
        configuration = Configuration(options, None, channels, self.heartbeat)
        return Alerter(self, configuration, structlog.wrap_logger(structlog.ReturnLogger(), []), lambda: self.now_ms)

    async def give_lease(self, number):
        if self.holding:
            self.holding.cancel()
            await asyncio.gather(self.holding, return_exceptions=True)
        if number is not None:
            self.holding = asyncio.create_task(self.machines[number].hold(HeldLease(name=LEASE)))
            await asyncio.sleep(0)

    async def meanwhile(self):
        pass

    async def run(self, seconds):
        for _ in range(seconds // 10):
            self.now_ms += 10_000
            for each in self.machines:
                await each.check()

    def happens(self, kind, count=1):
        for _ in range(count):
            self.events.append(AuditEvent(kind=kind, index=len(self.events) + 1, at_ms=self.now_ms, user_id="anna"))

    async def read_events(self, request):
        read, until_ms = 0, request.until_ms or 1 << 62
        while True:
            new, read = self.events[read:], len(self.events)
            yield ReadEventsResponse(events=[each for each in new if request.since_ms <= each.at_ms < until_ms])
            if not request.follow:
                return
            await asyncio.sleep(0)

    async def list_problems(self):
        return self.problems if self.has_quorum else self.without_quorum

    async def get_connector(self, _name):
        if not self.has_quorum:
            raise Unavailable("no quorum")
        return SimpleNamespace(memory=self.memory)

    async def put_connector(self, _lease, memory):
        assert len(memory) <= CONNECTOR_MEMORY_BYTES_MAX
        self.memory = memory


@pytest.fixture
async def site():
    made = Site()
    await made.give_lease(0)
    await made.run(10)
    yield made
    await made.give_lease(None)
    for each in made.machines:
        await each.stop_reading()
        each._servers.clear()  # other tests of this process would see its failures


def test_the_connector_and_the_cluster_use_the_same_names():
    assert LEASE == ALERTS


async def test_an_outage_leads_its_message_and_its_end_does_not(site):
    site.problems = [BACKUPS, outage("front_end_down", "no machine runs radius")]
    await site.run(100)
    site.problems = [BACKUPS]
    await site.run(100)
    (_, began), (_, ended) = site.email.messages
    assert began.subject == "Watchword: OUTAGE, users can't sign in: Problem (2)"
    assert began.text.splitlines()[1] == "- critical [front_end_down] no machine runs radius"
    assert ended.subject == "Watchword: Resolved (1)"


async def test_changes_that_weaken_the_site_cause_alerts_and_harmless_settings_do_not(site):
    for subject in ("protected_groups=", "lockout_failures=100", "preferred_location=berlin"):
        site.happens("settings_changed")
        site.events[-1].subject = subject
    kinds = ("exempt_group_joined", "problem_acknowledged", "group_joined", "of_a_later_release")
    for kind in kinds:
        site.happens(kind)
    await site.run(100)
    assert [site.email.count(kind) for kind in ("settings_changed", *kinds)] == [2, 1, 1, 0, 0]


async def test_a_problem_is_announced_once_and_another_machine_sends_its_end(site):
    site.problems = [BACKUPS, notice("intended", "no alert")]
    await site.run(50)
    assert site.email.messages == []
    await site.run(20)
    assert site.email.count("problem") == 1
    await site.give_lease(1)
    await site.run(200)
    site.problems = []
    await site.run(200)
    assert [each.subject for _, each in site.email.messages] == ["Watchword: Problem (1)", "Watchword: Resolved (1)"]


async def test_while_no_node_runs_the_message_says_why_this_machines_node_has_stopped(site, tmp_path):
    files = {OPTIONS_FILE: b'{"profile": "p", "webhook": "file:url"}', "url": b"https://chat.example.org"}
    program = Supervised(Plan("alerts", "", (), (), files), Children(tmp_path, tmp_path, ""), None)
    loaded = load_configuration(next(tmp_path.glob(f"alerts-*/{OPTIONS_FILE}")))
    site.machines[1]._configuration = replace(site.machines[1]._configuration, node_problems=loaded.node_problems)
    units, unit = NodeUnits("vpn-2", tmp_path, None), {"UnitFileState": "enabled", "ActiveState": "failed"}
    units._problem = why_stopped(unit | {"StatusErrno": str(errno.ENOSPC)}, "vpn-2", tmp_path)
    units.tell_alerts({"alerts": program})
    site.has_quorum, site.without_quorum = False, listed(completed({}, [warning(UNKNOWN, "")]), ())
    await site.run(70)
    assert "[disk_full@vpn-2] the disk of vpn-2 is full" in site.email.messages[-1][1].text
    site.has_quorum, units._problem = True, None
    units.tell_alerts({"alerts": program})
    await site.run(200)
    assert (site.email.count("resolved", "disk_full"), own_node.read(loaded.node_problems)) == (1, [])


async def test_a_problem_that_ends_within_the_minute_sends_nothing(site):
    site.problems = [BACKUPS]
    await site.run(40)
    site.problems = []
    await site.run(200)
    assert site.email.messages == []


@pytest.mark.parametrize(
    "listed",
    [
        warning("node_away", "it is off", machine="vpn-2"),
        warning("machine_silent", "it is off", machine="vpn-2"),
        warning("problems_unknown", "no list"),
        warning("share_unmounted", "intended", machine="vpn-2", acknowledged=True),
    ],
    ids=lambda each: each.name,
)
async def test_an_unknown_or_acknowledged_problem_gets_no_all_clear(site, listed):
    site.problems = [BACKUPS]
    await site.run(70)
    site.problems = [listed]
    await site.run(200)
    assert site.email.count("resolved") == 0, "a false all-clear"


async def test_a_thousand_lockouts_a_minute_keep_the_cap_and_delay_nothing_else(site):
    for _ in range(PER_HOUR + 2):
        site.happens("user_locked", 1000)
        await site.run(70)
    assert len(site.email.messages) <= PER_HOUR, "more than the cap"
    site.problems = [BACKUPS]
    await site.run(70)
    assert site.email.count("problem") == 1, "lockouts delayed a problem"
    site.happens("sign_in_reported")
    await site.run(70)
    assert (site.email.count("sign_in_reported"), site.email.count("user_locked")) == (1, 10_000)
    assert max(len(each.text) for _, each in site.email.messages) < 3000


@pytest.mark.parametrize("next_holder", [0, 1])
async def test_without_a_quorum_the_last_machine_sends_and_later_gives_the_all_clear(site, next_holder):
    site.happens("sign_in_reported")
    await site.give_lease(None)
    await site.machines.pop(0).stop_reading()
    site.has_quorum = False
    await site.run(70)
    assert (site.email.count("problem", "no_quorum"), site.email.count("sign_in_reported")) == (1, 1), "silence"
    site.machines.append(site.new_machine())
    site.has_quorum = True
    await site.give_lease(next_holder)
    await site.run(200)
    assert site.email.count("resolved", "no_quorum") == 1


async def test_a_failing_channel_is_reported_and_catches_up(site):
    site.webhook.problem = "connection refused"
    site.happens("bypass_issued")
    await site.run(200)
    assert reported_failures()["alerts", "webhook"] == "connection refused"
    site.webhook.problem = ""
    await site.give_lease(1)
    await site.run(90)
    assert (site.email.count("bypass_issued"), site.webhook.count("bypass_issued")) == (1, 1)
    assert ("alerts", "webhook") not in reported_failures()


async def test_a_machine_that_reaches_no_channel_gives_up_the_lease(site):
    site.webhook.problem = site.email.problem = "connection refused"
    site.problems = [BACKUPS]
    await site.run(200)
    assert isinstance(site.holding.exception(), Unavailable)


async def test_the_heartbeat_goes_on_while_alerts_can_be_delivered(site):
    site.problems = [BACKUPS]
    await site.run(240)
    assert len(site.heartbeat.messages) == 4
    site.problems, site.email.problem = [], "down"
    await site.run(80)
    site.heartbeat.messages.clear()
    await site.run(120)
    site.email.problem, site.has_quorum = "", False
    await site.run(120)
    assert site.heartbeat.messages == []


async def test_a_heartbeat_without_a_channel_stops_at_any_problem(site):
    await site.machines[0].stop_reading()
    site.machines = [site.new_machine(has_channels=False)]
    await site.give_lease(0)
    await site.run(120)
    assert len(site.heartbeat.messages) == 2
    site.problems = [BACKUPS]
    await site.run(120)
    assert len(site.heartbeat.messages) == 2, "a heartbeat during a problem"


async def test_a_refused_message_blocks_no_later_one(site):
    site.webhook.forbidden = "anna"
    site.happens("bypass_issued", 30)
    await site.run(100)
    site.problems = [BACKUPS]
    await site.run(100)
    assert (site.webhook.count("bypass_issued"), site.webhook.count("problem", BACKUPS.name)) == (30, 1)
    assert "anna" in site.email.messages[0][1].text


async def test_a_server_that_asks_for_a_pause_gets_it(site):
    site.webhook.problem, site.webhook.pause_s, site.problems = "it answers with HTTP 429", 300, [BACKUPS]
    await site.run(100)
    site.webhook.problem, site.webhook.pause_s = "", 0
    await site.run(200)
    assert (site.webhook.attempts, site.email.count("problem")) == (1, 1)
    await site.run(100)
    assert site.webhook.count("problem") == 1


async def test_more_problems_than_the_cluster_can_remember_are_announced_once(site):
    site.problems = [warning("service_failed", "é " * 200, subject=str(number)) for number in range(200)]
    await site.run(150)
    assert site.email.count("problem") == 200


@pytest.mark.parametrize("seed", range(3))
async def test_each_event_arrives_once_and_no_hour_exceeds_the_cap(site, seed):
    draw = random.Random(seed)

    async def meanwhile():
        site.happens(draw.choice([*EVENTS, "verify"]), draw.randrange(3))
        await asyncio.sleep(0)

    site.meanwhile = meanwhile
    for _ in range(40):
        await meanwhile()
        site.problems, site.email.problem = draw.choice([[], [BACKUPS]]), draw.choice(["", "", "down"])
        await site.give_lease(draw.randrange(2))
        await site.run(draw.randrange(200))
    del site.meanwhile
    site.problems, site.email.problem, site.now_ms = [], "", site.now_ms + HOUR_MS
    await site.run(200)
    for inbox in (site.email, site.webhook):
        assert [inbox.count(kind) for kind in EVENTS] == [sum(e.kind == kind for e in site.events) for kind in EVENTS]
        assert inbox.count("problem") == inbox.count("resolved")
        times = [at_ms for at_ms, _ in inbox.messages]
        assert all(later - first >= HOUR_MS for first, later in zip(times, times[PER_HOUR:], strict=False))


@pytest.mark.parametrize(("outlasts_s", "is_told"), [(0, False), (20, False), (200, True)])
async def test_a_consequence_is_only_in_the_json_unless_it_outlasts_its_cause(site, outlasts_s, is_told):
    failing = warning("archive_failing", "grant access", machine="vpn-2")
    late = warning("archive_lags", "it lags", machine="vpn-2")
    for found, seconds in (([failing], 20), ([failing, BACKUPS], 200), ([failing, BACKUPS, late], 200)):
        site.problems = listed(found, ())
        await site.run(seconds)
    ((_, first),) = site.email.messages
    assert (first.subject, "grant access" in first.text) == ("Watchword: Problem (1)", False), "a consequence is shown"
    assert {each.name: each.caused_by for each in first.alerts} == {
        "share_unmounted": "",
        "archive_failing": "share_unmounted@vpn-2",
    }
    for found, seconds in (([failing if is_told else late], outlasts_s), ([], 200)):
        site.problems = listed(found, ())
        await site.run(seconds)
    assert [("grant access" in each.text) for _, each in site.email.messages[1:]] == [is_told] * (1 + is_told)
    assert site.webhook.count("resolved") == 2


async def test_a_clock_that_is_ahead_at_the_first_start_hides_no_event():
    site = Site()
    site.now_ms -= 86_400_000  # the machines have read their clocks
    site.happens("verify")
    await site.give_lease(0)
    await site.run(20)
    site.happens("settings_changed")
    await site.run(120)
    await site.give_lease(None)
    await site.machines[0].stop_reading()
    assert len(site.email.messages) == 1
