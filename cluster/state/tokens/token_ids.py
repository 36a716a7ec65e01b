"""Keeps token IDs unique among the present tokens, the kept ones, and the devices of deleted users.

A passkey's ID is a hash of a value that its authenticator chooses, so any user can repeat one.

At command version 14, a new passkey can get the ID of a kept one, and restoring that one then overwrites it. The
user of the overwritten passkey is left with a *stray ID*, which signs nobody in. Such a state loads unchanged, so that
all nodes have the same records. Every node drops the stray IDs with the log entry that raises the version.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Store
from cluster.state.tokens.commands import RestoreToken
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import DELETED_USERS, RESTORABLE_TOKENS, USERS, User, token_id_term


def is_taken(reads: Reads, token_id: str, context: Context) -> bool:
    """Whether a token that enters service must not get this ID."""
    if reads.read_packed(TOKENS, token_id.encode()) is not None:
        return True
    if context.command_version < features.UNIQUE_TOKEN_IDS:
        return False
    term = token_id_term(token_id)
    return reads.has(RESTORABLE_TOKENS, term) or reads.has(DELETED_USERS, term)


def can_have_stray_ids(command_version: int) -> bool:
    """Whether this is the only command version in which restoring a token can overwrite another."""
    return command_version == RestoreToken.SINCE


def list_users_without_stray_ids(store: Store) -> Iterator[tuple[bytes, User]]:
    """Yield the key and the corrected record of each user who lists a token twice, or one that is not the user's."""
    for piece in store.pieces(USERS):
        for key, packed in piece.items():
            user = USERS.decode(packed)
            own_ids = tuple(token_id for token_id in dict.fromkeys(user.token_ids) if _is_own(store, key, token_id))
            if own_ids != user.token_ids:
                yield key, replace(user, token_ids=own_ids, had_token=True)


def drop_stray_ids(store: Store) -> None:
    """Correct the users' lists of tokens. It reads all users, and changes no token."""
    store.commit({(USERS.name, key): USERS.encode(user) for key, user in list_users_without_stray_ids(store)})


def _is_own(store: Store, user_key: bytes, token_id: str) -> bool:
    token = store.read(TOKENS, token_id.encode())
    return token is not None and token.user_id.encode() == user_key
