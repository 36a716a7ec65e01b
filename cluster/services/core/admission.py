"""Admission control for unary sign-ins, which keeps an overload from delaying every response.

A node handles a fixed number of sign-ins at a time. A fixed number of others may wait for a slot, for a limited time,
and the rest are refused at once. A short burst is therefore served, and under overload the admitted sign-ins still
finish within their deadlines. No certificate gets all places in the queue.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from cluster.services import limits
from cluster.services.errors import CallError, ErrorKind
from cluster.state.core.shares import is_within_share

SIGN_IN: Final = "/watchword.v1.Authentication/Verify"


class CallShares:
    """Counts calls in progress, and limits each certificate to its share of them."""

    def __init__(self, what: str) -> None:
        self.used = 0
        self._what = what
        self._own: Counter[str] = Counter()

    def take(self, certificate: str, limit: int) -> None:
        """Take one of `limit` places. Raises CallError if the certificate has its share."""
        if not is_within_share(self._own[certificate], self.used, limit):
            raise CallError(ErrorKind.TOO_MANY_CALLS, self._what)
        self._own[certificate] += 1
        self.used += 1

    def release(self, certificate: str) -> None:
        self.used -= 1
        self._own[certificate] -= 1
        if not self._own[certificate]:
            del self._own[certificate]

    @contextmanager
    def hold_place(self, certificate: str, limit: int) -> Iterator[None]:
        self.take(certificate, limit)
        try:
            yield
        finally:
            self.release(certificate)


class Admission:
    """A bounded queue for sign-ins. Every successful `enter` must be followed by `leave`."""

    def __init__(
        self,
        *,
        answered_max: int = limits.SIGN_INS_ANSWERED_MAX,
        waiting_max: int = limits.SIGN_INS_WAITING_MAX,
        wait_s_max: float = limits.SIGN_IN_WAIT_S_MAX,
    ) -> None:
        self.places = answered_max + waiting_max
        self._places = asyncio.Semaphore(answered_max)
        self._waiting = 0
        self._waiting_max = waiting_max
        self._wait_s_max = wait_s_max

    def is_full(self) -> bool:
        """Whether the queue is full."""
        return self._waiting >= self._waiting_max

    async def enter(self) -> bool:
        """Acquire a slot, waiting if necessary. Returns False if the queue is full or no slot became free in time."""
        if not self._places.locked():
            return await self._places.acquire()
        if self.is_full():
            return False
        self._waiting += 1
        try:
            async with asyncio.timeout(self._wait_s_max):
                return await self._places.acquire()
        except TimeoutError:
            return False
        finally:
            self._waiting -= 1

    def leave(self) -> None:
        self._places.release()
