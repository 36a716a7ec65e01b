"""Lets log entries that change no data wait for the archive, so that an idle site writes only a few files an hour.

Connectors renew their leases every few seconds. A restore loses nothing without such entries, but the archive can't
leave them out, since the digests cover every entry. They are written with the next change, or after WAIT_MS.
"""

from collections.abc import Callable
from typing import Final

from cluster.state.apply import State

IDLE_AFTER_MS: Final = 30_000
WAIT_MS: Final = 30 * 60_000


class IdleEntries:
    """Tracks the entries that may wait. `stamp_after` is that of `archiver.AppliedLog`. Times are those of the log."""

    def __init__(self, state: Callable[[], State], stamp_after: Callable[[int], int | None]) -> None:
        self._state = state
        self._stamp_after = stamp_after
        # The entries after the first of these indexes, up to the second, may wait.
        self._changed_index = 0
        self._last_index = 0

    def note_archived_index(self, archived_index: int) -> None:
        """Let the entries applied so far wait, if the archive has the latest change."""
        state = self._state()
        position = state.position
        if state.changed_index > archived_index or position.stamp_ms < state.changed_ms + IDLE_AFTER_MS:
            return
        if archived_index < position.index and position.stamp_ms < (self._stamp_after(archived_index) or 0) + WAIT_MS:
            self._changed_index = state.changed_index
            self._last_index = position.index

    def extend_over_idle_entries(self, index: int) -> int:
        """The last entry whose data is in a copy that ends at `index`.

        For example, if entry 10 changed a token and 11 to 14 only renewed leases, a copy up to 10 is as good as one up
        to 14.
        """
        return self._last_index if self._changed_index <= index < self._last_index else index
