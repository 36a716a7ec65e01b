"""The commands of the first factor, with the roles that may propose them. first_factor.proto describes the fields."""

from enum import IntEnum

from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.records import Role
from cluster.state.first_factor.records import PasswordChange
from cluster.state.sessions.records import Proof


class PasskeyWorth(IntEnum):
    """What a valid passkey earns. Each value includes the lower ones."""

    PASSWORD_TRY = 1
    SECOND_FACTOR = 2
    BOTH_FACTORS = 3


class ReservePasswordTry(Command, frozen=True):
    """Counts a bind before it is sent. The reason is ACCEPTED, LIMITED or UNKNOWN_USER."""

    KIND = 660
    SINCE = 8
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.TEXT  # the user who is bound to the account
    COST = 3
    user_id: str
    directory_id: str
    user_address: str = ""
    passkey_user: str = ""


class ReserveFamiliarTry(ReservePasswordTry, frozen=True):
    """As from a familiar address. `passkey_user` is the user whom IdentifyByCode has found, if any."""

    KIND = 972
    SINCE = 9
    ACCESS = ReservePasswordTry.ACCESS


class ReserveLogonTry(ReservePasswordTry, frozen=True):
    """For Windows logon, which has its own count."""

    KIND = 1161
    SINCE = 10
    ACCESS = ReservePasswordTry.ACCESS


class ReleasePasswordTry(Command, frozen=True):
    """Gives back the try of the request `reserved`, because its password was correct."""

    KIND = 661
    SINCE = 8
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    user_id: str
    reserved: str
    accepted: bool


class BeginPasswordChange(Command, frozen=True):
    """Decides whether an expired password may be changed after a second factor, and counts a try."""

    KIND = 1040
    SINCE = 9
    ACCESS = allow(Role.FRONTEND, Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = answers.integer_of(PasswordChange)
    COST = 5
    user_id: str
    directory_id: str
    change_id: bytes
    application: str = ""
    address: str = ""
    method: Proof = Proof.NONE
    proved_ms: int = 0
    session: bytes = b""


class FinishPasswordChange(Command, frozen=True):
    """Records the outcome of the change that this client began with the request `begun`."""

    KIND = 1041
    SINCE = 9
    ACCESS = BeginPasswordChange.ACCESS
    COST = 3
    user_id: str
    begun: str
    outcome: PasswordChange


class ReportLockoutPolicy(UnderLease, frozen=True):
    """Stores the lockout policy of a connector's domain. Without a `threshold`, the policy is unknown."""

    KIND = 921
    SINCE = 9
    ACCESS = allow(Role.CONNECTOR)
    COST = 10
    threshold: int | None = None
    window_ms: int = 0
    exceptions: tuple[str, ...] = ()


class IdentifyByPasskey(Command, frozen=True):
    """Verifies a passkey before the user is known. The fields and `generated` are as in VerifyPasskey."""

    KIND = 662
    SINCE = 8
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    # The time of the proof, which a repeated request must not renew; the passkey's worth; and its user.
    ANSWER = answers.optional(
        answers.pair(answers.NUMBER, answers.pair(answers.integer_of(PasskeyWorth), answers.TEXT))
    )
    COST = 3
    token_id: str
    challenge: bytes
    application: str = ""
    address: str = ""
