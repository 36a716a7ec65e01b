"""The commands of the outbox, with the roles that may propose them."""

from enum import IntEnum

from cluster.state.clients.commands import UnderLease
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role


class TakeMail(UnderLease, frozen=True):
    """Takes up to `most` emails from the outbox for a connector to send."""

    KIND = 111
    ACCESS = allow(Role.CONNECTOR, Role.MAILER)
    COST = 400
    most: int


class TakeUrgentMail(TakeMail, frozen=True):
    """Takes only the emails that users wait for, and security notices."""

    KIND = 928
    SINCE = 9
    ACCESS = TakeMail.ACCESS


class Outcome(IntEnum):
    """The result of an attempt to send an email. The numbers match the gRPC API."""

    SENT = 1
    RETRY = 2
    FAILED = 3
    WITHHELD = 4
    UNCERTAIN = 5  # the mail server may have accepted it; to be tried again


class FinishMail(UnderLease, frozen=True):
    KIND = 112
    ACCESS = allow(Role.CONNECTOR, Role.MAILER)
    mail_id: bytes
    outcome: Outcome
    retry_after_ms: int = 0
    error: str = ""


class RetryMail(Command, frozen=True):
    """Retries an email now. Without `mail_id`, it retries the emails that failed permanently."""

    KIND = 113
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)
    mail_id: bytes = b""
