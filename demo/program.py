"""A program that runs in its own process alongside the nodes of a development cluster."""

import asyncio
import ctypes
import os
import signal
import socket
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from multiprocessing.context import ForkContext, ForkProcess
from pathlib import Path
from typing import ClassVar, NoReturn

from cluster.state.core.commands import VERSION_SERVED_MIN
from watchword.client import Client
from watchword.errors import WatchwordError

END_S = 30.0  # longer than the agent waits for its services
POLL_S = 0.1
WATCHWORD = (sys.executable, "-P", "-c", "from tools.main import main; main()")
_PR_SET_PDEATHSIG = 1


async def wait_until_serving(client: Client) -> None:
    """In the folder of an old release, the cluster's version must rise first."""
    while True:
        answers = (await client.get_statuses()).values()
        statuses = [answer for answer in answers if not isinstance(answer, WatchwordError)]
        if any(status.node.serving and status.command_version >= VERSION_SERVED_MIN for status in statuses):
            return
        await asyncio.sleep(POLL_S)


def is_listening(host: str, port: int) -> bool:
    try:
        socket.create_connection((host, port), timeout=1).close()
    except OSError:
        return False
    return True


@dataclass(slots=True)
class DevelopmentProgram(ABC):
    """A helper process. `directory` holds its files and log, and `option` is the `watchword up` option that adds it."""

    option: ClassVar[str]
    directory: Path
    process: ForkProcess | None = None
    terminal: int = -1  # in the child process: the original standard output

    @property
    def title(self) -> str:
        """Its name in messages."""
        return f"the program of {self.option}"

    def start(self, context: ForkContext, prepare: Callable[[], None]) -> None:
        """Start the program in a new process, which calls `prepare` first."""
        self.process = context.Process(target=self._serve, args=(prepare,), name=self.directory.name)
        self.process.start()

    def _serve(self, prepare: Callable[[], None]) -> NoReturn:
        prepare()
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGTERM))  # don't outlive a killed `watchword up`
        self.terminal = os.dup(1)
        log = os.open(self.directory / "log", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        for stream in (1, 2):
            os.dup2(log, stream)
        sys.exit(self.serve())

    @abstractmethod
    def serve(self) -> int:
        """Run in the child process until SIGTERM, and return the exit code."""

    @abstractmethod
    async def is_ready(self) -> bool:
        """Whether it can be used, or has ended."""

    @abstractmethod
    def lines(self) -> list[str]:
        """What `watchword up` prints about it."""

    def first_steps(self) -> list[str]:
        """Commands to try, without `watchword`."""
        return []

    def has_ended(self) -> bool:
        return self.process is not None and self.process.exitcode is not None

    def stop(self) -> None:
        """Ask it to end."""
        if self.process is not None:
            self.process.terminate()

    def end(self) -> None:
        """Wait until it has ended after `stop`, and kill it if that takes too long."""
        if self.process is not None:
            self.process.join(END_S)
            self.process.kill()
            self.process.join()
