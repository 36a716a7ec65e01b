"""Tells a user that a correct password was followed by a lockout, which may mean that the password is stolen."""

from typing import Final

from cluster.state.clients.leases import MAIL
from cluster.state.clients.records import LEASES
from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.results import Event
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import LOCKOUT_NOTICES, MailKind
from cluster.state.users.records import NOBODY, USER_DETAILS

PAUSE_MS: Final = 24 * 3600 * 1000


def locked_out(transaction: Transaction, user_id: str, context: Context, *, after_password: bool) -> Event:
    """Return the event of a lockout, and notify the user at most once a day. A full outbox never prevents a lockout.

    Anyone can cause a lockout without a password, so that sends no email.
    """
    if after_password and context.command_version >= features.LOCKOUT_NOTICES:
        key = user_id.encode()
        details, last_ms = transaction.read(USER_DETAILS, key) or NOBODY, transaction.read(LOCKOUT_NOTICES, key)
        is_due = last_ms is None or context.now_ms >= last_ms + PAUSE_MS
        if is_due and details.mail and _sends_email(transaction) and not outbox.is_full(transaction, user_id):
            outbox.put(transaction, MailKind.LOCKED_OUT, user_id, details.mail, details.language, context)
            transaction.write(LOCKOUT_NOTICES, key, context.now_ms)
    return context.event("user_locked", user_id)


def _sends_email(transaction: Transaction) -> bool:
    """Whether a mail connector has ever run. Otherwise the notice would wait forever, and `status` would report it."""
    return any(name.startswith(MAIL.encode()) for name in transaction.keys(LEASES))
