"""Nodes compare their records: real states and default intervals, with one log and a simulated clock."""

import io
from functools import partial
from itertools import count
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from cluster.node.consensus import comparisons as node_part
from cluster.node.logs import make_logger
from cluster.services.problems.comparisons import find_record_problems
from cluster.state.core.commands import VERSION
from cluster.state.core.results import Code
from cluster.state.members import comparisons
from cluster.state.members.commands import AddMember, RemoveMember, ReportRecords, SettleMember
from cluster.state.members.records import COMPARED, COMPARISON, Member
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users.commands import AddUser
from cluster.state.users.records import USERS
from tests.support.state.fixtures import CLUSTER_ID, Driver, new_state, reloaded
from watchword.problems import id_of, severity_of

HOUR, DAY = 60, 24 * 60  # in minutes
DIFFERS, DISPUTED = "critical records_differ@node-1", "critical records_disputed"


def member_id(number):
    return f"{9 + number:02x}" * 16


class Node:
    """A node that applies the site's log when it is online. Its thread finishes one step after it began."""

    def __init__(self, site, number):
        self.site, self.member_id, self.state = site, member_id(number), reloaded(site.state)
        self.client = f"watchword://{CLUSTER_ID}/node/{self.member_id}"
        self.is_online, self.is_hanging, self.is_heard, self.ahead_ms = True, False, True, 0
        self.restart()

    def restart(self):
        self.state, self.work = reloaded(self.state), []
        self.part = node_part.Comparisons(
            self.member_id,
            self,
            state=lambda: self.state,
            status=lambda: SimpleNamespace(quorum=True, caught_up=True),
            worker=lambda *work: self.work.append(work),
            wall_ms=lambda: self.site.now_ms + self.ahead_ms,
            monotonic=lambda: self.site.now_ms / 1000,
            log=self.site.logger,
        )

    def submit(self, command, _name, _answered):
        if self.is_heard:
            assert self.site.run(command, client=self.client).code is Code.OK
            self.site.add_user(f"user-{self.site.requests}")  # so that a hash at any other index differs

    def step(self):
        while entry := self.site.entries.get(index := self.state.position.index + 1):
            self.state.apply(index, 1, *entry)
            self.part.on_entry_applied()
        if self.work and not self.is_hanging:
            work, then, _failed = self.work.pop()
            then(work())
        self.part.tick()

    def alter(self, by=1):
        user = self.state.read(USERS, b"anna")
        self.state._store.commit({(USERS.name, b"anna"): USERS.encode(replace(user, created_ms=user.created_ms + by))})


class Site(Driver):
    def __init__(self, nodes=3, version=VERSION):
        super().__init__(new_state(command_version=version))
        self.entries, self.begun, self.logger = {}, set(), make_logger(io.StringIO(), "info")
        self.run(AddUser("anna"))
        for number in range(2, nodes + 1):
            self.run(AddMember(member_id(number), f"node-{number}", f"host-{number}:1", f"host-{number}:2"))
            voters = [member_id(each + 1) for each in range(number)]
            self.state.configure(self.state.position.index + 1, 1, self.now_ms, voters, [])
        self.nodes = [Node(self, each + 1) for each in range(nodes)]

    def raw(self, *payloads):
        self.entries[self.state.position.index + 1] = self.now_ms, payloads
        return super().raw(*payloads)

    def problems(self):
        return tuple(f"{severity_of(each)} {id_of(each)}" for each in find_record_problems(self.state, self.now_ms))

    def wait(self, minutes):
        """Returns every list of problems that was shown in this time."""
        shown = set()
        for _ in range(minutes):
            self.pass_time(60)
            for node in self.nodes:
                if node.is_online:
                    node.step()
                    shown.add(self.problems())
            self.begun |= {comparisons.begun_ms(self.state)} - {0}
        return shown

    def answers(self):
        return sum(bool(each.records_hash) for each in comparisons.findings(self.state).values())


@pytest.fixture(autouse=True)
def pauses(monkeypatch):
    made = []
    monkeypatch.setattr(
        node_part, "time", SimpleNamespace(sleep=made.append, thread_time=partial(next, count(0, 0.001)))
    )
    return made


def test_a_healthy_site_compares_twice_a_day_in_silence_although_its_nodes_restart():
    site = Site()
    for _ in range(16):
        assert site.wait(3 * HOUR) == {()}, "a false alarm"
        for node in site.nodes:
            node.restart()
    assert (len(site.begun), site.answers()) == (4, 3)


def test_only_the_altered_node_is_named_until_it_is_removed():
    site = Site()
    site.wait(HOUR)
    site.nodes[0].alter()
    assert site.wait(12 * HOUR) == {(), (DIFFERS,)}, "the wrong problems"
    for offline in (site.nodes[2], site.nodes[0]):
        for node in site.nodes:
            node.is_online = node is not offline
        assert site.wait(13 * HOUR if offline is site.nodes[0] else HOUR) == {(DIFFERS,)}, "the wrong problems"
    site.run(RemoveMember(member_id(1)))
    site.run(SettleMember(member_id(1), gone=True), client=site.nodes[1].client)
    assert (site.problems(), site.state.count(COMPARED)) == ((), 2)


def test_a_slow_node_has_time_to_decide_between_two_hashes():
    site = Site()
    site.nodes[0].alter()
    site.nodes[2].is_hanging = True
    assert (site.wait(15), site.answers()) == ({()}, 2), "a false alarm"
    site.nodes[2].is_hanging = False
    assert site.wait(10) == {(), (DIFFERS,)}


def test_the_problem_ends_only_when_a_majority_agrees_with_the_node():
    site = Site()
    site.nodes[0].alter()
    assert (DIFFERS,) in site.wait(15)
    site.nodes[0].alter(-1)
    site.nodes[1].is_hanging = site.nodes[2].is_hanging = True
    assert (site.wait(10), site.answers()) == ({(DIFFERS,)}, 1), "the wrong problems"
    site.nodes[1].is_hanging = False
    site.wait(15)
    assert site.problems() == ()


def test_without_a_majority_no_node_is_blamed_until_an_offline_node_returns():
    site = Site()
    site.nodes[0].alter()
    site.nodes[2].is_online = False
    assert site.wait(20) == {(), (DISPUTED,)}, "the wrong problems"
    assert site.wait(HOUR) == {(DISPUTED,)}, "the wrong problems"
    assert "node-1, node-2:" in next(find_record_problems(site.state, site.now_ms)).text
    site.nodes[2].is_online = True
    site.wait(5)
    assert site.problems() == (DIFFERS,)


@pytest.mark.parametrize("changes", [(0, 1), (0, 1, 2), (0, 0, 1, 1)])
def test_a_tie_is_a_dispute_that_a_restore_ends(changes):
    site = Site(len(changes))
    for node, by in zip(site.nodes, changes, strict=True):
        node.alter(by)
    assert site.wait(30) == {(), (DISPUTED,)}, "the wrong problems"
    successor = Successor(2, "2c" * 16, member_id(9), Member("new", "new:1", "new:2"), site.now_ms)
    site.state, _ = reincarnate(site.state, successor, Options())
    assert (site.problems(), site.state.count(COMPARED), site.state.count(COMPARISON)) == ((), 0, 0)


@pytest.mark.parametrize("how", ["snapshot", "restart", "failed hash", "lost report"])
def test_a_node_that_misses_a_comparison_makes_up_for_it(how):
    site = Site()
    node = site.nodes[2]
    node.is_online, node.is_hanging, node.is_heard = how != "snapshot", how == "failed hash", False
    site.wait(15)
    assert site.answers() == 2
    if how == "snapshot":
        node.state = reloaded(site.state)
        node.part.on_state_replaced()
        site.add_user("ben")
    elif how == "restart":
        node.restart()
    elif how == "failed hash":
        node.work.pop()[2](MemoryError())
    node.is_online, node.is_hanging, node.is_heard = True, False, True
    assert site.wait(15) == {()}, "a false alarm"
    assert (site.answers(), len(site.begun)) == (3, 1 if how == "lost report" else 2)


def test_a_node_that_gives_no_answer_for_a_day_is_reported():
    site = Site()
    site.nodes[0].is_hanging = True
    assert site.wait(DAY) == {()}
    site.wait(HOUR)
    assert site.problems() == ("warning records_not_compared@node-1",), "the wrong problems"
    site.nodes[0].is_hanging = False
    assert (DIFFERS,) not in site.wait(5)
    assert site.problems() == ()


def test_a_cluster_that_was_switched_off_during_a_comparison_has_no_problem():
    site = Site()
    site.wait(10)
    assert (len(site.begun), site.answers()) == (1, 0)
    site.pass_time(7 * 86_400)
    for node in site.nodes:
        node.state = site.state
        node.restart()
    assert site.wait(15) == {()}, "a false alarm"
    assert site.answers() == 3


def test_a_single_node_proposes_nothing():
    site = Site(1, VERSION)
    before = site.state.position
    assert (site.wait(HOUR), site.state.position) == ({()}, before), "a command was proposed"


def test_a_record_as_the_first_release_packed_it_is_equal_and_an_unreadable_one_is_not():
    site, attempt = Site(), [1, 1, "token", "client/frontend", "vpn", "192.0.2.7"]
    for node, record in zip(site.nodes, ("damaged", [attempt], [[*attempt, ""]]), strict=True):
        node.state._store.commit({(ATTEMPTS.name, b"anna"): msgspec.msgpack.encode(record)})
    assert site.wait(20) == {(), (DIFFERS,)}, "the wrong problems"


def test_a_wrong_clock_begins_no_comparison():
    site = Site()
    site.nodes[0].ahead_ms = 86_400_000
    site.wait(HOUR)
    assert len(site.begun) == 1


def test_late_malformed_and_foreign_reports_change_nothing():
    site = Site()
    site.wait(15)
    begun_ms, client = comparisons.begun_ms(site.state), site.nodes[0].client
    assert site.run(ReportRecords(begun_ms - 1, bytes(32)), client=client).code is Code.OK
    assert site.run(ReportRecords(begun_ms, bytes(33)), client=client).code is Code.INVALID_ARGUMENT
    assert site.run(ReportRecords(begun_ms, bytes(32)), client=client[:-1] + "f").code is Code.PERMISSION_DENIED
    assert site.problems() == (), "a false alarm"


def test_hashing_pauses_for_the_event_loop(pauses):
    driver = Driver()
    driver.entry([driver.packed(AddUser(f"user-{number}")) for number in range(500)])
    snapshot = driver.state.snapshot()
    node_part.hash_of(snapshot)
    assert len(pauses) >= snapshot.count // 100 >= 10, "too few pauses"
    assert min(pauses) > 0.04, "the pauses don't follow the work, of which each step took 1 ms"
