"""Finds a cluster's histories in the source, in the site's backup folders, and in renamed node directories."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from cluster.node.errors import DataRefusedError
from cluster.node.events.earlier import KEPT_PREFIX
from cluster.node.restore.archive_source import ARCHIVE, UNREAD_INCARNATIONS_MAX
from cluster.node.restore.source import NODE
from cluster.node.restore.state_copy import Recovered
from cluster.node.restore.traces import Trace, folder_traces, name_only, node_traces
from datastore.backups.files import retry_if_removed
from datastore.errors import DatastoreError
from tools.output import Output
from tools.restore import memory, timed_files
from tools.restore.recovery_key_files import SkippingFiles
from tools.restore.request import Request, Source
from tools.restore.timed_files import TimedFiles
from tools.restore.trails import renamed_directories

FOLDERS_MAX: Final = 8  # later data may name any number of them, and each may stall


class Places:
    """`problems` has the first reason for each place that could not be read completely."""

    def __init__(self, request: Request, source: Source, recovered: Recovered, output: Output) -> None:
        self.keys = source.keys if request.wanted.recovery_key_files else request.keys.opening
        self.traces: list[Trace] = []
        self.problems: dict[Path, str] = {}
        self._source, self._output, self._own = source, output, recovered.identity.incarnation_counter
        self._choice = replace(source.choice, cluster_id=recovered.identity.cluster_id)
        self._timed: dict[Path, TimedFiles] = {}
        self._folders: set[Path] = set()
        files, path = source.files, source.path
        if recovered.kind == NODE:
            self._add(path, partial(node_traces, files, path, self.keys, self._choice))
        elif recovered.kind == ARCHIVE:
            self._add(path, partial(folder_traces, files, path, self.keys, self._choice, recovered.histories))
            if isinstance(files, SkippingFiles):  # the names and headers of the skipped files still count
                self._add(path, partial(folder_traces, TimedFiles(), path, self.keys, self._choice))
        if (fetched := source.fetched) is not None:
            self._add(path, lambda: (name_only(files, path, each) for each in fetched.histories))
        for each in renamed_directories(request.node_directory) if request.node_directory else ():
            self._add(each, partial(self._read_node, each))

    def add_folders(self, folders: Iterable[Path], *, must_exist: bool = False) -> bool:
        """Look into those that are new. Returns whether any of them has files of the cluster."""
        before = len(self.traces)
        for each in folders:
            if each not in self._folders and len(self._folders) < FOLDERS_MAX:
                self._folders.add(each)
                self._add(each, partial(self._read_folder, each, must_exist=must_exist))
        return len(self.traces) > before

    def check_room(self, trace: Trace, path: str) -> None:
        """Raises DataRefusedError if a backup outside the source doesn't fit into the memory."""
        stamp, available = trace.files.stamp(path), memory.available_bytes()
        if trace.place != self._source.path and stamp and available is not None:
            try:
                memory.check_fits(memory.needed_bytes(stamp.size_bytes, has_files_in_memory=False), available)
            except memory.TooLittleMemory as error:
                raise DataRefusedError(error.message) from error

    def list_warnings(self) -> list[str]:
        silent = f"it has not answered for {timed_files.ANSWER_S:.0f} seconds"
        stalled = {place: silent for place, files in self._timed.items() if files.has_stalled}
        return [
            f"later data in {place} can't be read ({why}), so used codes and undone changes may be overlooked; make it"
            " readable if you can, and if only that place shows an earlier restore, use --incarnation"
            for place, why in (self.problems | stalled).items()
        ]

    def _add(self, place: Path, read: Callable[[], Iterable[Trace]]) -> None:
        try:
            for each in retry_if_removed(read):
                if each.history.counter <= self._own + UNREAD_INCARNATIONS_MAX:
                    self.traces.append(each)
        except DatastoreError as error:
            self.problems.setdefault(place, error.problem)

    def _read_node(self, directory: Path) -> Iterable[Trace]:
        """A failover keeps the files of the incarnation before it in a subfolder."""
        files = self._timed.setdefault(directory, TimedFiles())
        if files.timed(str(directory), directory.is_dir):
            kept = (directory / each for each in files.list(str(directory)) if each.startswith(KEPT_PREFIX))
            for each in (directory, *kept):
                yield from node_traces(files, each, self.keys, self._choice)

    def _read_folder(self, folder: Path, *, must_exist: bool) -> list[Trace]:
        files, found = self._timed.setdefault(folder, TimedFiles(folder)), []
        if stamp := files.stamp(str(folder)):
            with suppress(DatastoreError):
                if stamp.is_same_file(self._source.files.stamp(str(self._source.path))):
                    return []
            self._output.note(f"Looking for later data in {folder}.")
            found = folder_traces(files, folder, self.keys, self._choice)
        if must_exist and not found:
            self.problems[folder] = "the site's backup folder is not mounted, or has no backups"
        return found
