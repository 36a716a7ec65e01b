"""Makes a program look overloaded."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from math import inf

from frontends.sign_in.admission import Arrival, FrontEndAdmission


@asynccontextmanager
async def occupied(admission: FrontEndAdmission, application: str) -> AsyncIterator[None]:
    """Take all places of an application while the block runs."""

    async def stay() -> None:
        async with admission.enter(Arrival(application, "", inf)):
            await asyncio.Event().wait()

    tasks = []
    while admission._places.has_room(application):
        tasks.append(asyncio.create_task(stay()))
        await asyncio.sleep(0)
    try:
        yield
    finally:
        for each in tasks:
            each.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
