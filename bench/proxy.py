"""HAProxy in front of a cluster under test. Its configuration is docs/haproxy.cfg with the cluster's addresses."""

import os
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.cluster_under_test import ClusterUnderTest
from bench.ports import LOOPBACK, free_ports

EXAMPLE = Path(__file__).resolve().parents[1] / "docs" / "haproxy.cfg"
SEARCHED = os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin"])
POLL_S = 0.05
UP_S = 30.0


@dataclass(frozen=True, slots=True)
class Proxy:
    endpoint: str
    pid: int
    admin: Path

    def states(self) -> dict[str, str]:
        """The state of each node in HAProxy: UP, DOWN, ..."""
        with socket.socket(socket.AF_UNIX) as asked:
            asked.connect(str(self.admin))
            asked.sendall(b"show stat\n")
            text = b"".join(iter(lambda: asked.recv(65536), b"")).decode()
        rows = [line.split(",") for line in text.splitlines() if line.startswith("watchword_nodes,node-")]
        return {row[1]: row[17] for row in rows}

    def all_up(self) -> bool:
        states = self.states()
        return bool(states) and set(states.values()) == {"UP"}


def configuration(cluster: ClusterUnderTest, endpoint: str, admin: Path) -> str:
    text = EXAMPLE.read_text(encoding="utf-8")
    text = text.replace("bind :7400", f"bind {endpoint}").replace("/run/haproxy/admin.sock", str(admin))
    text = text.replace("log /dev/log local0", "log stderr format raw local0")
    for number, (name, address) in enumerate(cluster.endpoints.items(), start=1):
        here = f"{address} port {cluster.metrics[name].rpartition(':')[2]}"
        text, changed = re.subn(rf"192\.0\.2\.1{number}:7400", here, text)
        assert changed == 1, "the example names three nodes"
    return text


@contextmanager
def in_front_of(cluster: ClusterUnderTest) -> Iterator[Proxy]:
    """Run HAProxy. The block begins when HAProxy has found all nodes up."""
    command = shutil.which("haproxy", path=SEARCHED)
    assert command is not None, "HAProxy is missing: apt-get install haproxy"
    endpoint, admin = f"{LOOPBACK}:{free_ports(1)[0]}", cluster.directory / "haproxy.sock"
    file = cluster.directory / "haproxy.cfg"
    file.write_text(configuration(cluster, endpoint, admin), encoding="utf-8")
    with (cluster.directory / "haproxy.log").open("w") as log:
        process = subprocess.Popen([command, "-db", "-f", str(file)], stdout=log, stderr=log)
    try:
        proxy, end = Proxy(endpoint, process.pid, admin), time.monotonic() + UP_S
        while not (admin.exists() and proxy.all_up()):
            assert process.poll() is None, "HAProxy ended; see haproxy.log"
            assert time.monotonic() < end, "HAProxy does not see all nodes up"
            time.sleep(POLL_S)
        yield proxy
    finally:
        process.terminate()
        process.wait()
