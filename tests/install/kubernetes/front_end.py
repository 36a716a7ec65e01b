"""A front end under steady load, for the Python in Watchword's image.

    front_end.py enroll    adds the users, with the container's operator profile
    front_end.py load      signs ten users in each second, and prints `START USER CODE OUTCOME` for each

Each user has a turn once a minute, with a time-based token, so nothing must survive a restore.
"""

import asyncio
import base64
import hashlib
import os
import sys
import time

import pyotp

from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

RATE, USERS, PROFILE = 10, 600, "/shop/client.toml"


def secret_of(user):
    return hashlib.sha256(user.encode()).digest()[:20]


async def enroll():
    async def add(first):
        for number in range(first, USERS, 20):
            await client.add_user(user := f"user{number}")
            await client.add_token(user, TOKEN_TYPE_TOTP, secret=secret_of(user))

    async with Client(load_profile(os.environ["WATCHWORD_PROFILE"])) as client:
        await asyncio.gather(*map(add, range(20)))


async def sign_in(client, user):
    began, code = time.time(), pyotp.TOTP(base64.b32encode(secret_of(user))).now()
    try:
        outcome = (await client.verify(user, code)).decision
    except WatchwordError as error:
        outcome = repr(error)
    print(began, user, code, outcome, flush=True)  # noqa: T201


def secret_version():
    """The kubelet writes each version of a Secret to a new folder."""
    return os.path.realpath(PROFILE)


async def load():
    """It doesn't wait for answers, so an outage is counted in full. Only a changed Secret gives it a new client."""
    while True:
        version = secret_version()
        turn = int(time.time() * RATE)
        async with Client(load_profile(PROFILE)) as client, asyncio.TaskGroup() as group:
            while turn % RATE or secret_version() == version:
                turn += 1
                await asyncio.sleep(turn / RATE - time.time())
                group.create_task(sign_in(client, f"user{turn % USERS}"))


if __name__ == "__main__":
    asyncio.run({"enroll": enroll, "load": load}[sys.argv[1]]())
