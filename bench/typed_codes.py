"""As tests/examples/many.go, with the client library of the release in whose folder it starts."""

import asyncio
import os
import sys
from pathlib import Path

from watchword.client import Client
from watchword.profile import Profile


async def main(certificate: Path, *endpoints: str) -> None:
    async def sign_in(user: str, code: str) -> None:
        await client.assess(user)
        await client.begin(user, os.urandom(16))
        print(user, str((await client.verify(user, code)).accepted).lower(), flush=True)

    profile = Profile(endpoints, certificate.with_name("ca.pem"), certificate, certificate.with_suffix(".key"))
    async with Client(profile, random=lambda: 0.0) as client, asyncio.TaskGroup() as group:  # at the first endpoint
        while line := await asyncio.to_thread(sys.stdin.readline):
            group.create_task(sign_in(*line.split()))


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), *sys.argv[2:]))
