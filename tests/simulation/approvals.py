"""The authenticator app in the simulated cluster: phones that race for a code, and that send an answer twice.

A small model of what phones know: which device a code has made, and on which questions somebody has tapped.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import msgspec

from cluster.state.app import app_devices
from cluster.state.app.commands import Activate, AnswerQuestion, IssueActivation
from cluster.state.app.records import Answer, Answered
from cluster.state.challenges.challenge_ends import end_of
from cluster.state.challenges.commands import BeginChallenge, BeginFacts
from cluster.state.challenges.records import CHALLENGES, RANDOM_BYTES, SESSION_BYTES, USER_CHALLENGES, Challenge
from cluster.state.core.expiring import DIGEST_BYTES
from cluster.state.core.results import Code, Reason
from cluster.state.sign_in.commands import PasskeyFacts
from cluster.state.tokens import passkeys
from cluster.state.users.commands import AddUser
from cluster.state.users.records import Method
from factors.challenge import State
from tests.simulation.clients import Call, Client
from tests.simulation.faults import RELAYS
from tests.simulation.requests import PlainRequest
from tests.simulation.telephones import Actor, Telephones
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.machine import Machine

USER = "app-a"
DOMAIN = "example.org"
SETTINGS = {"passkey_domain": DOMAIN, "passkey_origins": f"https://{DOMAIN}", "app_address": f"https://app.{DOMAIN}"}
LOOK_S, TAP_S, THINK_S = 0.1, (0.02, 0.5), (0.5, 2.0)
DEVICES_MAX = 4
# Most people approve. A wrong number and a decline are told by their answers alone.
ANSWERS = (Answer.APPROVE, Answer.APPROVE, Answer.APPROVE, Answer.DECLINE)
MISTYPED = 0.3

_encode = msgspec.msgpack.Encoder().encode


class Phones(Actor):
    """The phones of one person, behind two servers of the app. `client` is an operator and a front end."""

    def __init__(self, client: Client, relays: list[Client], machines: list[Machine], world: World) -> None:
        super().__init__(client, machines, Telephones(world), world)
        self.relays = relays
        self.made: dict[bytes, str] = {}  # the device of each code
        self.devices: list[tuple[str, bytes, bytes]] = []  # token id, digest of the visit, digest of the credential
        self.tapped: set[bytes] = set()  # the questions that were approved with the right number
        self.answers: dict[bytes, set[str]] = {}

    def start(self) -> None:
        self.client.ask(AddUser(USER), lambda _call: None)
        self.after(1.0, self._issue)
        self.after(2.0, self._begin)
        self.after(2.0, self._look)

    # Activation

    def _issue(self) -> None:
        """Two phones get the same code at the same time."""
        code = self.random.randbytes(DIGEST_BYTES)

        def issued(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK:
                for relay in self.relays:
                    id_ = self.random.randbytes(16)
                    credential = bytes(16) + len(id_).to_bytes(2, "big") + id_ + b"public key"
                    relay.ask(Activate(code, credential, DOMAIN), partial(self._activated, relay, code, credential))
            if len(self.made) < DEVICES_MAX:
                self.after(self.random.uniform(*THINK_S), self._issue)

        self.client.ask(PlainRequest(IssueActivation(USER), code), issued)

    def _activated(self, relay: Client, code: bytes, credential: bytes, call: Call) -> None:
        if call.answer is None or call.answer[0] != Code.OK or call.answer[1] != Reason.ACCEPTED:
            return
        token_id = call.answer[2]
        if self.made.setdefault(code, token_id) != token_id:
            raise Violation("one activation code made two devices")
        self.world.counts["devices activated"] += 1
        process = next((machine.process for machine in self.machines if machine.process is not None), None)
        if process is not None:  # any state knows the key with which the visit's secret is made
            visit = app_devices.visit_of(process.current_state, relay.identity, call.request_id, token_id)
            self.devices.append((token_id, app_devices.visit_digest(visit), passkeys.digest_of(credential)))

    # Questions

    def _begin(self) -> None:
        def facts(random: Random) -> bytes:
            return _encode(BeginFacts(random.randbytes(RANDOM_BYTES), ()))

        def begun(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK and call.answer[2]:
                self._await(bytes.fromhex(call.answer[2]))
            self.after(self.random.uniform(*THINK_S), self._begin)

        command = BeginChallenge(USER, self.random.randbytes(SESSION_BYTES), Method.APP, shows_number=True)
        self.client.ask(PlainRequest(command, facts), begun)

    def _await(self, question: bytes) -> None:
        """What the front end sees, at any node."""
        process = self.random.choice(self.machines).process
        challenge = None if process is None else process.current_state.read(CHALLENGES, question)
        if challenge is not None and challenge.state is State.ACCEPTED:
            if question not in self.tapped:
                raise Violation("a sign-in was accepted that nobody had approved with its number")
            self.world.counts["approvals accepted"] += 1
        elif challenge is None or challenge.state.is_open:
            self.after(0.5, lambda: self._await(question))

    def _look(self) -> None:
        """The app asks for questions, at any node."""
        self.after(LOOK_S, self._look)
        process = self.random.choice(self.machines).process
        if process is None or not self.devices:
            return
        state = process.current_state
        own = state.read(USER_CHALLENGES, USER.encode())
        challenge = None if own is None else state.read(CHALLENGES, own.latest)
        if own is None or challenge is None or own.latest in self.answers:
            return
        if end_of(state, challenge, state.position.stamp_ms) is Reason.NONE:
            self.answers[own.latest] = set()
            self.after(self.random.uniform(*TAP_S), partial(self._tap, own.latest, challenge))

    def _tap(self, question: bytes, challenge: Challenge) -> None:
        """Send one answer, perhaps twice and by two servers: its result must be the same."""
        answer, (token_id, visit, credential) = self.random.choice(ANSWERS), self.random.choice(self.devices)
        number = "00" if self.random.random() < MISTYPED else challenge.answer
        if answer is Answer.APPROVE and number == challenge.answer:
            self.tapped.add(question)
        command = AnswerQuestion(token_id, visit, question, answer, number if answer is Answer.APPROVE else "")
        request = PlainRequest(command, _encode(PasskeyFacts(True, credential)))
        for relay in self.relays[: self.random.randint(1, len(self.relays))]:
            relay.ask(request, partial(self._answered, question))

    def _answered(self, question: bytes, call: Call) -> None:
        if call.answer is None or call.answer[0] != Code.OK:
            return
        told = self.answers[question]
        told.add(call.answer[2])
        if len(told) > 1:
            raise Violation(f"the same answer had the results {sorted(told)}")
        if int(call.answer[2]) == Answered.APPROVED and question not in self.tapped:
            raise Violation("an approval with a wrong number was taken")
        self.world.counts["questions answered"] += 1


def begin_approvals(clients: Callable[[str], Client], machines: list[Machine], world: World) -> list[Actor]:
    phones = Phones(clients("app"), [clients(f"relay-{number}") for number in range(RELAYS)], machines, world)
    phones.start()
    return [phones]
