"""An operator edits the configuration of a running node, and sees waiting changes and errors in `status`."""

import json
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster, wait_for

pytestmark = pytest.mark.timeout(240)


@pytest.mark.long
def test_a_changed_configuration_is_applied_reported_or_refused(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1")
    file, profile = cluster.node(1) / "watchword.toml", str(cluster.directory / "client.toml")
    good = file.read_text()

    def ask(*options: str) -> subprocess.CompletedProcess[str]:
        command = [*COMMAND, "status", "--profile", profile, *options]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=WAIT_S)

    def problems() -> list[dict[str, Any]]:
        (node,) = json.loads(ask("--json").stdout)["nodes"]
        found: list[dict[str, Any]] = node["problems"]
        return found

    assert problems() == []
    file.write_text(good + "\n[snapshots]\nage_s = 10\n[limits]\ndrain_s = 1\n")
    wait_for(lambda: '"configuration_applied"' in cluster.log(1), "the new options in use")
    assert problems() == []

    file.write_text(good + "\n[raft]\nheartbeat_ms = 120\n")
    wait_for(lambda: bool(problems()), "a problem")
    (problem,) = problems()
    assert problem["name"] == "configuration_needs_restart"
    assert "raft.heartbeat_ms" in problem["text"]
    assert problem["since"] > 0

    file.write_text(good + "\n[raft]\nheartbeat_ms = 1\n")
    wait_for(lambda: "configuration_refused" in {each["name"] for each in problems()}, "the refusal")
    notes = ask().stderr
    assert "node-1: " in notes
    assert "raft.heartbeat_ms" in notes

    file.write_text(good)
    wait_for(lambda: problems() == [], "no problem any more")
    assert cluster.stop() == 0
