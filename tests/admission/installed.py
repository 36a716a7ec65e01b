"""Runs a command as root of an installed machine would: `installed.py FOLDER PORT WORD…`.

The machine's files are below FOLDER. The node and the agent that the command starts in place of units end with it.
That node's last metrics are left in FOLDER/metrics.
"""

import sys
from pathlib import Path
from unittest import mock

import httpx

from agent.machine import host as hosts
from tests.support.setup.hosts import FolderHost
from tools import main

if __name__ == "__main__":
    _, folder, port, *words = sys.argv
    host = FolderHost(Path(folder), int(port))
    try:
        with mock.patch.object(hosts, "this_host", return_value=host):
            sys.exit(main.run(words))
    finally:
        metrics = httpx.get(f"http://127.0.0.1:{host.port + 2}/metrics", trust_env=False).text if host.processes else ""
        (host.root / "metrics").write_text(metrics)
        host.stop()
