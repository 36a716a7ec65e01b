"""The commands of challenges and countries, with the roles that may propose them."""

from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import PinFinding, Record, Role
from cluster.state.core.results import Next
from cluster.state.users.records import Method
from factors.challenge import Outcome


class Asked(Command, frozen=True):
    """The base of commands that begin a challenge. `generated` is a BeginFacts."""

    SINCE = 6
    ANSWER = answers.RECORD_KEY  # of the challenge


class BeginChallenge(Asked, frozen=True):
    """Begins a challenge for a front end, or joins the open one of the same session.

    `session` is a digest. `pin_given`: the request had a PIN, which the service checked before proposing the command.
    """

    KIND = 42
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, Role.PORTAL, key=True, effect=Effect.OWN_USE)
    COST = 8
    user_id: str
    session: bytes
    method: Method = Method.UNSPECIFIED
    shows_number: bool = False
    pin_given: bool = False
    language: str = ""
    application: str = ""
    address: str = ""


class BeginByLink(BeginChallenge, frozen=True):
    """Begins a portal's challenge for a user who has no PIN, but has a link to set one. See OpenByLink."""

    KIND = 124
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    COST = 1
    link: bytes = b""
    browser: bytes = b""


class TryPhone(Asked, frozen=True):
    """Sends an operator's test call or text message, which belongs to no sign-in."""

    KIND = 43
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.NONE)
    COST = 8
    to: str
    method: Method
    language: str = ""


class VerifyCaller(Asked, frozen=True):
    """Sends a user an approval request or a text message, so that the helpdesk knows who is calling."""

    KIND = 372
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, effect=Effect.ACCOUNT)
    COST = 8
    user_id: str
    method: Method


class TellFormerPhone(Asked, frozen=True):
    """Sends a text message to the user's previous number after a directory has changed it."""

    KIND = 55
    ACCESS = allow(Role.CONNECTOR, effect=Effect.NONE)
    user_id: str


class BeginFacts(Record, frozen=True):
    """The `generated` part of a command that begins a challenge: random bytes and the results of the service's checks.

    `countries` are pairs of a number and its country, which is empty if the number is not valid. Numbering plans differ
    between releases, so apply must not consult them.
    """

    random: bytes
    countries: tuple[tuple[str, str], ...]
    pin_version: bytes = b""
    pin_right: PinFinding = False


class CancelChallenge(Command, frozen=True):
    KIND = 44
    SINCE = 6
    ACCESS = allow(
        Role.OPERATOR,
        Role.FRONTEND,
        Role.PROGRAM,
        Role.PORTAL,
        console=True,
        passkey=Passkey.NEVER,
        key=True,
        effect=Effect.NONE,
    )
    challenge_id: bytes


class ReportJob(UnderLease, frozen=True):
    """Reports how a connector's job (a call or a text message) ended. `generated` is a ReportFacts."""

    KIND = 45
    SINCE = 6
    ACCESS = allow(Role.CALLER)
    ANSWER = answers.integer_of(Next)
    COST = 8
    challenge_id: bytes
    attempt: int
    outcome: Outcome
    detail: str = ""


class ReportFacts(Record, frozen=True):
    """The service's checks of the typed digits, which never enter the log because they may include a PIN."""

    answer_right: bool = False
    pin_version: bytes = b""
    pin_right: PinFinding = False


class ReturnLease(Command, frozen=True):
    """Releases the lease of a connector whose stream broke, unless the lease has been renewed since."""

    KIND = 46
    SINCE = 6
    ACCESS = allow(proposer="node/")
    name: str
    epoch: int
    until_ms: int


class CountryRule(Record, frozen=True):
    """A country to open, or to close if neither calls nor text messages are allowed."""

    country: str
    calls: bool
    texts: bool
    home: bool


class SetCountries(Command, frozen=True):
    KIND = 51
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)
    countries: tuple[CountryRule, ...]
