"""HAProxy on its own host, with the configuration of docs/haproxy.cfg. One front end knows only its address."""

import asyncio
import re
import subprocess
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.faults.fleet import PORT, PROXY_HOST, Fleet

EXAMPLE = Path(__file__).resolve().parents[3] / "docs" / "haproxy.cfg"
# A relative path, since the path of a socket must be short.
SOCKET = "haproxy.sock"
SERVERS = re.compile(r"(    server node-\d+ 192\.0\.2\.\d+:7400\n)+")


def configuration(fleet: Fleet) -> str:
    """The manual's example with this network's addresses, and with its socket and log in the test's directory."""
    servers = "".join(f"    server node-{number} {fleet.address(number)}\n" for number in fleet.numbers)
    text, changed = SERVERS.subn(servers, EXAMPLE.read_text())
    assert changed == 1
    return text.replace("/run/haproxy/admin.sock", f"unix@{SOCKET}").replace(
        "log /dev/log local0", "log stderr format raw local0"
    )


class Proxy:
    def __init__(self, fleet: Fleet) -> None:
        self.endpoint = str(fleet.address(PROXY_HOST))
        self._fleet = fleet
        self._haproxy = program("haproxy", "haproxy")

    async def __aenter__(self) -> Self:
        self._start()
        ready = self._fleet.directory / SOCKET
        await asyncio.to_thread(wait_for, lambda: ready.exists() or self._process.poll() is not None, "HAProxy")
        assert self._process.poll() is None, (self._fleet.directory / "haproxy.log").read_text()
        return self

    def _start(self) -> None:
        directory = self._fleet.directory
        file = directory / "haproxy.cfg"
        file.write_text(configuration(self._fleet))
        command = [*self._fleet.network.inside(PROXY_HOST), self._haproxy, "-db", "-f", str(file)]
        with (directory / "haproxy.log").open("w") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log, cwd=directory)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._process.kill()
        self._process.wait()


assert PORT == 7400, "the port of the example"
