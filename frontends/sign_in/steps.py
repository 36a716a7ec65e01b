"""The steps of a sign-in after the first factor, and the function that chooses the next one. There is no I/O here.

`SignIn` sends a step's request to the cluster, and passes the response to `next_step`. A front end shows an `Ask`, and
passes the `UserAnswer` to `after_answer`. `Accept` and `Reject` end the sign-in. Between two requests, each
protocol stores the last `Ask` in its own sealed format.

After a checked password, the first step is `AssessUser`. The cluster enforces the access rules in every later request,
and `Challenge.others` lists only the methods that they allow.
"""

from enum import Enum, IntEnum, auto

from msgspec import Struct

from frontends.pins import PIN_LENGTH_MAX, may_be_passcode, old_pin_of, without_separators
from watchword.access import Requirement
from watchword.challenge import Challenge
from watchword.methods import ALL, BY_PHONE, PASSKEY, TEXT
from watchword.verification import Verification

Answer = Verification | Challenge | Requirement  # of the cluster


class Stage(IntEnum):
    """What the user is asked for. Sealed states contain these numbers, so they must not change."""

    CODE = 1
    NEW_PIN = 2
    NEW_PIN_AGAIN = 3
    NEXT_CODE = 4  # the code that confirms a PIN change
    UPSTREAM = 5  # the response to an upstream RADIUS server's challenge, which is part of the first factor
    RINGING = 6  # to confirm a call, approve in the app, or reply to a text message
    PIN = 7  # the PIN that is required before a text message or an approval request
    NEW_PASSWORD = 8  # after the second factor; the protocol reads this answer itself


class RepeatReason(Enum):
    """Why a question is asked again."""

    PINS_DIFFER = auto()
    PIN_REFUSED = auto()
    UNANSWERED = auto()  # the challenge ended without the user approving or denying it


class Obstacle(Enum):
    """Why a user can't give a second factor. The names match `Requirement.kind`."""

    DENY = auto()  # an access rule denies the sign-in
    LOCKED = auto()
    NO_FACTOR = auto()  # the user has no method that works here, and must ask the helpdesk
    EMAIL_LINK = auto()  # the user has never had a factor; a page offers to send a setup link
    ENROLL = auto()  # the user has never had a factor; a page lets the user set one up now
    DISABLED = auto()  # this and BLOCKED are flags of the requirement, which only pages tell
    BLOCKED = auto()


class _Value(Struct, frozen=True):
    def __repr__(self) -> str:
        return f"{type(self).__name__}()"  # without passcodes and PINs


class Ask(_Value, frozen=True):
    """Ask the user. `passcode` is the accepted one, whose PIN must be changed. `challenge` is set if one is open."""

    stage: Stage
    problem: RepeatReason | None = None
    passcode: str = ""
    new_pin: str = ""
    method: str = ""
    challenge: Challenge | None = None


class AssessUser(_Value, frozen=True):
    """Ask the cluster what the user must do here. `methods` are those that this front end can offer."""

    methods: frozenset[str] = ALL


class Choose(_Value, frozen=True):
    """Start the second factor, with one of `methods`: the user has them, the rule allows them, and they work here."""

    methods: frozenset[str]
    requirement: Requirement

    @property
    def is_without_codes(self) -> bool:
        """Whether the user has nothing to type but the name of a method."""
        return self.methods - {PASSKEY} <= BY_PHONE


class Tell(_Value, frozen=True):
    """The sign-in can't continue, and the user may be told why, because the password was correct."""

    obstacle: Obstacle
    locked_until_ms: int = 0


class VerifyFactor(_Value, frozen=True):
    """Have the cluster verify a passcode or a passkey. `change_pin`: the front end can ask for a new PIN."""

    passcode: str
    change_pin: bool = True
    passkey: str = ""


class BeginByPhone(_Value, frozen=True):
    """Have the cluster start a call, a text message or an approval request. No method means the preferred one."""

    method: str
    pin: str = ""


class Poll(_Value, frozen=True):
    """Ask the cluster for the state of the open challenge."""


class SendNewPin(_Value, frozen=True):
    """Have the cluster change the PIN that `passcode` starts with."""

    passcode: str
    code: str
    new_pin: str

    @property
    def old_pin(self) -> str:
        return old_pin_of(self.passcode, self.code)


class Accept(_Value, frozen=True):
    """The cluster has accepted the user."""

    result: Answer


class Reject(_Value, frozen=True):
    """The cluster has rejected the user."""


class UserAnswer(_Value, frozen=True):
    """The answer, as typed and as a passcode. `method` is set if it names one. `change_pin`: see `VerifyFactor`."""

    text: str = ""
    passcode: str = ""
    method: str = ""
    change_pin: bool = True


Step = AssessUser | Choose | Tell | Ask | VerifyFactor | BeginByPhone | Poll | SendNewPin | Accept | Reject


def next_step(step: Step, result: UserAnswer | Answer | RepeatReason) -> Step:
    """Return the step that follows `step` and its result. Only an acceptance by the cluster leads to `Accept`."""
    match step, result:
        case AssessUser(methods), Requirement() as required:
            return _after_assessment(methods, required)
        case Ask() as asked, UserAnswer() as entered:
            return after_answer(asked, entered)
        case VerifyFactor(passcode, change_pin=True, passkey=""), Verification(accepted=True, advice="CHANGE_PIN"):
            return Ask(Stage.NEW_PIN, passcode=without_separators(passcode))
        case VerifyFactor() | SendNewPin(), Verification(accepted=True) as accepted:
            return Accept(accepted)
        case SendNewPin(passcode), RepeatReason.PIN_REFUSED:
            return Ask(Stage.NEW_PIN, RepeatReason.PIN_REFUSED, passcode)
        case BeginByPhone() | Poll(), Challenge() as challenge:
            return _after_challenge(challenge)
    return Reject()


def _after_assessment(offered: frozenset[str], required: Requirement) -> Step:
    if required.accepted:
        return Accept(required)
    if required.kind != "SECOND_FACTOR":
        return Tell(Obstacle.__members__.get(required.kind, Obstacle.DENY), required.locked_until_ms)
    if methods := offered & required.methods:
        return Choose(methods, required)
    return Tell(Obstacle.LOCKED if required.locked_until_ms else Obstacle.NO_FACTOR, required.locked_until_ms)


def after_answer(  # noqa: PLR0911  # one case for each stage
    asked: Ask, entered: UserAnswer
) -> VerifyFactor | BeginByPhone | Poll | SendNewPin | Ask | Reject:
    pin = without_separators(entered.text)
    match asked.stage:
        case Stage.CODE | Stage.RINGING:
            # Choosing the method that is ringing changes nothing, but a text message can be sent again.
            rings = asked.stage is Stage.RINGING
            if entered.method and not (rings and entered.method == asked.method != TEXT):
                return BeginByPhone(entered.method)
            if rings and not may_be_passcode(entered.passcode):
                return Poll()
            return VerifyFactor(entered.passcode, entered.change_pin)
        case Stage.PIN:
            return BeginByPhone(asked.method, pin)
        case Stage.NEW_PIN:
            if not 0 < len(pin) <= PIN_LENGTH_MAX:
                return Ask(Stage.NEW_PIN, RepeatReason.PIN_REFUSED, asked.passcode)
            return Ask(Stage.NEW_PIN_AGAIN, None, asked.passcode, pin)
        case Stage.NEW_PIN_AGAIN:
            if pin != asked.new_pin:
                return Ask(Stage.NEW_PIN, RepeatReason.PINS_DIFFER, asked.passcode)
            return Ask(Stage.NEXT_CODE, None, asked.passcode, pin)
        case Stage.NEXT_CODE:
            return SendNewPin(asked.passcode, entered.passcode, asked.new_pin)
        case Stage.UPSTREAM | Stage.NEW_PASSWORD:
            return Reject()


def _after_challenge(challenge: Challenge) -> Step:
    if challenge.accepted:
        return Accept(challenge)
    if challenge.is_open:
        stage = Stage.RINGING if challenge.decision == "PENDING" or challenge.reply else Stage.CODE
        return Ask(stage, method=challenge.method, challenge=challenge)
    if challenge.advice == "ASK_PIN":
        return Ask(Stage.PIN, method=challenge.method)
    return Ask(Stage.CODE, RepeatReason.UNANSWERED) if challenge.advice in {"OTHER_METHOD", "BEGIN_AGAIN"} else Reject()
