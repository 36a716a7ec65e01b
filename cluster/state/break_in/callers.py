"""Limits the callers that may be the intruder: exposed sessions, and API keys that await their review.

They may read, which needs no command, and use the commands that are listed here. Any new command is closed to them.
"""

from typing import Final

from cluster.state.app.commands import IssueActivation
from cluster.state.break_in import exposure
from cluster.state.break_in.records import open_break_in
from cluster.state.browsers.commands import ForgetOwnBrowser
from cluster.state.challenges.commands import CancelChallenge
from cluster.state.core import features
from cluster.state.core.commands import Command, Effect
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Kind
from cluster.state.core.results import Code, Refused
from cluster.state.core.store import Transaction
from cluster.state.rules.commands import ReadGroups
from cluster.state.sessions import commands as portal
from cluster.state.sessions.records import SESSIONS
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes, SetPin
from cluster.state.staff import console
from cluster.state.staff.commands import UseSession
from cluster.state.tokens.commands import AddToken, AssignToken, DisableToken
from cluster.state.users.commands import BlockUser, DisableUser
from cluster.state.users.records import BLOCKS

ALLOWED: Final = frozenset(
    {portal.CountPassword, portal.CountAccountPassword, portal.ConfirmByPin}  # give the second proof of a sign-in
    | {portal.MailConfirmation, portal.ConfirmByMail}
    | {UseSession, ReadGroups}  # read
    | {portal.CloseSession, ForgetOwnBrowser}  # sign out
    | {DisableUser, DisableToken, BlockUser, portal.ReportSignIn}  # disable and block
)
_REFUSED_IN_VERSION_11: Final = (AddToken, AssignToken, IssueActivation, IssueBypass, IssueRecoveryCodes, SetPin)


def check(before: Reads, after: Transaction, command: Command, context: Context) -> bool:
    """Returns whether the caller is trusted. FAILED_PRECONDITION: `proof_exposed`, `review_pending`."""
    if (break_in := open_break_in(before)) is None:
        return True
    has_list = context.command_version >= features.CLEAN_RECOVERY
    if context.is_api_key:  # keys outlast a new authority, and are reviewed with the staff
        is_trusted = Kind.STAFF in break_in.confirmed
    elif context.person is not None and not (has_list and context.session):  # the log names only the staff member
        own = console.confirmed_sessions(before, context.person, context.now_ms)
        is_trusted = not any(exposure.is_exposed(before, each) for each in own)
    elif has_list and (session := before.read(SESSIONS, context.session or getattr(command, "session", b""))):
        is_trusted = not exposure.is_exposed(before, session)
    else:
        is_trusted = context.person is None  # a staff member's session has ended since the gate admitted the call
    if is_trusted:
        return True
    if _is_allowed(before, after, command, context) if has_list else not isinstance(command, _REFUSED_IN_VERSION_11):
        return False
    raise Refused(Code.FAILED_PRECONDITION, "review_pending" if context.is_api_key else "proof_exposed")


def _is_allowed(before: Reads, after: Reads, command: Command, context: Context) -> bool:
    if isinstance(command, BlockUser):  # a short block would replace a long one
        old, new = (each.read(BLOCKS, command.user_id.encode()) for each in (before, after))
        if old and new and new.until_ms < old.until_ms:
            return False
    is_sign_in = command.effect is Effect.OWN_USE or isinstance(command, CancelChallenge)
    return type(command) in ALLOWED or (context.is_api_key and is_sign_in)
