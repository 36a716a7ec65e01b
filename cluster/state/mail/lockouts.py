"""Tells a user of a lockout. After a correct password, it may mean that the password is stolen."""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import LOCKOUT_NOTICES, LONG_LOCK_NOTICES, MailKind
from cluster.state.users.records import NOBODY, USER_DETAILS

PAUSE_MS: Final = 24 * 3600 * 1000


def notify_of_lock(transaction: Transaction, user_id: str, context: Context, *, after_password: bool) -> None:
    """Send the email at most once a day. A full outbox never prevents a lockout.

    Locks without a password have a day of their own, so a stranger can't use up the warning of a stolen password.
    """
    if context.command_version >= features.LOCKOUT_NOTICES:
        key = user_id.encode()
        sent = LOCKOUT_NOTICES if after_password else LONG_LOCK_NOTICES
        details = transaction.read(USER_DETAILS, key) or NOBODY
        last_ms = transaction.read(sent, key)
        is_due = last_ms is None or context.now_ms >= last_ms + PAUSE_MS
        if is_due and details.mail and outbox.is_set_up(transaction) and not outbox.is_full(transaction, user_id):
            cause = () if after_password else ("without_password",)
            outbox.put(
                transaction, MailKind.LOCKED_OUT, user_id, details.mail, details.language, context, changed=cause
            )
            transaction.write(sent, key, context.now_ms)
