"""Collects the codes that were used after the point in time to which a cluster is restored.

A restore to an earlier time drops the later entries, and with them the fact that codes were used. If these entries can
still be read, `LaterTokenUse` collects the last used position of each token. That includes tokens that were deleted
later, because the restored state may still have them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import reduce
from typing import Final

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.core.context import Context
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import Handler
from cluster.state.tokens import used_codes
from cluster.state.tokens.deleted_tokens import REMEMBERED_MAX
from cluster.state.tokens.records import DELETED_TOKENS, TOKENS, Token, TokenType
from cluster.state.users.records import DELETED_USERS

# If an earlier attempt has skipped more codes than this, they are not skipped again, so that it can be corrected.
SKIPPED_CODES_MAX: Final = 200


@dataclass(slots=True)
class LaterTokenUse:
    """The latest known use of each token, by its key. `stamp_ms` is the latest known stamp.

    - `highest` is the number of the last incarnation that this accounts for, and `unread` counts those that could not
      be read. Each of these has skipped counters, and may have used the codes that follow them.
    - `unproven` is the same for data that may be forged.
    - `exposed` has the tables and keys that mark the later secrets after a break-in.
    """

    stamp_ms: int = 0
    tokens: dict[bytes, Token] = field(default_factory=dict)
    highest: int = 0
    unread: int = 0
    unproven: LaterTokenUse | None = None
    exposed: set[tuple[str, bytes]] = field(default_factory=set)

    def watch(self, state: State) -> None:
        """Collect every token that the entries applied from now on write."""
        state.vocabulary = state.vocabulary.watched(self._watched)

    def take(self, state: State, known: State | None = None) -> None:
        """Collect the tokens of a later state, except those that are the same in `known`, and those deleted since."""
        for key, token in _tokens(state, lambda key, packed: known is None or packed != known.packed(TOKENS, key)):
            self._note(key, token)
        for key, token in _tokens(known, lambda key, _: state.packed(TOKENS, key) is None) if known else ():
            self._note(key, used_codes.as_deleted(state, token))

    def count_jumps(self, restored: int, new: int) -> int:
        """How often a counter jumps when the incarnation with the number `restored` is continued as `new`."""
        return self.unread + new - max(restored, self.highest)

    def _watched(self, handler: Handler) -> Handler:
        def handle(transaction: Transaction, command: Command, context: Context) -> Result:
            result = handler(transaction, command, context)
            for (table, key), packed in transaction.writes.items():
                if table == TOKENS.name and packed is not None:
                    self._note(key, TOKENS.decode(packed))
            return result

        return handle

    def _note(self, key: bytes, token: Token) -> None:
        if token.type is TokenType.HOTP and token.closed > SKIPPED_CODES_MAX:
            token = replace(token, counter=token.counter - token.closed, closed=0)
        before = self.tokens.get(key)
        self.tokens[key] = token if before is None else furthest(before, token)


def _tokens(state: State, is_wanted: Callable[[bytes, bytes], bool]) -> Iterator[tuple[bytes, Token]]:
    """The tokens that are wanted by their key and packed record, and all those of deleted users."""
    for key in state.keys(TOKENS):
        if (packed := state.packed(TOKENS, key)) and is_wanted(key, packed):
            yield key, TOKENS.decode(packed)
    for deleted in (state.read(DELETED_USERS, key) for key in state.keys(DELETED_USERS)):
        yield from ((it.token_id.encode(), it.token) for it in (deleted.devices if deleted else ()) if it.token)


def shows_all_use(earlier: State, later: State) -> bool:
    """Whether `later` shows all that the entries since `earlier` would. Time-based codes expire in any case."""
    if earlier.identity.command_version >= features.USED_CODES and later.count(DELETED_TOKENS) < REMEMBERED_MAX:
        return True
    gone = _tokens(earlier, lambda key, _: later.packed(TOKENS, key) is None)
    return all(token.type is not TokenType.HOTP for _, token in gone)


def advancing(restored: State, later: Mapping[bytes, Token]) -> Callable[[bytes, Token], Token]:
    """Return a function that uses up a restored token's later codes, also if it was added again under another ID."""
    added: defaultdict[tuple[object, ...], list[Token]] = defaultdict(list)
    for key, token in later.items():
        if token.last_used_ms and restored.packed(TOKENS, key) is None:
            added[_device(token)].append(token)

    def advance(key: bytes, token: Token) -> Token:
        token = furthest(token, later[key]) if key in later else token
        return reduce(furthest, added.get(_device(token), ()), token) if added else token

    return advance


def _device(token: Token) -> tuple[object, ...]:
    return token.secret, token.type, token.period_s, token.serial or token.user_id


def furthest(token: Token, later: Token) -> Token:
    """Return `token` with every code used up that either version has used, and with the drift of its last use.

    Counters that a restore has skipped stay skipped. Time steps don't, since that restore's clock may have been wrong.
    """
    if token.type is TokenType.HOTP:
        counter = max(token.counter, later.counter)
        closed = counter - max(each.counter - max(each.closed, 0) for each in (token, later))
        token = replace(token, counter=counter, closed=closed)
    elif (used := later.last_step - later.closed) > token.last_step - token.closed:
        last_step = max(token.last_step, used)
        token = replace(token, last_step=last_step, closed=last_step - used, drift_steps=later.drift_steps)
    return replace(token, last_used_ms=max(token.last_used_ms, later.last_used_ms))
