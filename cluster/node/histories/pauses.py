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
MARGIN_MS: Final = 5_000


class Pauses(msgspec.Struct, frozen=True):
    """The pauses of one member, by its own clock. `open_from_ms` is the start of the one that has not ended yet.

    The operator's decisions about them are kept too. `lifted` has the time of the recovery behind each lifted fence,
    and that of the lifting. `notice_ordered_ms` is when the member was told to send the notice of its restore.
    """

    member_id: str
    ended: tuple[tuple[int, int], ...] = ()
    open_from_ms: int | None = None
    lifted: tuple[tuple[int, int], ...] = ()
    notice_ordered_ms: int = 0

    def with_start(self, from_ms: int) -> Pauses:
        """Begin a pause. One that is open already goes on."""
        return self if self.open_from_ms is not None else replace(self, open_from_ms=from_ms)

    def with_end(self, until_ms: int) -> Pauses:
        if self.open_from_ms is None:
            return self
        return replace(self, ended=(*self.ended, (self.open_from_ms, until_ms))[-KEPT:], open_from_ms=None)

    def with_lifted(self, recovered_ms: int, now_ms: int) -> Pauses:
        return replace(self, lifted=(*self.lifted, (recovered_ms, now_ms))[-KEPT:])

    def is_lifted(self, began_ms: int, used_ms: int) -> bool:
        """Whether a lifted fence covers this use. It may be one of an incarnation that has followed the fencing one."""
        return any(recovered_ms <= began_ms and used_ms <= lifted_ms for recovered_ms, lifted_ms in self.lifted)

    def includes(self, at_ms: int) -> bool:
        return self.is_in_open_pause(at_ms) or any(from_ms <= at_ms <= until_ms for from_ms, until_ms in self.ended)

    def is_in_open_pause(self, at_ms: int) -> bool:
        return self.open_from_ms is not None and self.open_from_ms <= at_ms

    def find_pause_of_use(self, began_ms: int, used_ms: int, now_ms: int, *, is_older: bool) -> tuple[int, int] | None:
        """The pause in which an incarnation that began at `began_ms` was first used. An open one lasts until now.

        Clocks differ, and the pause after a crash begins a little early. So a margin decides the doubtful cases. It
        favors an incarnation that `is_older` than the node's, and the node over a copy that began while it served.
        """
        still_open = () if self.open_from_ms is None else ((self.open_from_ms, now_ms + MARGIN_MS),)
        for from_ms, until_ms in (*still_open, *reversed(self.ended)):
            if is_older:
                is_within = from_ms - MARGIN_MS <= used_ms <= until_ms
            elif from_ms <= began_ms:
                is_within = used_ms <= until_ms
            else:
                is_within = from_ms + MARGIN_MS <= used_ms <= until_ms - MARGIN_MS
            if is_within:
                return from_ms, until_ms
        return None
