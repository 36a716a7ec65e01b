"""Lets SIGINT and SIGTERM end a run of tests as Ctrl-C does, so that fixtures stop what they have started."""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager

ENDING = (signal.SIGINT, signal.SIGTERM)
# A signal to a process group arrives several times, since make and tests.run also pass it on.
REPEATS_IGNORED_S = 5.0


@contextmanager
def interruptible() -> Iterator[None]:
    """Raise KeyboardInterrupt on either signal, even in a background job, which starts with SIGINT ignored.

    An immediate repetition doesn't interrupt the cleanup. A later one does, in case the cleanup hangs.
    """
    ignored_until = 0.0

    def on_signal(_number: int, _frame: object) -> None:
        nonlocal ignored_until
        if time.monotonic() >= ignored_until:
            ignored_until = time.monotonic() + REPEATS_IGNORED_S
            raise KeyboardInterrupt

    former_handlers = {number: signal.signal(number, on_signal) for number in ENDING}
    try:
        yield
    finally:
        for number, handler in former_handlers.items():
            # After an interruption, a repetition must not cut off the summary either.
            if not ignored_until:
                signal.signal(number, handler)


def restore_default_handlers() -> None:
    """Give a forked process the handlers of a new one that runs in the foreground."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
