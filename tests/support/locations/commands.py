"""Runs the commands of a failover, and reads why a node does not serve."""

import json
import subprocess

import httpx

from cluster.node.configuration.options import load_configuration
from tests.support.end_to_end.running import COMMAND, wait_for


def command(cluster, *words, stdin=""):
    line = [*COMMAND, *map(str, words), "--profile", str(cluster.directory / "client.toml")]
    return subprocess.run(line, input=stdin, capture_output=True, text=True, check=False, timeout=120)


def run(cluster, *words, stdin=""):
    done = command(cluster, *words, "--json", stdin=stdin)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def readiness(cluster, number):
    address = load_configuration(cluster.node(number) / "watchword.toml").metrics
    try:
        answer = httpx.get(f"http://{address}/readyz", trust_env=False).json()
    except httpx.HTTPError:
        return "down"
    return answer["reason"].partition(":")[0] or answer["status"]


def until(cluster, state, *numbers):
    wait_for(lambda: all(readiness(cluster, each) == state for each in numbers), f"{numbers} to be {state}")
