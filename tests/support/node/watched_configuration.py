"""A node's configuration file, and the watch that reloads it."""

from collections.abc import MutableMapping, Sequence
from pathlib import Path
from typing import Any

import structlog

from cluster.node.bootstrap import NewNode, configuration_text
from cluster.node.configuration.options import LoadedConfiguration, NodeConfiguration, load_configuration
from cluster.node.configuration.watch import ConfigurationWatch
from cluster.node.problems import Problems
from cluster.state.core.names import Address
from datastore.keys import KeyEncryptionKey, key_text, new_kek
from tests.support.node.workers import at_once

NODE = NewNode("node-1", Address("127.0.0.1", 1), Address("127.0.0.1", 2))
KEK = new_kek(lambda count: b"k" * count)


class Stage:
    """A configuration file, its key file, and what the watch passes on."""

    def __init__(self, directory: Path) -> None:
        self.now_ms = 1_000
        self.file, self.kek = directory / "watchword.toml", directory / "kek"
        self.good = configuration_text(NODE, "file:kek")
        self.file.write_text(self.good)
        self.put_key(key_text(KEK))
        self.applied: list[NodeConfiguration] = []
        self.held: list[Sequence[KeyEncryptionKey]] = []
        self.heard: list[LoadedConfiguration] = []
        self.log: list[MutableMapping[str, Any]] = []
        self.problems = Problems(lambda: self.now_ms)
        self.watch = ConfigurationWatch(
            load_configuration(self.file),
            kek_id=lambda: KEK.id,
            hold=self.held.append,
            apply=self.applied.append,
            worker=at_once,
            problems=self.problems,
            log=structlog.wrap_logger(None, processors=[self._keep]),
        )
        self.watch.listeners.append(self._hear)

    async def _hear(self, configuration: LoadedConfiguration) -> None:
        self.heard.append(configuration)

    def _keep(self, _logger: object, _method: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
        self.log.append(dict(event))
        raise structlog.DropEvent

    def put_key(self, text: str) -> None:
        self.kek.write_text(text)
        self.kek.chmod(0o600)

    async def put(self, more: str) -> None:
        self.file.write_text(self.good + more)
        await self.checks()

    async def checks(self, count: int = 3) -> None:
        for _ in range(count):
            await self.watch.check()

    @property
    def events(self) -> list[str]:
        return [line["event"] for line in self.log]

    @property
    def texts(self) -> dict[str, str]:
        return {problem.name: problem.text for problem in self.problems.list_all()}
