"""Runs `watchword radius` with a development cluster."""

import os
import subprocess
from pathlib import Path

from tests.support.end_to_end.running import COMMAND, Cluster, Process
from tests.support.radius.asking import SECRET, free_udp_ports
from tests.support.radius.in_process import written


def frontend(cluster: Cluster, *roles: str) -> Path:
    """A directory with a new client's profile and a shared secret."""
    directory = cluster.directory / "radius"
    options = [option for role in ("frontend", *roles) for option in ("--role", role)]
    profile = str(cluster.directory / "client.toml")
    subprocess.run(
        [*COMMAND, "client", "add", "radius", *options, "--out", str(directory), "--profile", profile],
        check=True,
        capture_output=True,
        timeout=60,
    )
    written(directory / "secret", SECRET)
    return directory


class RadiusServers:
    """Several servers with the same configuration, each on its own port."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._first_port = free_udp_ports()
        self.running: dict[int, Process] = {}

    def start(self, options: str) -> int:
        """Start another server, and return its port once it listens."""
        port = self._first_port + len(self.running)
        path = self._directory / f"radius-{port}.toml"
        path.write_text(f'listen = ["127.0.0.1:{port}"]\nprofile = "client.toml"\nstate_key = "file:secret"\n{options}')
        process = self.running[port] = Process("radius", "--config", str(path), environment=dict(os.environ))
        process.says("listening")
        return port

    def close(self) -> None:
        for process in self.running.values():
            process.close()
