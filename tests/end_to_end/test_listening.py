"""A node whose name does not resolve yet, in a network namespace without DNS and with a hosts file of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.running import COMMAND, WAIT_S, Process

ISOLATED = '"$1" link set lo up && mount --bind "$2" /etc/hosts && shift 2 && exec "$@"'


def test_a_node_starts_without_its_name_or_waits_for_it(tmp_path: Path) -> None:
    if os.geteuid() != 0:
        pytest.skip("machine: only root can create namespaces")
    hosts, config = tmp_path / "hosts", tmp_path / "node/watchword.toml"
    hosts.write_text("127.0.0.1 localhost\n")
    isolated = ["unshare", "--net", "--mount", "sh", "-c", ISOLATED, "sh", program("ip", "iproute2"), str(hosts)]
    init = [*COMMAND, "init", "--dir", str(config.parent), "--address", "vpn-1.example:7400"]
    init += ["--write-kek", str(config.parent.with_name("kek.key"))]
    subprocess.run(init, check=True, capture_output=True, timeout=WAIT_S)

    def serve() -> Process:
        return Process("serve", "--config", str(config), program=[*isolated, sys.executable, "-m", "tools.main"])

    node = serve()
    try:
        node.says('"event": "serving"')
        connect = "import socket; [socket.create_connection(('127.0.0.9', port)) for port in (7400, 7401, 7402)]"
        inside = ["nsenter", f"--net=/proc/{node.process.pid}/ns/net", sys.executable, "-c", connect]
        subprocess.run(inside, check=True, timeout=WAIT_S)
        assert node.end() == 0
        node.close()

        config.write_text(config.read_text().replace('listen = "*"', ""))  # as release 0.2.0 wrote it
        node = serve()
        node.says("the name does not resolve")
        hosts.write_text("127.0.0.1 localhost\n127.0.0.5 vpn-1.example\n")
        node.says('"event": "serving"')
    finally:
        node.close()
