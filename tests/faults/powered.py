"""A cluster of real processes. Each node has its own disk, whose power can be cut."""

import asyncio
import shutil
import signal
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from datastore.files import RealFiles
from demo.files import open_or_make
from tests.faults.disks import Disk
from tests.faults.sign_in_ledger import Ledger
from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, free_ports
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

# So small that nodes write data files during a short load.
SNAPSHOTS = "\n[snapshots]\njournal_bytes = 65536\n"
WORKERS = 8
USERS = 16
WRITES = (1, 200)  # how many writes are acknowledged before the power cut
ANSWERS_S = 0.3  # how long to wait for answers that were sent before the power cut
DAMAGE = {"files_damaged", "files_mended"}


class LostWrites(AssertionError):
    """An acknowledged write is lost."""


@dataclass
class PoweredCluster:
    """The cluster. Nodes are numbered from 1. `program`: the command that each node runs."""

    directory: Path
    disks: dict[int, Disk]
    program: Sequence[str] = tuple(COMMAND)
    processes: dict[int, Process] = field(default_factory=dict)
    ledger: Ledger = field(default_factory=Ledger)

    @classmethod
    def make(
        cls, directory: Path, nodes: int, disk: Callable[[Path], Disk], program: Sequence[str] = tuple(COMMAND)
    ) -> PoweredCluster:
        """Makes the nodes' files durably on their disks. Starts no node."""
        open_or_make(RealFiles(), directory, nodes, free_ports())
        cluster = cls(directory, {}, program)
        try:
            for number in range(1, nodes + 1):
                made = cluster.node(number).rename(directory / f"made-{number}")
                mounted = cluster.disks[number] = disk(cluster.node(number))
                shutil.copytree(made, cluster.node(number), dirs_exist_ok=True)
                with (cluster.node(number) / "watchword.toml").open("a") as configuration:
                    configuration.write(SNAPSHOTS)
                mounted.settle()
        except BaseException:  # also a cancellation or an interrupt: what was made on the machine must go
            cluster.close()
            raise
        return cluster

    def node(self, number: int) -> Path:
        return self.directory / f"node-{number}"

    @property
    def numbers(self) -> list[int]:
        return sorted(self.disks)

    def client(self, timeout_s: float = 20.0) -> InternalClient:
        return InternalClient(load_profile(self.directory / "client.toml"), timeout_s=timeout_s)

    def start(self, *numbers: int) -> None:
        for number in numbers:
            configuration = str(self.node(number) / "watchword.toml")
            self.processes[number] = Process("serve", "--config", configuration, program=self.program)

    async def until_serving(self) -> None:
        """Waits until all nodes serve. Raises LostWrites if one refuses its files or reports damage."""
        async with self.client(timeout_s=3.0) as client, asyncio.timeout(WAIT_S):
            while True:
                for number, process in self.processes.items():
                    if process.process.poll() is not None:
                        raise LostWrites(f"node {number} does not start: {process.output}")
                answers = [
                    each for each in (await client.get_statuses()).values() if not isinstance(each, WatchwordError)
                ]
                if len(answers) == len(self.numbers) and all(each.node.serving for each in answers):
                    break
                await asyncio.sleep(0.05)
        problems = [problem for each in answers for problem in each.node.problems]
        if damage := [problem.text for problem in problems if problem.name in DAMAGE]:
            raise LostWrites(f"damage: {damage}")

    def kill(self, number: int) -> None:
        process = self.processes.pop(number)
        process.process.send_signal(signal.SIGKILL)
        process.close()

    async def cut_under_load(self, numbers: Sequence[int], random: Random) -> str:
        """Cuts the power of these nodes during the load. They stay down. Returns what was done."""
        stop = asyncio.Event()
        async with self.client() as client:
            load = asyncio.create_task(self.ledger.load(client, WORKERS, stop))
            await self.until_acknowledged(self.ledger.acknowledged + random.randint(*WRITES))
            stop.set()
            for number in numbers:
                self.kill(number)
            done = [self.disks[number].cut_power(random) for number in numbers]
            if len(self.processes) * 2 > len(self.disks):
                await load
            else:
                await asyncio.wait({load}, timeout=ANSWERS_S)
                load.cancel()
                await asyncio.gather(load, return_exceptions=True)
        return ", ".join(f"node {number}: {what}" for number, what in zip(numbers, done, strict=True))

    async def until_acknowledged(self, writes: int) -> None:
        async with asyncio.timeout(WAIT_S):
            while self.ledger.acknowledged < writes and not self.ledger.broken:  # noqa: ASYNC110 - of the workers
                await asyncio.sleep(0.002)

    async def begin(self) -> None:
        """Starts all nodes, and enrols the first users."""
        self.start(*self.numbers)
        await self.until_serving()
        async with self.client() as client:
            await asyncio.gather(*(self.ledger.enrol(client) for _ in range(USERS)))

    async def cut_and_check(self, numbers: Sequence[int], random: Random) -> str:
        """Cuts the power once and restarts the nodes. Raises LostWrites if an acknowledged write is lost."""
        what = await self.cut_under_load(numbers, random)
        self.start(*numbers)
        await self.until_serving()
        async with self.client() as client:
            await self.ledger.check(client)
        if self.ledger.broken:
            raise LostWrites(f"after {what}: {self.ledger.broken}")
        return what

    def close(self) -> None:
        for process in self.processes.values():
            process.close()
        self.processes.clear()
        for disk in self.disks.values():
            disk.close()
