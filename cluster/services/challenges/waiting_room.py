"""Wakes the calls that are waiting for a challenge as soon as this node applies a change to it.

A call waits for one challenge, or for any challenge of a user. Every node applies the same log, so the node at which a
front end waits needs no separate notification.
"""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from cluster.state.core.results import ChangeEvent, Event

KINDS: Final = frozenset({"challenge_begun", "phone_tried", "challenge_ended"})


class Watch:
    """Collects the ids of the challenges that have changed since the last call of `wait_for_changes`."""

    def __init__(self) -> None:
        self._changed: set[bytes] = set()
        self._all = True
        self._wake = asyncio.Event()

    def add(self, challenge_id: bytes) -> None:
        self._changed.add(challenge_id)
        self._wake.set()

    def add_all(self) -> None:
        self._all = True
        self._wake.set()

    async def wait_for_changes(self, wait_s: float) -> set[bytes] | None:
        """Wait for changes and return their ids, or an empty set after `wait_s`. None means: check all of them."""
        if not self._all:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    await self._wake.wait()
        self._wake.clear()
        changed = self._changed
        self._changed = set()
        is_all = self._all
        self._all = False
        return None if is_all else changed


class WaitingRoom:
    """Holds the waiting calls of one event loop. Closing it wakes all of them."""

    def __init__(self) -> None:
        self._waiting: dict[bytes | str, set[asyncio.Event]] = {}  # keyed by challenge id or user id
        self._watches: set[Watch] = set()
        self.closed = False

    @property
    def waiting(self) -> int:
        return sum(map(len, self._waiting.values()))

    def on_events_applied(self, events: Iterable[Event]) -> None:
        """Wake the calls that these events concern. Called with each entry of the log, so it must be quick."""
        if not self._waiting and not self._watches:
            return
        for event in events:
            if isinstance(event, ChangeEvent) and event.kind in KINDS:
                challenge_id = bytes.fromhex(event.subject)
                for wake in (*self._waiting.get(challenge_id, ()), *self._waiting.get(event.user_id, ())):
                    wake.set()
                for watch in self._watches:
                    watch.add(challenge_id)

    def wake_all(self) -> None:
        """Wake all waiting calls, for example because a snapshot was installed."""
        for waiting in self._waiting.values():
            for wake in waiting:
                wake.set()
        for watch in self._watches:
            watch.add_all()

    def close(self) -> None:
        self.closed = True
        self.wake_all()

    async def wait_for_change(self, what: bytes | str, wait_s: float) -> None:
        """Return when the challenge with this id, or one of this user, may have changed; or after `wait_s`."""
        wake = asyncio.Event()
        own = self._waiting.setdefault(what, set())
        own.add(wake)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    await wake.wait()
        finally:
            own.discard(wake)
            if not own:
                self._waiting.pop(what, None)

    @contextmanager
    def watch(self) -> Iterator[Watch]:
        """Watch all challenges. The first `wait_for_changes` returns None."""
        watch = Watch()
        self._watches.add(watch)
        try:
            yield watch
        finally:
            self._watches.discard(watch)
