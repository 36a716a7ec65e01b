"""The queue in front of sign-ins: a burst is answered, and a flood is refused in part. Time is simulated."""

import asyncio
import selectors
from collections import deque
from collections.abc import Awaitable, Callable

import pytest

from cluster.services.core.admission import Admission
from tests.support.long import long_except

ANSWERED_MAX, WAITING_MAX, WAIT_S_MAX = 8, 40, 0.5
GROUP_S = 0.02  # sign-ins are answered together, as the entries of the log are


class SkippedTime(selectors.SelectSelector):
    """Lets a loop's time jump to its next timer instead of passing."""

    now_s = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self.now_s += timeout or 0.0
        return super().select(0)


def simulated(test: Callable[[Node], Awaitable[None]]) -> Callable[[], None]:
    """A test that runs in simulated time."""

    def make_loop() -> asyncio.AbstractEventLoop:
        selector = SkippedTime()
        loop = asyncio.SelectorEventLoop(selector)
        loop.time = lambda: selector.now_s  # type: ignore[method-assign]
        return loop

    async def run() -> None:
        await test(Node())

    def simulated_test() -> None:
        with asyncio.Runner(loop_factory=make_loop) as runner:
            runner.run(run())

    simulated_test.__doc__ = test.__doc__
    return simulated_test


class Node:
    """Answers up to `takes` sign-ins every GROUP_S, in the order in which they were let in."""

    def __init__(self) -> None:
        self.admission = Admission(answered_max=ANSWERED_MAX, waiting_max=WAITING_MAX, wait_s_max=WAIT_S_MAX)
        self.let_in: deque[asyncio.Future[None]] = deque()
        self.answered = self.refused = 0
        self.slowest_s = 0.0
        self.callers: set[asyncio.Task[None]] = set()

    async def sign_in(self) -> None:
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        if not await self.admission.enter():
            self.refused += 1
            return
        try:
            self.let_in.append(loop.create_future())
            await self.let_in[-1]
        finally:
            self.admission.leave()
        self.answered += 1
        self.slowest_s = max(self.slowest_s, loop.time() - began_s)

    def ask(self, calls: int) -> None:
        for _ in range(calls):
            caller = asyncio.ensure_future(self.sign_in())
            self.callers.add(caller)
            caller.add_done_callback(self.callers.discard)

    async def run(self, seconds: float, comes: Callable[[int], int], takes: int) -> None:
        for number in range(round(seconds / GROUP_S)):
            self.ask(comes(number))
            await asyncio.sleep(GROUP_S)
            for _ in range(min(takes, len(self.let_in))):
                self.let_in.popleft().set_result(None)


@simulated
async def test_no_sign_in_of_a_burst_is_refused(node: Node) -> None:
    """As many at once as are answered and wait, again and again."""
    await node.run(60, lambda number: (ANSWERED_MAX + WAITING_MAX) * (number % 20 == 0), takes=4)
    assert node.refused == 0


@simulated
async def test_no_sign_in_is_refused_at_the_rate_that_a_node_can_take(node: Node) -> None:
    await node.run(60, lambda number: (2, 5, 0, 1, 12)[number % 5], takes=4)
    assert node.refused == 0


@pytest.mark.parametrize("times", long_except([2, 10], 2))
def test_in_a_flood_the_rest_is_refused_and_those_let_in_are_answered_soon(times: int) -> None:
    @simulated
    async def flood(node: Node) -> None:
        await node.run(WAIT_S_MAX - 0.1, lambda _: 4 * times, takes=4)
        assert node.refused > 0, "before the first has waited too long: the queue is full"
        await node.run(60, lambda _: 4 * times, takes=4)
        assert node.answered >= 60 / GROUP_S * 4, "the node is never idle"
        assert node.slowest_s <= WAIT_S_MAX + (ANSWERED_MAX / 4 + 1) * GROUP_S
        await node.run(1, lambda _: 0, takes=4)
        refused = node.refused
        await node.run(10, lambda _: 3, takes=4)
        assert node.refused == refused, "the flood is over"

    flood()


@simulated
async def test_a_sign_in_waits_for_a_limited_time(node: Node) -> None:
    """The node answers none. Those that were let in have their own deadlines."""
    node.ask(ANSWERED_MAX + 10)
    await asyncio.sleep(WAIT_S_MAX - 0.01)
    assert node.refused == 0
    await asyncio.sleep(0.02)
    assert (node.refused, len(node.let_in)) == (10, ANSWERED_MAX)


@simulated
async def test_a_caller_that_goes_away_leaves_the_queue(node: Node) -> None:
    node.ask(ANSWERED_MAX + WAITING_MAX)
    await asyncio.sleep(0)
    assert node.admission.is_full()
    for caller in list(node.callers):
        caller.cancel()
    await asyncio.sleep(0.01)
    assert not node.admission.is_full()
    node.let_in.clear()
    node.ask(ANSWERED_MAX)
    await asyncio.sleep(0)
    assert len(node.let_in) == ANSWERED_MAX
