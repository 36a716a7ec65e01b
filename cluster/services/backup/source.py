"""The interface through which the Backup service gets encrypted backups and token exports from the node."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from cluster.state.apply import Snapshot
from cluster.state.core.copy_on_write import FrozenPieces


@dataclass(frozen=True, slots=True)
class BackupView:
    """The description of a finished backup, which was read back and checked. Times are in milliseconds UTC."""

    size_bytes: int
    sha256: bytes
    cluster_id: str
    incarnation_counter: int
    incarnation_id: str
    index: int
    term: int
    stamp_ms: int
    created_ms: int
    schema: int
    digest: bytes
    counts: dict[str, int]
    key_ids: tuple[str, ...]
    recipient_ids: tuple[str, ...]


class TooManyBackups(Exception):
    """This node is already writing as many backups as it may."""


class NoRoom(Exception):
    """The node's disk has too little space for another copy of the state."""


class NoRecipient(Exception):
    """The recipient at `position` (from 0) is not valid. The message says what is wrong with it."""

    def __init__(self, position: int, what: str) -> None:
        super().__init__(what)
        self.position = position


class BackupFailed(Exception):
    """The disk failed, the data is not valid, or the node stopped. The node's log has the details."""


class BackupInProgress(Protocol):
    """A backup in progress. Leaving its context deletes its file, even if it is incomplete."""

    @property
    def progress(self) -> tuple[int, int]:
        """The number of records processed, and the total. Each counts twice: when written, and when read back."""
        ...

    async def wait_until_written(self, timeout_s: float) -> BackupView | None:
        """Wait for the finished backup. None if it is not finished within `timeout_s`. Raises BackupFailed."""
        ...

    async def read(self, offset: int, length: int) -> bytes:
        """A part of the finished file. Raises BackupFailed."""
        ...


class TokenExport(Protocol):
    """An encrypted file of all active tokens, generated as it is read. The counts are final after the last part."""

    tokens: int
    left_out: int  # disabled or unconfirmed tokens
    recipient_ids: tuple[str, ...]

    async def read_next_part(self) -> bytes:
        """The next part, about 64 KiB; empty at the end."""
        ...


class BackupSource(Protocol):
    def make(
        self, snapshot: Snapshot, recipients: Sequence[str], *, skip_check: bool = False
    ) -> AbstractContextManager[BackupInProgress]:
        """Start a backup in a thread of its own. `snapshot` is released as soon as it is written.

        It fails if a restore would refuse the data, unless `skip_check` leaves that check to the caller.

        Raises:
            TooManyBackups, NoRoom, NoRecipient
        """
        ...

    def export_tokens(
        self, tokens: FrozenPieces, recipients: Sequence[str], application: str = ""
    ) -> AbstractContextManager[TokenExport]:
        """Start an export for at least one recipient: of the site's tokens, or those of an application's own users.

        Raises:
            TooManyBackups, NoRecipient
        """
        ...
