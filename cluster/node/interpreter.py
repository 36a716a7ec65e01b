"""Settings of the Python interpreter for a serving node: thread switches, garbage collection, memory allocation.

The defaults suit small programs that end soon. A node keeps hundreds of thousands of objects, and each sign-in creates
and drops a few hundred. With the default settings, garbage collection took a sixth of a busy node's processor time
(`perf record` of a node in `make bench ARGS="--only overload"`).
"""

import ctypes
import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

# How long one thread may run while another one waits. At the default of 5 ms, the thread that syncs the journal often
# waits for a busy event loop before it can report: p99 56 ms, against 16 ms with this value.
SWITCH_INTERVAL_S: Final = 0.0005
# Collect the youngest generation after this many allocations: a few dozen sign-ins, in about a millisecond.
YOUNG_OBJECTS: Final = 20_000
# glibc gives each thread its own arena, which keeps freed memory. After some minutes of sign-ins, four arenas of a node
# held 70 MiB, of which 3 MiB were in use (`malloc_stats`).
ARENAS_MAX: Final = 2
_M_ARENA_MAX: Final = -8  # malloc.h


def prepare() -> None:
    """Call before the event loop runs. Objects that exist now are exempt from garbage collection."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    set_allocator = getattr(ctypes.CDLL(None), "mallopt", None)
    if set_allocator is not None:  # only glibc has it
        set_allocator(_M_ARENA_MAX, ARENAS_MAX)
    gc.collect()
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS, *gc.get_threshold()[1:])


@contextmanager
def without_collections() -> Iterator[None]:
    """Suspend garbage collection while data is loaded. Each collection would traverse all records that were read."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def release_memory() -> None:
    """Return the memory of unused objects to the system. This stops all threads, so a serving node never calls it."""
    gc.collect()
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    if trim is not None:  # only glibc has it
        trim(0)
