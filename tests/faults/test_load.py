"""The front ends of the fault tests, without a cluster."""

import asyncio
from random import Random
from unittest.mock import AsyncMock

from tests.faults.load import Load
from tests.linearizability.operations import Operation


class LoadWithoutCluster(Load):
    """Counts its requests, and answers each one itself."""

    requests = 0

    async def _asked(self, number, kind, request_id=None, **arguments):
        self.requests += 1
        return Operation("front end", "", kind, arguments, ("OK", 1), 0.0, 0.0)


async def test_no_request_begins_in_a_pause_that_directly_follows_another(monkeypatch):
    """The final check compares the record with the cluster's state, so a late write would look like a lost one."""
    monkeypatch.setattr("tests.faults.load.InternalClient", lambda *args, **kwargs: AsyncMock())
    load = LoadWithoutCluster([None] * 4, Random(1))
    try:
        await load.begin()
        await load.pause()
        load.go_on()
        await load.pause()
        requests = load.requests
        await asyncio.sleep(0)  # the front ends that `go_on` has woken run now
        assert load.requests == requests
    finally:
        await load.close()
