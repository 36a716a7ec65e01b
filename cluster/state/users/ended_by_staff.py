"""The rule that an import never overrides staff: it brings back nothing that anything but an import has ended.

No command has to say what it ends. `follow` compares the records before and after each one, so a command that is added
later is covered too. A directory, a user in the portal and a restore count like staff. Only a row that an operator asks
to *revive* overrides the rule.

| What | Is recorded by | And an import asks |
|---|---|---|
| A token's secret, and its assignment | `tokens.ended_secrets` | `check_new_token`, `check_assignment` |
| A user's groups, numbers, other fields and PIN | `ended_values` | `select_values`, `is_pin_ended` |
| Whether a user is enabled | `revoked_users` | `must_add_disabled`, `must_stay_disabled` |
"""

from cluster.state.core.commands import Command
from cluster.state.core.store import Transaction
from cluster.state.sign_in.records import PINS
from cluster.state.tokens import ended_secrets
from cluster.state.tokens.records import TOKENS
from cluster.state.users import ended_values, revoked_users
from cluster.state.users.commands import PutUser
from cluster.state.users.records import USER_DETAILS, USERS


def follow(transaction: Transaction, command: Command) -> None:
    """Record what a command has ended."""
    user_keys = set()
    for table, key in list(transaction.writes):
        if table == TOKENS.name:
            ended_secrets.follow_token(transaction, key)
        elif table in (USER_DETAILS.name, PINS.name) or (table == USERS.name and _is_new(transaction, key)):
            user_keys.add(key)
    for key in sorted(user_keys):
        is_import = isinstance(command, PutUser) and revoked_users.is_import(transaction, command)
        ended_values.follow_user(transaction, key, _key_before(transaction, command, key), is_import=is_import)


def note_earlier_records(transaction: Transaction) -> None:
    """Record what the data of an earlier version shows as ended. Call it when the version rises, or in a restore."""
    ended_secrets.note_earlier_tokens(transaction)
    ended_values.note_earlier_users(transaction)


def _is_new(transaction: Transaction, key: bytes) -> bool:
    return transaction.without_changes().read_packed(USERS, key) is None


def _key_before(transaction: Transaction, command: Command, key: bytes) -> bytes:
    """The name that a user had before the command."""
    former_key = command.former_user_id.encode() if isinstance(command, PutUser) else b""
    is_renamed = former_key and _is_new(transaction, key) and not _is_new(transaction, former_key)
    return former_key if is_renamed else key
