"""Nodes with an address each, set up as an operator does it: `init`, `invite`, `join`, `serve`."""

import asyncio
import json
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, free_ports, wait_for
from watchword.internal_client import InternalClient
from watchword.profile import Profile, load_profile

EXIT_REMOVED = 7


class Machines:
    """Machine `n` has the address 127.0.0.n and the directory `node-n`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.port = free_ports()
        self.processes: dict[int, Process] = {}
        self.used = 1

    def address(self, number: int) -> str:
        return f"127.0.0.{number}:{self.port}"

    def node(self, number: int) -> Path:
        return self.directory / f"node-{number}"

    def kek(self, number: int) -> Path:
        return self.directory / f"kek-{number}.key"

    def kek_options(self, number: int) -> list[str]:
        """A machine that joins again still has its key."""
        return ["--kek" if self.kek(number).exists() else "--write-kek", str(self.kek(number))]

    def run(self, *arguments: str, stdin: str = "", profile: bool = True) -> tuple[int, str, str]:
        """Run one command line; returns exit code, standard output and standard error."""
        environment = {**os.environ}
        if profile:
            environment["WATCHWORD_PROFILE"] = str(self.node(1) / "client.toml")
        done = subprocess.run(
            [*COMMAND, *arguments],
            input=stdin,
            capture_output=True,
            check=False,
            text=True,
            timeout=WAIT_S,
            env=environment,
        )
        return done.returncode, done.stdout, done.stderr

    def answer(self, *arguments: str, stdin: str = "") -> dict[str, Any]:
        code, out, err = self.run(*arguments, "--json", stdin=stdin)
        assert code == 0, err
        answer: dict[str, Any] = json.loads(out)
        return answer

    def init(self) -> None:
        place = ["--dir", str(self.node(1)), "--address", self.address(1), "--name", "machine-1"]
        self.answer("init", *place, *self.kek_options(1))
        self.serve(1)

    def invite(self, *options: str) -> str:
        token: str = self.answer("node", "invite", *options)["token"]
        return token

    def join_arguments(self, number: int, *options: str) -> list[str]:
        place = ["--dir", str(self.node(number)), "--address", self.address(number), "--name", f"machine-{number}"]
        kek = [] if "--kek" in options else self.kek_options(number)
        return ["node", "join", "--token", "-", *place, *kek, *options]

    def join(self, number: int, *options: str) -> dict[str, Any]:
        return self.answer(*self.join_arguments(number, *options), stdin=self.invite())

    def serve(
        self, number: int, program: Sequence[str] = COMMAND, environment: dict[str, str] | None = None
    ) -> Process:
        configuration = str(self.node(number) / "watchword.toml")
        process = Process("serve", "--config", configuration, environment=environment, program=program)
        self.processes[number] = process
        process.says('"event": "started"')
        return process

    def stop(self, number: int) -> None:
        """Stop the node with SIGTERM."""
        process = self.processes.pop(number)
        try:
            assert process.end() == 0, process.output
        finally:
            process.close()

    def kill(self, number: int) -> None:
        process = self.processes.pop(number)
        process.process.send_signal(signal.SIGKILL)
        process.close()

    def remove(self, number: int) -> None:
        """Remove the node from the cluster, and wait until its process has ended."""
        self.answer("node", "remove", f"machine-{number}")
        process = self.processes.pop(number)
        try:
            assert process.wait() == EXIT_REMOVED, process.output
        finally:
            process.close()

    def listed(self) -> dict[str, dict[str, Any]]:
        return {node["id"]: node for node in self.answer("node", "list")["nodes"]}

    @property
    def running(self) -> tuple[int, ...]:
        return tuple(sorted(self.processes))

    def new(self) -> int:
        """The number of a machine that was not used before."""
        self.used += 1
        return self.used

    def until_voting(self) -> None:
        """Wait until exactly the machines that run are voters."""
        numbers = self.running
        names = {f"machine-{number}" for number in numbers}
        wait_for(
            lambda: {name for name, node in self.listed().items() if node["voter"]} == names,
            f"{names} to vote: {self.told()}",
        )

    def profile(self, *numbers: int) -> Profile:
        """The first operator's profile, with the endpoints of these machines, or of all that run."""
        numbers = numbers or self.running
        path = self.node(1) / "client.toml"
        lines = path.read_text().splitlines()
        endpoints = ", ".join(f'"{self.address(number)}"' for number in numbers)
        path.write_text("\n".join([f"endpoints = [{endpoints}]", *lines[1:]]) + "\n")
        return load_profile(path)

    def client(self, *numbers: int, timeout_s: float = 10.0) -> InternalClient:
        return InternalClient(self.profile(*numbers), timeout_s=timeout_s)

    async def until_serving(self) -> None:
        async with self.client(timeout_s=3.0) as client, asyncio.timeout(WAIT_S):
            while True:
                answers = (await client.get_statuses()).values()
                if all(not isinstance(answer, Exception) and answer.node.serving for answer in answers):
                    return
                await asyncio.sleep(0.1)

    def told(self) -> str:
        """The last lines of each node's output."""
        return "\n".join(f"{number}: " + "".join(each.lines[-8:]) for number, each in self.processes.items())

    def close(self) -> None:
        for process in self.processes.values():
            process.close()
