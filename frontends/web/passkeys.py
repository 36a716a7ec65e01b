"""Checks whether passkeys are configured in the cluster."""

import time
from collections.abc import Awaitable, Callable
from typing import Final

from watchword import errors

KEPT_S: Final = 60.0


class PasskeyDomain:
    """Tells whether the cluster has a domain for passkeys. A positive answer is cached for a minute.

    `begin_passkey` is the cluster's call of that name, which writes nothing.
    """

    def __init__(
        self, begin_passkey: Callable[[], Awaitable[object]], monotonic: Callable[[], float] = time.monotonic
    ) -> None:
        self._begin_passkey = begin_passkey
        self._monotonic = monotonic
        self._until_s = 0.0

    async def is_set(self) -> bool:
        """Whether the domain is set. Raises WatchwordError if the cluster can't answer."""
        if self._monotonic() >= self._until_s:
            try:
                await self._begin_passkey()
            except errors.FailedPrecondition:
                return False
            self._until_s = self._monotonic() + KEPT_S
        return True

    async def is_known_to_be_set(self) -> bool:
        """Like `is_set`, but false if the cluster can't answer."""
        try:
            return await self.is_set()
        except errors.WatchwordError:
            return False
