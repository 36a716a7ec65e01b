"""Writes applied events to the audit trail, in a thread, so that the event loop does not wait for the disk.

Events stay in memory until they are durable. After a crash they are written again from the journal: a data file, which
replaces a part of the journal, is published only when all events up to its index are durable (`wait_durable`).

If the trail can't be written, the node reports it and tries again. When WAITING_MAX events wait, the node stops
(development/decisions.md).
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.events.addresses import AddressKey
from cluster.node.events.lines import WHOLE, Line, lines_of
from cluster.node.events.trail import Trail
from cluster.state.core.results import Event
from datastore.errors import DatastoreError, StorageFailed

WAITING_MAX: Final = 100_000
ENTRIES_A_BATCH: Final = 2_000
GATHER_S: Final = 0.05
SYNC_S: Final = 1.0
RETRY_S: Final = 0.5
RETRY_S_MAX: Final = 16.0
LOGGED_AGAIN_S: Final = 60.0
STALLED_S: Final = 5.0


class _Item(Protocol):
    """A part of the trail that waits to be written: up to log entry `index`, with `count` events."""

    @property
    def index(self) -> int: ...
    @property
    def count(self) -> int: ...


@dataclass(frozen=True, slots=True)
class _Entry:
    index: int
    stamp_ms: int
    events: Sequence[Event]
    key: AddressKey | None
    methods: Sequence[str]

    @property
    def count(self) -> int:
        return len(self.events)


@dataclass(frozen=True, slots=True)
class _Position:
    index: int
    count: int = 0


@dataclass(frozen=True, slots=True)
class _Gap:
    from_index: int
    index: int
    count: int = 0


class EventWriter:
    """Writes the audit trail.

    Call `on_entry_applied`, `note_position` and `on_snapshot_installed` in the loop, `wait_durable` in any thread.

    `open_trail(index)` opens a trail that includes all events up to that index; it is called again after a failure. The
    writing thread calls `on_written` after each batch, and `on_defect` with an unexpected exception.
    """

    def __init__(
        self,
        open_trail: Callable[[int], Trail],
        data_file_index: int,
        *,
        pseudonym: Callable[[str], str],
        prefix: str,
        log: FilteringBoundLogger,
        on_defect: Callable[[Exception], None],
        on_written: Callable[[], None] = lambda: None,
        waiting_max: int = WAITING_MAX,
        gather_s: float = GATHER_S,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._open_trail = open_trail
        self.pseudonym = pseudonym
        self._prefix = prefix
        self._log = log
        self._on_defect = on_defect
        self._on_written = on_written
        self._waiting_max = waiting_max
        self._gather_s = gather_s
        self._monotonic = monotonic
        self._trail: Trail | None = open_trail(data_file_index)
        self.trouble_at_start = self._trail.trouble
        self._from = self._trail.place.entry  # earlier entries are in the trail already
        self._incoming: deque[_Item] = deque()
        self._disk = threading.Lock()  # protects the next four, and taking items from `_incoming`
        self._held: deque[_Item] = deque()  # taken from `_incoming`, and not durable yet
        self._cursor = 0  # how many items of `_held` are written
        self._retry_s = RETRY_S
        self._synced_at = monotonic()
        self._sync_wanted = False
        self._logged_at = float("-inf")
        self._durable = self._trail.place
        self._durable_changed = threading.Condition()
        self._wake = threading.Event()
        self._closing = threading.Event()
        self._taken = 0  # events since the start
        self._settled = 0  # those of them that are durable
        self.lines_written = 0
        self.trouble = ""  # why the trail can't be written at the moment
        self._writing_since: float | None = None  # while the thread is in `write_out`
        self._thread = threading.Thread(target=self._run, name="events", daemon=True)

    def start(self) -> None:
        """Start the thread. Events that were taken before are written then."""
        self._thread.start()

    # In the loop

    @property
    def unsynced_count(self) -> int:
        """The number of events that are not durable yet."""
        return self._taken - self._settled

    @property
    def durable_index(self) -> int:
        return self._durable.entry

    def is_stalled(self) -> bool:
        """Whether new events don't reach the files, because the disk has failed or hangs."""
        since = self._writing_since
        return bool(self.trouble) or (since is not None and self._monotonic() - since > STALLED_S)

    def on_entry_applied(
        self,
        index: int,
        stamp_ms: int,
        events: Sequence[Event],
        key: AddressKey | None = None,
        methods: Sequence[str] = (),
    ) -> None:
        """Take the events of one log entry. Call in the order of the log; entries that the trail has are skipped.

        `key` and `methods` are passed to `lines_of`.

        Raises:
            StorageFailed: the trail can't be written, and the queue is full. The node must stop.
        """
        if events and index >= self._from:
            self._enqueue(_Entry(index, stamp_ms, tuple(events), key, methods))
            if self.unsynced_count > self._waiting_max:
                self._drain_queue()

    def note_position(self, index: int) -> None:
        """Note in the trail, durably and soon, that all events up to `index` were written."""
        self._sync_wanted = True
        self._enqueue(_Position(index))

    def on_snapshot_installed(self, from_index: int, index: int) -> None:
        """Note that the entries `from_index` to `index` were not applied here: a snapshot replaced them."""
        self._sync_wanted = True
        self._enqueue(_Gap(from_index, index))

    def _enqueue(self, item: _Item) -> None:
        self._taken += item.count
        self._incoming.append(item)
        if not self._wake.is_set():
            self._wake.set()

    def _drain_queue(self) -> None:
        """Write in the loop itself, because the queue is full: the disk is slower than apply."""
        while self.unsynced_count > self._waiting_max // 2:
            if not self.write_out(sync=True):
                raise StorageFailed("the audit trail", "write", OSError(0, self.trouble))

    # In other threads

    def wait_durable(self, index: int, within_s: float) -> bool:
        """Wait until all events up to `index` are durable; False after `within_s`.

        Call `note_position` or `on_snapshot_installed` for that index before.
        """
        with self._durable_changed:
            return self._durable_changed.wait_for(lambda: self._durable >= (index, WHOLE), within_s)

    def close(self, within_s: float = 10.0) -> bool:
        """Write the remaining events and end the thread. False: some could not be written; the journal has them."""
        self._closing.set()
        self._wake.set()
        self._thread.join(within_s)
        return not self._incoming and not self._held

    # The thread

    def _run(self) -> None:
        try:
            while not self._closing.is_set():
                self._wake.wait(SYNC_S)
                self._wake.clear()
                # In portable builds of Python, a wait for an event would last longer if the wall clock is set back.
                time.sleep(self._gather_s)
                self._writing_since = self._monotonic()
                is_written = self.write_out(sync=self._is_sync_due())
                self._writing_since = None
                if not is_written:
                    self._closing.wait(self._retry_s)
            self.write_out(sync=True)
        except Exception as error:  # noqa: BLE001 - without the thread nothing would write the trail any more
            self._on_defect(error)
        with self._disk:
            if self._trail is not None:
                self._trail.close()

    def _is_sync_due(self) -> bool:
        wanted = self._sync_wanted
        self._sync_wanted = False
        return wanted or self._monotonic() - self._synced_at >= SYNC_S

    def write_out(self, *, sync: bool) -> bool:
        """Write the waiting events. False: the disk failed, and all events that are not durable wait again.

        The thread calls this; so does the loop if the queue is full.
        """
        with self._disk:
            try:
                self._write_held()
                if sync and self._cursor:
                    self._sync()
                self._rotate()
            except DatastoreError as error:
                self._on_disk_failure(error)
                return False
            if self.trouble:
                self._log.warning("events_written_again", waiting=self.unsynced_count)
                self.trouble = ""
                self._retry_s = RETRY_S
        return True

    def _write_held(self) -> None:
        trail = self._trail
        if trail is None:
            trail = self._trail = self._open_trail(self._durable.entry)
            if trail.trouble:
                self._log.error("events_damaged", reason=trail.trouble)
        while self._incoming:
            self._held.append(self._incoming.popleft())
        while self._cursor < len(self._held):
            batch = list(islice(self._held, self._cursor, self._cursor + ENTRIES_A_BATCH))
            self._write(trail, batch)
            self._cursor += len(batch)
            if trail.is_full():
                self._sync()
                trail.rotate()
            self._on_written()

    def _write(self, trail: Trail, batch: Sequence[_Item]) -> None:
        """Append the lines that the trail lacks: after a restart or a failure it may have some of them already."""
        lines: list[Line] = []

        def flush() -> None:
            trail.append(lines)
            self.lines_written += len(lines)
            lines.clear()

        for item in batch:
            match item:
                case _Entry(index, stamp_ms, events, key, methods):
                    entry_lines = lines_of(index, stamp_ms, events, self.pseudonym, self._prefix, key, methods)
                    lines += [line for line in entry_lines if (line.index, line.number) > trail.place]
                case _Position(index):
                    flush()
                    trail.note_position(index)
                case _Gap(from_index, index):
                    flush()
                    trail.note_gap(from_index, index, "the node installed a snapshot instead of these entries")
        flush()

    def _sync(self) -> None:
        assert self._trail is not None, "a trail is open when there is something to sync"
        self._trail.sync()
        for _ in range(self._cursor):
            self._settled += self._held.popleft().count
        self._cursor = 0
        self._synced_at = self._monotonic()
        with self._durable_changed:
            self._durable = self._trail.place
            self._durable_changed.notify_all()

    def _rotate(self) -> None:
        """Apply the trail's limits, even without new events."""
        if self._trail is not None and self._cursor == 0:
            self._trail.apply_limit()
            if self._trail.is_full():
                self._trail.rotate()

    def _on_disk_failure(self, error: DatastoreError) -> None:
        if self._trail is not None:
            self._trail.close()
        self._trail = None
        self._cursor = 0
        self._retry_s = min(2 * self._retry_s, RETRY_S_MAX)
        self.trouble = str(error)
        if self._monotonic() - self._logged_at >= LOGGED_AGAIN_S:
            self._logged_at = self._monotonic()
            self._log.error("events_not_written", reason=self.trouble, waiting=self.unsynced_count)
