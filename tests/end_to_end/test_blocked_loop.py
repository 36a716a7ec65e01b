"""A program blocks its event loop for over a minute, as a slow disk or a stalled pipe would.

A node closes a connection that doesn't answer its pings, or that takes no data. tests/client/test_transport.py has a
short case.
"""

import asyncio
import os
import time
from contextlib import aclosing

import pytest

from tests.support.client.transports import transport
from tests.support.end_to_end.running import code, enrol
from watchword.v1.events_pb2 import ReadEventsRequest

__all__ = ["transport"]  # fixtures

BLOCKED_S = 100  # a node pings after 30 s, and gRPC waits up to a minute for the answer


@pytest.mark.long
@pytest.mark.timeout(600)
async def test_a_backup_and_a_stream_of_events_survive(start, transport):
    cluster = start("--nodes", "1")
    async with cluster.client(timeout_s=30) as client:
        await enrol(client, "alice")
        for number in range(200):  # the backup must not fit into the window and the socket's buffers
            await client.set_secret(f"filler-{number}", os.urandom(30_000).hex().encode(), replaces=0)
        assert (await client.verify("alice", code(0))).accepted
        async with (
            aclosing(client.read_events(ReadEventsRequest(follow=True))) as events,
            aclosing(client.create_backup()) as backup,
        ):
            await anext(events)
            size = 0
            while not size:
                size += len((await anext(backup)).data)
            waiting = asyncio.ensure_future(anext(backup))
            await asyncio.sleep(0)

            time.sleep(BLOCKED_S)  # noqa: ASYNC251 - the test blocks the loop on purpose

            rest = [await waiting, *[response async for response in backup]]
            assert rest[-1].HasField("end")
            assert size + sum(len(response.data) for response in rest) > 8 * 1024 * 1024
            assert (await client.verify("alice", code(1))).accepted
            await client.add_user("added-afterward")
            async with asyncio.timeout(60):
                while "added-afterward" not in str(await anext(events)):
                    pass
