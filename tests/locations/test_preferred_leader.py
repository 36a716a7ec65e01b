"""When a leader hands leadership to the preferred location. The engine only records the transfers."""

from types import SimpleNamespace
from unittest.mock import Mock

from cluster.node.consensus.members import TRANSFER_KEPT_MS, Members
from cluster.node.consensus.preferred_leader import CALM_S, STEADY_S
from cluster.raft.membership import Configuration
from cluster.raft.status import PeerStatus
from cluster.state.members.commands import TransferLeadership
from tests.locations.members import located, member
from tests.support.state.fixtures import START_MS

STEP_S = 0.25


class Leader:
    """Node number `own` with its engine and its clock. `transfers` has the time and the target's number of each."""

    transferring = False

    def __init__(self, own, *places):
        self.site, self.member_id, self.leads, self.now = located(*places), member(own), True, 0.0
        self.configuration = Configuration(tuple(member(each + 1) for each in range(len(places))), ())
        self.offline, self.behind, self.clock_offsets, self.transfers = set(), set(), {}, []
        self.members = Members(
            self.member_id, self, Mock(), Mock(), state=lambda: self.site.state, clock=self, log=Mock()
        )

    def monotonic(self):
        return self.now

    def wall_ms(self):
        return START_MS + int(self.now * 1000)

    def status(self):
        others = (each for each in self.configuration.voters if each != self.member_id)
        peers = [PeerStatus(each, each not in self.offline, 1, self.clock_offsets.get(each, 0)) for each in others]
        return SimpleNamespace(peers=peers)

    def is_slow(self, _member_id):
        return False

    def has_caught_up(self, member_id):
        return member_id not in self.behind

    def transfer_leadership(self, member_id=None):
        self.transfers.append((self.now, member_id and int(member_id[:2])))

    def run(self, seconds, *, leads=True):
        self.leads = leads
        for _ in range(int(seconds / STEP_S)):
            self.members.tick()
            self.now += STEP_S

    def ask_for_transfer(self, leader, target):
        self.site.now_ms = self.wall_ms()
        self.site.run(TransferLeadership(target and member(target)), generated=member(leader).encode())


def test_a_leader_stays_at_the_preferred_location_or_if_there_is_none():
    for leader in (Leader(1, *"aab"), Leader(3, "", "", ""), Leader(3, "", "", "a"), Leader(3, *"abc")):
        leader.run(60)
        assert leader.transfers == [], "a needless transfer"


def test_leadership_returns_only_to_a_node_that_has_been_fit_for_a_while():
    leader = Leader(3, *"aab")
    leader.clock_offsets[member(1)] = 6_000
    for trouble in (leader.offline, leader.behind) * 3:
        trouble.add(member(2))
        leader.run(1)
        trouble.clear()
        leader.run(STEADY_S - 1)
    assert leader.transfers == [], "an unfit node was to lead"
    leader.run(2)
    assert [target for _, target in leader.transfers] == [2]


def test_leadership_that_keeps_coming_back_is_handed_on_less_and_less_often():
    leader = Leader(3, *"aab")
    leader.offline.add(member(2))
    while leader.now < 600:
        count = len(leader.transfers)
        leader.run(STEP_S)
        if len(leader.transfers) > count:
            leader.run(1, leads=False)
    assert 5 <= len(leader.transfers) <= 7, "leadership flaps"

    leader.offline.clear()
    leader.run(STEADY_S + 1)
    assert leader.transfers[-1][1] == 2, "another node has no failed attempts"
    leader.offline.add(member(2))
    leader.run(CALM_S + 1, leads=False)
    leader.transfers.clear()
    leader.run(STEADY_S + 1)
    assert len(leader.transfers) == 1, "old attempts are not forgotten"


def test_a_leader_that_an_operator_asked_for_stays_for_a_while_but_not_after_an_election():
    leader = Leader(3, *"aab")
    leader.ask_for_transfer(1, 3)
    leader.run(1, leads=False)
    leader.run(60)
    assert leader.transfers == [], "the operator is overruled"
    leader.now = TRANSFER_KEPT_MS / 1000
    leader.run(STEADY_S + 1)
    assert len(leader.transfers) == 1

    leader.ask_for_transfer(1, 3)
    leader.run(CALM_S + 1, leads=False)
    leader.run(STEADY_S + 1)
    assert len(leader.transfers) == 2


def test_a_transfer_to_any_node_prefers_the_preferred_location():
    leader = Leader(2, *"baa")
    leader.ask_for_transfer(2, "")
    leader.run(1)
    assert [target for _, target in leader.transfers] == [3]
