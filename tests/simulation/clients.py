"""Clients of the simulated cluster. A client retries a call at other machines with the same request id.

It tries until it gets a definite answer or the call times out. Late answers to earlier tries are recorded as well: they
must be equal to the first one.
"""

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING

from cluster.node.consensus.proposer import QueueFull, Unavailable
from cluster.state.core.codec import pack
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from cluster.state.handlers import command_cost
from tests.simulation.faults import Odds
from tests.simulation.requests import PlainRequest, Request
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.machine import Machine
    from tests.simulation.process import Process

LATEST = 5
MISUSE_S_MAX = 15.0
CALL_S = 10.0  # the timeout of a call with all its tries
TRY_S = (0.3, 5.0)  # the timeout of one try
BACKOFF_S = (0.01, 0.3)

# Temporary errors: the request changed nothing and its id is not remembered, so the client tries again.
PASSING = {Code.RESOURCE_EXHAUSTED, Code.STALE}
# Permanent errors: the request changed nothing, and a retry gives the same error.
REFUSALS = {Code.PERMISSION_DENIED, Code.REQUEST_ID_REUSED}

Answer = tuple[int, int, str, str]


def answer_of(result: Result) -> Answer:
    """The part of a result that every retry must get again. The events are part of the first result only."""
    return (int(result.code), int(result.reason), result.token_id, result.field)


@dataclass(slots=True)
class Call:
    """One request with its id, its tries and its answers."""

    request_id: str
    identity: str
    request: Request
    started_s: float
    done: Callable[[Call], None]
    answer: Answer | None = None
    answered_by: Machine | None = None
    refused: Code | None = None
    answered_s: float = 0.0
    closed: bool = False
    tries: int = field(default=0)
    repeated: list[tuple[Answer, float]] = field(default_factory=list)  # further answers, with their times
    shown: tuple[str, ...] = ()  # the one-time codes that the answer showed
    outdone_s: float = 0.0  # when it last got STALE, since another change of the same PIN came first

    @property
    def waits_since_s(self) -> float:
        return max(self.started_s, self.outdone_s)


class CallBook:
    """All calls of a history, by client and request id. `faults_ended` is set when the faults end."""

    def __init__(self) -> None:
        self.calls: dict[tuple[str, str], Call] = {}
        self.faults_ended = False
        self.prefix = ""  # of the identities of the cluster's first clients
        self.lost_s = inf  # when the cluster was lost; later answers come from a restored one


class Client:
    """Sends requests and receives answers. `workload` chooses the requests."""

    def __init__(self, identity: str, world: World, odds: Odds, machines: Sequence[Machine], book: CallBook) -> None:
        self.identity = identity if "://" in identity else book.prefix + identity
        self._world = world
        self._odds = odds
        self._machines = machines
        self._random = world.random(identity)
        self._sent = 0
        self._latest: deque[Call] = deque(maxlen=LATEST)
        self._book = book

    @property
    def faults_ended(self) -> bool:
        return self._book.faults_ended

    def ask(self, request: Request | Command, done: Callable[[Call], None]) -> Call:
        self._sent += 1
        request_id = f"{self.identity[-20:]}#{self._sent}"
        if isinstance(request, Command):
            request = PlainRequest(request)
        call = Call(request_id, self.identity, request, self._world.now, done)
        self._book.calls[call.identity, call.request_id] = call
        self._latest.append(call)
        self._world.counts["calls"] += 1
        self._world.counts[f"asked {request.name}"] += 1
        self._try(call, self._any())
        return call

    def again(self, call: Call) -> None:
        """Repeats an answered call at any machine. The answer must be the same."""
        self._world.counts["repeats"] += 1
        self._send(call, self._any(), call.tries)

    def misuse(self, command: Command) -> None:
        """Sends another command with the id of a recent request. It must be refused."""
        answered = [call for call in self._latest if call.answer is not None and isinstance(call.request, PlainRequest)]
        if not answered or (process := self._any().process) is None or not process.current_state.position.index:
            return
        call = self._random.choice(answered)
        if self._world.now - call.started_s > MISUSE_S_MAX:
            return
        packed = pack(command, request_id=call.request_id, client=self.identity)

        def resolve(outcome: Result | Unavailable) -> None:
            if isinstance(outcome, Result) and outcome.code not in REFUSALS:
                raise Violation(f"{call.request_id} was reused for another command and answered {outcome.code.name}")

        with suppress(QueueFull):
            process.submit(packed, command_cost(packed), CALL_S, resolve)

    def _any(self) -> Machine:
        """Any machine that was not removed: an operator takes removed ones out of the clients' profiles."""
        return self._random.choice([machine for machine in self._machines if not machine.retired])

    def _delay(self) -> float:
        return self._random.uniform(0.0002, 0.003)

    def _try(self, call: Call, machine: Machine) -> None:
        call.tries += 1
        self._send(call, machine, call.tries)
        self._world.after(self._random.uniform(*TRY_S), self._give_up, call, call.tries)

    def _send(self, call: Call, machine: Machine, attempt: int) -> None:
        self._world.after(self._delay(), self._arrive, call, machine, attempt)

    def _arrive(self, call: Call, machine: Machine, attempt: int) -> None:
        refused = not self.faults_ended and self._odds.hits("connection_refused", self._random)
        self._world.counts["connection_refused"] += refused
        node = machine.process
        if refused or node is None or not node.current_state.position.index:
            self._retry_soon(call, attempt)
            return
        packed = call.request.pack(node, call.request_id, call.identity, self._random)
        if packed is None:
            self._retry_soon(call, attempt)
            return
        work_s = call.request.work_s(self._random)
        if work_s:
            self._world.after(work_s, self._propose, call, machine, node, packed, attempt)
        else:
            self._propose(call, machine, node, packed, attempt)

    def _propose(self, call: Call, machine: Machine, node: Process, packed: bytes, attempt: int) -> None:
        if machine.process is not node:
            self._retry_soon(call, attempt)
            return
        left_s = max(0.05, CALL_S - (self._world.now - call.started_s))
        try:
            machine.submit(
                packed, command_cost(packed), left_s, lambda outcome: self._answered(call, machine, attempt, outcome)
            )
        except QueueFull:
            self._world.counts["queue full"] += 1
            self._retry_soon(call, attempt)

    def _answered(self, call: Call, machine: Machine, attempt: int, outcome: Result | Unavailable) -> None:
        if not self.faults_ended and self._odds.hits("answer_lost", self._random):
            self._world.counts["answer_lost"] += 1
            return
        self._world.after(self._delay(), self._receive, call, machine, attempt, outcome)

    def _receive(self, call: Call, machine: Machine, attempt: int, outcome: Result | Unavailable) -> None:
        if isinstance(outcome, Result) and outcome.code is Code.STALE:
            call.outdone_s = self._world.now
        if isinstance(outcome, Unavailable) or call.request.must_rebuild(outcome) or outcome.code in PASSING:
            self._retry_soon(call, attempt)
            return
        if outcome.code in REFUSALS:
            self._world.counts[f"refused {outcome.code.name}"] += 1
            call.refused = outcome.code
            self._close(call)
            return
        answer = answer_of(outcome)
        self._world.note("answer", call.request_id, call.request.name, *answer)
        self._world.counts["answers"] += 1
        if call.answer is None:
            call.answer, call.answered_s, call.answered_by = answer, self._world.now, machine
        else:
            call.repeated.append((answer, self._world.now))
            self._is_same(call, answer)
        self._close(call)

    @staticmethod
    def _is_same(call: Call, answer: Answer) -> None:
        if call.answer != answer:
            raise Violation(f"request {call.request_id} was answered {call.answer}, then {answer}")

    def _give_up(self, call: Call, attempt: int) -> None:
        if attempt == call.tries:
            self._retry_soon(call, attempt)

    def _retry_soon(self, call: Call, attempt: int) -> None:
        if not call.closed and attempt == call.tries:
            call.tries += 1  # a late answer to the last try causes no further one
            self._world.after(self._random.uniform(*BACKOFF_S), self._retry, call, call.tries)

    def _retry(self, call: Call, attempt: int) -> None:
        if call.closed or attempt != call.tries:
            return
        if self._world.now - call.started_s >= CALL_S:
            self._world.counts["unanswered"] += 1
            self._close(call)
            return
        self._try(call, self._any())

    def _close(self, call: Call) -> None:
        if not call.closed:
            call.closed = True
            call.done(call)
