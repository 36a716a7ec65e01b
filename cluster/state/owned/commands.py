"""The commands that only a program with users of its own proposes. It also has AddUser, DeleteToken and ReportLost."""

from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.records import Role
from cluster.state.sign_in.commands import IssueRecoveryCodes, Verify
from cluster.state.tokens.commands import AddToken, ConfirmToken


class VerifyOwned(Verify, frozen=True):
    """Verifies an owned user's passcode, which never has a PIN. An acceptance makes its request ID the receipt."""

    KIND = 1510
    SINCE = 15
    ACCESS = allow(Role.OWNER, effect=Effect.OWN_USE)


class AddOwnedApp(AddToken, frozen=True):
    """Adds a pending TOTP token with a generated secret, in the place of any earlier pending one."""

    KIND = 1511
    SINCE = 15
    ACCESS = allow(Role.OWNER, effect=Effect.FACTORS)
    receipt: str = ""


class ConfirmOwnedApp(ConfirmToken, frozen=True):
    """Activates a token from AddOwnedApp. Its request ID becomes the receipt."""

    KIND = 1512
    SINCE = 15
    ACCESS = AddOwnedApp.ACCESS


class IssueOwnedRecoveryCodes(IssueRecoveryCodes, frozen=True):
    KIND = 1513
    SINCE = 15
    ACCESS = AddOwnedApp.ACCESS
    receipt: str = ""


class EraseOwnedUser(Command, frozen=True):
    """Deletes an owned user for good, and keeps not even the name."""

    KIND = 1514
    SINCE = 15
    ACCESS = allow(Role.OWNER, Role.OPERATOR, effect=Effect.DELETION, owned=True)
    COST = 4
    user_id: str
