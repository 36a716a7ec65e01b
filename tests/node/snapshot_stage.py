"""A node's data files, with a worker and a disk that the test controls."""

import io
import os
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from cluster.node.logs import make_logger
from cluster.node.storage.data_files import DataFiles
from cluster.node.storage.opened_node import OpenedNode
from cluster.state.apply import State
from datastore.errors import DatastoreError, StorageFailed
from datastore.files import RealFile, RealFiles
from tests.support.node.directories import NOW, advance, append, close


@dataclass
class Worker:
    """Runs work in order, as a `WorkerThread` would, when the test calls `run`."""

    waiting: list[Callable[[], None]] = field(default_factory=list)

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        def run() -> None:
            try:
                result = work()
            except DatastoreError as error:
                failed(error)
            else:
                then(result)

        self.waiting.append(run)

    def run(self) -> None:
        while self.waiting:
            self.waiting.pop(0)()


class FullDisk(RealFiles):
    """A disk on which no file can be created once it is full."""

    full = False

    def create(self, path: str) -> RealFile:
        if self.full:
            raise StorageFailed(path, "create", OSError(28, "full"))
        return super().create(path)


@dataclass
class Stage:
    """A node's data files. The test runs the worker."""

    node: OpenedNode
    directory: Path
    files: FullDisk
    worker: Worker = field(default_factory=Worker)
    transfers: Worker = field(default_factory=Worker)
    pauses: list[None] = field(default_factory=list)
    taken: list[State] = field(default_factory=list)
    published: list[int] = field(default_factory=list)
    failures: list[Exception] = field(default_factory=list)
    may_publish: bool = True

    def __post_init__(self) -> None:
        self.data_files = DataFiles(
            files=self.files,
            opened=self.node,
            worker=self.worker,
            transfers=self.transfers,
            pause=lambda: self.pauses.append(None),
            written=lambda: self.node.journal.written,
            random=os.urandom,
            wall_ms=lambda: NOW,
            take_state=self.taken.append,
            on_published=self.published.append,
            on_failure=self.failures.append,
            log=make_logger(io.StringIO(), "info"),
            may_publish=lambda _: self.may_publish,
        )

    def advance(self, count: int) -> None:
        append(self.node, count)
        advance(self.node.state, self.node)

    def write(self) -> bool:
        begun = self.data_files.write(self.node.state.snapshot())
        self.worker.run()
        return begun

    def names(self) -> set[str]:
        return {path.name for path in self.directory.iterdir() if path.name.startswith("mfa.data")}

    def close(self) -> None:
        self.worker.run()
        self.transfers.run()
        self.data_files.close()
        close(self.node)
