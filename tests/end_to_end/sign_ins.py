"""Signs users in at a development cluster, by a call or continuously."""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator
from itertools import count

from demo.telephones.behavior import PREFIX
from tests.support.end_to_end.running import BETWEEN_S, SECRET_BYTES, code
from watchword.challenge import Challenge
from watchword.client import Client
from watchword.v1 import administration_pb2
from watchword.v1 import people_pb2 as people


async def add(client: Client, user: str, phone: str, backup: str = "") -> None:
    own = people.Person(phone=PREFIX + phone, backup_phone=backup and PREFIX + backup, method=people.METHOD_PHONE_CALL)
    assert await client.put_people([people.PersonChange(user_id=user, person=own)]) == [None]


async def call(client: Client, user: str) -> Challenge:
    challenge = await client.begin(user, secrets.token_bytes(16))
    return await client.await_(challenge.challenge_id) if challenge.decision == "PENDING" else challenge


@contextlib.asynccontextmanager
async def signing_in(client: Client, *names: str) -> AsyncIterator[list[bool]]:
    """Sign these users in again and again; yields the list of decisions."""
    accepted: list[bool] = []
    stop = asyncio.Event()

    async def one(user: str) -> None:
        for counter in count(1):
            if stop.is_set():
                return
            accepted.append((await client.verify(user, code(counter))).accepted)
            await asyncio.sleep(BETWEEN_S)

    for name in names:
        await client.add_user(name)
        await client.add_token(name, administration_pb2.TOKEN_TYPE_HOTP, secret=SECRET_BYTES, counter=1)
    tasks = [asyncio.create_task(one(name)) for name in names]
    try:
        yield accepted
    finally:
        stop.set()
        await asyncio.gather(*tasks)
