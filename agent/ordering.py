"""The order in which a machine's programs start and stop: HAProxy listens only while the web programs behind it run.

A browser or a load balancer whose connection is refused tries another machine. If HAProxy accepts the connection and
has no program for the request, the user sees an error page.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from agent.processes import Supervised
from frontends.site.services import HAPROXY


async def start_all(programs: Sequence[Supervised], start: Callable[[Supervised], Awaitable[str]]) -> list[str]:
    """Returns each program's problem, or "". HAProxy also starts if a web program has failed, for the other pages."""
    pages = {each: asyncio.ensure_future(start(each)) for each in programs if each.plan.command == "web"}

    async def start_in_turn(program: Supervised) -> str:
        if program.plan.command == HAPROXY:
            await asyncio.gather(*pages.values())
        return await start(program)

    return await asyncio.gather(*(pages.get(each) or start_in_turn(each) for each in programs))


async def stop_all(programs: Sequence[Supervised]) -> None:
    await asyncio.gather(*(each.stop() for each in programs if each.plan.command == HAPROXY))
    await asyncio.gather(*(each.stop() for each in programs if each.plan.command != HAPROXY))
