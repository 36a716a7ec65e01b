"""The names of deleted users, so that reports and the audit trail can still tell who left.

Nothing else is kept of them. The setting `former_names_days` says for how long, and an operator can erase a name
earlier.
"""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Store, Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.settings.records import SETTINGS
from cluster.state.users.commands import ForgetUser
from cluster.state.users.records import FORMER_USERS, USERS, FormerUser

DAY_MS: Final = 24 * 3600 * 1000


def keep(transaction: Transaction, user_id: str, context: Context) -> None:
    """Keep the name of a user who is being deleted."""
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if context.command_version >= features.FORMER_USERS and settings.former_names_days:
        transaction.write(FORMER_USERS, user_id.encode(), FormerUser(context.now_ms, context.client_short))


@handles(ForgetUser)
def forget_user(transaction: Transaction, command: ForgetUser, context: Context) -> Result:
    """Erase the name of a deleted user. NOT_FOUND: `former_user`, if no such name is stored."""
    key = command.user_id.encode()
    if transaction.packed(FORMER_USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "former_user")
    transaction.delete(FORMER_USERS, key)
    return context.done("user_forgotten", command.user_id)


def is_named(reads: Reads, key: bytes) -> bool:
    """Whether this is the id of a user, or of one who was deleted and whose name is kept."""
    return reads.packed(USERS, key) is not None or reads.packed(FORMER_USERS, key) is not None


def forget(store: Store, before_ms: int, now_ms: int, kept_days: int) -> None:
    """Erase the names whose retention has expired. Called with each log entry, it scans all names once a day.

    `before_ms` is the log time at the previous entry.
    """
    if now_ms // DAY_MS == before_ms // DAY_MS:
        return
    names = ((key, packed) for piece in store.pieces(FORMER_USERS) for key, packed in piece.items())
    over = [key for key, packed in names if FORMER_USERS.decode(packed).deleted_ms <= now_ms - kept_days * DAY_MS]
    store.commit({(FORMER_USERS.name, key): None for key in over})
