"""What an application may be told about a user who has just signed in, by OpenID Connect or SAML."""

from cluster.state.core.context import Reads
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import SINGLE
from cluster.state.sign_in.records import ATTEMPTS, ATTEMPTS_KEPT
from cluster.state.site.records import APPLICATION_GROUPS
from cluster.state.users import blocks, identities
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, email_term


def is_active(reads: Reads, user_id: str, now_ms: int) -> bool:
    """Whether the user is enabled and not blocked. A lockout doesn't count, since anyone can cause one."""
    user = reads.read(USERS, key := user_id.encode())
    return user is not None and user.enabled and not blocks.is_blocked(reads, key, now_ms)


def may_be_read(reads: Reads, user_id: str, client_short: str, now_ms: int) -> bool:
    """Whether the user may still sign in, and has just done so through this client.

    A stranger's attempts can push the sign-in off the list of recent ones, which must not keep the user out.
    """
    key = user_id.encode()
    if not is_active(reads, user_id, now_ms):
        return False
    recent = [each for each in reads.read(ATTEMPTS, key) or () if now_ms - each.at_ms <= identities.SIGNED_IN_WITHIN_MS]
    return len(recent) == ATTEMPTS_KEPT or identities.has_just_signed_in(reads, key, client_short, now_ms)


def email_of(reads: Reads, user_id: str) -> str:
    """The user's email address, unless another user has it too. Applications link accounts by it."""
    email = (reads.read(USER_DETAILS, user_id.encode()) or NOBODY).mail
    return email if len(reads.find(USER_DETAILS, email_term(email))) == 1 else ""


def application_groups(reads: Reads) -> list[SourcedGroup]:
    """The groups that the site's applications list."""
    return [SourcedGroup.parse(each) for each in reads.read(APPLICATION_GROUPS, SINGLE) or ()]
