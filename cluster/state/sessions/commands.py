"""The commands of portal sessions and links, with the roles that may propose them."""

from enum import IntEnum

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import PinFinding, Record, Role
from cluster.state.sign_in.commands import VerifyPasskey, VerifyPinWithoutPassword, VerifyWithoutPassword
from cluster.state.sign_in.records import PinHash
from cluster.state.users.records import Method


class OpenByCode(VerifyWithoutPassword, frozen=True):
    """Opens a session if the passcode is accepted. The result has the session's key."""

    KIND = 63
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = answers.RECORD_KEY  # of the session


class OpenByPin(VerifyPinWithoutPassword, frozen=True):
    """Opens a session if a passcode that begins with a PIN is accepted. The result has the session's key."""

    KIND = 64
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = OpenByCode.ANSWER


class OpenByLink(Command, frozen=True):
    """Opens a session with a link. `link` is the key of its record, and `browser` is a digest."""

    KIND = 65
    SINCE = 6
    ACCESS = allow(Role.PORTAL)
    ANSWER = OpenByCode.ANSWER
    link: bytes
    browser: bytes
    application: str = ""
    address: str = ""


class OpenForPin(VerifyWithoutPassword, frozen=True):
    """Opens a session that sets the first PIN, for a link and a code. The link is given as in OpenByLink."""

    KIND = 123
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = OpenByCode.ANSWER
    link: bytes = b""
    browser: bytes = b""


class OpenByCall(Command, frozen=True):
    """Opens a session for an accepted call of this client, once. With a link, as OpenForPin."""

    KIND = 66
    SINCE = 6
    ACCESS = allow(Role.PORTAL)
    ANSWER = OpenByCode.ANSWER
    challenge_id: bytes
    application: str = ""
    address: str = ""
    link: bytes = b""
    browser: bytes = b""


class OpenByPasskey(VerifyPasskey, frozen=True):
    KIND = 68
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = OpenByCode.ANSWER


class OfSession(Command, frozen=True):
    """The base of commands that a user's session authorizes. FAILED_PRECONDITION: `session_over` and others."""

    SINCE = 6
    session: bytes


class CloseSession(OfSession, frozen=True):
    KIND = 69
    ACCESS = allow(Role.PORTAL, Role.CONSOLE)


class PasswordStep(IntEnum):
    COUNT = 0
    RIGHT = 1
    NOT_ASKED = 2


class CountPassword(Command, frozen=True):
    """Counts an attempt at the directory password before it is made, or reports its result.

    It applies to the session's user, or to `user_id` if there is no session. With a result, `begun` is the request that
    counted the attempt.
    """

    KIND = 76
    SINCE = 6
    ACCESS = allow(Role.PORTAL, Role.CONSOLE, effect=Effect.OWN_USE)
    session: bytes
    user_id: str
    step: PasswordStep = PasswordStep.COUNT
    begun: str = ""


class CountAccountPassword(CountPassword, frozen=True):
    """As CountPassword, if the page has looked up the account's permanent ID."""

    KIND = 663
    SINCE = 8
    ACCESS = CountPassword.ACCESS
    directory_id: str = ""


class AddOwnApp(OfSession, frozen=True):
    """Adds an authenticator app that waits for its first code. `generated` as for AddToken."""

    KIND = 77
    ACCESS = allow(Role.PORTAL)


class ConfirmOwnApp(OfSession, frozen=True):
    KIND = 78
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    token_id: str
    code: str
    name: str = ""


class AddPasskey(OfSession, frozen=True):
    """Adds a passkey. `credential` is its id and public key (AttestedCredentialData of WebAuthn)."""

    KIND = 79
    ACCESS = allow(Role.PORTAL)
    credential: bytes
    domain: str
    challenge: bytes
    synced: bool = False
    name: str = ""


class RenameDevice(OfSession, frozen=True):
    KIND = 105
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    token_id: str
    name: str


class RemoveDevice(OfSession, frozen=True):
    KIND = 106
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    token_id: str


class IssueOwnRecoveryCodes(OfSession, frozen=True):
    """Replaces the recovery codes of the session's user. `generated` is as for IssueRecoveryCodes."""

    KIND = 92
    ACCESS = allow(Role.PORTAL)


class SetOwnPin(OfSession, frozen=True):
    """Sets the PIN of the session's user. `generated` is an OwnPinFacts."""

    KIND = 93
    ACCESS = allow(Role.PORTAL)


class OwnPinFacts(Record, frozen=True):
    """The service's checks for SetOwnPin. `version` is that of the PIN it compared with; empty if there was none."""

    version: bytes
    right: PinFinding
    recent: bool
    hash: PinHash


class TryOwnPhone(OfSession, frozen=True):
    """Verifies a new number by a call or an SMS. `field` is phone or backup_phone. `generated` is a BeginFacts."""

    KIND = 108
    ACCESS = allow(Role.PORTAL)
    ANSWER = answers.RECORD_KEY  # of the challenge
    to: str
    field: str
    method: Method
    language: str = ""


class ConfirmOwnPhone(OfSession, frozen=True):
    KIND = 109
    ACCESS = allow(Role.PORTAL)
    challenge_id: bytes
    code: str = ""


class SetOwnDetails(OfSession, frozen=True):
    """Changes the user's language or method, or removes phones. `values` are as in PutUser."""

    KIND = 107
    ACCESS = allow(Role.PORTAL)
    values: tuple[tuple[str, str], ...]


class ReportSignIn(OfSession, frozen=True):
    KIND = 119
    ACCESS = allow(Role.PORTAL)
    at_ms: int


class SendEnrollment(Command, frozen=True):
    KIND = 94
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)
    user_id: str


class ShowLink(Command, frozen=True):
    """Makes a link that an operator hands over in person. The result has the link's key."""

    KIND = 203
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS)
    ANSWER = answers.RECORD_KEY  # of the link
    user_id: str
    for_staff: bool = False  # as in ShowLinkRequest


class ConfirmByPin(OfSession, frozen=True):
    """Confirms a session with the user's PIN. `generated` is a PinCheck."""

    KIND = 200
    SINCE = 7
    ACCESS = allow(Role.PORTAL)


class PinCheck(Record, frozen=True):
    """Whether the typed PIN was right, and the version of the PIN with which the service compared it."""

    version: bytes
    right: PinFinding


class MailConfirmation(OfSession, frozen=True):
    """Sends the user a code for ConfirmByMail, which replaces an earlier one. `generated` has RANDOM_BYTES."""

    KIND = 201
    SINCE = 7
    ACCESS = allow(Role.PORTAL)


class ConfirmByMail(OfSession, frozen=True):
    """Confirms a session with the code that was sent for it."""

    KIND = 202
    SINCE = 7
    ACCESS = allow(Role.PORTAL)
    code: str


class RequestSetupLink(Command, frozen=True):
    """Gives a user without a factor the link that an access rule offers: by email, or for the page that asks."""

    KIND = 354
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.optional(  # the link's key, which is empty for an emailed link; None if the user gets no link
        answers.AnswerType[bytes](
            lambda key: key.hex() or "email", lambda text: b"" if text == "email" else bytes.fromhex(text)
        )
    )
    COST = 3
    user_id: str
    by_email: bool
    application: str = ""
    address: str = ""
    needs_factor: bool = False


class EmailSetupLink(RequestSetupLink, frozen=True):
    """As RequestSetupLink, for programs and API keys. No rule offers them a link that is not emailed."""

    KIND = 1300
    SINCE = 11
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)
