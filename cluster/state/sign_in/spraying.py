"""Detects password spraying: within an hour, many users have a wrong password and no later successful sign-in.

Each such user is counted in the minute of the latest wrong password, so that no command has to read all users.
"""

from collections import Counter
from typing import Final

from cluster.state.core.context import Context
from cluster.state.core.expiring import MINUTE_MS
from cluster.state.core.results import Event
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.sign_in.records import SPRAYING, WRONG_PASSWORDS, Spraying
from cluster.state.users.owned_users import count_site_users

USERS_MIN: Final = 20
PERCENT_MIN: Final = 5
WINDOW_MINUTES: Final = 60
QUIET_MS: Final = 24 * 60 * MINUTE_MS  # after an alert


def count_wrong_password(transaction: Transaction, key: bytes, context: Context) -> tuple[Event, ...]:
    """Count a user's wrong password. Returns the event for the alert, if one is due."""
    clear_user(transaction, key)
    before = transaction.read(SPRAYING, SINGLE) or Spraying()
    present = context.now_ms // MINUTE_MS
    recent = Counter({minute: users for minute, users in before.minutes if 0 <= present - minute < WINDOW_MINUTES})
    recent[present] += 1
    users = recent.total()
    is_due = (
        users >= USERS_MIN
        and not 0 <= context.now_ms - before.alerted_ms < QUIET_MS  # a restore may have set the time back
        and 100 * users >= PERCENT_MIN * count_site_users(transaction)
    )
    alerted_ms = context.now_ms if is_due else before.alerted_ms
    transaction.write(WRONG_PASSWORDS, key, present)
    transaction.write(SPRAYING, SINGLE, Spraying(tuple(sorted(recent.items())), alerted_ms))
    return (context.change_event("password_spraying", f"{users} users"),) if is_due else ()


def clear_user(transaction: Transaction, key: bytes) -> None:
    """Stop counting a user, who has signed in."""
    if (counted_minute := transaction.read(WRONG_PASSWORDS, key)) is None:
        return
    before = transaction.read(SPRAYING, SINGLE) or Spraying()
    users_by_minute = []
    for minute, users in before.minutes:
        remaining = users - 1 if minute == counted_minute else users
        users_by_minute.append((minute, max(0, remaining)))
    transaction.delete(WRONG_PASSWORDS, key)
    transaction.write(SPRAYING, SINGLE, Spraying(tuple(users_by_minute), before.alerted_ms))
