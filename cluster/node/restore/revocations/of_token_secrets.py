"""Finds and repeats what keeps an import from bringing a token back, or from giving it to a former holder again.

These records go by a hash of the secret, so they outlast a token that the restored state lacks. For a token that it
has, `of_tokens` finds the same, apart from the users who held it only after the recovery point.
"""

from collections.abc import Collection, Iterable, Iterator
from functools import cached_property, partial
from typing import Any, Final

from cluster.node.restore.revocations import of_tokens
from cluster.node.restore.revocations.model import Kind, Repeat, Revocation, Target
from cluster.state.apply import State
from cluster.state.codes_used_later import list_tokens
from cluster.state.core.commands import VERSION
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Table, Transaction
from cluster.state.tokens import deleted_tokens, ended_secrets, used_codes
from cluster.state.tokens.records import DELETED_TOKENS, ENDED_SECRETS, REVOKED_SECRETS, TOKENS, EndedSecret, Token

TABLES: Final[tuple[Table[Any], ...]] = (DELETED_TOKENS, REVOKED_SECRETS, ENDED_SECRETS)
_SHOWN_BYTES: Final = 8


def list_keys(token: Token) -> list[bytes]:
    """The keys of a token's records. Most devices have none."""
    if not token.type.has_codes or used_codes.is_from_program(token):
        return []
    return deleted_tokens.list_keys(token.otp, VERSION)


def subject_of(key: bytes) -> str:
    """The token has another ID after each import, or none."""
    return f"secret {key[:_SHOWN_BYTES].hex()}"


class SecretComparison:
    """Compares the records of token secrets with those of one restored state."""

    def __init__(self, restored: State) -> None:
        self._restored = restored

    def compare(self, later: Reads, keys: Collection[bytes], token_ids: Iterable[str]) -> Iterator[Revocation]:
        """`token_ids` has the later tokens that may have these secrets."""
        changed = [key for key in keys if self._has_other_records(later, key)]
        tokens = (later.read(TOKENS, token_id.encode()) for token_id in token_ids) if changed else ()
        by_key = {key: token for token in tokens if token for key in list_keys(token)}
        for key in changed:
            yield from self._compare_secret(later, key, by_key.get(key))

    def _has_other_records(self, later: Reads, key: bytes) -> bool:
        return any(
            later.read_packed(table, key) not in {None, self._restored.read_packed(table, key)} for table in TABLES
        )

    def _compare_secret(self, later: Reads, key: bytes, token: Token | None) -> Iterator[Revocation]:
        restored = self._restored
        own_token = self._find_restored_token(key)
        own = restored.read(ENDED_SECRETS, key) or EndedSecret()
        other = later.read(ENDED_SECRETS, key) or EndedSecret()

        def revoke(kind: Kind, repeat: Repeat, detail: str = "", **more: Any) -> Revocation:
            user = token.user_id if token else ""
            return Revocation(Target(kind, subject_of(key), detail), repeat, repeat, user, has_subject=False, **more)

        holders = set(other.former_holders).difference(own.former_holders)
        for reads, held in ((restored, own_token), (later, token)):
            if held and held.user_id:
                holders.difference_update(ended_secrets.identify_holder(reads, held, held.user_id))
        if own_token is not None:
            holders.discard(ended_secrets.ANYBODY)  # an upgrade has written it, as the restore does
        for holder in sorted(holders):
            yield revoke(Kind.TOKEN_UNASSIGNED, partial(_end, key, EndedSecret(former_holders=(holder,))), holder.hex())
        if own_token is not None:
            return

        is_marked = self._is_added(later, REVOKED_SECRETS, key)
        was_deleted = later.read_packed(DELETED_TOKENS, key) is not None
        if other.is_stopped and (is_marked or not own.is_stopped):
            stop = partial(_end, key, EndedSecret(is_stopped=True), is_marked=is_marked)
            yield revoke(Kind.TOKEN_DISABLED, stop, version=is_marked, is_loss=is_marked and not was_deleted)
        # The record of a deletion stays when its token is restored or revived.
        if was_deleted and token is None and (is_marked or self._is_added(later, DELETED_TOKENS, key)):
            yield revoke(Kind.TOKEN_DELETED, partial(_delete, key, is_marked=is_marked), version=is_marked)

    def _is_added(self, later: Reads, table: Table[Any], key: bytes) -> bool:
        return later.read_packed(table, key) is not None and self._restored.read_packed(table, key) is None

    def _find_restored_token(self, key: bytes) -> Token | None:
        token_id = self._token_ids.get(key)
        return of_tokens.read_token(self._restored, token_id.decode()) if token_id else None

    @cached_property
    def _token_ids(self) -> dict[bytes, bytes]:
        tokens = list_tokens(self._restored, lambda _key, _packed: True)
        return {key: token_id for token_id, token in tokens for key in list_keys(token)}


def _end(key: bytes, ended: EndedSecret, transaction: Transaction, _: Context, *, is_marked: bool = False) -> None:
    ended_secrets.add(transaction, key, ended)
    if is_marked:
        _remember(transaction, REVOKED_SECRETS, key)


def _delete(key: bytes, transaction: Transaction, _context: Context, *, is_marked: bool) -> None:
    _remember(transaction, DELETED_TOKENS, key)
    if is_marked:
        _remember(transaction, REVOKED_SECRETS, key)


def _remember(transaction: Transaction, table: Table[Any], key: bytes) -> None:
    if transaction.read_packed(table, key) is None and transaction.count(table) < deleted_tokens.REMEMBERED_MAX:
        transaction.write(table, key, True)
