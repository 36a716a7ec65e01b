"""One node with an agent whose `agent.toml` the test writes."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.support.end_to_end.running import Cluster, Process, wait_for


class OneMachine:
    def __init__(self, start: Callable[..., Cluster], directory: Path, options: str) -> None:
        self.directory = directory
        self.cluster = start("--nodes", "1")
        assert self.run("machine", "remove", "development")[0] == 0
        self.cluster.stop()
        self.node = self.cluster.restart(1)
        own, configuration = directory / "own-agent", self.cluster.node(1) / "watchword.toml"
        own.mkdir(mode=0o700)
        (own / "agent.toml").write_text(options)
        self.agent = Process("agent", "--dir", str(own), "--node", str(configuration))
        self.cluster.further.append(self.agent)
        wait_for((own / "last-good").exists, "the agent's start")

    def run(self, *arguments: str) -> tuple[int, str]:
        process = Process(*arguments, environment={"WATCHWORD_PROFILE": str(self.cluster.directory / "client.toml")})
        try:
            return process.wait(120), process.output
        finally:
            process.close()

    def document(self, *arguments: str) -> tuple[int, Any]:
        code, output = self.run(*arguments, "--json")
        return code, json.JSONDecoder().raw_decode(output[output.index("{") :])[0]

    def apply(self, text: str) -> tuple[int, str]:
        (self.directory / "site.toml").write_text(text)
        return self.run("site", "apply", str(self.directory / "site.toml"))
