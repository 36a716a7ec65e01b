"""Any majority of the members serves, also if some of them have missed changes of the members.

A seed determines the changes, the moment at which a minority goes offline, and which other members fail afterward.
"""

from collections.abc import Callable

import pytest

from cluster.raft.dispatch import Dispatcher
from cluster.raft.messages import PreVoteRequest, VoteRequest
from cluster.raft.votes import majority
from cluster.state.core.results import Code
from cluster.state.members.commands import RemoveMember
from cluster.state.users.commands import AddUser
from tests.simulation.clients import Call, Client
from tests.simulation.history import History
from tests.simulation.machine import Machine
from tests.simulation.operators import Operator
from tests.simulation.world import Violation
from tests.support.long import long_except

WAIT_S = 10.0
# The size at the start, and the changes: "+" lets a machine join, and "-" removes one of the first members.
CHANGES = ((3, "+-"), (3, "++"), (3, "+-+-"), (5, "+-+-"), (3, "+"), (3, "++--"))


class Scene:
    def __init__(self, seed: int) -> None:
        nodes, self.changes = CHANGES[seed % len(CHANGES)]
        self.history = history = History(seed, nodes=nodes, severity=0.0)
        self.world, self.cluster, self.random = history.world, history.cluster, history.world.random("majority")
        self.operator = Operator(self.world, history.odds, self.cluster, history.book)
        self.client = Client("client-0", self.world, history.odds, self.cluster.machines, history.book)
        self.offline: list[Machine] = []

    def run(self) -> None:
        self.cluster.start()
        self.until(self.cluster.leader, "no first leader")
        followers = [each for each in self.members() if not each.is_leader()]
        self.offline = self.random.sample(followers, len(followers) // 2)
        for machine in self.offline:  # before the first join, or between any two of its entries
            self.world.after(self.random.choice((0.0, self.random.uniform(0.0, 0.3))), machine.crash)
        for change in self.changes:
            self.change(change)
        self.world.run_until(self.world.now + 0.5)
        self.leave_a_bare_majority()
        self.until(self.cluster.leader, "a majority runs, but elects no leader")
        done: list[Call] = []
        self.client.ask(AddUser("alice"), done.append)
        self.until(lambda: done and done[0].answer and done[0].answer[0] == Code.OK, "the majority does not serve")

    def members(self) -> list[Machine]:
        return [each for each in self.cluster.machines if each.member_id in self.operator.members()]

    def change(self, change: str) -> None:
        size = len(self.members()) + (1 if change == "+" else -1)
        if change == "+":
            self.operator.invite()
        else:
            oldest = next(each for each in self.members() if each not in self.offline)
            self.client.ask(RemoveMember(oldest.member_id), lambda _: None)
        self.until(
            lambda: [each.settled for each in self.operator.members().values()] == [True] * size, "a change hangs"
        )

    def leave_a_bare_majority(self) -> None:
        """The members that were offline return. Of the others, the newest ones go on or restart."""
        members = self.members()
        others = [each for each in reversed(members) if each not in self.offline]
        running = [*self.offline, *others][: majority(len(members))]
        for machine in others:
            if machine not in running or machine.is_leader() or self.random.random() < 0.5:
                machine.crash()
        for machine in running:
            machine.start()

    def until(self, holds: Callable[[], object], failure: str) -> None:
        deadline = self.world.now + WAIT_S
        while not holds():
            if self.world.now > deadline:
                raise Violation(failure)
            self.world.run_until(self.world.now + 0.1)


@pytest.mark.parametrize("seed", long_except(range(60), *range(len(CHANGES))))
def test_a_bare_majority_serves_after_changes_that_some_of_it_missed(seed: int) -> None:
    Scene(seed).run()


def test_the_check_fails_if_only_listed_members_get_votes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        Dispatcher, "_may_have_joined", lambda _, body: not isinstance(body, PreVoteRequest | VoteRequest)
    )
    with pytest.raises(Violation, match="elects no leader"):
        Scene(2).run()
