"""Collects the codes that were used after the point in time to which a cluster is restored.

A restore to an earlier time drops the later entries, and with them the fact that codes were used. If these entries can
still be read, `LaterUse` collects the last used position of each token. That includes tokens that were deleted later,
because the restored state may still have them.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.core.context import Context
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import Handler
from cluster.state.tokens.records import TOKENS, Token
from cluster.state.users.records import DELETED_USERS


@dataclass(slots=True)
class LaterUse:
    """The latest known use of each token, by its key. `stamp_ms` is the latest known stamp.

    `state` is the latest known state, from which a restore lists what it undoes.
    """

    stamp_ms: int = 0
    tokens: dict[bytes, Token] = field(default_factory=dict)
    state: State | None = None

    def watch(self, state: State) -> None:
        """Collect every token that the entries applied from now on write. Call `reached` after the last entry."""
        state.vocabulary = state.vocabulary.watched(self._watched)

    def reached(self, state: State) -> None:
        self.stamp_ms = max(self.stamp_ms, state.position.stamp_ms)
        self.state = max(state, self.state or state, key=progress_of)

    def take(self, state: State) -> None:
        """Collect the tokens of a later state."""
        for key in state.keys(TOKENS):
            token = state.read(TOKENS, key)
            assert token is not None, "every key has a record"
            self._note(key, token)
        for deleted in (state.read(DELETED_USERS, key) for key in state.keys(DELETED_USERS)):
            for device in deleted.devices if deleted else ():
                if device.token is not None:
                    self._note(device.token_id.encode(), device.token)
        self.reached(state)

    def _watched(self, handler: Handler) -> Handler:
        def handle(transaction: Transaction, command: Command, context: Context) -> Result:
            result = handler(transaction, command, context)
            for (table, key), packed in transaction.writes.items():
                if table == TOKENS.name and packed is not None:
                    self._note(key, TOKENS.decode(packed))
            return result

        return handle

    def _note(self, key: bytes, token: Token) -> None:
        before = self.tokens.get(key)
        self.tokens[key] = token if before is None else furthest(before, token)


def progress_of(state: State) -> tuple[int, int]:
    return state.identity.incarnation_counter, state.position.index


def furthest(token: Token, later: Token) -> Token:
    """Return `token` with every code used up that either version has used, and with the drift of `later`."""
    return replace(
        token,
        counter=max(token.counter, later.counter),
        last_step=max(token.last_step, later.last_step),
        drift_steps=later.drift_steps,
        last_used_ms=max(token.last_used_ms, later.last_used_ms),
    )
