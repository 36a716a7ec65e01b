"""Runs stepwise work to its end."""

from collections.abc import Generator


def done[T](work: Generator[None, None, T]) -> T:
    while True:
        try:
            next(work)
        except StopIteration as ended:
            result: T = ended.value
            return result
