"""`watchword container` as real processes, for tests of the services that containers run."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from datastore.keys import key_text, new_kek
from tests.support.end_to_end.running import COMMAND, Process, wait_for


class Pods:
    """Pods are counted from 0. All of them mount the folder `tls`."""

    def __init__(self, directory: Path, memory: Path, peers: Sequence[str]) -> None:
        self.directory = directory
        self.tls = directory / "tls"
        self.processes: list[Process] = []
        self.variables: dict[str, str] = {}
        self._memory = memory
        self._peers = peers
        self.tls.mkdir()
        (directory / "secret").write_text(os.urandom(32).hex())
        (directory / "kek").write_text(key_text(new_kek(os.urandom)))

    def start(self) -> None:
        """Start all pods, and wait until each has its profile and its machine."""
        for number in range(len(self._peers)):
            (self.directory / f"volume-{number}").mkdir(exist_ok=True)
            self.processes.append(Process("container", environment=self._environment(number)))
        for number in range(len(self._peers)):
            wait_for(self._profile(number).exists, f"the profile of pod {number}")
        wait_for(lambda: len(self.ask("machine", "list")["machines"]) == len(self._peers), "all agents")

    def run(self, *arguments: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run a command in the first pod, as `kubectl exec` does."""
        command = [*COMMAND, *map(str, arguments)]
        environment = os.environ | self._environment(0)
        return subprocess.run(command, env=environment, input=stdin, capture_output=True, text=True, check=False)

    def ask(self, *arguments: object, stdin: str = "") -> dict[str, Any]:
        """Run a command that must succeed, and return its JSON."""
        done = self.run(*arguments, "--json", stdin=stdin)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def _profile(self, number: int) -> Path:
        return self._memory / f"{number}/operator/client.toml"

    def _environment(self, number: int) -> dict[str, str]:
        return {
            "WATCHWORD_PROFILE": str(self._profile(number)),
            "WATCHWORD_PEERS": ",".join(self._peers),
            "WATCHWORD_HOST": self._peers[number],
            "WATCHWORD_KEK_FILE": str(self.directory / "kek"),
            "WATCHWORD_SECRET_FILE": str(self.directory / "secret"),
            "WATCHWORD_DATA": str(self.directory / f"volume-{number}"),
            "WATCHWORD_RUNTIME": str(self._memory / str(number)),
            "WATCHWORD_WEB_TLS_DIR": str(self.tls),
        } | self.variables


@contextmanager
def pods_at(directory: Path, *peers: str) -> Iterator[Pods]:
    """Prepare pods with these addresses. At the end, stop them and print their logs."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        pods = Pods(directory, Path(memory), peers)
        try:
            yield pods
        finally:
            for process in pods.processes:
                process.process.terminate()
            for process in pods.processes:
                process.wait()
                process.close()
                sys.stdout.write(process.output[-4000:])
