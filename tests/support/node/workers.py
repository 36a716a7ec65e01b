"""A substitute for a worker thread, which does its work immediately."""

from collections.abc import Callable
from typing import Any


def at_once(work: Callable[[], Any], then: Callable[[Any], None], failed: Callable[[Exception], None]) -> None:
    try:
        result = work()
    except Exception as error:  # noqa: BLE001 - like the worker
        failed(error)
    else:
        then(result)
