"""The commands of the app, with the roles that may propose them."""

from cluster.state.app.records import Answer, Answered
from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.records import Role
from cluster.state.sessions.commands import OfSession


class IssueActivation(Command, frozen=True):
    """Issues an activation code for a user. `generated` is the code's digest (`app_devices.digest_of`)."""

    KIND = 33
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, key=True, effect=Effect.FACTORS)
    user_id: str


class IssueOwnActivation(OfSession, frozen=True):
    """Issues an activation code for the user of a portal session. `generated` is as in IssueActivation."""

    KIND = 34
    ACCESS = allow(Role.PORTAL)


class Activate(Command, frozen=True):
    """Registers a phone for the Watchword app.

    `digest` is that of the activation code; `credential`, `domain` and `synced` are as in AddPasskey. The service has
    checked that the passkey was created for this code.
    """

    KIND = 35
    SINCE = 6
    ACCESS = allow(Role.RELAY)
    digest: bytes
    credential: bytes
    domain: str
    synced: bool = False
    name: str = ""


class OpenVisit(Command, frozen=True):
    """Issues a new visit secret for a passkey assertion. `challenge` and `generated` are as in VerifyPasskey."""

    KIND = 36
    SINCE = 6
    ACCESS = allow(Role.RELAY, effect=Effect.OWN_USE)
    token_id: str
    challenge: bytes


class EnrollStoreApp(Command, frozen=True):
    """Registers a phone that runs a store app. `digest` is that of the activation code.

    `public_key` is the phone's key. `generated` is a private key, which the cluster adopts if it has none yet. Both are
    DER-encoded.
    """

    KIND = 15
    SINCE = 6
    ACCESS = allow(Role.RELAY)
    digest: bytes
    public_key: bytes


class AnswerByKey(Command, frozen=True):
    """Answers a challenge in a store app. `number` and `generated` are as in AnswerQuestion."""

    KIND = 16
    SINCE = 6
    ACCESS = allow(Role.RELAY, effect=Effect.OWN_USE)
    ANSWER = answers.integer_of(Answered)
    token_id: str
    challenge_id: bytes
    answer: Answer
    number: str = ""


class OfDevice(Command, frozen=True):
    """The base of commands that a device may propose. `visit` is a digest. FAILED_PRECONDITION: `visit_over`."""

    SINCE = 6
    token_id: str
    visit: bytes


class AnswerQuestion(OfDevice, frozen=True):
    """Answers a challenge. `number` is what the user typed. For an approval, `generated` is a PasskeyFacts."""

    KIND = 37
    ACCESS = allow(Role.RELAY, effect=Effect.OWN_USE)
    ANSWER = answers.integer_of(Answered)
    challenge_id: bytes
    answer: Answer
    number: str = ""


class SetPush(OfDevice, frozen=True):
    """Sets the URL and the keys for push messages to the device. An empty `address` turns them off."""

    KIND = 38
    ACCESS = allow(Role.RELAY, effect=Effect.OWN_USE)
    address: str = ""
    p256dh: bytes = b""
    auth: bytes = b""


class ForgetPush(UnderLease, frozen=True):
    """Removes push URLs that no longer exist from the devices of the challenge's user."""

    KIND = 39
    SINCE = 6
    ACCESS = allow(Role.CALLER)
    challenge_id: bytes
    addresses: tuple[str, ...]
