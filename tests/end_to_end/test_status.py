"""What the status of a real node tells imports."""

import asyncio
from collections.abc import Callable

from tests.support.end_to_end.running import Cluster, code, enrol


async def test_the_status_says_whether_users_sign_in(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1")
    await cluster.until_serving(1)
    async with cluster.client() as client:
        await enrol(client, "alice")
        assert not (await client.get_status()).has_sign_ins, "changes are no sign-ins"
        seen = []
        for counter in range(3):  # a slow machine may take five seconds between two calls
            assert (await client.verify("alice", code(counter))).accepted
            seen.append((await client.get_status()).has_sign_ins)
        assert any(seen)
        status = await client.get_status()
        assert status.HasField("is_busy")
        assert not status.is_busy, "three sign-ins have made the node busy"
        await asyncio.gather(*(client.verify("alice", code(0)) for _ in range(300)))
        assert (await client.get_status()).is_busy
    await cluster.until(lambda statuses: 1 in statuses and not statuses[1].has_sign_ins, "the sign-ins to be over")
