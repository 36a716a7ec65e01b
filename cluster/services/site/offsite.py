"""The age of the newest off-site copy, as agents have told this node. It changes too often to be replicated."""

import time
from collections.abc import Callable
from typing import Final

from cluster.services.core import fields
from cluster.state.core.context import Reads
from cluster.state.site import revisions
from cluster.state.site.records import NEEDS, PROBLEM_BYTES_MAX
from watchword.v1.site_pb2 import OffsiteCopy

SERVICE: Final = "offsite"
OVERDUE_MS: Final = 60_000


class OffsiteCopies:
    def __init__(self, wall_ms: Callable[[], int], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._wall_ms = wall_ms
        self._monotonic = monotonic
        self._started_s = monotonic()
        self._as_of_s: float | None = None
        self._weakness = ""

    def note(self, copy: OffsiteCopy) -> None:
        """Take an agent's report, unless another machine has a newer copy. Raises CallError."""
        as_of_s = self._monotonic() - fields.check_range("offsite.age_ms", copy.age_ms, 0, 1 << 53) / 1000
        weakness = fields.shown_text("offsite.weakness", copy.weakness, PROBLEM_BYTES_MAX)
        if self._as_of_s is None or as_of_s > self._as_of_s:
            self._as_of_s = as_of_s
            self._weakness = weakness

    def newest(self, state: Reads) -> OffsiteCopy | None:
        """None if the site has no off-site copies."""
        if state.read_packed(NEEDS, SERVICE.encode()) is None:
            self._as_of_s = None
            self._weakness = ""
            return None
        age_ms = round(1000 * (self._monotonic() - (self._started_s if self._as_of_s is None else self._as_of_s)))
        if self._as_of_s is None:
            age_ms = max(0, min(age_ms, self._wall_ms() - revisions.head_of(state).changed_ms))
        is_confirmed = self._as_of_s is not None
        return OffsiteCopy(age_ms=age_ms, weakness=self._weakness, confirmed=is_confirmed, overdue=age_ms > OVERDUE_MS)
