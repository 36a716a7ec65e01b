"""The commands of staff, with the roles that may propose them."""

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role
from cluster.state.sessions.commands import OfSession, OpenByCode, OpenByPasskey, OpenByPin
from cluster.state.sign_in.commands import VerifyPasskey, VerifyPinWithoutPassword, VerifyWithoutPassword
from cluster.state.staff.records import WaitingChange


class OpenConsoleByCode(OpenByCode, frozen=True):
    """Opens a console session for a user who has a role."""

    KIND = 85
    ACCESS = allow(Role.CONSOLE, effect=Effect.OWN_USE)


class OpenConsoleByPin(OpenByPin, frozen=True):
    KIND = 86
    ACCESS = allow(Role.CONSOLE, effect=Effect.OWN_USE)


class OpenConsoleByPasskey(OpenByPasskey, frozen=True):
    KIND = 87
    ACCESS = allow(Role.CONSOLE, effect=Effect.OWN_USE)


class UseSession(OfSession, frozen=True):
    """Records activity in a console session, so that it does not time out."""

    KIND = 88
    ACCESS = allow(Role.CONSOLE)


class SetUserRole(Command, frozen=True):
    """Gives a user a role in the console. If `role` is None, it removes the role."""

    KIND = 89
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, effect=Effect.ACCOUNT)
    user_id: str
    role: Role | None


class SetScopedRole(SetUserRole, frozen=True):
    """Makes a user a helpdesk that can change only the members of these groups."""

    KIND = 520
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, effect=Effect.ACCOUNT)
    scope: tuple[str, ...] = ()


class ApproveDevices(Command, frozen=True):
    """Makes the console accept these devices of the user."""

    KIND = 206
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS)
    user_id: str
    token_ids: tuple[str, ...]


class DecideChange(Command, frozen=True):
    """Applies or discards the pending change of this user."""

    KIND = 207
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, effect=Effect.ACCOUNT)
    user_id: str
    change: WaitingChange
    approve: bool


class BeginCallerCheck(Command, frozen=True):
    """Begins verifying a caller by a word. It replaces any earlier check of this user."""

    KIND = 760
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, effect=Effect.ACCOUNT)
    user_id: str


class FinishCallerCheck(Command, frozen=True):
    """Compares the word that the caller has read out, in capital letters."""

    KIND = 761
    SINCE = 8
    ACCESS = BeginCallerCheck.ACCESS
    user_id: str
    word: str


class ProveCallerByCode(VerifyWithoutPassword, frozen=True):
    """Verifies a code as a portal's sign-in does, but returns the word of the user's check instead of a session."""

    KIND = 762
    SINCE = 8
    ACCESS = allow(Role.PORTAL, effect=Effect.OWN_USE)
    ANSWER = answers.TEXT


class ProveCallerByPin(VerifyPinWithoutPassword, frozen=True):
    KIND = 763
    SINCE = 8
    ACCESS = ProveCallerByCode.ACCESS
    ANSWER = ProveCallerByCode.ANSWER


class ProveCallerByPasskey(VerifyPasskey, frozen=True):
    KIND = 764
    SINCE = 8
    ACCESS = ProveCallerByCode.ACCESS
    ANSWER = ProveCallerByCode.ANSWER
