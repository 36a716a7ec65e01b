"""What a command returns: a code, the reason of a decision about a passcode, and events for the audit trail."""

from enum import IntEnum
from typing import Final

from cluster.state.core.records import Record


class Code(IntEnum):
    """The outcome of a command. Remembered requests store it: a number is never reused."""

    OK = 0
    INVALID_ARGUMENT = 1  # `field` names the argument
    NOT_FOUND = 2  # `field` names what is missing, for example user_id
    ALREADY_EXISTS = 3  # `field` names what exists, for example secret: the user has a token with this secret
    FAILED_PRECONDITION = 4  # `field` names the obstacle, for example tokens_per_user
    PERMISSION_DENIED = 5
    RESOURCE_EXHAUSTED = 6  # too many request ids are remembered; nothing was changed, the client may retry later
    REQUEST_ID_REUSED = 7  # the request id was used for another request; nothing was changed
    CORRUPT = 8  # the bytes are not a group, or not a command of any version
    INTERNAL = 9  # a defect in the handler; all its changes were undone
    # Not remembered, so that the same request can be proposed again:
    STALE = 10  # the PIN, the tokens, the setting or the members have changed since the service read them
    LATE = 11  # the group took so long that its requests may be forgotten by now; nothing was changed


class Decision(IntEnum):
    """NONE for commands that verify no passcode. The other numbers are those of the contract."""

    NONE = 0
    ACCEPT = 1
    REJECT = 2
    CHALLENGE = 3  # this and PENDING occur only in challenges
    PENDING = 4


class Reason(IntEnum):
    """The reason of a decision. The numbers match the gRPC API and of stored attempts."""

    NONE = 0
    ACCEPTED = 1
    WRONG = 2
    REPLAYED = 3
    TOO_OLD = 4
    LOCKED = 5
    DISABLED = 6
    NO_TOKEN = 7
    UNKNOWN_USER = 8
    NO_PIN = 9
    PIN_DUE = 10  # accepted, and the PIN must be changed
    RESTORED = 11
    # These are reasons of challenges. BLOCKED also applies to passcodes.
    NO_PHONE = 20
    METHOD_NOT_ALLOWED = 21
    NO_CONNECTOR = 22
    COUNTRY_CLOSED = 23
    LIMITED = 24
    PAUSED = 25
    BLOCKED = 26
    DENIED = 27
    NOT_REACHED = 28
    CANCELLED = 29
    EXPIRED = 30
    CONNECTOR_LOST = 31
    PIN_MISSING = 32
    CONTESTED = 33
    NUMBER_NEEDED = 34
    # An access rule refuses the sign-in, or its method.
    RULE_DENIED = 40
    RULE_METHOD = 41
    NOT_PERMITTED = 42  # the user is in none of the application's permitted groups
    UNKNOWN_APPLICATION = 43  # see `rules.unknown_applications`
    # Refusals for something other than a second factor: see `sign_in.refusals`.
    WRONG_PASSWORD = 50
    NO_TRIES_LEFT = 51
    PASSWORD_EXPIRED = 52
    ACCOUNT_DISABLED = 53
    ACCOUNT_LOCKED = 54
    ACCOUNT_RESTRICTED = 55
    ACCOUNT_NOT_MATCHED = 56
    DIRECTORY_UNAVAILABLE = 57
    PASSWORD_NEEDED = 58
    METHOD_NOT_POSSIBLE = 59
    NO_LONGER_VALID = 60
    GROUPS_UNKNOWN = 61
    OTHER = 62
    USER_UNMATCHED = 70
    REQUEST_NOT_MET = 71
    UPSTREAM_UNAVAILABLE = 72


# The reasons for which the decision is ACCEPT.
ACCEPTANCES: Final = frozenset({Reason.ACCEPTED, Reason.PIN_DUE})
_DECISIONS: Final = {
    **dict.fromkeys(Reason, Decision.REJECT),
    **dict.fromkeys(ACCEPTANCES, Decision.ACCEPT),
    Reason.NONE: Decision.NONE,
}


class Next(IntEnum):
    """What a connector does after its report. The numbers match the gRPC API."""

    VERIFIED = 1
    REFUSED = 2
    AGAIN = 3
    ELSEWHERE = 4
    OVER = 5


class Event(Record, frozen=True):
    """An event for the audit trail. `kind` is declared in `event_kinds`. Fields that do not apply are empty."""

    kind: str
    client: str
    request_id: str
    user_id: str = ""
    token_id: str = ""
    reason: Reason = Reason.NONE
    application: str = ""
    address: str = ""


class ChangeEvent(Event, frozen=True):
    """An event with a subject, which says what was changed or why. The subject never names a user.

    It is a separate class because events are part of the running digest: an empty `subject` in every event would give
    different digests than nodes of the first release compute.
    """

    subject: str = ""


class RuleEvent(ChangeEvent, frozen=True):
    """An event of a sign-in that an access rule has matched, or of a rule's change. `revision` is that of its list."""

    rule: str = ""
    revision: int = 0


class CountedEvent(ChangeEvent, frozen=True):
    """An event that stands for `count` equal ones, since command version 9."""

    count: int = 1


class StepEvent(RuleEvent, frozen=True):
    """An accepted factor or an exemption that doesn't end its sign-in, because FinishSignIn follows."""


class FieldsEvent(Event, frozen=True):
    """An event with the names of the fields that were changed, since command version 7."""

    changed: tuple[str, ...] = ()


class ValuesEvent(RuleEvent, frozen=True):
    """A change of the configuration, with what was there `before` and `after` it: see `cluster.state.event_values`."""

    before: bytes = b""
    after: bytes = b""


class OwnEvent(RuleEvent, frozen=True):
    """A change that the user has made to their own account, since command version 9."""

    changed: tuple[str, ...] = ()


class Result(Record, frozen=True):
    """The result of one command. If a request is repeated, the remembered result has no events."""

    code: Code
    reason: Reason = Reason.NONE
    value: str = ""  # set only with OK; read it with the command's ANSWER (see `answers`), or as `token_id`
    field: str = ""  # set only if the code is not OK
    events: tuple[Event, ...] = ()

    @property
    def token_id(self) -> str:
        """The value of a command without an ANSWER: the token that accepted, was found or was added."""
        return self.value

    @property
    def decision(self) -> Decision:
        return decision_of(self.reason)


def decision_of(reason: Reason) -> Decision:
    """ACCEPT or REJECT, or NONE without a reason."""
    return _DECISIONS[reason]


class Refused(Exception):
    """Raised by a handler that refuses a command. The command changes nothing, and `result` is its result."""

    def __init__(self, code: Code, field: str) -> None:
        super().__init__(code.name, field)
        self.result = Result(code, field=field)


# These values replace the token id if something other than a token was accepted.
RECOVERY_CODE: Final = "recovery-code"
BYPASS: Final = "bypass"
PHONE_CALL: Final = "phone-call"
TEXT_MESSAGE: Final = "text-message"
LINK: Final = "link"
REMEMBERED_BROWSER: Final = "remembered-browser"

RESULT_OK: Final = Result(Code.OK)
RESULT_CORRUPT: Final = Result(Code.CORRUPT)
RESULT_PERMISSION_DENIED: Final = Result(Code.PERMISSION_DENIED)
RESULT_RESOURCE_EXHAUSTED: Final = Result(Code.RESOURCE_EXHAUSTED, field="request_id")
RESULT_REQUEST_ID_REUSED: Final = Result(Code.REQUEST_ID_REUSED, field="request_id")
RESULT_REQUEST_ID_INVALID: Final = Result(Code.INVALID_ARGUMENT, field="request_id")
RESULT_INTERNAL: Final = Result(Code.INTERNAL)
RESULT_LATE: Final = Result(Code.LATE)
