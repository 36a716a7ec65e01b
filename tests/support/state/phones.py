"""A telephone network in short: connectors with their leases, and the services' part of each command."""

from dataclasses import dataclass, field

import msgspec

from cluster.state.challenges.commands import (
    BeginChallenge,
    BeginFacts,
    CancelChallenge,
    CountryRule,
    ReportFacts,
    ReportJob,
    SetCountries,
)
from cluster.state.challenges.records import CHALLENGES, LEASE_OF, Challenge
from cluster.state.clients.commands import AcquireLease, RenewLease
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Next, Result
from cluster.state.settings.records import Settings
from cluster.state.sign_in.records import PINS
from cluster.state.users.commands import PutUser
from cluster.state.users.reads import get_details
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state, settings_with

CALLER = f"watchword://{CLUSTER_ID}/client/caller"
CONNECTOR = f"watchword://{CLUSTER_ID}/client/connector"
PHONE, BACKUP = "+493023125001", "+493023125002"
ONE, OTHER = b"1" * 16, b"2" * 16  # sessions
ROLES = {
    OPERATOR: [Role.OPERATOR],
    FRONTEND: [Role.FRONTEND],
    CALLER: [Role.CALLER],
    CONNECTOR: [Role.CONNECTOR],
}
encode = msgspec.msgpack.encode


def settings(command_version: int = VERSION, **values: int) -> Settings:
    return settings_with(command_version, lockout_window_ms=24 * 3600 * 1000, **values)


@dataclass
class Network:
    """Numbers with +49 are in DE, others in XX; those with "000" are no valid numbers."""

    driver: Driver = field(default_factory=lambda: Driver(new_state(settings(), ROLES)))
    epochs: dict[str, int] = field(default_factory=dict)
    drawn: int = 0

    def open(self, *countries: str, home: bool = False) -> None:
        rules = tuple(CountryRule(country, True, True, home) for country in countries)
        assert self.driver.run(SetCountries(rules)).code is Code.OK

    def connect(self, *methods: Method) -> None:
        for name in (LEASE_OF[method] for method in methods):
            result = self.driver.run(AcquireLease(name, 10_000), client=CALLER)
            assert result.code is Code.OK, result.field
            self.epochs[name] = int(result.token_id)

    def renew(self) -> None:
        for name, epoch in self.epochs.items():
            assert self.driver.run(RenewLease(name, epoch, 10_000), client=CALLER).code is Code.OK

    def pass_time(self, seconds: int) -> None:
        """Let time pass while the connectors work."""
        for _ in range(seconds // 5):
            self.driver.pass_time(5)
            self.renew()
        self.driver.pass_time(seconds % 5)

    def person(self, user_id: str, method: Method = Method.PHONE_CALL, phone: str = PHONE, **values: str) -> None:
        given = {"phone": phone, "method": str(int(method)), **values}
        assert self.driver.run(PutUser(user_id, values=tuple(given.items()))).code is Code.OK

    def facts(self, user_id: str, *, pin: bytes = b"", pin_right: bool = False) -> bytes:
        self.drawn += 1
        person = get_details(self.driver.state, user_id)
        countries = tuple(
            (number, "" if "000" in number else "DE" if number.startswith("+49") else "XX")
            for number in (*person.phones, *person.phones_before)
        )
        return encode(BeginFacts(2 * self.drawn.to_bytes(16, "big"), countries, pin, pin_right))

    def begin(
        self,
        user_id: str,
        session: bytes = ONE,
        method: Method = Method.UNSPECIFIED,
        *,
        shows_number: bool = False,
        request_id: str | None = None,
        pin_right: bool | None = None,
        address: str = "",
    ) -> Result:
        pin = self.driver.state.read(PINS, user_id.encode())
        command = BeginChallenge(user_id, session, method, shows_number, pin_right is not None, "", "vpn", address)
        generated = self.facts(user_id, pin=pin.version if pin else b"", pin_right=bool(pin_right))
        return self.driver.run(command, client=FRONTEND, request_id=request_id, generated=generated)

    def challenge(self, challenge_id: str) -> Challenge:
        found = self.driver.state.read(CHALLENGES, bytes.fromhex(challenge_id))
        assert found is not None
        return found

    def report(
        self,
        challenge_id: str,
        outcome: Outcome,
        *,
        right: bool = True,
        pin_right: bool = True,
        attempt: int | None = None,
        epoch: int | None = None,
        client: str = CALLER,
        request_id: str | None = None,
    ) -> Next | Result:
        challenge = self.driver.state.read(CHALLENGES, bytes.fromhex(challenge_id))
        name = LEASE_OF[challenge.method if challenge else Method.PHONE_CALL]
        command = ReportJob(
            name,
            self.epochs[name] if epoch is None else epoch,
            bytes.fromhex(challenge_id),
            attempt or (challenge.attempt if challenge else 1),
            outcome,
            "486" if outcome is Outcome.BUSY else "",
        )
        pin = self.driver.state.read(PINS, challenge.user_id.encode()) if challenge else None
        facts = encode(ReportFacts(right, pin.version if pin else b"", pin_right))
        result = self.driver.run(command, client=client, request_id=request_id, generated=facts)
        return Next(int(result.token_id)) if result.code is Code.OK else result

    def cancel(self, challenge_id: str) -> Result:
        return self.driver.run(CancelChallenge(bytes.fromhex(challenge_id)), client=FRONTEND)


def ready(*, command_version: int = VERSION, **values: int) -> Network:
    """A network with both connectors, where DE is open, and anna has a phone and a backup phone."""
    network = Network(Driver(new_state(settings(command_version, **values), ROLES, command_version=command_version)))
    network.open("DE")
    network.connect(Method.PHONE_CALL, Method.TEXT_MESSAGE)
    network.person("anna", backup_phone=BACKUP, allowed="3")
    return network
