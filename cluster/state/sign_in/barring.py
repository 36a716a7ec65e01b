"""Finds what bars a user from every method of signing in, and which failures count at a portal."""

from cluster.state.challenges.records import PORTAL_APPLICATION
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Reason
from cluster.state.core.store import Table
from cluster.state.sign_in import attempts
from cluster.state.sign_in.records import FAILURES_WITHOUT_PASSWORD, MAIN_FAILURES, Failures
from cluster.state.users import blocks
from cluster.state.users.records import USERS


def is_portal(roles: frozenset[Role], application: str) -> bool:
    """Whether a client acts as a portal. A client that is also a front end indicates this by the application name."""
    return Role.PORTAL in roles and (Role.FRONTEND not in roles or application == PORTAL_APPLICATION)


def has_portal_limits(application: str, context: Context) -> bool:
    """Whether the portal's own limit of calls and its own lockout apply to this client at this application."""
    is_exact = context.command_version >= features.PORTAL_CALL_LIMIT
    return is_portal(context.roles, application) if is_exact else Role.PORTAL in context.roles


def choose_failure_table(application: str, context: Context) -> Table[Failures]:
    """Return the table for this client's failures. A portal's are separate, because anyone can cause them."""
    return FAILURES_WITHOUT_PASSWORD if has_portal_limits(application, context) else MAIN_FAILURES


def find_barring_reason(
    reads: Reads, key: bytes, application: str, context: Context, *, after_password: bool
) -> Reason:
    """Return why the user currently cannot sign in by any method, or NONE."""
    user = reads.read(USERS, key)
    if user is None:
        return Reason.UNKNOWN_USER
    if not user.enabled:
        return Reason.DISABLED
    if blocks.is_blocked(reads, key, context.now_ms):
        return Reason.BLOCKED
    counted = choose_failure_table(application, context)
    is_locked_out = attempts.has_ordinary_lock(reads, key, context.now_ms, counted, after_password=after_password)
    return Reason.LOCKED if is_locked_out else Reason.NONE
