"""Runs the commands of a restore."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster


def run(cluster: Cluster, *arguments: str | Path, stdin: str = "") -> dict[str, Any]:
    done = command(cluster, *arguments, stdin=stdin)
    assert done.returncode == 0, done.stderr
    answer: dict[str, Any] = json.loads(done.stdout)
    return answer


def command(cluster: Cluster, *arguments: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*COMMAND, *map(str, arguments), "--json"],
        input=stdin,
        capture_output=True,
        text=True,
        check=False,
        timeout=WAIT_S,
        env={**os.environ, "WATCHWORD_PROFILE": str(cluster.directory / "client.toml")},
    )
