"""A small cluster for scripted tests: real engines on disks in memory. The test controls the clock and the network.

`Stage("abc")` has three real members. `Stage("a", members="abc")` has one. The test sends frames in the name of the
other members with `send`, and reads the frames sent to them with `sent`. Nothing happens by itself: a test calls
`tick`, `sync`, `settle` and `run`.
"""

import random
from collections.abc import Callable, Iterable
from typing import Any

from cluster.raft.engine import RaftSettings
from cluster.raft.messages import Body, Frame, PreVote, PreVoteRequest, Vote, VoteRequest, encode
from datastore.journal import JournalLimits
from datastore.keys import KeyRing, new_kek
from tests.raft.actor import (
    DIRECTORY,
    EPOCH_MS,
    IDENTITY,
    START_INDEX,
    Actor,
    Machine,
    Packet,
    Time,
    entries,
    entry,
    group,
    member,
)

__all__ = [
    "DIRECTORY",
    "EPOCH_MS",
    "IDENTITY",
    "SETTINGS",
    "START_INDEX",
    "TICK",
    "Actor",
    "Machine",
    "Packet",
    "Stage",
    "entries",
    "entry",
    "group",
    "member",
]

TICK = 0.01
SETTINGS = RaftSettings()


class Stage:
    """The cluster. `real`: the members with an engine, one letter each. `members`: all members."""

    def __init__(
        self,
        real: str,
        members: str | None = None,
        *,
        settings: RaftSettings = SETTINGS,
        limits: JournalLimits | None = None,
        base: tuple[int, int] = (START_INDEX, 0),
        seed: int = 1,
    ) -> None:
        self.names = members or real
        self.settings, self.seed = settings, seed
        self.limits = limits or JournalLimits()
        self.time = Time()
        self.network: list[Packet] = []
        self.cuts: set[frozenset[str]] = set()
        chance = random.Random(seed)
        self.keys = KeyRing.generate(new_kek(chance.randbytes), chance.randbytes)
        self.actors = {name: Actor(self, name, base) for name in real}
        for actor in self.actors.values():
            actor.connect()

    def __getitem__(self, name: str) -> Actor:
        return self.actors[name]

    def join(self, name: str) -> Actor:
        """Adds a real machine that is not a member yet. It knows the members, and has an empty log."""
        actor = self.actors[name] = Actor(self, name, (0, 0), joins=True)
        for other in self.actors.values():
            if other is not actor:
                actor.engine.on_peer_connected(member(other.name))
                other.engine.on_peer_connected(member(name))
        return actor

    # -- frames of and to members without an engine ------------------------------------------------------------------
    def send(self, sender: str, to: str, body: Body, term: int, *, session: bytes = b"script", **envelope: Any) -> None:
        """Gives the real member `to` a frame of `sender`."""
        frame = Frame(
            incarnation=IDENTITY.incarnation_id,
            member=member(sender),
            session=session,
            start_term=envelope.pop("start_term", 0),
            start_index=envelope.pop("start_index", START_INDEX),
            wall_ms=envelope.pop("wall_ms", EPOCH_MS + round(self.time.now * 1000)),
            term=term,
            body=body,
            digest=envelope.pop("digest", None),
        )
        assert not envelope, f"unknown fields {sorted(envelope)}"
        self[to].engine.receive(member(sender), encode(frame))

    def sent[KindT](self, kind: type[KindT], to: str | None = None) -> list[KindT]:
        """The message bodies of this kind on the network, oldest first."""
        return [body for body in self.bodies(to) if isinstance(body, kind)]

    def bodies(self, to: str | None = None) -> list[Body]:
        return [packet.body for packet in self.network if to in (None, packet.to)]

    def last[KindT](self, kind: type[KindT], to: str | None = None) -> KindT:
        return self.sent(kind, to)[-1]

    # -- time, disks and the network ---------------------------------------------------------------------------------
    def tick(self, names: Iterable[str] | None = None) -> None:
        for name in self.actors if names is None else names:
            self[name].engine.tick()

    def sync(self) -> None:
        for actor in self.actors.values():
            actor.sync()

    def deliver(self, keep: Callable[[Packet], bool] = lambda _: False) -> int:
        """Delivers the frames on the network, except those that `keep` selects. Returns how many arrived."""
        packets, self.network = self.network, []
        arrived = 0
        for packet in packets:
            if packet.to not in self.actors or keep(packet):
                self.network.append(packet)
            elif frozenset((packet.sender, packet.to)) not in self.cuts:
                arrived += 1
                self[packet.to].engine.receive(member(packet.sender), packet.data)
        return arrived

    def settle(self, names: Iterable[str] | None = None) -> None:
        """Repeats syncs, ticks and deliveries until nothing is left to do. No time passes."""
        for _ in range(200):
            self.sync()
            self.tick(names)
            if not self.deliver() and not any(actor.wants_sync() for actor in self.actors.values()):
                return
        raise AssertionError("the members never stop sending frames")

    def run(self, seconds: float, names: Iterable[str] | None = None) -> None:
        """Lets time pass. If `names` are given, only these members look at their timers."""
        chosen = None if names is None else list(names)
        for _ in range(round(seconds / TICK)):
            self.time.now += TICK
            self.settle(chosen)

    def isolate(self, name: str) -> None:
        self.cuts |= {frozenset((name, other)) for other in self.names if other != name}

    def heal(self) -> None:
        self.cuts.clear()

    def elect(self, name: str) -> Actor:
        """Lets time pass for this member only, until it leads. The other members must have engines, to vote."""
        actor = self[name]
        for _ in range(800):
            if actor.is_leader:
                self.settle()
                return actor
            self.time.now += TICK
            self.settle([name])
        raise AssertionError(f"{name} was not elected")

    def campaign(self, name: str, voters: str) -> int:
        """Lets time pass until this member asks for votes, and returns its term.

        `voters` have no engine; the test grants their pre-votes.
        """
        self.network.clear()
        for _ in range(800):
            self.time.now += TICK
            self.tick([name])
            self.sync()
            asked = self.sent(PreVoteRequest, voters[0])
            if asked:
                for voter in voters:
                    self.send(voter, name, PreVote(asked[-1].next_term, True), self[name].engine.status().term)
                self.tick([name])
                self.sync()
            if self.sent(VoteRequest, voters[0]):
                return self[name].engine.status().term
        raise AssertionError(f"{name} does not campaign")

    def lead(self, name: str = "a", voters: str = "b") -> int:
        """Makes this member the leader with the votes of members without an engine. Returns its term."""
        term = self.campaign(name, voters)
        for voter in voters:
            self.send(voter, name, Vote(), term)
        assert self[name].is_leader, "elected"
        self.sync()
        return term

    def propose(self, name: str, *payloads: bytes) -> None:
        for payload in payloads:
            assert self[name].engine.hand_over(group(payload)), "handed over"
            self.settle()
