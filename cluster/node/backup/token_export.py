"""Exports all active tokens as a file encrypted for its recipients, generated while the client reads it.

The file never touches the node's disk, and secrets leave this module only in encrypted form. Apart from the frozen
token table, which is kept until the last piece, an export takes constant memory.
"""

import csv
import io
from base64 import b32encode
from collections.abc import Callable, Generator
from typing import Final

from cluster.node.offload import WorkerThread, run_in
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.core.owned_names import application_of
from cluster.state.tokens.code_search import is_asked_for_codes
from cluster.state.tokens.records import TOKENS, Token, TokenType
from datastore.datafile import iterate_with_pauses
from datastore.recipients import Recipient
from datastore.sealed import StreamSealer
from factors.otp import STEP_NONE
from watchword.spreadsheets import escaped

KIND: Final = "export"
SCHEMA: Final = 1
COLUMNS: Final = (
    "user",
    "type",
    "secret",
    "algorithm",
    "digits",
    "interval",
    "counter",
    "last_step",
    "drift",
    "serial",
)


class TokenExport:
    """Exports tokens, encrypted for the recipients. Implements `cluster.services.backup.source.TokenExport`."""

    def __init__(
        self,
        tokens: FrozenPieces,
        sealing: StreamSealer,
        recipients: tuple[Recipient, ...],
        pause: Callable[[], None],
        application: str = "",
    ) -> None:
        self._application = application
        self.tokens = 0
        self.left_out = 0
        self.recipient_ids = tuple(recipient.id for recipient in recipients)
        self._pieces = self._seal(tokens, sealing)
        self._pause = pause
        self._thread = WorkerThread("token-export")

    async def read_next_part(self) -> bytes:
        return await run_in(self._thread, lambda: next(self._pieces, b""))

    def close(self) -> None:
        """Releases the table of tokens, once the piece that is being made is finished."""
        self._thread(self._pieces.close, lambda _: None, lambda _: None)
        self._thread.close(wait=False)

    def _seal(self, tokens: FrozenPieces, sealing: StreamSealer) -> Generator[bytes]:
        yield sealing.header
        sealing.add(_encode_row(COLUMNS))
        records = (packed for shard in tokens for packed in shard.values())
        for packed in iterate_with_pauses(records, self._pause):
            token = TOKENS.decode(packed)
            if application_of(token.user_id) != self._application:
                continue
            if not is_asked_for_codes(token):
                self.left_out += 1
                continue
            self.tokens += 1
            if sealed := sealing.add(_encode_row(_list_cells(token))):
                yield sealed
        yield sealing.end()


def _list_cells(token: Token) -> tuple[str | int, ...]:
    """A token's row. TOTP tokens have no counter; HOTP tokens have no interval, last step or drift."""
    is_timed = token.type is TokenType.TOTP
    return (
        escaped(token.user_id),
        token.type.name.lower(),
        b32encode(token.secret).decode("ascii").rstrip("="),
        token.algorithm.name.lower(),
        token.digits,
        token.period_s if is_timed else "",
        "" if is_timed else token.counter,
        token.last_step if is_timed and token.last_step != STEP_NONE else "",
        token.drift_steps if is_timed else "",
        escaped(token.serial),
    )


def _encode_row(cells: tuple[str | int, ...]) -> bytes:
    text = io.StringIO(newline="")
    csv.writer(text).writerow(cells)
    return text.getvalue().encode()
