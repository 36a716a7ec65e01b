"""The configuration of upstream servers, and a slow one."""

import asyncio
from dataclasses import dataclass

from frontends.radius import packets
from frontends.radius.first_factor import Authenticated, UpstreamChallenge
from frontends.radius.typed import Typed
from tests.support.radius.asking import SECRET

KEY = SECRET.encode()


def upstream(*ports: int, **options: str) -> str:
    servers = ", ".join(f'"127.0.0.1:{port}"' for port in ports)
    more = "".join(f"{name} = {value}\n" for name, value in options.items())
    return f'[upstream]\nservers = [{servers}]\nsecret = "file:secret"\n{more}'


@dataclass
class SlowUpstream:
    """An upstream server that accepts every password after a pause."""

    person: Authenticated
    after_s: float = 0

    async def check(
        self, _user: str, _password: Typed, _request: packets.Request, _challenge: UpstreamChallenge | None = None
    ) -> Authenticated:
        await asyncio.sleep(self.after_s)
        return self.person
