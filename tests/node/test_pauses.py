"""When a node has paused, which notices that lets it obey, and how long it holds sign-ins."""

import random

import pytest
from msgspec.structs import replace

from cluster.node.histories.fence_rules import IGNORED_KEPT, fence_for, list_announcements, notice_of, with_ignored
from cluster.node.histories.pause_file import read_pauses
from cluster.node.histories.pause_watch import ELECTION_DELAY_S, WAIT_S, FolderFinding, FormerNodes, PauseWatch
from cluster.node.histories.pauses import KEPT, Pauses
from cluster.raft.fence_notice import decode_notice, encode_notice
from cluster.services.problems.comparisons import AHEAD, SECOND_COPY, find_record_problems
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.members import other_uses
from cluster.state.members.commands import RecordForeignEntry, RecordForeignHistory, RecordOtherUse
from cluster.state.members.foreign_entries import foreign_entry
from cluster.state.members.membership import members_of
from cluster.state.members.records import MEMBERS, Member
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.site.commands import AcknowledgeProblem
from tests.support.node.archive_stage import Node, Stage, run_nodes
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, START_MS, new_state

HOUR_MS = 3_600_000
OTHER = "7-0123abcd"


class Site:
    """The state of three members, and their common clock."""

    def __init__(self):
        self.state = new_state()
        others = {f"{n}" * 32: Member(f"node-{n}", f"127.0.0.1:{n}1", f"127.0.0.1:{n}0") for n in (2, 3)}
        self.state._store.commit({(MEMBERS.name, key.encode()): MEMBERS.encode(each) for key, each in others.items()})
        self.members = sorted(members_of(self.state))
        self.wall_ms = START_MS + HOUR_MS
        self.seconds = 0.0
        self.nodes = []

    def start(self, number, *, paused_ms, stored=None):
        node = FakeNode(self, self.members[number])
        node.watch = PauseWatch(node, stored or Pauses(node.member_id), self.wall_ms - paused_ms, node.stored.append)
        self.nodes.append(node)
        return node

    def commit(self, command, member_id):
        index = self.state.position.index + 1
        packed = pack(command, request_id=f"r{index}", client=f"watchword://{CLUSTER_ID}/node/{member_id}")
        self.state.apply(index, 1, self.wall_ms, [pack_group([packed])])

    def find_history(self, ended_ms):
        self.commit(RecordForeignHistory(9, 1, ended_ms, bytes(32), START_MS, ended_ms), self.members[0])

    def find_use(self, began_ms, used_ms, name=OTHER):
        self.commit(RecordOtherUse(name, began_ms, used_ms), self.members[0])

    def restore(self, **options):
        """Become the only node of a cluster that is restored now."""
        self.state = begin(self.state, self.wall_ms, **options)
        self.members = sorted(members_of(self.state))

    def restart(self, node, off_ms):
        node.watch.on_stop()
        self.nodes.remove(node)
        self.wall_ms += off_ms
        return self.start(self.members.index(node.member_id), paused_ms=off_ms, stored=node.stored[-1])

    def pass_time(self, duration_ms):
        """Let the nodes serve for long, without a tick for each moment."""
        self.wall_ms += duration_ms
        for node in self.nodes:
            node.watch._ticked_ms = self.wall_ms

    def run(self, seconds):
        for _ in range(round(seconds * 4)):
            self.seconds += 0.25
            self.wall_ms += 250
            for node in self.nodes:
                node.watch.tick()

    def holds(self):
        return [node.watch.holds_sign_ins() for node in self.nodes]


class FakeNode:
    def __init__(self, site, member_id):
        self.site = site
        self.member_id = member_id
        self.state = site.state
        self.has_quorum = True
        self.folder = FolderFinding.OWN
        self.former_nodes = FormerNodes.UNKNOWN
        self.stored = []

    def monotonic(self):
        return self.site.seconds

    def wall_ms(self):
        return self.site.wall_ms

    def trusts_clock(self):
        return True

    def is_ready(self):
        return self.has_quorum

    def is_cut_off(self):
        return not self.has_quorum

    def judge_folder_since(self, _at):
        return self.folder

    def judge_former_nodes_since(self, _at):
        return self.former_nodes

    def propose(self, command):
        self.site.commit(command, self.member_id)


@pytest.fixture
def site():
    made = Site()
    assert len(made.members) == 3
    return made


# Pauses


@pytest.mark.parametrize("seed", range(20))
def test_a_time_is_in_a_pause_exactly_if_the_node_did_not_serve_then(site, seed):
    chance = random.Random(seed)
    node = site.start(0, paused_ms=0)
    served = {}
    for _ in range(KEPT - 2):
        site.run(2)
        served[site.wall_ms - 1_000] = True
        match chance.choice(("stop", "quorum", "suspension")):
            case "stop":
                node.watch.on_stop()
                site.nodes.clear()
                site.run(chance.randint(2, 90))
                served[site.wall_ms - 1_000] = False
                node = site.start(0, paused_ms=HOUR_MS, stored=node.stored[-1])
            case "quorum":
                node.has_quorum = False
                site.run(chance.randint(2, 90))
                served[site.wall_ms - 1_000] = False
                node.has_quorum = True
            case _:
                site.wall_ms += chance.randint(6, 90) * 1_000
                served[site.wall_ms - 1_000] = False
    site.run(1)
    assert {at_ms: not node.watch.is_in_pause(at_ms) for at_ms in served} == served


def test_only_the_latest_pauses_are_kept():
    pauses = Pauses("a")
    for number in range(KEPT + 1):
        pauses = pauses.with_start(10 * number).with_end(10 * number + 5)
    assert (pauses.includes(1), pauses.includes(11), len(pauses.ended)) == (False, True, KEPT)


@pytest.mark.parametrize("contents", [b"", b"[1]", b'{"member_id": "former", "open_from_ms": 1}'])
def test_a_damaged_file_and_that_of_a_former_member_count_as_none(tmp_path, contents):
    (tmp_path / "pauses.json").write_bytes(contents)
    assert read_pauses(tmp_path, "own") == Pauses("own")


@pytest.mark.parametrize(("paused_ms", "delay_s"), [(59_000, 0), (61_000, ELECTION_DELAY_S)])
def test_only_a_long_pause_delays_the_first_election(site, paused_ms, delay_s):
    assert site.start(0, paused_ms=paused_ms).watch.election_delay_s == delay_s


# Notices


def begin(state, at_ms, **options):
    name = f"{at_ms:032x}"
    successor = Successor(2, name, name, Member("new", "127.0.0.1:2", "127.0.0.1:1"), at_ms)
    return reincarnate(state, successor, Options(**options))[0]


def test_the_age_of_its_backup_is_no_pause_of_a_restored_node(site):
    site.state = begin(site.state, site.wall_ms - 1_000)
    watch = site.start(0, paused_ms=HOUR_MS).watch
    assert (watch.election_delay_s, watch.is_in_pause(site.wall_ms - 2_000)) == (0, False)


def test_a_restore_fences_only_a_node_that_had_paused(site):
    assert notice_of(begin(site.state, site.wall_ms), site.wall_ms) is None, "a drill sends a notice"
    restored = begin(site.state, site.wall_ms, sends_notice=True, further_peers=("later.example:7401",))
    notice, peers = notice_of(restored, site.wall_ms)
    assert {*peers} == {"later.example:7401", *(each.peer_address for each in members_of(site.state).values())}
    assert fence_for(notice, site.state, site.members[0], ()) is None
    assert fence_for(notice, site.state, site.members[0], {notice.incarnation_id}, was_paused=True) is None
    fence = fence_for(notice, site.state, site.members[0], (), was_paused=True)
    passed_on = encode_notice(fence.notice)
    assert not passed_on.startswith(b"failover "), "it would be obeyed without the condition"
    assert decode_notice(passed_on).is_restore
    assert decode_notice(passed_on.replace(b"restore ", b"failover ", 1)) is None


def test_a_drill_does_not_repeat_the_notice_of_an_earlier_failover(site):
    failover = begin(site.state, site.wall_ms, failover=True)
    successor = Successor(3, "3c" * 16, "3c" * 16, Member("drill", "127.0.0.1:4", "127.0.0.1:3"), site.wall_ms)
    drill, _ = reincarnate(failover, successor, Options())
    assert notice_of(drill, site.wall_ms) is None, "a drill sends a notice"


def test_a_failover_fences_a_later_restore_with_its_number_and_of_two_restores_only_one_stops(site):
    failover = begin(site.state, site.wall_ms, failover=True)
    restores = [begin(site.state, site.wall_ms + later_ms, sends_notice=True) for later_ms in (1, 2)]
    assert fence_for(notice_of(failover, site.wall_ms)[0], restores[0], "", ()) is not None
    notices = [notice_of(each, site.wall_ms)[0] for each in reversed(restores)]
    fences = [fence_for(*pair, "", (), was_paused=True) for pair in zip(notices, restores, strict=True)]
    assert [each is not None for each in fences] == [True, False]


def test_the_ignored_incarnations_are_limited(site):
    notice, _ = notice_of(begin(site.state, site.wall_ms, sends_notice=True), site.wall_ms)
    ignored = {}
    for number in range(IGNORED_KEPT + 1):
        ignored = with_ignored(ignored, replace(notice, incarnation_id=f"{number:x}"))
    assert (len(ignored), "0" in ignored) == (IGNORED_KEPT, False)


def test_a_failover_sends_only_the_restores_notice_to_the_nodes_that_the_restore_separates_from_it(site):
    former = {each.peer_address for each in members_of(site.state).values()}
    state = begin(site.state, site.wall_ms, sends_notice=True)
    of_restore, _ = notice_of(state, site.wall_ms)
    for counter in (3, 4):
        name = str(counter) * 32
        successor = Successor(counter, name, name, Member("new", "127.0.0.1:2", "127.0.0.1:1"), site.wall_ms + counter)
        confirmed, _ = reincarnate(state, successor, Options(failover=True, further_peers=tuple(former)))
        state, _ = reincarnate(state, successor, Options(failover=True))
        (own, fenced), (earlier, notified) = list_announcements(state, site.wall_ms)
        assert (own.is_restore, fenced) == (False, []), "the failover fences the live site"
        assert (earlier, {*notified}) == (of_restore, former)
        assert [(each.is_restore, {*peers}) for each, peers in list_announcements(confirmed, 0)] == [(False, former)]


@pytest.mark.parametrize(
    ("waited_ms", "former_nodes", "sends"),
    [
        (60_000, FormerNodes.NOT_LISTED, True),
        (60_000, FormerNodes.UNKNOWN, True),
        (60_000, FormerNodes.WENT_ON, False),
        (2 * HOUR_MS, FormerNodes.UNKNOWN, False),
        (2 * HOUR_MS, FormerNodes.STOPPED, True),
    ],
)
def test_only_a_prompt_first_start_sends_the_notice_without_proof(site, waited_ms, former_nodes, sends):
    site.restore(sends_notice=True)
    site.wall_ms += waited_ms
    node = site.start(0, paused_ms=3 * HOUR_MS)
    node.former_nodes = former_nodes
    site.run(1)
    assert node.watch.may_announce_restore() == sends


@pytest.mark.parametrize("former_nodes", FormerNodes)
@pytest.mark.parametrize("pause", ["stop", "quorum", "suspension"])
def test_after_a_pause_the_notice_is_sent_only_if_the_former_nodes_stayed_off(site, pause, former_nodes):
    site.restore(sends_notice=True)
    node = site.start(0, paused_ms=0)
    site.run(1)
    assert node.watch.may_announce_restore()
    if pause == "stop":
        node = site.restart(node, 10_000)
    elif pause == "quorum":
        node.has_quorum = False
        site.run(10)
        assert not node.watch.may_announce_restore()
        node.has_quorum = True
    else:
        site.wall_ms += 10_000
    node.former_nodes = former_nodes
    site.run(WAIT_S + 1)
    sends = former_nodes is FormerNodes.STOPPED
    assert (node.watch.may_announce_restore(), node.watch.withholds_notice()) == (sends, not sends), "it announces"


def test_the_command_counts_for_one_pause(site):
    site.restore(sends_notice=True)
    site.wall_ms += 2 * HOUR_MS
    node = site.start(0, paused_ms=3 * HOUR_MS, stored=Pauses(site.members[0], notice_ordered_ms=site.wall_ms))
    node.former_nodes = FormerNodes.WENT_ON
    site.run(1)
    assert node.watch.may_announce_restore()
    node = site.restart(node, 10_000)
    site.run(1)
    assert not node.watch.may_announce_restore()


def test_below_version_16_the_notice_is_always_sent(site):
    site.restore(sends_notice=True)
    held = replace(site.state.identity, command_version=15)
    site.state._store.commit({(IDENTITY.name, SINGLE): IDENTITY.encode(held)})
    site.state._refresh_caches()
    site.wall_ms += 2 * HOUR_MS
    assert site.start(0, paused_ms=3 * HOUR_MS).watch.may_announce_restore()


# The hold


@pytest.mark.parametrize("folder", [FolderFinding.NOT_LISTED, FolderFinding.UNDECIDED])
@pytest.mark.parametrize("paused_ms", [1_000, HOUR_MS])
def test_a_folder_delays_a_start_by_ten_seconds_in_all(site, folder, paused_ms):
    node = site.start(0, paused_ms=paused_ms)
    node.folder = folder
    node.has_quorum = False
    site.run(node.watch.election_delay_s)
    node.has_quorum = True
    site.run(WAIT_S - node.watch.election_delay_s - 0.5)
    assert site.holds() == [True]
    site.run(1)
    assert site.holds() == [False]


def test_a_node_that_starts_long_before_the_others_still_waits_for_the_verdict(site):
    node = site.start(0, paused_ms=HOUR_MS)
    node.folder = FolderFinding.UNDECIDED
    node.has_quorum = False
    site.run(600)
    node.has_quorum = True
    site.run(3)
    assert site.holds() == [True]


def test_a_serving_peer_ends_the_wait_for_a_hanging_share(site):
    node = site.start(0, paused_ms=HOUR_MS)
    node.folder = FolderFinding.NOT_LISTED
    node.watch.on_serving_peer()
    site.run(0.25)
    assert site.holds() == [False]


def test_after_a_revert_all_nodes_hold_sign_ins_also_after_a_restart(site):
    for number in (0, 1):
        site.start(number, paused_ms=HOUR_MS).folder = FolderFinding.UNDECIDED
    site.run(2)
    site.find_history(site.wall_ms - 60_000)
    for _ in range(100):
        site.run(0.25)
        assert site.holds() == [True, True]
    site.start(2, paused_ms=0).watch.on_serving_peer()
    site.run(1)
    assert site.holds() == [True] * 3
    (problem,) = find_record_problems(site.state, 0)
    assert (problem.name, problem.outage) == (AHEAD, True)
    assert all(f"`watchword failover{each}`" in problem.text for each in ("", " --only-this-source"))


def test_nodes_that_resume_from_snapshots_of_their_memory_hold_sign_ins_once_their_clocks_are_set(site):
    for number in range(3):
        site.start(number, paused_ms=0)
    site.run(5)
    site.find_history(site.wall_ms + HOUR_MS)
    site.run(5)
    assert site.holds() == [False] * 3
    site.wall_ms += 2 * HOUR_MS
    assert site.holds() == [True] * 3, "a call between the jump and the next tick passes"
    site.run(2 * WAIT_S)
    assert site.holds() == [True] * 3


@pytest.mark.parametrize("ahead_ms", [-1_000, HOUR_MS])
def test_a_clone_or_a_forged_date_stops_nothing_even_if_the_site_restarts(site, ahead_ms):
    nodes = [site.start(number, paused_ms=0) for number in (0, 1)]
    site.run(5)
    site.start(2, paused_ms=HOUR_MS)  # one node was off meanwhile
    site.find_history(site.wall_ms + ahead_ms)
    site.run(WAIT_S)
    assert site.holds() == [False] * 3
    site.nodes.clear()
    for number, node in enumerate(nodes):
        node.watch.on_stop()
        site.start(number, paused_ms=0, stored=node.stored[-1])
    site.find_history(site.wall_ms)  # the clone has kept writing
    site.run(WAIT_S + 1)
    assert site.holds() == [False] * 2
    assert [each.outage for each in find_record_problems(site.state, 0)] == [False]


def test_what_an_earlier_release_has_found_holds_nothing(site):
    site.commit(RecordForeignEntry(9, 1, site.wall_ms - 1, bytes(32), START_MS), site.members[0])
    for number in range(3):
        site.start(number, paused_ms=HOUR_MS)
    site.run(0.25)
    assert site.holds() == [False] * 3


def test_the_archiver_reports_the_end_of_the_other_history_and_not_its_first_file():
    live = Stage()
    node = Node(live, 1, leads=True)
    run_nodes(live, [node], 10, live.commit)
    node.run(3)
    reverted = Node(live.copy(8), 1, leads=True)
    began_at = live.clock.seconds
    assert reverted.archiver.judge_folder_since(began_at) is FolderFinding.NOT_LISTED
    reverted.run(1)
    assert reverted.archiver.judge_folder_since(began_at) is FolderFinding.UNDECIDED
    reverted.run(3)
    assert foreign_entry(reverted.state).ended_ms == node.state.position.stamp_ms


# The hold for another incarnation


def test_nodes_that_return_after_the_site_went_on_hold_from_their_start(site):
    for number in (0, 1):
        site.start(number, paused_ms=HOUR_MS)
    site.find_use(site.wall_ms - 120_000, site.wall_ms - 60_000)
    for _ in range(100):
        site.run(0.25)
        assert site.holds() == [True, True]
    (problem,) = find_record_problems(site.state, 0)
    assert (problem.name, problem.outage, OTHER in problem.text) == (AHEAD, True, True)
    assert other_uses.find_successor(begin(site.state, site.wall_ms, failover=True)) is None


def test_a_copy_that_came_into_use_while_a_majority_served_stops_nothing_even_if_the_site_restarts(site):
    nodes = [site.start(number, paused_ms=0) for number in (0, 1)]
    site.run(20)
    nodes.append(site.start(2, paused_ms=HOUR_MS))
    site.find_use(site.wall_ms - 12_000, site.wall_ms - 10_000)
    site.run(WAIT_S + 1)
    assert site.holds() == [False] * 3
    for node in nodes:
        site.restart(node, 0)
    site.find_use(site.wall_ms - 30_000, site.wall_ms)  # the copy is still in use
    site.run(WAIT_S + 1)
    assert (site.holds(), [*find_record_problems(site.state, 0)]) == ([False] * 3, [])


@pytest.mark.parametrize(
    ("began_ms", "used_ms", "is_older", "counts"),
    [
        (100_001, 100_002, False, True),
        (199_000, 200_001, False, False),
        (50_000, 104_000, False, False),
        (50_000, 106_000, False, True),
        (50_000, 196_000, False, False),
        (0, 96_000, True, True),
        (0, 94_000, True, False),
    ],
)
def test_the_margin_favors_the_incarnation_that_was_there_first(began_ms, used_ms, is_older, counts):
    pauses = Pauses("a", ((100_000, 200_000),))
    assert bool(pauses.find_pause_of_use(began_ms, used_ms, HOUR_MS, is_older=is_older)) == counts


@pytest.mark.parametrize(("served_ms", "holds"), [(HOUR_MS - 10_000, True), (HOUR_MS + 10_000, False)])
def test_a_finding_over_an_hour_after_the_pause_is_a_warning_until_it_is_acknowledged(site, served_ms, holds):
    used_ms = site.wall_ms - 60_000
    for number in range(3):
        site.start(number, paused_ms=HOUR_MS)
    site.run(1)
    site.pass_time(served_ms)
    site.find_use(used_ms - 1, used_ms)
    site.run(1)
    assert site.holds() == [holds] * 3
    assert [each.name for each in find_record_problems(site.state, 0)] == [AHEAD if holds else SECOND_COPY]
    command = pack(AcknowledgeProblem(f"{SECOND_COPY}:{OTHER}", 1), request_id="r", client=OPERATOR)
    site.state.apply(site.state.position.index + 1, 1, site.wall_ms, [pack_group([command])])
    assert len([*find_record_problems(site.state, site.wall_ms + 48 * HOUR_MS)]) == int(holds)


def test_lifted_fences_end_a_hold_that_began_before_the_notice_arrived(site):
    nodes = [site.start(number, paused_ms=HOUR_MS) for number in (0, 1)]
    site.find_use(site.wall_ms - 120_000, site.wall_ms - 60_000)
    site.run(1)
    assert site.holds() == [True] * 2
    for node in nodes:
        node.stored.append(node.stored[-1].with_lifted(site.wall_ms - 130_000, site.wall_ms))
        site.restart(node, 0)
    site.run(1)
    assert (site.holds(), [each.name for each in find_record_problems(site.state, 0)]) == ([False] * 2, [SECOND_COPY])


def test_a_lifted_incarnation_holds_nothing(site):
    for number, member_id in enumerate(site.members):
        site.start(
            number, paused_ms=HOUR_MS, stored=Pauses(member_id).with_lifted(site.wall_ms - 130_000, site.wall_ms)
        )
    site.find_use(site.wall_ms - 120_000, site.wall_ms - 60_000)
    site.run(1)
    assert site.holds() == [False] * 3


@pytest.mark.parametrize(
    ("options", "holds"), [({"sends_notice": True}, True), ({}, False), ({"failover": True}, False)]
)
def test_a_recovery_that_expects_the_former_site_to_run_is_not_held_at_its_first_start(site, options, holds):
    site.restore(**options)
    site.wall_ms += 60_000
    site.start(0, paused_ms=HOUR_MS)
    site.find_use(0, site.wall_ms - 30_000)
    site.run(1)
    assert site.holds() == [holds]


def test_the_findings_are_limited_and_checked(site):
    for number in range(2):
        site.start(number, paused_ms=HOUR_MS)
    site.find_use(site.wall_ms - 2, site.wall_ms - 1)
    site.run(1)
    site.find_use(0, 1, "x" * 1_000)
    for number in range(other_uses.KEPT + 1):
        site.find_use(0, 1, f"2-{number:08x}")
    kept = other_uses.other_uses(site.state)
    assert (len(kept), kept[OTHER].holds) == (other_uses.KEPT, True)
