"""Runs HAProxy in front of three nodes, and checks that both of the manual's examples make it give up its rights."""

import os
import re
import socket
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from pwd import getpwnam

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Cluster, free_ports, wait_for

EXAMPLE = Path(__file__).resolve().parents[2] / "docs" / "haproxy.cfg"
METRICS = 12  # the metrics ports of a development cluster begin this far after its first port


def for_this_user(example: str) -> str:
    """The example without the lines that only root may use, unless this is root. It must have all three."""
    without, count = re.subn(r"^    (chroot|user|group) .*\n", "", example, flags=re.MULTILINE)
    assert count == 3, "the example names a chroot, a user and a group"
    return example if os.geteuid() == 0 else without


def check_confined(pid: int) -> None:
    """If root has started this HAProxy: it becomes the user haproxy, in its own directory."""
    if os.geteuid() != 0:
        return
    user, status = getpwnam("haproxy"), Path(f"/proc/{pid}/status")
    wait_for(lambda: f"Uid:\t{user.pw_uid}\t" in status.read_text(), "HAProxy to give up its rights")
    assert f"Gid:\t{user.pw_gid}\t" in status.read_text()
    assert Path(f"/proc/{pid}/root").readlink() == Path("/var/lib/haproxy")


@dataclass
class Proxy:
    port: int
    admin: Path
    log: Path

    def states(self) -> dict[str, str]:
        """The state of each node in HAProxy: UP, DOWN, … Empty until HAProxy listens on its socket."""
        with socket.socket(socket.AF_UNIX) as asked:
            try:
                asked.connect(str(self.admin))
            except FileNotFoundError, ConnectionRefusedError:
                return {}
            asked.sendall(b"show stat\n")
            text = b"".join(iter(lambda: asked.recv(65536), b"")).decode()
        rows = [line.split(",") for line in text.splitlines() if line.startswith("watchword_nodes,node-")]
        return {row[1]: row[17] for row in rows}

    def until(self, **states: str) -> None:
        wanted = {name.replace("_", "-"): state for name, state in states.items()}
        wait_for(lambda: wanted.items() <= self.states().items(), f"HAProxy to see {wanted}: {self.log.read_text()}")


def configuration(cluster: Cluster, port: int, admin: Path) -> str:
    """docs/haproxy.cfg with this machine's addresses."""
    text = for_this_user(EXAMPLE.read_text())
    text = text.replace("bind :7400", f"bind 127.0.0.1:{port}").replace("/run/haproxy/admin.sock", str(admin))
    text = text.replace("log /dev/log local0", "log stderr format raw local0")
    for number in (1, 2, 3):
        here = f"127.0.0.1:{cluster.port + number - 1} port {cluster.port + METRICS + number - 1}"
        text, changed = re.subn(rf"192\.0\.2\.1{number}:7400", here, text)
        assert changed == 1
    return text


@pytest.fixture
def proxy(start: Callable[..., Cluster], tmp_path: Path) -> Iterator[tuple[Cluster, Proxy]]:
    haproxy = program("haproxy", "haproxy")
    cluster = start()
    made = Proxy(free_ports(), tmp_path / "admin.sock", tmp_path / "haproxy.log")
    file = tmp_path / "haproxy.cfg"
    file.write_text(configuration(cluster, made.port, made.admin))
    checked = subprocess.run([haproxy, "-c", "-f", file], capture_output=True, text=True, timeout=30, check=False)
    assert (checked.returncode, "WARNING" in checked.stderr) == (0, False), checked.stderr
    with made.log.open("w") as log:
        process = subprocess.Popen([haproxy, "-db", "-f", file], stdout=log, stderr=log)
    try:
        wait_for(lambda: bool(made.states()) or process.poll() is not None, "HAProxy")
        assert process.poll() is None, made.log.read_text()
        made.until(node_1="UP", node_2="UP", node_3="UP")
        check_confined(process.pid)
        yield cluster, made
    finally:
        process.terminate()
        process.wait(30)
