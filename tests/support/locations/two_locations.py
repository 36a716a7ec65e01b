"""Real nodes at two locations, each on its own host in the tests' network, with a slow link between the locations.

    async with TwoLocations(tmp_path) as fleet: ...

node-1 and node-2 are in the east, and node-3 is in the west. The test itself reaches every host without a delay, also
while the link is cut. Programs that must feel the link run on a host: see `run` and `start_radius`.
"""

import asyncio
import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Self

from pyrad.packet import AuthPacket

from tests.support.end_to_end.running import COMMAND, WAIT_S, Process
from tests.support.faults import network
from tests.support.faults.fleet import PORT, Fleet
from tests.support.radius.asking import SECRET, access_request, proven
from tests.support.radius.in_process import written
from watchword.internal_client import InternalClient

EAST, WEST = (1, 2), (3,)
ROUND_TRIP_MS = 80
RADIUS_PORT = 1812
RADIUS = """listen = ["{host}:{port}"]
profile = "client.toml"
state_key = "file:secret"
[[clients]]
name = "vpn"
addresses = ["{gateway}"]
secret = "file:secret"
"""


class TwoLocations(Fleet):
    """Skips the test if this machine has no network namespaces."""

    def __init__(self, directory: Path) -> None:
        network.programs()
        super().__init__(directory, len(EAST + WEST))
        self.small_disk = self.stepped_clock = 0
        self.radius: dict[int, Process] = {}

    async def __aenter__(self) -> Self:
        await super().__aenter__()
        try:
            for number in self.numbers:
                self.network.delay(number, ROUND_TRIP_MS // 2, ROUND_TRIP_MS // 2, far_from(number))
        except BaseException:
            await self.close()
            raise
        return self

    def _make(self) -> None:
        super()._make()
        for number in self.numbers:
            path = self.node(number) / "watchword.toml"
            path.write_text(f'location = "{"east" if number in EAST else "west"}"\n{path.read_text()}')

    async def close(self) -> None:
        for process in self.radius.values():
            process.close()
        await super().close()

    def cut_link(self) -> None:
        for number in self.numbers:
            self.network.ignore(number, far_from(number))

    def restore_link(self) -> None:
        for number in self.numbers:
            self.network.ignore(number, ())

    @contextmanager
    def without_clients_in_the_east(self) -> Iterator[None]:
        """The nodes in the east work on, but don't answer the clients there."""
        senders = ",".join(map(self.network.address, EAST))
        for number in EAST:
            rule = ("INPUT", "-s", senders, "-p", "tcp", "--dport", str(PORT), "-j", "DROP")
            network.run(*self.network.inside(number), "iptables", "-w", "-A", *rule)
        try:
            yield
        finally:
            self.restore_link()

    def client(self, *numbers: int) -> InternalClient:
        """An operator's client of these nodes, or of all."""
        return InternalClient(self.profile(*(str(self.address(each)) for each in numbers)), timeout_s=30)

    async def run(self, number: int, *words: object, stdin: str = "") -> Any:
        """Runs a `watchword` command on a host, as an operator, and returns its JSON."""
        profile = ("--profile", str(self.directory / "client.toml"))
        line = [*self.network.inside(number), *COMMAND, *map(str, words), "--json", *profile]
        done = await asyncio.to_thread(
            subprocess.run, line, input=stdin, capture_output=True, text=True, timeout=WAIT_S, check=False
        )
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    async def start_radius(self, number: int) -> None:
        """Starts a RADIUS server on a host. Its own certificate and profile are for all nodes."""
        place, address = self.directory / f"radius-{number}", self.network.address
        await self.run(number, "client", "add", place.name, "--role", "frontend", "--out", place)
        written(place / "secret", SECRET)
        options = RADIUS.format(host=address(number), port=RADIUS_PORT, gateway=address(network.THIS_MACHINE))
        (place / "radius.toml").write_text(options)
        self.radius[number] = Process(
            "radius", "--config", str(place / "radius.toml"), network=self.network.path(number)
        )
        await asyncio.to_thread(self.radius[number].says, "listening")

    async def sign_in(self, number: int, user: str, passcode: str, within_s: float = 5.0) -> int | None:
        """The code of the answer from the RADIUS server on a host; None if it gives none in time."""
        return await answer_to(access_request(user, passcode), (self.network.address(number), RADIUS_PORT), within_s)


async def answer_to(packet: AuthPacket, server: tuple[str, int], within_s: float) -> int | None:
    """The code of a RADIUS server's answer; None if it gives none in time."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as gateway, suppress(TimeoutError):
        gateway.setblocking(False)
        gateway.connect(server)
        gateway.send(packet.RequestPacket())
        async with asyncio.timeout(within_s):
            return int(proven(packet, await asyncio.get_running_loop().sock_recv(gateway, 8192)).code)
    return None


def far_from(number: int) -> tuple[int, ...]:
    return WEST if number in EAST else EAST
