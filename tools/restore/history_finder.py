"""Finds a cluster's histories in the source, in the site's backup folders, and in renamed node directories.

A backup folder is named in the site file, or in a node's own `watchword.toml`. The latter may be lost with its machine,
so the folders that the nodes have reported count too.

No place can stop a restore. One that is unreadable or doesn't answer becomes a warning, and what it has shown until
then still counts.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import DataRefusedError, NodeError
from cluster.node.events.earlier_trails import KEPT_PREFIX
from cluster.node.restore.archive_source import ARCHIVE, UNREAD_INCARNATIONS_MAX
from cluster.node.restore.history_replay import HistoryFiles, HistoryReplay, list_folder_histories, list_node_history
from cluster.node.restore.source import BACKUP, NODE
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.core.errors import DamagedState
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from datastore.backups.files import retry_if_removed
from datastore.errors import DatastoreError
from datastore.files import FileVersion
from datastore.recipients import OpeningKeys
from tools.output import Output
from tools.restore import files_with_timeout, memory
from tools.restore.files_with_timeout import FilesWithTimeout
from tools.restore.recovery_key_files import SkippingFiles
from tools.restore.request import OpenedSource, RestoreRequest
from tools.restore.site_folder import backup_folder_of, former_folders, reported_folders
from tools.restore.trails import renamed_directories
from watchword.paths import PathUnreadable, is_dir

FOLDERS_MAX: Final = 8  # later data may name any number of them, and each may stall


class HistoryFinder:
    """Collects in `found` what each place has of each history. `keys` are those that may open these files."""

    def __init__(
        self, request: RestoreRequest, source: OpenedSource, recovered: RecoveredState, output: Output
    ) -> None:
        self.keys = source.keys if request.wanted.recovery_key_files else request.keys.opening
        self.found: list[HistoryFiles] = []
        self._request = request
        self._source = source
        self._recovered = recovered
        self._output = output
        self._choice = replace(source.choice, cluster_id=recovered.identity.cluster_id)
        self._problems: dict[Path, str] = {}
        self._timed_files: dict[Path, FilesWithTimeout] = {}
        self._searched_folders: set[Path] = set()
        self._foreign_entries: dict[Path, ForeignEntry | None] = {}

    def search_known_places(self) -> None:
        """Search every place that is known before any later data is read."""
        self._search_source()
        if self._request.node_directory is not None:
            self._search_renamed(self._request.node_directory)
            if self._request.node_folder == self._source.path:  # a failover that leaves the node's reverted history
                self._search(self._request.node_directory, partial(self._list_node, self._request.node_directory))
        state = self._recovered.state
        site_folder = backup_folder_of(state)
        self.search_folders(filter(None, [site_folder, self._request.node_folder]), must_exist=True)
        nodes_folders = [*self._list_configured_folders(), *reported_folders(state)]
        self.search_folders(nodes_folders, must_exist=site_folder is None)  # otherwise they may be former ones
        self.search_folders(former_folders(state))

    def search_folders(self, folders: Iterable[Path], *, must_exist: bool = False) -> bool:
        """Search the backup folders that are new. Returns whether any of them has files of the cluster."""
        count_before = len(self.found)
        for folder in map(_resolve_parent_steps, folders):
            if folder not in self._searched_folders and len(self._searched_folders) < FOLDERS_MAX:
                self._searched_folders.add(folder)
                self._search(folder, partial(self._list_folder, folder, must_exist=must_exist))
        return len(self.found) > count_before

    def check_room(self, part: HistoryFiles, backup_path: str) -> None:
        """Raises DataRefusedError if a backup outside the source doesn't fit into the memory."""
        stamp = part.files.read_version(backup_path)
        available_bytes = memory.available_bytes()
        if part.place == self._source.path or stamp is None or available_bytes is None:
            return
        needed_bytes = memory.needed_bytes(stamp.size_bytes, has_files_in_memory=False)
        try:
            memory.check_fits(needed_bytes, available_bytes)
        except memory.TooLittleMemory as error:
            raise DataRefusedError(error.message) from error

    def read_foreign_entry(self, node: HistoryFiles) -> ForeignEntry | None:
        """The entry of another history that a stopped node has recorded. The first call loads the node's state."""
        if node.place not in self._foreign_entries:
            replay = HistoryReplay([node], OpeningKeys(self.keys.keks), self.check_room, may_skip=True)
            try:
                last = replay.replay_to_end(None, lambda _state: None)
            except DamagedState:
                last = None  # the replay of its history reports that
            self._foreign_entries[node.place] = foreign_entry(last.state) if last else None
        return self._foreign_entries[node.place]

    def note_problem(self, place: Path, reason: str) -> None:
        """Note that a place could not be read completely. Its first reason is kept."""
        self._problems.setdefault(place, reason)

    def list_warnings(self) -> list[str]:
        reasons = dict(self._problems)
        for place, files in self._timed_files.items():
            if files.has_stalled:
                reasons[place] = f"it has not answered for {files_with_timeout.ANSWER_S:.0f} seconds"
        return [
            f"later data in {place} can't be read ({reason}), so revocations and used codes may be overlooked; make"
            " it readable if you can, and if only that place shows an earlier attempt, restore with --incarnation"
            for place, reason in reasons.items()
        ]

    def _search_renamed(self, node_directory: Path) -> None:
        try:
            renamed = renamed_directories(node_directory)
        except PathUnreadable as error:
            self.note_problem(
                node_directory.parent, f"it can't be listed ({error.strerror}), and may hold former nodes"
            )
            return
        for directory in renamed:
            self._search(directory, partial(self._list_node, directory))

    def _search_source(self) -> None:
        """Search the source itself, unless it is a single backup, which has nothing after its own state."""
        files = self._source.files
        path = self._source.path
        if self._recovered.kind == NODE:
            self._search(path, partial(list_node_history, files, path, self.keys, self._choice))
        elif self._recovered.kind == ARCHIVE:
            surveyed = self._recovered.histories
            self._search(path, partial(list_folder_histories, files, path, self.keys, self._choice, surveyed))
            if isinstance(files, SkippingFiles):  # the names and headers of the skipped files still count
                self._search(path, partial(list_folder_histories, FilesWithTimeout(), path, self.keys, self._choice))
        if self._source.fetched is not None:  # the off-site storage may have histories that were not fetched
            stored = [HistoryFiles.from_name(files, path, history) for history in self._source.fetched.histories]
            self._search(path, lambda: stored)

    def _list_configured_folders(self) -> Iterator[Path]:
        """List the backup folders that the cluster's nodes on this machine name in their own files."""
        directories = [part.place for part in self.found if part.is_node]
        if self._recovered.kind == BACKUP:
            directories.append(self._source.path.parent)  # it may be a node's data file
        if self._request.node_directory is not None:
            directories.append(self._request.node_directory)  # during a dry run, the former node may still be there
        for directory in dict.fromkeys(directories):
            path = directory / CONFIGURATION_FILE
            files = self._timed_files.setdefault(directory, FilesWithTimeout())
            try:
                if not files.exists(str(path)):
                    continue
                folder = files.call_with_timeout(str(path), partial(load_configuration, path)).backups
            except DatastoreError, NodeError:
                self.note_problem(directory, f"its {CONFIGURATION_FILE} is unusable, and may name a backup folder")
                continue
            if folder is not None:
                yield folder

    def _search(self, place: Path, list_histories: Callable[[], Iterable[HistoryFiles]]) -> None:
        # A file's name may be forged, and must not use up the numbers.
        highest_believed = self._recovered.identity.incarnation_counter + UNREAD_INCARNATIONS_MAX
        try:
            for part in retry_if_removed(list_histories):
                if part.history.counter <= highest_believed:
                    self.found.append(part)
        except DatastoreError as error:
            self.note_problem(place, error.problem)

    def _list_node(self, directory: Path) -> Iterator[HistoryFiles]:
        """List the histories in a node's directory, and in the subfolder where a failover keeps the former files."""
        files = self._timed_files.setdefault(directory, FilesWithTimeout())
        if not files.call_with_timeout(str(directory), partial(is_dir, directory)):
            return
        subfolders = [directory / name for name in files.list(str(directory)) if name.startswith(KEPT_PREFIX)]
        for node_directory in (directory, *subfolders):
            yield from list_node_history(files, node_directory, self.keys, self._choice)

    def _list_folder(self, folder: Path, *, must_exist: bool) -> list[HistoryFiles]:
        files = self._timed_files.setdefault(folder, FilesWithTimeout(folder))
        histories = []
        stamp = files.read_version(str(folder))
        if stamp is not None:
            if self._is_source(stamp):
                return []
            self._output.note(f"Looking for later data in {folder}.")
            histories = list_folder_histories(files, folder, self.keys, self._choice)
        if must_exist and not histories:
            self.note_problem(folder, "the site's backup folder is not mounted, or has no backups")
        return histories

    def _is_source(self, folder_stamp: FileVersion) -> bool:
        try:
            return folder_stamp.is_same_file(self._source.files.read_version(str(self._source.path)))
        except DatastoreError:
            return False


def _resolve_parent_steps(folder: Path) -> Path:
    """Return the path without "..". A node may name its folder relative to its own directory, which may be gone."""
    through_last_step = next((path for path in (folder, *folder.parents) if path.name == os.pardir), None)
    if through_last_step is None:
        return folder
    resolve = partial(os.path.realpath, through_last_step)
    try:
        return Path(FilesWithTimeout().call_with_timeout(str(folder), resolve), folder.relative_to(through_last_step))
    except DatastoreError:
        return folder  # its search reports that
