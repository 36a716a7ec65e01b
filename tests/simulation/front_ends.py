"""Requests of front ends: sign-ins with right, wrong, used, early, late and one-time codes, and several at once."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from cluster.state.core.results import ACCEPTANCES, Code, Reason
from cluster.state.sign_in.commands import Verify
from tests.simulation.clients import Call, Client
from tests.simulation.requests import ChangePinRequest, SignInRequest
from tests.simulation.user_details import Person, new_pin

if TYPE_CHECKING:
    from tests.simulation.workload import Workload

LOOK_AHEAD = 10
WRONG_PIN = 0.15
OBEYS = 0.7  # the share of users who change the PIN when they are asked to


class FrontEnds:
    """`choices`: each request with its weight in the random choice."""

    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self._random = workload.random
        self.choices: list[tuple[int, Callable[[Client, Person], None]]] = [
            (45, self._right),
            (8, self._wrong),
            (12, self._replayed),
            (8, self._boundary),
            (7, self._all_at_once),
            (6, self._one_time),
            (4, self._change_pin),
            (2, self._other_contents),
        ]

    def _sign_in(self, client: Client, person: Person, passcode: str) -> Call:
        def done(call: Call) -> None:
            due = call.answer is not None and call.answer[1] == Reason.PIN_DUE
            if due and person.authenticators and self._random.random() < OBEYS:  # the last token may be gone
                client.ask(*self._changing_pin(person))

        return self._workload.send(client, SignInRequest(person.user_id, person.typed(passcode)), done)

    def _with_pin(self, person: Person, code: str) -> str:
        if not self._workload.pin_required:
            return code
        wrong = self._random.random() < WRONG_PIN
        return (new_pin(self._random) if wrong else person.pin(self._random)) + code

    def _shown(self, person: Person, ahead: int = 0) -> str:
        return self._random.choice(person.authenticators).show(self._workload.world, ahead)

    def _right(self, client: Client, person: Person) -> None:
        self._sign_in(client, person, self._with_pin(person, self._shown(person)))

    def _wrong(self, client: Client, person: Person) -> None:
        self._sign_in(client, person, self._with_pin(person, f"{self._random.randrange(10**8):08d}"))

    def _replayed(self, client: Client, person: Person) -> None:
        """Types an earlier passcode or its code again. If its PIN was wrong then, the code may still be unused."""
        typed = self._random.choice(person.used) if person.used else "00000000"
        again = self._random.random() < 0.5
        self._sign_in(client, person, typed if again else self._with_pin(person, typed[-8:]))

    def _boundary(self, client: Client, person: Person) -> None:
        device = self._random.choice(person.authenticators)
        ahead = (1, LOOK_AHEAD - 1, LOOK_AHEAD) if device.hotp else (-2, -1, 1, 2)
        code = device.show(self._workload.world, self._random.choice(ahead))
        self._sign_in(client, person, self._with_pin(person, code))

    def _all_at_once(self, client: Client, person: Person) -> None:
        """Several clients send the same code with their own request ids: at most one is accepted."""
        one_time = bool(person.codes) and self._random.random() < 0.4
        code = self._random.choice(person.codes) if one_time else self._shown(person)
        passcode = self._with_pin(person, code)
        for other in self._workload.clients:
            if other is not client and self._random.random() < 0.5:
                other.ask(SignInRequest(person.user_id, passcode), lambda call: None)
        self._sign_in(client, person, passcode)

    def _one_time(self, client: Client, person: Person) -> None:
        """Signs in with a recovery code or a bypass, mostly with an unused one."""
        if not person.codes:
            self._right(client, person)
            return
        code = self._random.choice(person.codes)
        if self._random.random() < 0.7:
            person.codes.remove(code)
        self._sign_in(client, person, self._with_pin(person, code.lower()))

    def _change_pin(self, client: Client, person: Person) -> None:
        self._workload.send(client, *self._changing_pin(person))

    def _changing_pin(self, person: Person) -> tuple[ChangePinRequest, Callable[[Call], None]]:
        """The request, and a callback that updates the person's PINs after the answer."""
        wrong = self._random.random() < WRONG_PIN
        old = new_pin(self._random) if wrong else person.pin(self._random)
        request = ChangePinRequest(person.user_id, old, self._shown(person), new_pin(self._random))

        def done(call: Call) -> None:
            if call.answer is None:
                person.pins = [*person.pins[-3:], request.new_pin]
            elif call.answer[0] == Code.OK and call.answer[1] in ACCEPTANCES:
                person.pins = [request.new_pin]

        return request, done

    def _other_contents(self, client: Client, person: Person) -> None:
        """Reuses a request id for another command. The cluster must refuse it and change nothing."""
        client.misuse(Verify(person.user_id, self._shown(person)))
        self._right(client, person)
