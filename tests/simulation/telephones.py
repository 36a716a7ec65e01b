"""Calls in the simulated cluster: front ends that begin them, and connectors that call, stop, and come back too late.

A small model of what a telephone sees: who rings it for which challenge, and whether somebody pressed #.
"""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING

import msgspec

from cluster.state.challenges.commands import (
    BeginChallenge,
    BeginFacts,
    CountryRule,
    ReportFacts,
    ReportJob,
    SetCountries,
)
from cluster.state.challenges.reads import open_for
from cluster.state.challenges.records import CHALLENGES, RANDOM_BYTES, SESSION_BYTES
from cluster.state.clients.commands import AcquireLease, RenewLease
from cluster.state.core.results import Code, Next
from cluster.state.users.commands import PutUser
from factors.challenge import Outcome, State
from tests.simulation.clients import Call, Client
from tests.simulation.faults import CALLERS
from tests.simulation.requests import PlainRequest
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.machine import Machine

LEASE, TTL_MS = "voice", 5_000
USERS = ("call-a", "call-b")
NUMBERS = ("+4930231251", "+4930231252")
LOOK_S, TALK_S, THINK_S = 0.2, (0.2, 2.0), (0.3, 2.0)
STOPPED_S = (2.0, 9.0)
STOPPED = 0.05  # a connector stops at a look, and goes on later as if nothing had happened
OUTCOMES = (Outcome.PRESSED, Outcome.PRESSED, Outcome.BUSY, Outcome.HUNG_UP, Outcome.NO_ACTION)

_encode = msgspec.msgpack.Encoder().encode


class Telephones:
    """All telephones. `rung`: the epoch under which each attempt of a challenge rang."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.rung: dict[tuple[bytes, int], int] = {}
        self.pressed: set[bytes] = set()
        self.accepted: set[bytes] = set()

    def ring(self, challenge_id: bytes, attempt: int, epoch: int) -> None:
        if (challenge_id, attempt) in self.rung:
            raise Violation("a phone rang twice for one attempt of a challenge")
        self.rung[challenge_id, attempt] = epoch
        self._world.counts["phones rung"] += 1

    def accept(self, challenge_id: bytes) -> None:
        """Somebody is let in."""
        if challenge_id not in self.pressed:
            raise Violation("a call was accepted, and nobody had pressed #")
        self.accepted.add(challenge_id)
        self._world.counts["calls accepted"] += 1


class Actor:
    def __init__(self, client: Client, machines: list[Machine], telephones: Telephones, world: World) -> None:
        self.client, self.machines, self.telephones, self.world = client, machines, telephones, world
        self.random: Random = world.random(f"{client.identity}/calls")
        self.stopped = False

    def stop(self) -> None:
        """Begins nothing further."""
        self.stopped = True

    def after(self, delay_s: float, action: Callable[[], None]) -> None:
        self.world.after(delay_s, lambda: None if self.stopped else action())


class Caller(Actor):
    """A voice connector. It takes errands from any node's state, as `Attend` does."""

    epoch = 0

    def start(self) -> None:
        self.client.ask(AcquireLease(LEASE, TTL_MS), self._acquired)

    def _acquired(self, call: Call) -> None:
        if call.answer is None or call.answer[0] != Code.OK:
            self.after(1.0, self.start)
            return
        self.epoch = int(call.answer[2])
        self._begun: set[tuple[bytes, int]] = set()
        self._renew()
        self._look(self.epoch)

    def _renew(self) -> None:
        def renewed(call: Call) -> None:
            if call.answer is not None and call.answer[0] != Code.OK:
                self.epoch = 0
                self.after(1.0, self.start)
            else:
                self.after(TTL_MS / 3000, self._renew)

        self.client.ask(RenewLease(LEASE, self.epoch, TTL_MS), renewed)

    def _look(self, epoch: int) -> None:
        if self.epoch != epoch:
            return
        process = self.random.choice(self.machines).process
        if process is not None:
            for challenge_id, challenge in open_for(process.current_state, LEASE, epoch):
                if (challenge_id, challenge.attempt) not in self._begun:
                    self._begun.add((challenge_id, challenge.attempt))
                    self.telephones.ring(challenge_id, challenge.attempt, epoch)
                    self._talk(challenge_id, challenge.attempt, epoch)
        is_stopped = self.random.random() < STOPPED
        self.after(self.random.uniform(*STOPPED_S) if is_stopped else LOOK_S, lambda: self._look(epoch))

    def _talk(self, challenge_id: bytes, attempt: int, epoch: int) -> None:
        outcome = self.random.choice(OUTCOMES)

        def report() -> None:
            if outcome is Outcome.PRESSED:
                self.telephones.pressed.add(challenge_id)
            command = ReportJob(LEASE, epoch, challenge_id, attempt, outcome)
            self.client.ask(PlainRequest(command, _encode(ReportFacts(answer_right=True))), told)

        def told(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK and int(call.answer[2]) == Next.VERIFIED:
                self.telephones.accept(challenge_id)

        self.after(self.random.uniform(*TALK_S), report)


class FrontEnd(Actor):
    """Begins calls for two people, some of them again with the same session, and awaits their end at any node."""

    def start(self) -> None:
        rule = SetCountries((CountryRule("DE", calls=True, texts=True, home=True),))
        self.client.ask(rule, lambda _call: None)
        for user, number in zip(USERS, NUMBERS, strict=True):
            values = (("backup_phone", f"{number}9"), ("method", "2"), ("phone", number))
            self.client.ask(PutUser(user, values=values), lambda _call: None)
        self.after(1.0, self._begin)

    def _begin(self) -> None:
        place = self.random.randrange(len(USERS))
        numbers = (NUMBERS[place], f"{NUMBERS[place]}9")
        session = self.random.randbytes(SESSION_BYTES)

        def facts(random: Random) -> bytes:
            return _encode(BeginFacts(random.randbytes(RANDOM_BYTES), tuple((number, "DE") for number in numbers)))

        def begun(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK and call.answer[2]:
                self._await(bytes.fromhex(call.answer[2]))
            self.after(self.random.uniform(*THINK_S), self._begin)

        command = BeginChallenge(USERS[place], session, shows_number=True)
        self.client.ask(PlainRequest(command, facts), begun)

    def _await(self, challenge_id: bytes) -> None:
        process = self.random.choice(self.machines).process
        challenge = None if process is None else process.current_state.read(CHALLENGES, challenge_id)
        if challenge is not None and challenge.state is State.ACCEPTED:
            self.telephones.accept(challenge_id)
        elif challenge is None or challenge.state.is_open:
            self.after(0.5, lambda: self._await(challenge_id))


def begin_calls(clients: Callable[[str], Client], machines: list[Machine], world: World) -> list[Actor]:
    telephones = Telephones(world)
    callers = [Caller(clients(f"caller-{number}"), machines, telephones, world) for number in range(CALLERS)]
    front_end = FrontEnd(clients("phones"), machines, telephones, world)
    for actor in (*callers, front_end):
        actor.start()
    return [*callers, front_end]
