"""Runs the commands of a failover."""

import json
import subprocess

from tests.support.end_to_end.running import COMMAND


def command(cluster, *words, stdin=""):
    line = [*COMMAND, *map(str, words), "--profile", str(cluster.directory / "client.toml")]
    return subprocess.run(line, input=stdin, capture_output=True, text=True, check=False, timeout=120)


def run(cluster, *words, stdin=""):
    done = command(cluster, *words, "--json", stdin=stdin)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)
