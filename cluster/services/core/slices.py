"""Runs long reads on the event loop in short slices, so that they do not delay sign-ins.

A thread would be no better: it holds the GIL for milliseconds at a time, and the state belongs to the loop.
"""

import asyncio
from collections.abc import Callable, Generator
from time import perf_counter
from typing import Final

SLICE_S: Final = 0.0005


def no_pause() -> float:
    return 0.0


async def run_in_slices[T](
    work: Generator[None, None, T], slice_s: float = SLICE_S, pause_s: Callable[[], float] = no_pause
) -> T:
    """Run the generator `work`, which yields often, and return its result. Other tasks run after each slice.

    `pause_s()` gives an additional delay after each slice, for background work.
    """
    until = perf_counter() + slice_s
    while True:
        try:
            next(work)
        except StopIteration as done:
            result: T = done.value
            return result
        if perf_counter() >= until:
            await asyncio.sleep(pause_s())
            until = perf_counter() + slice_s


def run_at_once[T](work: Generator[None, None, T]) -> T:
    """Run the generator `work` without a pause, and return its result."""
    while True:
        try:
            next(work)
        except StopIteration as done:
            result: T = done.value
            return result
