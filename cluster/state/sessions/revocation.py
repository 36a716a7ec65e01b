"""Revocation: whatever takes a factor or the right to sign in from a user also ends what was obtained with it.

Apply calls `follow` after every command, and the command's events decide. So no handler can forget it.
Each table of a user declares what a revocation does to it (`AfterRevocation`), so no table can be forgotten either.
"""

from typing import Any, Final

from msgspec.structs import replace

from cluster.state.app.records import ACTIVATIONS
from cluster.state.browsers import forgetting
from cluster.state.challenges import challenge_ends
from cluster.state.challenges.records import CHALLENGES, USER_CHALLENGES
from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Event, Reason, Result
from cluster.state.core.store import ERASED, ERASED_IF_LOST, USER_TABLES, Table, Transaction
from cluster.state.mail import outbox
from cluster.state.mail.commands import FinishMail
from cluster.state.owned import accounts as owned_accounts
from cluster.state.sessions import sessions
from cluster.state.sessions.commands import OfSession
from cluster.state.sessions.records import LINKS, Proof
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.barring import find_barring_reason
from cluster.state.sign_in.records import PINS, STREAKS
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users import deleted_users
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS

_ALWAYS: Final = frozenset({"user_disabled", "user_left", "user_blocked", "phone_lost", "secret_retired"})
# These also delete unsent emails with links. A user who is only disabled keeps the welcome email, for the return.
_OF_THEFT: Final = frozenset({"user_blocked", "phone_lost"})
_OF_TOKENS: Final = frozenset({"token_deleted", "token_disabled", "token_unassigned"})
_OF_PINS: Final = frozenset({"pin_set", "pin_changed"})
_WATCHED: Final = _ALWAYS | _OF_TOKENS | _OF_PINS | {"user_changed", "phones_confirmed"}


def follow(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> Result:
    """Revoke the access of each user who lost something through the command. `before` is the state before it.

    A user who makes the change in the portal keeps that one session. The result gains the resulting events.
    """
    for event in result.events:
        if event.kind in _WATCHED and event.user_id and _revokes(before, transaction, event):
            _end_sessions(transaction, event.user_id, command.session if isinstance(command, OfSession) else b"")
            if not isinstance(command, FinishMail):  # after a break-in, sending a link is what retires the old devices
                _end_link(transaction, event.user_id)
            _erase(transaction, event, context)
            if not isinstance(command, OfSession) and _resets_codes(before, transaction, event):
                transaction.delete(STREAKS, event.user_id.encode())
            forgetting.forget_all(transaction, event.user_id, context)
            ended = _end_challenge(transaction, event.user_id, context)
            withheld = outbox.withhold_links(transaction, event.user_id, context) if event.kind in _OF_THEFT else ()
            deleted = owned_accounts.end_enrollment(transaction, event.user_id, context)
            result = replace(result, events=(*result.events, *ended, *withheld, *deleted))
    return result


def end_enrollment(transaction: Transaction, user_id: str, context: Context) -> tuple[Event, ...]:
    """End what a user was given to replace a deleted token: links, their sessions and emails, and activation codes."""
    sessions.end_those(transaction, user_id, lambda _key, session: session.proof is Proof.LINK)
    _end_activations(transaction, user_id)
    _end_link(transaction, user_id)
    return outbox.withhold_links(transaction, user_id, context)


def _revokes(before: Reads, after: Reads, event: Event) -> bool:
    """Whether the event took something away. A first PIN does not, nor does the end of a token that never worked."""
    key = event.user_id.encode()
    if event.kind in _OF_TOKENS:
        token = before.read(TOKENS, event.token_id.encode())
        return token is not None and token.status is not TokenStatus.PENDING
    if event.kind in _OF_PINS:
        return before.read_packed(PINS, key) is not None
    if event.kind in _ALWAYS:
        return True
    was = before.read(USER_DETAILS, key) or NOBODY
    now = after.read(USER_DETAILS, key) or NOBODY
    if event.kind == "phones_confirmed":
        return not set(was.phones_before) <= set(now.phones)
    keeps_phones = set(was.phones) <= set(now.phones) and working_factors.has_phone(after, now)
    return was.mail not in ("", now.mail) or (working_factors.has_phone(before, was) and not keeps_phones)


def _resets_codes(before: Reads, after: Reads, event: Event) -> bool:
    """Whether the user has lost the last token with codes. The guesses at it must not lock out its successor."""

    def has_codes(reads: Reads) -> bool:
        user = reads.read(USERS, event.user_id.encode())
        tokens = (reads.read(TOKENS, each.encode()) for each in (user.token_ids if user else ()))
        return any(each and each.type.has_codes and each.status is not TokenStatus.PENDING for each in tokens)

    return has_codes(before) and not has_codes(after)


def _erase(transaction: Transaction, event: Event, context: Context) -> None:
    """Delete the records that are declared so. Restoring an earlier user of the account must not bring them back."""
    erased = [each for each in USER_TABLES if each.revoked is ERASED_IF_LOST and event.kind == "phone_lost"]
    if context.command_version >= features.ERASED_ADDRESSES:
        always: list[Table[Any]] = [each for each in USER_TABLES if each.revoked is ERASED]
        deleted_users.erase_kept(transaction, event.user_id, always)
        erased += always
    for table in erased:
        transaction.delete(table, event.user_id.encode())


def _end_sessions(transaction: Transaction, user_id: str, kept: bytes) -> None:
    """End the user's sessions except `kept`, the activation codes, and a caller verification."""
    sessions.end_others(transaction, user_id, kept)
    _end_activations(transaction, user_id)
    own = access_of(transaction, user_id)
    write_access(transaction, user_id, replace(own, caller_check=None))


def _end_activations(transaction: Transaction, user_id: str) -> None:
    own = access_of(transaction, user_id)
    for key in own.activations:
        transaction.delete(ACTIVATIONS, key)
    write_access(transaction, user_id, replace(own, activations=()))


def _end_link(transaction: Transaction, user_id: str) -> None:
    own = access_of(transaction, user_id)
    transaction.delete(LINKS, own.link)
    write_access(transaction, user_id, replace(own, link=b""))


def _end_challenge(transaction: Transaction, user_id: str, context: Context) -> tuple[Event, ...]:
    """Cancel an open challenge. An accepted one opens no session afterward, and exempts no later sign-in."""
    own = transaction.read(USER_CHALLENGES, user_id.encode())
    if own is None:
        return ()
    transaction.write(USER_CHALLENGES, user_id.encode(), replace(own, latest=b"", accepted_ms=0, accepted_at=b""))
    latest = transaction.read(CHALLENGES, own.latest)
    if latest is None or not latest.state.is_open:
        return ()
    key = user_id.encode()
    after_password = latest.place.password
    reason = find_barring_reason(transaction, key, latest.application, context, after_password=after_password)
    reason = reason or Reason.CANCELLED
    return (challenge_ends.end(transaction, own.latest, latest, reason, context),)
