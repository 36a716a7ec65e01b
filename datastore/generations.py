"""The current data file, `mfa.data`, and the verified ones before it, `mfa.data.<index>`."""

import contextlib
import os
import re
from typing import NamedTuple

import msgpack

from datastore.errors import Damaged, NotFound, OlderThanCurrent
from datastore.files import Files
from datastore.header import KIND_DATA, UNPACK_LIMITS, Header, Identity, header_of

TEMPORARY_SUFFIX = ".tmp"


class Generation(NamedTuple):
    """A data file, and the log index in its header. The index is authenticated only when the file is read."""

    path: str
    index: int  # type: ignore[assignment]  # hides tuple.index


class Generations:
    """The data files of one node in `directory`. `keep` is their number, the current one included.

    Call `recover` once, before any other method.
    """

    def __init__(self, files: Files, directory: str, name: str = "mfa.data", keep: int = 3) -> None:
        assert keep >= 1, "the current data file is always kept"
        self._files = files
        self._directory = directory
        self._name = name
        self.keep = keep
        self._older_name_pattern = re.compile(re.escape(name) + r"\.(\d+)")

    @property
    def path(self) -> str:
        """The path of the current data file."""
        return os.path.join(self._directory, self._name)

    def temporary_path(self, unique: str) -> str:
        """A path to write the next data file to, before `publish`. `recover` removes such files after a crash."""
        return os.path.join(self._directory, f"{self._name}.{unique}{TEMPORARY_SUFFIX}")

    def recover(self) -> None:
        """Cleans up after a crash.

        If there are older data files and no current one, the crash came while the current one was being replaced. The
        newest of the older ones gets its name back.
        """
        for name in self._files.list(self._directory):
            if name.startswith(self._name + ".") and name.endswith(TEMPORARY_SUFFIX):
                self._files.remove(os.path.join(self._directory, name))
        previous = self._list_previous()
        if not self._files.exists(self.path) and previous:
            self._files.replace(previous[0].path, self.path)
        self._files.sync_directory(self._directory)

    def list_all(self) -> list[Generation]:
        """All data files, newest first. The first one is the current data file."""
        current = [Generation(self.path, self._index_of(self.path))] if self._files.exists(self.path) else []
        return current + self._list_previous()

    def list_older(self) -> list[Generation]:
        """The data files before the current one, newest first. Reads names only, so the current one may be damaged."""
        return self._list_previous()

    def publish(self, temporary_path: str) -> None:
        """Makes a verified, synced file the current one.

        The file before it becomes a generation, and surplus generations are removed. Raises OlderThanCurrent, without a
        change, if the file has a lower log index than the current one.
        """
        index = self._index_of(temporary_path)
        if self._files.exists(self.path):
            current_index = self._index_of(self.path)
            if index < current_index:
                raise OlderThanCurrent(temporary_path, index, current_index)
            if index > current_index:
                self._keep_as_generation(f"{self.path}.{current_index}")
        self._files.replace(temporary_path, self.path)
        self._files.sync_directory(self._directory)
        for surplus in self._list_previous()[self.keep - 1 :]:
            with contextlib.suppress(NotFound):  # another program has removed it
                self._files.remove(surplus.path)
        self._files.sync_directory(self._directory)

    def _keep_as_generation(self, generation: str) -> None:
        """Gives the current file the name of a generation as well, durably, before a new file takes `mfa.data`.

        The file has both names until then. So there is a complete `mfa.data` at every moment, also for backup programs.
        """
        if self._files.exists(generation):
            return  # a crash came after this step, here or in `replace_current`: the file has the same log index
        if not self._files.link(self.path, generation):
            self._files.replace(self.path, generation)
        self._files.sync_directory(self._directory)

    def replace_current(self, temporary_path: str, aside: str) -> None:
        """Makes a verified, synced file the current one if the old one is damaged or was replaced.

        The old file is renamed: `aside` is appended to its name. Before that the new file becomes a generation. So
        after a crash a start finds either the damage as it was, or the new file.
        """
        generation = f"{self.path}.{self._index_of(temporary_path)}"
        self._files.replace(temporary_path, generation)
        self._files.sync_directory(self._directory)
        self.set_aside(self.path, aside)
        self._files.replace(generation, self.path)
        self._files.sync_directory(self._directory)

    def set_aside(self, path: str, aside: str) -> None:
        """Renames a damaged file, so that no start uses it. Ignored if the file is gone."""
        with contextlib.suppress(NotFound):
            self._files.replace(path, path + aside)
        self._files.sync_directory(self._directory)

    def oldest_index(self) -> int:
        """Return the lowest log index of all data files. The journal must hold the entries after it."""
        generations = self.list_all()
        if not generations:
            raise NotFound(self.path, "this node has no data file: restore it, or let the node join as a new member")
        return min(generation.index for generation in generations)

    def _list_previous(self) -> list[Generation]:
        matches = ((name, self._older_name_pattern.fullmatch(name)) for name in self._files.list(self._directory))
        generations = [
            Generation(os.path.join(self._directory, name), int(match[1])) for name, match in matches if match
        ]
        return sorted(generations, key=lambda generation: -generation.index)

    def _index_of(self, path: str) -> int:
        return data_file_place(self._files, path)[1]


def data_file_place(files: Files, path: str) -> tuple[Identity, int]:
    """The cluster and the log index in the header of a data file. Needs no key, and authenticates nothing."""
    return parse_data_file_place(header_of(files, path), path)


def parse_data_file_place(header: Header, path: str) -> tuple[Identity, int]:
    """Like `data_file_place`, for a header that was read already."""
    try:
        index, _term = msgpack.unpackb(header.attributes, **UNPACK_LIMITS)
        if header.kind == KIND_DATA and isinstance(index, int):
            return header.identity, index
    except (ValueError, TypeError, msgpack.UnpackException) as error:
        raise Damaged(path, 0, "the header does not state the log index") from error
    raise Damaged(path, 0, "it is not a data file")
