"""Commands about people, their mail, and connectors. They belong to those in `commands`."""

from enum import IntEnum
from typing import Final

from cluster.state.commands import Command
from cluster.state.kinds import Kind
from cluster.state.people_records import Method
from cluster.state.records import PinHash, Record

ALLOWED: Final = "allowed"
LATER_FIELDS: Final = frozenset({ALLOWED, "further_groups"})  # fields of Person that command version 6 brought
LATER_VALUES: Final = frozenset({("method", str(int(Method.PASSKEY)))})  # and values of others


class Presence(IntEnum):
    """Whether a user must exist, and what happens to the user. The numbers are those of the contract."""

    ANY = 0  # changed, or added if there is none
    EXISTING = 1
    NEW = 2
    LEFT = 3  # the source no longer has the person: the user is disabled
    REMOVED = 4


class PutPerson(Command, frozen=True):
    """Adds or changes one user. `values` are pairs of a field and its text, each field once; flags are "0" or "1".

    Fields are those of Person, and `enabled`. A command with a `lease` comes from a connector, which manages the user
    from then on. `generated`: an InitialPin, or empty.
    """

    KIND = Kind.PUT_PERSON
    user_id: str
    presence: Presence = Presence.ANY
    values: tuple[tuple[str, str], ...] = ()
    lease: str = ""
    epoch: int = 0
    source_id: str = ""
    welcome: bool = False
    follow_source: bool = False
    former_user_id: str = ""


class MovePerson(PutPerson, frozen=True):
    """As PutPerson, for a user whose entry in the directory has got another id. The user keeps tokens and PIN."""

    KIND = Kind.MOVE_PERSON
    SINCE = 6
    former_source_id: str = ""


class InitialPin(Record, frozen=True):
    """The `generated` part of PutPerson. It is used only if the user needs a PIN."""

    pin: str
    hash: PinHash


class UnderLease(Command, frozen=True):
    """The base of connectors' commands. They change nothing unless the connector holds the lease with this epoch."""

    lease: str
    epoch: int


class TakeMail(UnderLease, frozen=True):
    """A connector takes up to `most` mails, to send them."""

    KIND = Kind.TAKE_MAIL
    most: int


class Outcome(IntEnum):
    """The result of an attempt to send a mail. The numbers are those of the contract."""

    SENT = 1
    RETRY = 2
    FAILED = 3
    WITHHELD = 4
    UNCERTAIN = 5  # the mail server may have accepted it; to be tried again


class FinishMail(UnderLease, frozen=True):
    KIND = Kind.FINISH_MAIL
    mail_id: bytes
    outcome: Outcome
    retry_after_ms: int = 0
    error: str = ""


class RetryMail(Command, frozen=True):
    """Tries a mail again now. Without `mail_id`, all mails that were given up."""

    KIND = Kind.RETRY_MAIL
    mail_id: bytes = b""


class PutConnector(UnderLease, frozen=True):
    KIND = Kind.PUT_CONNECTOR
    memory: bytes


class ApproveConnector(Command, frozen=True):
    KIND = Kind.APPROVE_CONNECTOR
    name: str
    run: str
