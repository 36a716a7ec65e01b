"""Compares privacyIDEA's `/validate/check` with ours and with RADIUS."""

import asyncio
from pathlib import Path
from typing import Any

from bench import front_ends, privacyidea, sign_ins
from bench.cluster_under_test import ClusterUnderTest
from bench.population import IdleUsers

FRONT_END_LEVELS = (*privacyidea.LEVELS, (front_ends.CALLERS, 6.0))


async def measure_new(directory: Path) -> dict[str, Any]:
    """The figures of each server by its name and level. One that is not installed is left out, with a line."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, sign_ins.USERS)
    figures: dict[str, Any] = {}
    if missing := privacyidea.missing():
        packages = "mariadb-server-core mariadb-client-core"
        print(f"  without privacyIDEA: {', '.join(missing)} missing: apt-get install {packages}", flush=True)
    else:
        place = directory / "privacyidea"
        place.mkdir()
        figures["privacyidea"] = await privacyidea.measure(place)
    cluster.start()
    try:
        await cluster.ready()
        users = IdleUsers(sign_ins.USERS)
        figures |= await front_ends.measure(cluster, users, FRONT_END_LEVELS)
    finally:
        await asyncio.to_thread(cluster.stop)
    return figures
