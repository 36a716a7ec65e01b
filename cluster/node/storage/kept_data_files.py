"""Tracks the data files that a running node expects in its directory, and replaces the current one.

All methods run in the worker thread that writes data files, so `expected` matches the disk unless another program
changed the files.
"""

from dataclasses import dataclass

from structlog.typing import FilteringBoundLogger

from cluster.node.directory import aside_suffix
from datastore.datafile import Generations, Identity
from datastore.errors import DatastoreError, StorageFailed
from datastore.files import File, Files
from datastore.generations import data_file_place


@dataclass(frozen=True, slots=True)
class ExpectedDataFiles:
    """The log indexes of the current data file and of the generations before it."""

    current: int
    generations: tuple[int, ...]

    @property
    def oldest_index(self) -> int:
        return min(self.current, *self.generations) if self.generations else self.current


class KeptDataFiles:
    """Tracks the node's data files. Only the worker thread changes `expected`; any thread may read it."""

    def __init__(
        self, files: Files, generations: Generations, identity: Identity, current: int, log: FilteringBoundLogger
    ) -> None:
        self._files = files
        self.generations = generations
        self._identity = identity
        self._log = log
        self.expected = ExpectedDataFiles(current, self._older_indexes())

    def _older_indexes(self) -> tuple[int, ...]:
        return tuple(generation.index for generation in self.generations.list_older())

    def publish(self, path: str, index: int, wall_ms: int, aside: str | None) -> File:
        """Makes a verified file the current data file, and opens it.

        If the file in its place is not the one that this node wrote, that file is set aside. `aside` is given if this
        is known already: the suffix that the old file gets.
        """
        if aside is None and self._is_current_as_expected():
            self.generations.publish(path)
        else:
            if aside is None:
                self._log.error("damage_found", file=self.generations.path, reason="changed since it was written")
            self.generations.replace_current(path, aside or aside_suffix(wall_ms))
        self.expected = ExpectedDataFiles(index, self._older_indexes())
        return self._files.open(self.generations.path, writable=False)

    def _is_current_as_expected(self) -> bool:
        """Whether the current data file's header is the expected one. The contents are not checked."""
        try:
            identity, index = data_file_place(self._files, self.generations.path)
        except StorageFailed:
            raise
        except DatastoreError:
            return False
        return (identity, index) == (self._identity, self.expected.current)

    def set_aside(self, path: str, index: int, aside: str) -> None:
        """Renames a generation that is damaged, or that this node did not write."""
        self.generations.set_aside(path, aside)
        self.forget(index)

    def forget(self, index: int) -> None:
        """Stop expecting the generation at that index."""
        left = tuple(each for each in self.expected.generations if each != index)
        self.expected = ExpectedDataFiles(self.expected.current, left)
