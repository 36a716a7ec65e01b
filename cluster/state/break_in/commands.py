"""The commands for the recovery from a break-in. No console session and no API key may propose them."""

from enum import StrEnum

from cluster.state.clients.commands import StepAuthority
from cluster.state.core.answers import AnswerType
from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.fates import Kind
from cluster.state.core.records import Role
from cluster.state.site.records import Parts


class Step(StrEnum):
    RECORD = "record"
    BEGAN = "began"
    CONFIRM = "confirm"
    ACCEPT = "accept"


class ChangeBreakIn(Command, frozen=True):
    """Records a break-in, corrects its beginning, confirms a list, or accepts what is left.

    A confirmation names what the operator has seen: the `entries` as users and values, or the `version` of a list that
    is reviewed as a whole.
    """

    KIND = 1340
    SINCE = 11
    ACCESS = allow(Role.OPERATOR)
    COST = 400
    step: Step
    began_ms: int = 0
    kind: Kind | None = None
    entries: tuple[tuple[str, str], ...] = ()
    version: str = ""


class ReportNoRecipients(Command, frozen=True):
    """The calling node reports that it seals files for no recipient, during the replacement with this new root."""

    KIND = 1420
    SINCE = 12
    ACCESS = allow(proposer="node/")
    root: bytes


class FinishNewKeys(StepAuthority, frozen=True):
    """Ends the authority's replacement after a stolen disk. `files` has each revision's number and clean file."""

    KIND = 1421
    SINCE = 12
    ACCESS = allow(Role.OPERATOR)
    files: tuple[tuple[int, Parts], ...] = ()


class Also(StrEnum):
    """What a replacement leaves alone unless the operator asks for it."""

    STAFF = "staff"
    HARDWARE = "hardware"
    PINS = "pins"
    UNREACHABLE = "unreachable"


class Outcome(StrEnum):
    """What a replacement does for one user. break_in.proto describes the values."""

    NOTHING = "nothing"
    RETIRED = "retired"
    LINK = "link"
    WITHOUT_METHOD = "without-method"
    WAITING = "waiting"
    STAFF = "staff"
    NO_EMAIL = "no-email"
    UNREVIEWED_EMAIL = "unreviewed-email"
    EMAIL_FAILED = "email-failed"
    NO_LINKS = "no-links"
    BLOCKED = "blocked"


class ReplaceExposed(Command, frozen=True):
    """Retires the exposed secrets of a user, or of the deleted user whose key is `deleted`.

    `generated` is not empty if the user then lacks a method for an application. The receiving node decides that,
    because the state doesn't parse the site file.
    """

    KIND = 1341
    SINCE = 11
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS, owned=True)
    COST = 40
    ANSWER = AnswerType[Outcome](str, Outcome)
    user_id: str
    also: tuple[Also, ...] = ()
    deleted: bytes = b""
