"""A state with a directory connector and an email connector."""

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.results import Code
from cluster.state.mail.commands import FinishMail, Outcome, TakeMail
from cluster.state.mail.records import MAILS
from cluster.state.sessions.links import RANDOM_BYTES
from cluster.state.users.commands import Presence, PutUser
from tests.support.state.fixtures import Driver, new_state
from tests.support.state.phones import CONNECTOR, ROLES


class Directory(Driver):
    """A connector that maintains Anna, and one that sends mail."""

    def __init__(self) -> None:
        super().__init__(new_state(roles=ROLES))
        self.epochs = {name: self.acquire(name) for name in ("ldap", "mail")}
        self.put(mail="anna@example.org")

    def acquire(self, name: str) -> int:
        return int(self.run(AcquireLease(name, 3_600_000), client=CONNECTOR).token_id)

    def put(self, presence: Presence = Presence.ANY, **values: str) -> None:
        change = PutUser(
            "anna", presence, tuple(values.items()), "ldap", self.epochs["ldap"], source_id="1", welcome=True
        )
        assert self.run(change, client=CONNECTOR).code is Code.OK

    def take(self) -> bytes:
        drawn = self.requests.to_bytes(RANDOM_BYTES, "big")
        self.run(TakeMail("mail", self.epochs["mail"], 50), client=CONNECTOR, generated=drawn)
        return next(iter(self.state.keys(MAILS)))

    def finish(self, mail_id: bytes, outcome: Outcome) -> None:
        finished = FinishMail("mail", self.epochs["mail"], mail_id, outcome, error="refused")
        assert self.run(finished, client=CONNECTOR).code is Code.OK
