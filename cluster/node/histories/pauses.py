"""The latest periods in which a node did not serve. It is pure.

A restore or a backup file can stop a node only if it dates from one of these pauses. Whatever happened while the node
was serving is the work of a second copy, such as a practice restore or a clone, which must not stop the live site.

For example, a node stops at 02:00, and serves again at 09:00. A restore at 05:00 has replaced it. A restore at 01:00 or
at 10:00 was made beside it.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

KEPT: Final = 16


class Pauses(msgspec.Struct, frozen=True):
    """The pauses of one member, by its own clock. `open_from_ms` is the start of the one that has not ended yet."""

    member_id: str
    ended: tuple[tuple[int, int], ...] = ()
    open_from_ms: int | None = None

    def with_start(self, from_ms: int) -> Pauses:
        """Begin a pause. One that is open already goes on."""
        return self if self.open_from_ms is not None else replace(self, open_from_ms=from_ms)

    def with_end(self, until_ms: int) -> Pauses:
        if self.open_from_ms is None:
            return self
        return Pauses(self.member_id, (*self.ended, (self.open_from_ms, until_ms))[-KEPT:])

    def includes(self, at_ms: int) -> bool:
        return self.is_in_open_pause(at_ms) or any(from_ms <= at_ms <= until_ms for from_ms, until_ms in self.ended)

    def is_in_open_pause(self, at_ms: int) -> bool:
        return self.open_from_ms is not None and self.open_from_ms <= at_ms
