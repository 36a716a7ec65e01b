"""Computes the slow hashes of PINs in a thread pool with a bounded queue.

An Argon2id hash takes tens of milliseconds of a core, and releases the GIL meanwhile. On the event loop it would delay
consensus and all other calls. There is one thread for each core, since more would not be faster. On Linux, the threads
have a lower priority than the event loop.
"""

import asyncio
import contextlib
import os
import sys
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from hashlib import blake2b
from hmac import compare_digest
from typing import Final, NamedTuple

from cluster.services import limits
from cluster.services.errors import CallError, ErrorKind
from cluster.state.sign_in.records import PinHash
from factors import pin as pins
from factors.passcode import Split

NICENESS: Final = 5
WHOLE_BYTES: Final = 16
PAUSE: Final = 2.0  # after each background hash, as a multiple of its duration
# Checked if a user has no PIN, so that the response takes as long as with a PIN.
_NO_PIN: Final = PinHash(bytes(pins.SALT_BYTES), bytes(pins.HASH_BYTES), *pins.COST)


class HashPool:
    """A thread pool for one event loop. `waiting_max` limits the number of queued and running hashes."""

    def __init__(self, threads: int | None = None, waiting_max: int | None = None) -> None:
        threads = threads or available_cores()
        self._executor = ThreadPoolExecutor(threads, thread_name_prefix="pin-hash", initializer=_lower_priority)
        self._waiting_max = waiting_max or threads * limits.HASHES_PER_THREAD_MAX
        self._client_max = max(1, self._waiting_max * 3 // 4)  # so that one client can't fill the whole queue
        self._clients: Counter[str] = Counter()
        self.waiting = 0
        self._background = asyncio.Semaphore()

    async def run[T](self, work: Callable[[], T], hashes: int, client: str = "", deadline: float | None = None) -> T:
        """Run `work`, which makes so many hashes, in a thread, and return its result.

        If the caller is canceled, work that has not begun is dropped.

        Raises:
            CallError: RESOURCE_EXHAUSTED, the queue is full, or the deadline (in the event loop's time) has passed.
        """
        is_queue_full = self.waiting + hashes > self._waiting_max
        is_over_share = bool(client) and self._clients[client] + hashes > self._client_max
        if is_queue_full or is_over_share:
            raise CallError(ErrorKind.QUEUE_FULL, "PINs to check")
        self.waiting += hashes
        self._clients[client] += hashes
        future = self._executor.submit(work)
        # A running hash cannot be stopped, so it counts until it is done, even if the caller is gone.
        loop = asyncio.get_running_loop()
        future.add_done_callback(lambda _: _call_in_loop(loop, self._on_hash_done, client, hashes))
        try:
            async with asyncio.timeout_at(deadline):
                return await asyncio.wrap_future(future)
        except TimeoutError:
            # Not UNAVAILABLE: a flood must not open the gateways that admit users during an outage.
            raise CallError(ErrorKind.CHECK_TOO_SLOW) from None

    async def run_in_background[T](self, work: Callable[[], T]) -> T:
        """Run a background hash: one at a time, with pauses, so that sign-ins find free threads."""
        loop = asyncio.get_running_loop()
        async with self._background:
            began = loop.time()
            result = await self.run(work, 1)
            await asyncio.sleep(PAUSE * (loop.time() - began))
            return result

    def _on_hash_done(self, client: str, hashes: int) -> None:
        self.waiting -= hashes
        self._clients[client] -= hashes
        if not self._clients[client]:
            del self._clients[client]

    def close(self) -> None:
        """Drop the queued hashes. Running ones finish on their own."""
        self._executor.shutdown(wait=False, cancel_futures=True)


def available_cores() -> int:
    return len(os.sched_getaffinity(0)) if sys.platform == "linux" else os.cpu_count() or 1


def _lower_priority() -> None:
    if sys.platform == "linux":
        with contextlib.suppress(OSError):  # the system may not allow it, and hashes work without it
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), NICENESS)


def _call_in_loop(
    loop: asyncio.AbstractEventLoop, function: Callable[[str, int], None], client: str, hashes: int
) -> None:
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(function, client, hashes)


class SplitFindings(NamedTuple):
    """For each split of a passcode, whether the part before the code is the PIN.

    `whole` is a digest of the entire passcode. Recovering the passcode from it costs one slow hash for each PIN tried.
    """

    right: tuple[bool, ...]
    whole: bytes


def check_splits(splits: Sequence[Split], pin: PinHash | None) -> SplitFindings:
    """Check the PIN of each split. Computes a hash for each split that starts with a possible PIN, and at least one."""
    stored = pin or _NO_PIN
    right = []
    hashed = []  # the hash and the code of each split that starts with a possible PIN
    for split in splits:
        if pins.has_shape(split.pin):
            pin_hash = pins.hash_pin(split.pin, stored.salt, stored.cost)
            right.append(compare_digest(pin_hash, stored.hash) and pin is not None)
            hashed.append((pin_hash, split.code))
        else:
            right.append(False)
    if hashed:
        pin_hash, code = hashed[0]
    else:
        pin_hash = pins.hash_pin(splits[0].pin + splits[0].code, stored.salt, stored.cost)
        code = ""
    return SplitFindings(tuple(right), whole_of(pin_hash, code) if pin else b"")


def whole_of(pin_hash: bytes, code: str) -> bytes:
    """Compute `SplitFindings.whole` for a passcode from the slow hash of its first part."""
    return blake2b(code.encode("utf-8", "replace"), key=pin_hash, digest_size=WHOLE_BYTES).digest()


def count_hashes(splits: Sequence[Split]) -> int:
    """The number of hashes that `check_splits` makes."""
    return max(1, sum(pins.has_shape(split.pin) for split in splits))


def is_right_pin(typed: str, pin: PinHash | None) -> bool:
    """Whether the typed text is the PIN. Without a PIN it is False after the same work."""
    stored = pin or _NO_PIN
    return pins.is_pin(typed, stored.salt, stored.cost, stored.hash) and pin is not None


def new_hash(typed: str, salt: bytes) -> PinHash:
    return PinHash(salt, pins.hash_pin(typed, salt), *pins.COST)


def pad_history(before: Sequence[PinHash], number: int) -> list[PinHash | None]:
    """Return the first `number` PINs, padded with None, so that the comparison always takes the same time."""
    return [*before[:number], *([None] * (number - len(before)))]
