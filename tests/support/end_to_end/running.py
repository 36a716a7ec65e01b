"""A development cluster of real processes for a test. Every wait has a timeout."""

import asyncio
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import cycle, islice
from pathlib import Path
from random import SystemRandom

import psutil
import pyotp

from tests.side_by_side import COPIES, COPY
from tests.warm_start import COMMAND, OWN_NETWORK, started_copy, usual
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import Profile, load_profile
from watchword.v1 import administration_pb2
from watchword.v1.cluster_pb2 import GetStatusResponse

WAIT_S = 100.0  # enough for a busy machine
BETWEEN_S = 0.25  # between two sign-ins of a user: people are slower, and other tests need the machine too
SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
SECRET_BYTES = b"12345678901234567890"


@cache
def _first_ports(_process: int) -> Iterator[int]:
    """Each comes once before any repeats, since a test may choose further ports before it listens on its first ones."""
    copy, copies = int(os.environ.get(COPY, "0")), int(os.environ.get(COPIES, "1"))
    ports = range(10_000 + 21 * copy, 32_000, 21 * copies)
    return cycle(SystemRandom().sample(ports, len(ports)))


def free_ports() -> int:
    """The first of 21 free ports, below those that the kernel gives to clients.

    A cluster listens only a second later. So each process of `tests.side_by_side` chooses from ports of its own.
    """
    for base in islice(_first_ports(os.getpid()), 200):
        if abs(base - 17_900) < 21:
            continue  # the stored clusters of tests/released listen there
        sockets = []
        try:
            for port in range(base, base + 21):
                sockets.append(socket.create_server(("127.0.0.1", port)))
        except OSError:
            continue
        else:
            return base
        finally:
            for each in sockets:
                each.close()
    raise AssertionError("no 21 free ports in a row")


def code(counter: int) -> str:
    return pyotp.HOTP(SECRET).at(counter)


def wait_for(condition: Callable[[], bool], what: str, within_s: float = WAIT_S) -> None:
    """Looks again and again, but spends no more than half of the time on looking."""
    began = last = time.monotonic()
    while not condition():
        looked = time.monotonic()
        assert looked < began + within_s, f"waited {within_s} s for {what}"
        time.sleep(max(0.02, min(looked - last, 1.0)))
        last = time.monotonic()


class Process:
    """A child process whose output is collected. `network`: the path of its network namespace."""

    def __init__(
        self,
        *arguments: str,
        environment: dict[str, str] | None = None,
        program: Sequence[str] = COMMAND,
        network: str = OWN_NETWORK,
    ) -> None:
        everything = {**os.environ, **(environment or {})}
        reading, writing = os.pipe()
        with open(os.devnull) as nothing, open(writing, "w") as written:
            copy, command = None, [*program, *arguments]
            if command[: len(COMMAND)] == COMMAND:
                asked = command[len(COMMAND) :]
                copy = started_copy(asked, everything, [nothing.fileno(), writing, writing], network)
                command = usual(asked)
            if network != OWN_NETWORK:
                command = ["nsenter", f"--net={network}", "--", *command]
            self.process = copy or subprocess.Popen(
                command, stdin=nothing, stdout=written, stderr=written, env=everything
            )
        self._written = open(reading, errors="replace")  # noqa: SIM115 - open as long as the process runs
        self.lines: list[str] = []
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        self.lines.extend(iter(self._written.readline, ""))

    @property
    def output(self) -> str:
        return "".join(self.lines)

    def wait(self, within_s: float = WAIT_S) -> int:
        code = self.process.wait(within_s)
        self._reader.join(5)
        return code

    def says(self, words: str, within_s: float = WAIT_S) -> None:
        wait_for(
            lambda: words in self.output or self.process.poll() is not None, f"{words!r} in: {self.output}", within_s
        )
        assert words in self.output, self.output

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        if self.process.poll() is None:
            self.process.send_signal(number)
        return self.wait()

    def close(self) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self._reader.join(5)
        self._written.close()


@dataclass
class Cluster:
    """`watchword up` in a directory."""

    directory: Path
    port: int
    up: Process
    further: list[Process]

    @classmethod
    def start(cls, directory: Path, *options: str, environment: dict[str, str] | None = None) -> Cluster:
        port = free_ports()
        arguments = ["--dir", str(directory), *options]
        if not (directory / "development.toml").exists() and not (directory / "node-1").exists():
            arguments += ["--port", str(port)]
        cluster = cls(directory, port, Process("up", *arguments, environment=environment), [])
        try:
            cluster.up.says("Ready.")
        except BaseException:
            cluster.close()
            raise
        return cluster

    @property
    def pid(self) -> str:
        """The process of `watchword up`."""
        return (self.directory / "pid").read_text().strip()

    @property
    def profile(self) -> Profile:
        return load_profile(self.directory / "client.toml")

    def client(self, timeout_s: float = 10.0, endpoint: int | None = None) -> InternalClient:
        """A client of all nodes, or of node number `endpoint`, counted from 1."""
        profile = self.profile
        return InternalClient(
            profile if endpoint is None else profile.at(profile.endpoints[endpoint - 1]), timeout_s=timeout_s
        )

    def node(self, number: int) -> Path:
        return self.directory / f"node-{number}"

    def kill(self, number: int) -> None:
        """Kill the node with SIGKILL, and wait until it has ended."""
        process = psutil.Process(int((self.node(number) / "pid").read_text()))
        process.kill()
        process.wait(WAIT_S)

    def restart(self, number: int, environment: dict[str, str] | None = None) -> Process:
        process = Process("serve", "--config", str(self.node(number) / "watchword.toml"), environment=environment)
        self.further.append(process)
        return process

    async def statuses(self) -> dict[int, GetStatusResponse]:
        """The statuses of the nodes that answer, by number."""
        async with self.client(timeout_s=3.0) as client:
            answers = await client.get_statuses()
        endpoints = self.profile.endpoints
        return {
            number: answer
            for number, endpoint in enumerate(endpoints, 1)
            if not isinstance(answer := answers[endpoint], WatchwordError)
        }

    async def leader(self) -> int:
        async with asyncio.timeout(WAIT_S):
            while True:
                for status in (await self.statuses()).values():
                    if status.quorum and status.leader:
                        return int(status.leader.removeprefix("node-"))
                await asyncio.sleep(0.1)

    async def until(self, condition: Callable[[dict[int, GetStatusResponse]], bool], what: str) -> None:
        deadline = time.monotonic() + WAIT_S
        while not condition(await self.statuses()):
            assert time.monotonic() < deadline, f"waited {WAIT_S} s for {what}"
            await asyncio.sleep(0.1)

    async def until_serving(self, *numbers: int) -> None:
        await self.until(
            lambda statuses: all(n in statuses and statuses[n].node.serving for n in numbers), f"{numbers} to serve"
        )

    def log(self, number: int) -> str:
        return (self.node(number) / "log").read_text()

    def stop(self, number: signal.Signals = signal.SIGTERM) -> int:
        for process in self.further:
            process.end()
        return self.up.end(number)

    def close(self) -> None:
        """End all processes, even after a failure."""
        for process in [self.up, *self.further]:
            if process.process.poll() is None:
                process.process.terminate()
                try:
                    process.wait(30)
                except subprocess.TimeoutExpired:
                    self._kill_nodes()
            process.close()

    def _kill_nodes(self) -> None:
        for pid_file in self.directory.glob("node-*/pid"):
            text = pid_file.read_text().strip()
            if text:
                os.kill(int(text), signal.SIGKILL)


async def enrol(client: InternalClient, user: str) -> str:
    """Add a user with an HOTP token of the known secret; returns the token's id.

    All users share that secret, so the test may have revoked it for another one.
    """
    await client.add_user(user)
    enrolled = await client.add_token(user, administration_pb2.TOKEN_TYPE_HOTP, secret=SECRET_BYTES, revive=True)
    return enrolled.token_id
