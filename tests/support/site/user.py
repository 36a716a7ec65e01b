"""A user who signs in through a gateway that tries several machines."""

import asyncio
from itertools import count

from tests.support.end_to_end.running import code
from tests.support.radius.asking import ACCEPT, Gateway, access_request, proven

GATEWAY_TIMEOUT_S = 1.5


class User:
    def __init__(self, name, secret):
        self.name, self.secret, self._counters = name, secret, count()

    async def signs_in(self, *ports, timeout_s=GATEWAY_TIMEOUT_S, rounds=2):
        """As a gateway does it: the same packet to each server in turn. None if none answers."""
        packet = access_request(self.name, code(next(self._counters)), secret=self.secret)
        data = packet.RequestPacket()
        with Gateway() as gateway:
            for port in ports * rounds:
                await gateway.send(data, port)
                try:
                    async with asyncio.timeout(timeout_s):
                        return proven(packet, await gateway.receive()).code == ACCEPT
                except TimeoutError:
                    continue
        return None
