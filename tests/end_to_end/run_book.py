"""Runs the commands of docs/by-hand.md on loopback. Only addresses, paths and the moment are replaced."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from tests.support.end_to_end.running import COMMAND, Process, free_ports, wait_for
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

BOOK = Path(__file__).resolve().parents[2] / "docs" / "by-hand.md"
BLOCK = re.compile(
    r"^```sh run=(?P<name>[a-z0-9-]+)(?: exits=(?P<code>\d+))?\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
SERVE = "watchword serve --config "
COMMAND_S = 120.0
MOMENT = "2026-03-01T02:30:00Z"


@dataclass(frozen=True, slots=True)
class Block:
    """The commands for one terminal of one machine."""

    text: str
    exit_code: int


def blocks() -> dict[str, Block]:
    found = list(BLOCK.finditer(BOOK.read_text()))
    named = {match["name"]: Block(match["text"], int(match["code"] or 0)) for match in found}
    assert len(named) == len(found), "two blocks have the same name"
    return named


class Machines:
    """`vpn-1` to `vpn-3`, each with a directory for its disks and a loopback address; a mount and a safe for all."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._port = free_ports()
        self._blocks = blocks()
        self.done: set[str] = set()
        self.environment: dict[str, str] = {}  # of all commands and nodes, for another clock
        self.nodes: dict[int, Process] = {}
        for shared in (self.mount, self.safe):
            shared.mkdir(mode=0o700)
        program = directory / "bin" / "watchword"
        program.parent.mkdir()
        program.write_text(f'#!/bin/sh\nexec {shlex.join(COMMAND)} "$@"\n')
        program.chmod(0o755)
        for number in (1, 2, 3):
            self.etc(number).mkdir(parents=True, mode=0o700)
            self.node(number).parent.mkdir(mode=0o700)

    @property
    def mount(self) -> Path:
        return self._directory / "mount"

    @property
    def safe(self) -> Path:
        return self._directory / "safe"

    def etc(self, number: int) -> Path:
        return self._directory / f"vpn-{number}" / "etc"

    def node(self, number: int) -> Path:
        return self._directory / f"vpn-{number}" / "lib" / "node"

    def address(self, number: int) -> str:
        return f"127.0.0.{number}:{self._port}"

    def placed(self, number: int, text: str, moment: str = "") -> str:
        """The text with the paths and addresses of that machine."""
        places = {
            "/var/lib/watchword": self.node(number).parent,
            "/etc/watchword": self.etc(number),
            "/mnt/backups": self.mount,
            "/media/offline": self.safe,
            MOMENT: moment or MOMENT,
        }
        for written, place in places.items():
            text = text.replace(written, str(place))
        text = re.sub(r"198\.51\.100\.(\d):7400", rf"127.0.1.\1:{self._port}", text)
        text = text.replace("192.0.2.", "127.0.0.").replace("198.51.100.", "127.0.1.")
        return re.sub(r"vpn-(\d)\.example:7400", lambda match: self.address(int(match[1])), text)

    def run(self, name: str, number: int = 1, *, typed: str = "", moment: str = "") -> str:
        """Run one block on one machine, and return its output. A node that it starts keeps running."""
        block = self._blocks[name]
        self.done.add(name)
        text = self.placed(number, block.text, moment)
        text, serve, configuration = text.partition(SERVE)
        printed = self._shell(self.placed(number, self._blocks["environment"].text) + text, block.exit_code, typed)
        if serve:
            assert "\n" not in configuration.strip(), "the block starts a node, which must stay in the foreground"
            self.serve(number)
        return printed

    def shell(self, text: str, number: int = 1, exit_code: int = 0) -> str:
        """Run commands that are in no block, written as in the manual."""
        return self._shell(self.placed(number, self._blocks["environment"].text + text), exit_code, "")

    def _shell(self, text: str, exit_code: int, typed: str) -> str:
        path = os.pathsep.join([str(self._directory / "bin"), os.environ["PATH"]])
        shell = subprocess.Popen(
            ["/bin/sh", "-euc", text],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, **self.environment, "PATH": path, "COLUMNS": "200"},
        )
        deadline = time.monotonic() + COMMAND_S
        pending: str | None = typed
        while True:
            try:
                printed, _ = shell.communicate(pending, timeout=0.1)
                break
            except subprocess.TimeoutExpired:
                pending = None
                assert time.monotonic() < deadline, text
                for node in self.nodes.values():
                    node.process.poll()  # removes the zombie of a node that the commands have ended
        assert shell.returncode == exit_code, f"{text}\nexit code {shell.returncode}:\n{printed}"
        return printed

    def serve(self, number: int) -> None:
        self.ended(number)
        configuration = str(self.node(number) / "watchword.toml")
        process = Process("serve", "--config", configuration, program=COMMAND, environment=self.environment)
        self.nodes[number] = process
        process.says('"event": "started"')

    def ended(self, number: int) -> None:
        """Forget a process that has ended."""
        process = self.nodes.pop(number, None)
        if process is not None:
            assert process.wait() in {0, -signal.SIGKILL}, process.output
            process.close()

    def kill(self, number: int) -> None:
        self.nodes[number].process.kill()
        self.ended(number)

    def take_away(self, number: int) -> None:
        """Replace the machine by a new one with empty disks."""
        if number in self.nodes:
            self.kill(number)
        shutil.rmtree(self.node(number).parent)
        self.node(number).parent.mkdir(mode=0o700)

    def status(self, exit_code: int = 0) -> str:
        return self.shell("watchword status", exit_code=exit_code)

    def client(self, profile: Path | None = None, timeout_s: float = 20.0) -> InternalClient:
        return InternalClient(load_profile(profile or self.etc(1) / "oncall" / "client.toml"), timeout_s=timeout_s)

    def until(self, words: str, exit_code: int = 0) -> None:
        """Wait until `watchword status` prints these words."""
        wait_for(lambda: words in self.shell("watchword status || true"), repr(words))

    def bring(self, number: int) -> None:
        """Copy what an operator brings to a machine: the key, the table of backups, and the profile."""
        shutil.copytree(self.etc(1), self.etc(number), dirs_exist_ok=True)

    def close(self) -> None:
        for process in self.nodes.values():
            process.close()
