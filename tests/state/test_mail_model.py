"""Each mail reaches the person for whom it was written, also after changes of user ids."""

from dataclasses import dataclass, field

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.invariants import find_violations
from cluster.state.mail.commands import FinishMail, Outcome, RetryMail, TakeMail
from cluster.state.mail.reads import list_begun_by, list_mails
from cluster.state.mail.records import Mail
from cluster.state.sign_in.records import PinHash
from cluster.state.users.commands import DeleteUser, InitialPin, Presence, PutUser
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, Driver, new_state, reloaded

CONNECTOR = f"watchword://{CLUSTER_ID}/client/connector"
NAMES = ["anna", "berta", "carl"]


@dataclass
class Directory:
    """People come, get other user ids, and leave. Each has an address and a PIN that no other person ever has."""

    people: dict[str, int] = field(default_factory=dict)  # the person who has a user id now
    waiting: list[int] = field(default_factory=list)  # the people whose mail was not sent yet
    came: int = 0

    def __post_init__(self) -> None:
        roles = {OPERATOR: [Role.OPERATOR], CONNECTOR: [Role.CONNECTOR]}
        self.driver = Driver(new_state(roles=roles))
        for name in ("directory", "mail"):
            self.driver.run(AcquireLease(name, 3_600_000), client=CONNECTOR)

    def put(
        self,
        name: str,
        person: int,
        former: str = "",
        presence: Presence = Presence.ANY,
        address: str | None = None,
    ) -> Result:
        address = f"{person}@b" if address is None else address
        values = (("mail", address), ("method", "2"), ("phone", "+493012345678"), ("pin_mode", "1"))
        command = PutUser(name, presence, values, "directory", 1, f"id-{person}", True, former_user_id=former)
        pin = InitialPin(f"{person:06d}", PinHash(person.to_bytes(16, "big"), bytes(32), 8, 1, 1))
        return self.driver.run(command, client=CONNECTOR, generated=msgspec.msgpack.encode(pin))

    def do_add(self, name: str, _other: str) -> None:
        if name not in self.people:
            self.came += 1
            assert self.put(name, self.came).code is Code.OK
            self.people[name] = self.came
            self.waiting.append(self.came)

    def do_rename(self, name: str, other: str) -> None:
        if name in self.people and other not in self.people:
            assert self.put(other, self.people[name], former=name).code is Code.OK
            self.people[other] = self.people.pop(name)

    def do_remove(self, name: str, other: str) -> None:
        """Removed by the directory, or by an operator."""
        if name in self.people:
            person = self.people.pop(name)
            if name < other:
                assert self.driver.run(DeleteUser(name)).code is Code.OK
            else:
                assert self.put(name, person, presence=Presence.REMOVED).code is Code.OK
            self.waiting = [each for each in self.waiting if each != person]

    def do_try(self, name: str, other: str) -> None:
        """Take one mail. It is sent, or given up and tried again later."""
        request_id = f"take-{self.driver.requests}"
        assert self.driver.run(TakeMail("mail", 1, 1), client=CONNECTOR, request_id=request_id).code is Code.OK
        for key, mail in list_begun_by(self.driver.state, request_id, 1):
            person = self.whose(mail)
            assert mail.pin == f"{person:06d}"
            outcome = Outcome.SENT if name == other else Outcome.FAILED
            assert self.driver.run(FinishMail("mail", 1, key, outcome), client=CONNECTOR).code is Code.OK
            if outcome is Outcome.SENT:
                self.waiting.remove(person)

    def do_retry(self, _name: str, _other: str) -> None:
        assert self.driver.run(RetryMail()).code is Code.OK

    def do_wait(self, _name: str, _other: str) -> None:
        """Otherwise everything would happen in one millisecond."""
        self.driver.now_ms += 1

    def do_reload(self, _name: str, _other: str) -> None:
        self.driver.state = reloaded(self.driver.state)

    def whose(self, mail: Mail) -> int:
        """The person to whom the address belongs. The mail must have this person's present user id."""
        person = int(mail.to.removesuffix("@b"))
        assert self.people[mail.user_id] == person
        return person

    def check(self) -> None:
        state = self.driver.state
        kept = [mail for failed in (False, True) for _, mail in list_mails(state, b"", 99, failed=failed)[0]]
        assert sorted(map(self.whose, kept)) == sorted(self.waiting)


steps = st.tuples(
    st.sampled_from(["add", "add", "rename", "rename", "remove", "try", "retry", "wait", "reload"]),
    st.sampled_from(NAMES),
    st.sampled_from(NAMES),
)


@settings(max_examples=80, deadline=None)
@given(st.lists(steps, max_size=25))
def test_each_mail_reaches_its_user(history: list[tuple[str, str, str]]) -> None:
    play = Directory()
    for step, name, other in history:
        getattr(play, f"do_{step}")(name, other)
        play.check()
    assert list(find_violations(play.driver.state)) == []


@pytest.mark.parametrize("address", ["berta@b", ""])
def test_a_pin_never_goes_to_the_next_owner_of_an_address(address: str) -> None:
    """A directory may give an address to another person. A person without an address gets no mail."""
    play = Directory()
    play.put("anna", 1, address="anna@b")
    play.put("berta", 1, former="anna", address=address)
    play.put("anna", 2, address="anna@b")
    play.driver.run(TakeMail("mail", 1, 9), client=CONNECTOR, request_id="take")
    taken = {(mail.user_id, mail.to, mail.pin) for _, mail in list_begun_by(play.driver.state, "take", 1)}
    assert taken == {("anna", "anna@b", "000002")} | ({("berta", address, "000001")} if address else set())
    assert list(find_violations(play.driver.state)) == []
