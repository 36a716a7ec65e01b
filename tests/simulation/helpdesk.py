"""Requests of operators and the helpdesk: they manage users, tokens, PINs, one-time codes, settings and clients."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from cluster.state.clients.certificates import client_identity
from cluster.state.clients.commands import AddClient, RevokeClient
from cluster.state.clients.records import CLIENT_LIFETIME_MS_MIN, KEY_DIGEST_BYTES, ROLES
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes
from cluster.state.tokens.commands import (
    AddToken,
    ConfirmToken,
    DeleteToken,
    DisableToken,
    EnableToken,
    ResyncToken,
    add_token_random_bytes,
)
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import (
    AddUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    RestoreUser,
    UnlockUser,
)
from factors.otp import SECRET_BYTES, Algorithm, Otp
from tests.simulation.clients import Call, Client
from tests.simulation.clocks import EPOCH_MS
from tests.simulation.requests import IssueRequest, PlainRequest, SetPinRequest
from tests.simulation.user_details import PERIOD_S, Authenticator, Person, new_pin

if TYPE_CHECKING:
    from tests.simulation.workload import Workload

NAMES = 3  # of clients that are added and revoked; so few that names are used again
GUESTS_MAX = 3
AUTHENTICATORS_MAX = 4
PENDING = 0.3  # the share of tokens that must be confirmed with a code
NOTICED_S = (0.0, 2.0)  # how long a mistaken deletion lasts
NEVER_MS = EPOCH_MS * 2


class Helpdesk:
    """`choices`: each request with its weight in the random choice."""

    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self._random = workload.random
        self._guests: dict[str, Client] = {}  # clients that were added, by name
        self.choices: list[tuple[int, Callable[[Client, Person], None]]] = [
            (5, self._unlock),
            (4, self._resynchronize),
            (3, self._enroll),
            (3, self._switch_token),
            (1, self._delete_token),
            (2, self._switch_user),
            (1, self._delete),
            (2, self._add_user),
            (4, self._set_pin),
            (2, self._recovery_codes),
            (2, self._bypass),
            (2, self._set),
            (3, self._client),
        ]

    def admit(self, client: Client, person: Person) -> None:
        """Adds a user who has no token, sets a PIN and enrols a token. Any of the answers may get lost."""

        def known(call: Call) -> None:
            request = SetPinRequest(person.user_id, new_pin(self._random), must_change=False)

            def set_(again: Call) -> None:
                self._pin_set(person, request, again)
                self._enroll(client, person)

            client.ask(request, set_)

        client.ask(AddUser(person.user_id), known)

    def _add_user(self, client: Client, person: Person) -> None:
        self._workload.send(client, AddUser(person.user_id))

    def _delete(self, client: Client, person: Person) -> None:
        person.forget()
        self._workload.send(client, DeleteUser(person.user_id))

    def delete_by_mistake(self, client: Client, person: Person) -> None:
        """The user keeps the devices. Of several deleted namesakes none is restored, so those are erased."""
        world = self._workload.world
        world.counts["mistaken_deletion"] += 1

        def restored(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.FAILED_PRECONDITION:
                person.forget()
                client.ask(ForgetUser(person.user_id), lambda _call: None)

        def restore() -> None:
            if self._workload.may_ask(client):
                client.ask(RestoreUser(person.user_id), restored)

        world.after(self._random.uniform(*NOTICED_S), restore)
        self._workload.send(client, DeleteUser(person.user_id))

    def _unlock(self, client: Client, person: Person) -> None:
        self._workload.send(client, UnlockUser(person.user_id))

    def _switch_user(self, client: Client, person: Person) -> None:
        on = self._random.random() < 0.7
        self._workload.send(client, EnableUser(person.user_id) if on else DisableUser(person.user_id))

    # -- tokens ------------------------------------------------------------------------------------------------------
    def _enroll(self, client: Client, person: Person) -> None:
        hotp = self._random.random() < 0.6
        algorithm = self._random.choice(list(Algorithm))
        # Eight digits: codes that are equal by chance would be taken for codes that were used twice.
        otp = Otp(self._random.randbytes(SECRET_BYTES[algorithm]), algorithm, 8)
        kind = TokenType.HOTP if hotp else TokenType.TOTP
        pending = self._random.random() < PENDING
        period_s = 0 if hotp else PERIOD_S
        command = AddToken(person.user_id, kind, algorithm, 8, period_s, pending=pending, secret=otp.secret)

        def done(call: Call) -> None:
            if call.answer is not None and call.answer[0] == Code.OK:
                skew = 0 if hotp else self._random.choice((0, 0, -1, 1))
                kept = person.authenticators[-AUTHENTICATORS_MAX + 1 :]
                device = Authenticator(call.answer[2], otp, hotp, skew)
                person.authenticators = [*kept, device]
                if pending:  # a sign-in may use the token's next code before the confirmation arrives
                    client.ask(ConfirmToken(device.token_id, device.show(self._workload.world)), lambda _call: None)

        size = add_token_random_bytes(algorithm)
        self._workload.send(client, PlainRequest(command, lambda random: random.randbytes(size)), done)

    def _resynchronize(self, client: Client, person: Person) -> None:
        device = self._random.choice(person.authenticators)
        world = self._workload.world
        first = device.show(world)
        self._workload.send(client, ResyncToken(device.token_id, first, device.show(world, 0 if device.hotp else 1)))

    def _switch_token(self, client: Client, person: Person) -> None:
        device = self._random.choice(person.authenticators)
        on = self._random.random() < 0.7
        self._workload.send(client, EnableToken(device.token_id) if on else DisableToken(device.token_id))

    def _delete_token(self, client: Client, person: Person) -> None:
        device = person.authenticators.pop(self._random.randrange(len(person.authenticators)))
        self._workload.send(client, DeleteToken(device.token_id))

    # -- PINs, and codes that work once ------------------------------------------------------------------------------
    def _set_pin(self, client: Client, person: Person) -> None:
        request = SetPinRequest(person.user_id, new_pin(self._random), must_change=self._random.random() < 0.2)
        self._workload.send(client, request, lambda call: self._pin_set(person, request, call))

    @staticmethod
    def _pin_set(person: Person, request: SetPinRequest, call: Call) -> None:
        if call.answer is None:
            person.pins = [*person.pins[-3:], request.new_pin]
        elif call.answer[0] == Code.OK:
            person.pins = [request.new_pin]

    def _recovery_codes(self, client: Client, person: Person) -> None:
        self._issue(client, person, IssueRequest(IssueRecoveryCodes(person.user_id)))

    def _bypass(self, client: Client, person: Person) -> None:
        seconds = self._random.choice((10, 30))
        self._issue(client, person, IssueRequest(IssueBypass(person.user_id, seconds, "left it at home")))

    def _issue(self, client: Client, person: Person, request: IssueRequest) -> None:
        def done(call: Call) -> None:
            node = call.answered_by.process if call.answered_by else None
            if node is not None and call.answer is not None and call.answer[0] == Code.OK:
                call.shown = request.shown(node, call.request_id, call.identity)
                person.codes = [*person.codes[-5:], *call.shown]

        self._workload.send(client, request, done)

    # -- settings and clients ----------------------------------------------------------------------------------------
    def _set(self, client: Client, person: Person) -> None:
        name, values = self._random.choice(
            (
                ("oath_pin", (OathPin.OFF, OathPin.REQUIRED)),
                ("lockout_failures", (2, 5, 8)),
                ("lockout_window_ms", (4_000, 8_000)),
                ("hotp_look_ahead", (8, 10, 12)),
                ("pin_history", (0, 2, 5)),
                ("pin_max_age_ms", (0, 1_000, 4_000)),
            )
        )
        value = int(self._random.choice(values))

        def done(call: Call) -> None:
            if name == "oath_pin" and call.answer is not None:
                self._workload.pin_required = value == OathPin.REQUIRED

        self._workload.send(client, SetSettings(((name, value),)), done)

    def _client(self, client: Client, person: Person) -> None:
        """Adds a front end, or revokes one. A revoked front end goes on asking for a moment."""
        name = f"guest-{self._random.randrange(NAMES)}"
        guest = self._guests.get(name)
        if guest is not None:
            self._workload.send(client, RevokeClient(name), lambda call: self._revoked(name, guest, call))
        elif client not in self._guests.values():
            key = self._random.randbytes(KEY_DIGEST_BYTES)
            command = AddClient(name, (Role.FRONTEND, Role.OPERATOR), key, CLIENT_LIFETIME_MS_MIN, NEVER_MS)
            self._workload.send(client, command, lambda call: self._added(name, client, call))
        else:
            self._unlock(client, person)

    def _added(self, name: str, by: Client, call: Call) -> None:
        if call.answer is None or call.answer[0] != Code.OK or name in self._guests:
            return
        node = call.answered_by.process if call.answered_by else None
        if node is None:
            return
        cluster_id, generation = node.current_state.identity.cluster_id, 1
        while node.current_state.read(ROLES, client_identity(cluster_id, name, generation + 1).encode()) is not None:
            generation += 1
        self._guests[name] = self._workload.enter(client_identity(cluster_id, name, generation))

    def _revoked(self, name: str, guest: Client, call: Call) -> None:
        if call.answer is not None and self._guests.get(name) is guest:
            del self._guests[name]
            self._workload.world.after(self._random.uniform(0, 1.0), self._workload.leave, guest)
