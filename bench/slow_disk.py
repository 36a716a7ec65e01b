"""Sign-ins with slower syncs: the part that nodes refuse although they could answer in time.

The rate is half of what a cluster can take with the disk as it is. Slower syncs only wait longer, and need no more
processor time.
"""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bench.cluster_under_test import ClusterUnderTest
from bench.overload import Load

SECONDS = 30.0
DELAYS_MS = (0, 20, 100, 200)
USERS = 3_000
SEED = 400


async def measure_new(directory: Path) -> dict[str, dict[str, Any]]:
    """The figures by the milliseconds that are added to each sync, each of a new cluster."""
    found: dict[str, dict[str, Any]] = {}
    rate = 0.0
    for delay_ms in DELAYS_MS:
        cluster = await asyncio.to_thread(ClusterUnderTest.make, directory / f"{delay_ms}-ms", USERS)
        cluster.sync_delay_ms = delay_ms
        cluster.start()
        try:
            await cluster.ready()
            with ExitStack() as stack:
                load = Load(cluster, stack, USERS)
                await load.closed()  # connections, caches
                most = (await load.closed()).as_figures()["accepted_a_second"]
                rate = rate or most / 2
                seen = (await load.open(rate, SECONDS, SEED)).as_figures()
        finally:
            await asyncio.to_thread(cluster.stop)
        found[str(delay_ms)] = {"most_a_second": most} | seen
    return found
