"""The clients' workload: which client sends which request, and when."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from random import Random
from typing import TYPE_CHECKING

from cluster.node.consensus.proposer import QueueFull, Unavailable
from cluster.state.core.codec import pack
from cluster.state.core.commands import Barrier, Command
from cluster.state.core.results import Result
from cluster.state.settings.records import OathPin, Settings
from tests.simulation.clients import Call, CallBook, Client
from tests.simulation.faults import Odds
from tests.simulation.front_ends import FrontEnds
from tests.simulation.helpdesk import Helpdesk
from tests.simulation.requests import Request
from tests.simulation.user_details import Person
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.machine import Machine

AGAIN_S_MAX = 10.0  # how long after its answer a call may be repeated; real clients retry for up to 30 s
READ_S = 5.0


class Workload:
    """Each client sends a request, waits until it is answered or times out, pauses, and sends the next one."""

    def __init__(
        self,
        world: World,
        odds: Odds,
        book: CallBook,
        machines: Sequence[Machine],
        index_of: Callable[[Call], int | None],
        settings: Settings,
    ) -> None:
        self.world = world
        self.random: Random = world.random("workload")
        self.pin_required = settings.oath_pin == OathPin.REQUIRED  # as users believe
        self._machines = machines
        self._index_of = index_of
        self._seen_index = 0  # the log index of the latest acknowledged change
        self._odds = odds
        self.restores_users = "mistaken_deletion" in odds.of and not odds.site  # the model of the rules lacks that
        self._book = book
        self._people = [Person(f"user-{number}") for number in range(odds.users)]
        self.clients: list[Client] = []
        self._stopped = False
        self._helpdesk = Helpdesk(self)
        self._choices: list[tuple[int, Callable[[Client, Person], None]]] = [
            *FrontEnds(self).choices,
            *self._helpdesk.choices,
            (6, self._read_fresh),
        ]
        self._weights = [weight for weight, _ in self._choices]
        for number in range(odds.clients):
            self.enter(f"client-{number}")

    @property
    def people(self) -> list[Person]:
        return self._people

    def rewound(self, index: int) -> None:
        """The cluster was restored up to this index: later changes are lost."""
        self._seen_index = min(self._seen_index, index)

    def lost(self) -> None:
        """The cluster is lost. Remembers the first time."""
        self._book.lost_s = min(self._book.lost_s, self.world.now)

    def stop(self) -> None:
        self._stopped = True

    def enter(self, identity: str) -> Client:
        """Adds a client, which begins to send requests."""
        client = Client(identity, self.world, self._odds, self._machines, self._book)
        self.clients.append(client)
        self._next(client)
        return client

    def leave(self, client: Client) -> None:
        """Removes a client, which stops sending requests."""
        if client in self.clients:
            self.clients.remove(client)

    def send(self, client: Client, request: Request | Command, done: Callable[[Call], None] | None = None) -> Call:
        """Sends a request. When it is answered or times out, calls `done` and lets the client go on."""

        def over(call: Call) -> None:
            self._seen_index = max(self._seen_index, self._index_of(call) or 0)
            if done is not None:
                done(call)
            if call.answer is not None and self.random.random() < 0.2:
                self.world.after(self.random.uniform(0, AGAIN_S_MAX), self._again, client, call)
            self._next(client)

        return client.ask(request, over)

    def _next(self, client: Client) -> None:
        self.world.after(self.random.expovariate(1 / self._odds.think_s), self._ask, client)

    def may_ask(self, client: Client) -> bool:
        return not self._stopped and client in self.clients

    def _ask(self, client: Client) -> None:
        if not self.may_ask(client):
            return
        person = self.random.choice(self._people)
        if not person.authenticators:
            self._helpdesk.admit(client, person)
            return
        if self.restores_users and self._odds.hits("mistaken_deletion", self.random):
            self._helpdesk.delete_by_mistake(client, person)
            return
        _, choice = self.random.choices(self._choices, self._weights)[0]
        choice(client, person)

    def _again(self, client: Client, call: Call) -> None:
        if not self._stopped:
            client.again(call)

    def _read_fresh(self, client: Client, person: Person) -> None:
        """Reads a machine's state after a barrier. It must have every change that was acknowledged before."""
        machine = self.random.choice(self._machines)
        acknowledged = self._seen_index

        def resolve(outcome: Result | Unavailable) -> None:
            if isinstance(outcome, Unavailable):
                return
            assert machine.process is not None, "a machine that answers has a process"
            self.world.counts["fresh reads"] += 1
            if machine.process.current_state.position.index < acknowledged:
                raise Violation(f"{machine.name} has a stale state after a barrier")

        if machine.up:
            with suppress(QueueFull):
                machine.submit(pack(Barrier()), 1, READ_S, resolve)
        self._next(client)
