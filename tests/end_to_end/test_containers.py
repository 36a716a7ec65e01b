"""`watchword container` as real processes on loopback, with volumes and secrets as Kubernetes presents them."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psutil
import pytest

from datastore.keys import key_text, new_kek
from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, free_ports, wait_for


class Containers:
    """Container `n` has the address 127.0.0.n, which is also its name."""

    def __init__(self, directory: Path, memory: Path) -> None:
        self.directory, self.memory, self.port, self.count = directory, memory, free_ports(), 3
        self.processes: dict[int, Process] = {}
        for name, text in (("kek", key_text(new_kek(os.urandom))), ("secret", os.urandom(32).hex())):
            (directory / name).write_text(text)
            (directory / name).chmod(0o440)
        (directory / "backups").mkdir()

    def start(self, number: int) -> Process:
        volume = self.directory / f"volume-{number}"
        (volume / "lost+found").mkdir(parents=True, exist_ok=True)
        for path in (volume, *volume.rglob("*")):
            path.chmod(0o2770 if path.is_dir() else 0o660)
        environment = {
            "WATCHWORD_PEERS": ",".join(f"127.0.0.{each}:{self.port}" for each in range(1, self.count + 1)),
            "WATCHWORD_HOST": f"127.0.0.{number}",
            "WATCHWORD_KEK_FILE": str(self.directory / "kek"),
            "WATCHWORD_SECRET_FILE": str(self.directory / "secret"),
            "WATCHWORD_DATA": str(volume),
            "WATCHWORD_BACKUPS": str(self.directory / "backups"),
            "WATCHWORD_RUNTIME": str(self.memory / str(number)),
        }
        self.processes[number] = Process("container", environment=environment)
        return self.processes[number]

    def stop(self, number: int) -> None:
        assert self.processes[number].end() == 0, self.processes[number].output
        self.processes.pop(number).close()

    def destroy(self, number: int) -> None:
        """Kill all of its processes, and delete its volume."""
        process = self.processes.pop(number)
        with suppress(psutil.NoSuchProcess):
            parent = psutil.Process(process.process.pid)
            for each in (parent, *parent.children(recursive=True)):
                each.kill()
        process.close()
        shutil.rmtree(self.directory / f"volume-{number}")

    def probe(self, number: int, path: str) -> int:
        connection = HTTPConnection(f"127.0.0.{number}", self.port + 2, timeout=5)
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        except OSError:
            return 0
        finally:
            connection.close()

    def run(self, number: int, *arguments: str) -> dict[str, Any]:
        profile = self.memory / f"{number}/operator/client.toml"
        wait_for(profile.exists, f"the profile of container {number}")
        command = [*COMMAND, *arguments, "--json", "--profile", str(profile)]
        return json.loads(subprocess.run(command, capture_output=True, timeout=WAIT_S, check=False).stdout or "{}")

    def until_whole(self) -> dict[str, str]:
        """Returns the member ids."""

        def voters() -> dict[str, str]:
            return {each["id"]: each["member_id"] for each in self.run(1, "node", "list")["nodes"] if each["voter"]}

        wait_for(lambda: all(self.probe(each, "/readyz") == 200 for each in self.processes), "all to be ready")
        wait_for(lambda: len(voters()) == self.count, "all to vote")
        return voters()


@pytest.fixture
def containers(tmp_path: Path) -> Iterator[Containers]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        made = Containers(tmp_path, Path(memory))
        try:
            yield made
        finally:
            for number, process in list(made.processes.items()):
                print(number, process.output[-4000:])  # noqa: T201 - pytest shows it after a failure
                with suppress(subprocess.TimeoutExpired):
                    process.end()
                made.destroy(number)


@pytest.mark.long
def test_two_containers_wait_for_each_other_and_form_one_cluster(containers: Containers) -> None:
    containers.count = 2
    containers.start(1).says("127.0.0.2 does not answer")
    assert (containers.probe(1, "/healthz"), containers.probe(1, "/readyz")) == (200, 503)
    backup = containers.directory / "backups/watchword/file"
    backup.touch()
    containers.start(2)
    containers.processes[1].says("restore the cluster")
    backup.unlink()
    containers.until_whole()
    key = (containers.directory / "kek").read_text().split()[-1].encode()
    assert not [
        file for file in containers.directory.glob("volume-*/**/*") if file.is_file() and key in file.read_bytes()
    ]


@pytest.mark.long
def test_the_first_container_rejoins_after_the_loss_of_its_volume(containers: Containers) -> None:
    for number in (3, 2, 1):
        containers.start(number)
    before = containers.until_whole()
    containers.run(2, "user", "add", "alice")

    containers.destroy(1)
    for number in (2, 3):
        containers.stop(number)
    containers.start(1).says("not all peers answer")
    containers.start(2)
    containers.processes[1].says("does not serve")
    containers.start(3)
    after = containers.until_whole()
    assert [before[name] == after[name] for name in sorted(before)] == [False, True, True]
    assert "cluster_created" not in containers.processes[1].output
    assert "alice" in str(containers.run(1, "user", "list"))
    wait_for(lambda: sum(each["online"] for each in containers.run(1, "machine", "list")["machines"]) == 3, "agents")
