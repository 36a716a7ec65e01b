"""The machines of `tests.support.setup.hosts` at several locations, with a slow link between any two locations.

Each machine has its own network namespace, and its own disk at the path of the backup folder. Its commands run in a
process there, which is this file, and which starts the node and the agent.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from dataclasses import astuple, dataclass
from pathlib import Path
from unittest import mock

from tests.support.faults import network
from tests.support.locations.two_locations import ROUND_TRIP_MS
from tests.support.setup.hosts import Done, FolderHost
from tools.install import ask_services


@dataclass(frozen=True)
class DistantHost(FolderHost):
    namespace: str = ""

    def boot(self, backups):
        place = ["ip", "netns", "exec", self.namespace]  # it also makes a mount namespace
        command = [sys.executable, "-m", __name__, self.root, str(self.port), self.ip, backups]
        environment = os.environ | {"SYSTEMD_TPM2_DEVICE": str(self.root / "no-tpm")}
        self.processes["shell"] = subprocess.Popen(
            [*place, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
        )

    def run(self, *words, stdin=""):
        shell = self.processes["shell"]
        print(json.dumps([[*map(str, words)], stdin]), file=shell.stdin, flush=True)
        return Done(*json.loads(shell.stdout.readline()))

    def destroy(self):
        """No process gets to finish its work, and no file is left."""
        while pids := network.run("ip", "netns", "pids", self.namespace).split():
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
        if shell := self.processes.pop("shell", None):
            shell.communicate()
            shutil.rmtree(self.root)


@dataclass(frozen=True)
class Locations:
    """`numbers` has the network's host for each machine's name. A name begins with its location: east-1."""

    network: network.Network
    numbers: dict
    directory: Path
    hosts: list

    def new_host(self, name):
        number = self.numbers[name]
        where = {"ip": self.network.address(number), "namespace": self.network.namespace(number)}
        self.hosts.append(DistantHost.new(self.directory / name, **where))
        self.hosts[-1].boot(self.directory / "backups")
        return self.hosts[-1]


def location_of(name):
    return name.partition("-")[0]


@contextmanager
def locations(directory, *names):
    """Skips the test if this machine has no network namespaces."""
    network.programs()
    (directory / "backups").mkdir()
    made = Locations(network.Network(), {name: number for number, name in enumerate(names, 1)}, directory, [])
    try:
        for name, number in made.numbers.items():
            made.network.add(number)
            far = [other for each, other in made.numbers.items() if location_of(each) != location_of(name)]
            made.network.delay(number, ROUND_TRIP_MS // 2, ROUND_TRIP_MS // 2, far)
        yield made
    finally:
        for host in made.hosts:
            host.destroy()
        made.network.close()


def main(root, port, ip, backups):
    async def resolves(name):  # no test asks DNS
        return name == ip

    host = FolderHost(Path(root), int(port), ip=ip)
    network.run("mount", "--bind", str(host.root / "var/backups"), backups)
    with mock.patch.object(ask_services, "_resolves", resolves):
        for line in sys.stdin:
            words, stdin = json.loads(line)
            done = host.run(*words, stdin=stdin)
            sys.stdout.write(f"{json.dumps(astuple(done))}\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main(*sys.argv[1:])
