"""The problems after a break-in: the work that is left to do, and a missing recovery kit."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

from cluster.services.break_in import remaining
from cluster.services.core.slices import run_in_slices
from cluster.state.apply import State
from cluster.state.break_in.records import BREAK_IN, BreakIn, open_break_in
from cluster.state.core.store import SINGLE
from cluster.state.site.records import KIT
from watchword.break_in import summary_of
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem

WAIT_S: Final = 1.0
SLOWER_WHEN_DONE: Final = 20  # work can return, for example with a deleted user who is restored


def missing_kit(state: State) -> Iterator[SiteProblem]:
    """Report a missing recovery kit as a separate problem, so that `break-in accept` doesn't end it."""
    if (break_in := state.read(BREAK_IN, SINGLE)) and break_in.needs_kit and not state.count(KIT):
        yield warning("kit_missing", "no recovery kit opens the backups since the break-in; run: watchword kit create")


class BreakInProblem:
    """Counting reads every user, so it runs in the background, and then pauses for a second for each 1,000 users."""

    def __init__(self, state: Callable[[], State], wall_ms: Callable[[], int]) -> None:
        self._state = state
        self._wall_ms = wall_ms
        self._counted: BreakIn | None = None
        self._counts = Counter[str]()
        self._index = self._at_ms = 0
        self._task: asyncio.Task[None] | None = None

    def problems(self) -> list[SiteProblem]:
        """The problem as it was last counted. Without a count, the work is not known to be done."""
        if (break_in := open_break_in(self._state())) is None:
            return []
        self._start(break_in)
        if not self._counts and self._counted == break_in:
            return []
        left = summary_of(self._counts) or "not counted yet"
        text = f"the recovery from the break-in is not finished ({left}); to continue, run: watchword break-in status"
        return [warning("break_in", text, since_ms=break_in.recorded_ms, cause=left)]

    async def refresh(self) -> None:
        """Wait briefly for a new count, if one is due."""
        if break_in := open_break_in(self._state()):
            self._start(break_in)
            if self._task:
                await asyncio.wait([self._task], timeout=WAIT_S)

    def _start(self, break_in: BreakIn) -> None:
        state = self._state()
        thousands = sum(map(state.count, remaining.OWNERS.values())) // 1_000
        pause_ms = 1_000 * thousands * (1 if self._counts else SLOWER_WHEN_DONE)
        is_due = state.position.index != self._index and abs(self._wall_ms() - self._at_ms) >= pause_ms
        if (is_due or self._counted != break_in) and (self._task is None or self._task.done()):
            self._task = asyncio.create_task(self._count(state, break_in))

    async def _count(self, state: State, break_in: BreakIn) -> None:
        index = state.position.index
        self._counts = await run_in_slices(remaining.count_items(state, break_in))
        self._counted = break_in
        self._index = index
        self._at_ms = self._wall_ms()
