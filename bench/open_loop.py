"""An open loop: calls begin at given times, whether earlier calls are answered or not, as people sign in.

A call's duration counts from the time when it was due. So it includes the delay of a slow load generator, and a pause
of the server delays every call that is due in it. A closed loop would hide that (coordinated omission).
"""

import asyncio
import gc
import random
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count, pairwise
from typing import Any

from bench.figures import Spread, percentile

SLICE_S = 5.0


@dataclass(frozen=True, slots=True)
class Call:
    """Times are in seconds from the start of the run. `answered_s` is None if the call failed."""

    due_s: float
    answered_s: float | None
    error: str = ""

    @property
    def took_s(self) -> float:
        assert self.answered_s is not None, f"a call has failed with {self.error}; is the machine idle?"
        return self.answered_s - self.due_s


def arrivals(a_second: float, seconds: float, seed: int) -> list[float]:
    """The times when calls are due: a Poisson process, which is the same for the same seed."""
    source, now, found = random.Random(seed), 0.0, []
    while (now := now + source.expovariate(a_second)) < seconds:
        found.append(now)
    return found


async def run(
    due: Sequence[float], call: Callable[[int], Awaitable[None]], ended: dict[int, Call] | None = None
) -> list[Call]:
    """Run `call(number)` at each of the times. A call that raises an error has failed. The result keeps the order.

    `ended` gets each call by its number, as soon as it has ended.
    """
    began, calls = time.perf_counter(), {} if ended is None else ended

    async def one(number: int, due_s: float) -> None:
        try:
            await call(number)
        except Exception as error:  # noqa: BLE001 - any error is a failed call
            calls[number] = Call(due_s, None, f"{type(error).__name__}: {error}".removesuffix(": "))
        else:
            calls[number] = Call(due_s, time.perf_counter() - began)

    async with asyncio.TaskGroup() as group:
        for number, due_s in enumerate(due):
            late = due_s - (time.perf_counter() - began)
            if late > 0:
                await asyncio.sleep(late)
            group.create_task(one(number, due_s))
    return [calls[number] for number in range(len(due))]


class SignIns:
    """Sign-ins at a steady rate. `calls` has the Unix time at which each was due, and its duration or its error."""

    def __init__(self) -> None:
        self.calls: list[tuple[float, Call]] = []

    @asynccontextmanager
    async def meanwhile(self, sign_in: Callable[[int], Awaitable[None]], a_second: float) -> AsyncIterator[None]:
        async def one_slice(seed: int) -> None:
            began, due = time.time(), arrivals(a_second, SLICE_S, seed)
            self.calls.extend([(began + each.due_s, each) for each in await run(due, sign_in)])

        async def repeat() -> None:
            for seed in count():
                gc.freeze()  # otherwise this process would pause for longer and longer
                group.create_task(one_slice(seed))
                await asyncio.sleep(SLICE_S)

        async with asyncio.TaskGroup() as group:
            repeating = group.create_task(repeat())
            yield
            repeating.cancel()

    @property
    def errors(self) -> Counter[str]:
        return Counter(call.error for _, call in self.calls if call.error)

    def during(self, *periods: tuple[float, float]) -> dict[str, Any]:
        took = [c.took_s for at, c in self.calls if not c.error and any(first <= at <= last for first, last in periods)]
        seconds = sum(last - first for first, last in periods)
        return {"seconds": seconds, "sign_ins": len(took)} | {f"p{n}_ms": percentile(took, n) * 1e3 for n in (50, 99)}


def longest_gap_s(calls: Sequence[Call]) -> float:
    """The longest time between two answers. Calls were due all the time."""
    times = sorted(call.answered_s for call in calls if call.answered_s is not None)
    return max((after - before for before, after in pairwise(times)), default=0.0)


def spread(calls: Sequence[Call]) -> Spread:
    return Spread.of([call.took_s for call in calls if call.answered_s is not None])
