"""The commands of sign-ins, with the roles that may propose them."""

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import PinFinding, Record, Role
from cluster.state.sign_in.records import PinHash


class Verify(Command, frozen=True):
    """Verifies a passcode without a PIN.

    `user_id` is in NFC and case-folded. Without `token_id`, any active token may accept it.
    """

    KIND = 1
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)
    user_id: str
    passcode: str
    token_id: str = ""
    application: str = ""
    address: str = ""


class VerifyWithoutPassword(Verify, frozen=True):
    """As Verify, for a user who has given no first factor. These failures are counted separately from the others."""

    KIND = 28
    SINCE = 6
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)


class VerifyHidden(Verify, frozen=True):
    """As Verify, for a code that arrived hashed by MS-CHAPv2. The token that accepts it records its position."""

    KIND = 125
    SINCE = 6
    ACCESS = allow(Role.FRONTEND, key=True, effect=Effect.OWN_USE)


class PinSplit(Record, frozen=True):
    """One way to split a typed passcode into PIN and code, with the result of the PIN's hash.

    `length` is the length of the code, or LETTERED. `code` is empty if the PIN was wrong: the rest of a passcode may
    hold digits of the right PIN, and no PIN may enter the log.
    """

    length: int
    right: PinFinding = False
    code: str = ""


class PinCommand(Command, frozen=True):
    """The base of commands that are decided by PIN and code. `generated` has the version of the PIN that was hashed."""

    user_id: str
    splits: tuple[PinSplit, ...]
    token_id: str = ""
    application: str = ""
    address: str = ""


class VerifyPin(PinCommand, frozen=True):
    """Verifies a passcode that begins with a PIN. `generated` is a PinGenerated without `hash`."""

    KIND = 30
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)


class VerifyPinWithoutPassword(VerifyPin, frozen=True):
    """Verifies a passcode that begins with a PIN, and counts failures separately, as VerifyApart does."""

    KIND = 29
    SINCE = 6
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)


class IdentifyByCode(VerifyWithoutPassword, frozen=True):
    """Verifies a code before the password, whatever the rules say. They refuse only a correct code, and use it up."""

    KIND = 970
    SINCE = 9
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)


class IdentifyByPin(VerifyPinWithoutPassword, frozen=True):
    """As IdentifyByCode, for a passcode that begins with a PIN."""

    KIND = 971
    SINCE = 9
    ACCESS = IdentifyByCode.ACCESS


class ChangePin(PinCommand, frozen=True):
    """Changes a user's PIN after verifying a passcode as in VerifyPin. `generated` is a PinGenerated."""

    KIND = 31
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)


class SetPin(Command, frozen=True):
    """An operator sets a user's PIN. `generated` is a PinGenerated."""

    KIND = 32
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.FACTORS)
    user_id: str
    must_change: bool = False


class ImportPin(Command, frozen=True):
    """Gives a user who has no PIN the hash of one from another server. An existing PIN is kept."""

    KIND = 390
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS)
    user_id: str
    hash: PinHash


class RehashFailure(Command, frozen=True):
    """Identifies a failed passcode by its slow hash, after a node has had it counted under a provisional digest."""

    KIND = 1462
    SINCE = 12
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, Role.PORTAL, Role.CONSOLE, key=True, effect=Effect.OWN_USE)
    user_id: str
    token_id: str
    provisional: bytes
    whole: bytes


class RehashPin(Command, frozen=True):
    """Replaces an imported hash with one of the default cost, after the PIN's first use. `generated` is a PinGenerated.

    The salt stays, since it is the PIN's version: sign-ins that are under way and their retries remain valid.
    """

    KIND = 391
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, Role.PORTAL, Role.CONSOLE, effect=Effect.OWN_USE)
    user_id: str


class PinGenerated(Record, frozen=True):
    """The `generated` part of commands about a PIN.

    `version` is the version of the PIN that the service compared with, and empty if the user had none. If the user has
    another PIN when the command is applied, the command answers STALE and changes nothing. `recent`: the new PIN is one
    of the user's earlier PINs.
    """

    version: bytes
    hash: PinHash | None = None
    recent: bool = False


class TypedGenerated(PinGenerated, frozen=True):
    """PinGenerated since command version 6. `whole` identifies the passcode, so that a repeat counts once."""

    whole: bytes = b""


class LetteredGenerated(TypedGenerated, frozen=True):
    """Since command version 12. `has_issued_code`: a valid recovery code or bypass follows the PIN, right or wrong."""

    has_issued_code: bool = False


class IssueRecoveryCodes(Command, frozen=True):
    """Replaces a user's recovery codes. `generated`: salt and fingerprints of the new codes (factors.recovery)."""

    KIND = 40
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.FACTORS)
    user_id: str


class IssueBypass(Command, frozen=True):
    """Replaces a user's bypass. `generated`: salt and fingerprint of the new one (factors.recovery)."""

    KIND = 41
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS, owned=True
    )
    user_id: str
    seconds: int
    reason: str


class RevokeBypass(Command, frozen=True):
    """Deletes a user's bypass, if there is one."""

    KIND = 1102
    SINCE = 10
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ACCOUNT, owned=True
    )
    user_id: str


class IssueOpenBypass(IssueBypass, frozen=True):
    """As IssueBypass, but the bypass also admits the user without its code, where none can be typed."""

    KIND = 84
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)


class Exempt(Command, frozen=True):
    """Asks whether a user may sign in without a second factor.

    `network`: the front end's configuration exempts the user's network. `remembered_ms`: how long an accepted call is
    remembered. `bypass`: whether a bypass that needs no code applies.
    """

    KIND = 83
    SINCE = 6
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    user_id: str
    network: bool = False
    remembered_ms: int = 0
    bypass: bool = False
    application: str = ""
    address: str = ""


class VerifyPasskey(Command, frozen=True):
    """Verifies a passkey assertion. `challenge` is a key of the table SPENT. `generated` is a PasskeyFacts.

    `user_id` may be empty, because the passkey identifies its user.
    """

    KIND = 67
    SINCE = 6
    ACCESS = allow(Role.FRONTEND, key=True, effect=Effect.OWN_USE)
    user_id: str
    token_id: str
    challenge: bytes
    application: str = ""
    address: str = ""


class PasskeyFacts(Record, frozen=True):
    """The result of the service's signature check, the key that it used, and the signature counter (0 if unknown)."""

    right: bool
    credential: bytes = b""  # a digest
    signatures: int = 0


class PutContinuation(Command, frozen=True):
    """Stores data that a front end has encrypted, for `ttl_ms` of log time. The result has its id."""

    KIND = 2
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.RECORD_KEY
    COST = 4
    user_id: str
    contents: bytes
    ttl_ms: int


class TakeContinuation(Command, frozen=True):
    """Gives stored data to one request, once. The result has the id under which this request reads it."""

    KIND = 27
    SINCE = 6
    ACCESS = allow(Role.FRONTEND)
    ANSWER = answers.RECORD_KEY
    continuation_id: bytes


class ReportedRefusal(Record, frozen=True):
    """`user_id` is empty for an unknown name, which must not reach the log: it may be a password."""

    user_id: str
    cause: str
    application: str
    address: str
    times: int


class RecordRefusals(Command, frozen=True):
    """Records sign-ins that a front end has refused."""

    KIND = 920
    SINCE = 9
    ACCESS = allow(Role.FRONTEND, Role.PORTAL, Role.CONSOLE, effect=Effect.OWN_USE)
    COST = 200
    refusals: tuple[ReportedRefusal, ...]


class RecordLogonNames(Command, frozen=True):
    """Records pairs of a user id and a name, without its domain, that the user has typed with the correct password."""

    KIND = 927
    SINCE = 9
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    COST = 50
    names: tuple[tuple[str, str], ...]
