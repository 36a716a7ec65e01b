"""Decides when a leader outside the preferred location hands leadership back. Pure.

Any voter may win an election, since it may have the only complete log. So leadership returns afterward, by a transfer.
A transfer pauses writes, and its target may give leadership away again, as for a wrong clock. So the target must have
been fit for a while, and twice as long after each attempt that did not last.
"""

import math
from collections import Counter
from collections.abc import Sequence
from typing import Final

STEADY_S: Final = 5.0
STEADY_S_MAX: Final = 600.0
# Attempts are forgotten after this node has not been a leader outside the preferred location for so long.
CALM_S: Final = 60.0


class ReturnOfLeadership:
    """Chooses when, and to which voter, a leader hands back. It lasts across terms. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._fit_since: dict[str, float] = {}
        self._attempts: Counter[str] = Counter()
        self._needed_at = -math.inf

    def pause(self) -> None:
        """Note that this node does not lead, or should go on leading."""
        self._fit_since = {}

    def choose_target(self, fit: Sequence[str], now: float) -> str | None:
        """Return the member that should lead now, and count that as an attempt, or return None.

        `fit` are the voters at the preferred location that could lead.
        """
        if now - self._needed_at > CALM_S:
            self._attempts.clear()
        self._needed_at = now
        self._fit_since = {each: self._fit_since.get(each, now) for each in fit}
        for member_id in sorted(fit, key=self._attempts.__getitem__):
            steady_s = min(STEADY_S * 2 ** self._attempts[member_id], STEADY_S_MAX)
            if now - self._fit_since[member_id] >= steady_s:
                self._attempts[member_id] += 1
                self.pause()
                return member_id
        return None
