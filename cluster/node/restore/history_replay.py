"""Lists what folders and stopped nodes hold of a cluster's histories, and replays one history across these places.

Unlike the reading of a source, a replay never refuses. It gets as far as it can, and notes what it had to leave out.

For example, the backup folder has a backup at entry 100 and the archive up to entry 180, and a stopped node's journal
has the entries 150 to 200. The replay loads the backup, applies the archive, and takes the last 20 entries from the
journal. If the archive ended at entry 140, the replay would stop there, and go on with the next backup or data file.
"""

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from cluster.node.backup.log_positions import LogFile, points_of
from cluster.node.directory import journal_directory
from cluster.node.errors import NodeError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.histories.history import History, histories_of
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore.archive_source import apply_archives, make_progress_callback
from cluster.node.restore.source import data_files_of
from cluster.node.restore.state_copy import AfterMomentError, StateCopy, read_copy
from cluster.node.restore.survey import survey
from cluster.node.storage.replay import EVERYTHING, Until, replay
from cluster.raft.entries import NO_OP
from cluster.state.apply import State
from cluster.state.codes_used_later import shows_all_use
from cluster.state.tokens.records import TOKENS
from datastore.archive import read_archive
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import BackupFile, IncarnationFiles, list_archives, list_directory
from datastore.backups.names import find_embedded_backup_name, parse_backup_name
from datastore.errors import DatastoreError, WrongKey
from datastore.files import Files
from datastore.generations import parse_data_file_place
from datastore.header import Identity, header_of
from datastore.journal_recovery import read_log
from datastore.wrapping import KeyUnwrapper


@dataclass(frozen=True, slots=True, eq=False)
class HistoryFiles:
    """The files that one place has of one history. `last_index` may rest on names alone.

    A node's data files stand in `holding` as its backups, and its journal takes the place of the archive.
    """

    files: Files
    place: Path
    history: History
    holding: IncarnationFiles
    last_index: int
    is_node: bool = False

    @classmethod
    def from_name(cls, files: Files, place: Path, history: History) -> HistoryFiles:
        """A history of which the place has nothing that can be read."""
        return cls(files, place, history, IncarnationFiles(history.counter, history.prefix), 0)

    def agrees_with(self, other: HistoryFiles) -> bool:
        """Whether both can belong to one history."""
        if self.history.incarnation != other.history.incarnation:
            return False
        return all(self.history.line.admits(point) for piece in other.history.pieces for point in piece.points)

    def has_entries_from(self, index: int) -> bool:
        """Whether the place's entries begin at or before this one."""
        return any(piece.points[0].index <= index for piece in self.history.pieces if not piece.is_backup)

    def list_key_ids(self) -> Iterator[tuple[int, tuple[str, ...]]]:
        """The keys in the headers, by log index.

        Older archive and data files may have been sealed again with newer keys. So a node counts only with its newest
        data file, and the keys of all archive files count as if they had been used just before the last entry.
        """
        if self.is_node:
            for newest in self.holding.backups[-1:]:
                yield self.last_index, newest.key_ids
            return
        for backup in self.holding.backups:
            yield backup.index, backup.key_ids
        all_key_ids: set[str] = set()
        for archive in self.holding.archives:
            try:
                key_ids = header_of(self.files, archive.path).kek_ids
            except DatastoreError:
                continue
            all_key_ids.update(key_ids)
            if archive is self.holding.archives[-1]:
                yield archive.last_index - 1, tuple(all_key_ids)
                yield archive.last_index, key_ids


class ReadProblem(NamedTuple):
    """Why some files of a place were left out."""

    place: Path
    reason: str


# Listing


def list_folder_histories(
    files: Files,
    folder: Path,
    keys: KeyUnwrapper,
    choice: HistorySelector,
    surveyed: Mapping[History, IncarnationFiles] | None = None,
) -> list[HistoryFiles]:
    """The histories of the choice's cluster, including those of damaged and renamed backups. Raises DatastoreError."""
    listing = list_directory(files, str(folder), choice.cluster_id)
    holdings = surveyed or survey(files, listing.holdings, keys, choice)
    histories = []
    for history, incarnation_files in holdings.items():
        if history.cluster_id in {"", choice.cluster_id}:
            ends = [backup.index for backup in incarnation_files.backups]
            ends += [archive.last_index for archive in incarnation_files.archives]
            histories.append(HistoryFiles(files, folder, history, incarnation_files, max(ends)))

    # A backup that can't be read, or that was renamed, still shows by its name that an incarnation has existed.
    unreadable_names = [os.path.basename(path) for path, _ in listing.unreadable]
    for file_name in (*listing.others, *unreadable_names):
        name = parse_backup_name(find_embedded_backup_name(file_name) or "")
        if name is None or not choice.cluster_id.startswith(name.cluster_prefix):
            continue
        if all(known.history.counter != name.incarnation_counter for known in histories):
            histories.append(HistoryFiles.from_name(files, folder, History("", name.incarnation_counter, "")))
    return histories


def list_node_history(
    files: Files, directory: Path, keys: KeyUnwrapper, choice: HistorySelector
) -> Iterator[HistoryFiles]:
    """The history of a stopped node of the choice's cluster. Raises DatastoreError after yielding what can be read."""
    data_files = []
    identity = None
    header_error = None
    for path in data_files_of(files, directory):
        try:
            header = header_of(files, path)
            identity, index = parse_data_file_place(header, path)
        except DatastoreError as error:
            header_error = error
        else:
            data_files.append(BackupFile(index, path, header.kek_ids))
    if identity is not None and identity.cluster_id == choice.cluster_id:
        yield from _list_with_journal(files, directory, keys, identity, sorted(data_files))
    elif header_error is not None:
        raise header_error


def _list_with_journal(
    files: Files, directory: Path, keys: KeyUnwrapper, identity: Identity, data_files: Sequence[BackupFile]
) -> Iterator[HistoryFiles]:
    incarnation_files = IncarnationFiles(
        identity.incarnation_counter, identity.incarnation_id[:8], (), tuple(data_files)
    )
    history = next(iter(survey(files, [incarnation_files], keys)))
    journal = journal_directory(directory)
    journal_error = None
    try:
        # Every entry counts. The last ones of a reverted node contradict nothing once it has passed the folder's end.
        points = tuple(points_of(read_log(files, journal, identity, keys).entries))
        if points:
            history = histories_of(history, [*history.pieces, LogFile(journal, points, is_backup=False)])[0]
    except DatastoreError as error:
        journal_error = error
    last_index = max(history.last_index, data_files[-1].index)
    yield HistoryFiles(files, directory, history, incarnation_files, last_index, is_node=True)
    if journal_error is not None and not history.needs_key:  # the replay reports a missing key, if it needs this node
        raise journal_error


def group_by_history(found: Iterable[HistoryFiles]) -> list[list[HistoryFiles]]:
    """Group the files of all places, oldest incarnation first. Those from before a fork belong to both histories."""
    groups: list[list[HistoryFiles]] = []
    for part in sorted(found, key=lambda part: (part.history.counter, -(part.history.written_ms or 0))):
        fitting = [group for group in groups if all(member.agrees_with(part) for member in group)]
        for group in fitting:
            group.append(part)
        if not fitting:
            groups.append([part])
    return groups


def join_parts(parts: Sequence[HistoryFiles]) -> History:
    """One history, with what all its places know of its dates and origins."""
    histories = [part.history for part in parts]
    longest = max(histories, key=lambda each: each.last_index)
    return replace(
        longest,
        began_ms=min(filter(None, (each.began_ms for each in histories if each.origin)), default=longest.began_ms),
        written_ms=max(filter(None, (each.written_ms for each in histories)), default=None),
        origins=max((each.origins for each in histories), key=len),
    )


def find_last_shared_entry(node: HistoryFiles, folder: HistoryFiles, keys: KeyUnwrapper, identity: Identity) -> int:
    """The index of the last entry that both a node's journal and a folder's archive have, or 0 if none can be read."""
    try:
        log = read_log(node.files, journal_directory(node.place), identity, keys)
    except DatastoreError:
        return 0  # the replay reports that
    in_journal = {entry.index: entry for entry in log.entries}
    first_index = min(in_journal, default=0)
    shared_index = 0
    for archive in folder.holding.archives:
        if archive.last_index < first_index or archive.first_index > node.last_index:
            continue
        with suppress(DatastoreError), read_archive(folder.files, archive.path, keys, identity) as reader:
            for entry in reader.entries():
                if entry.index not in in_journal:
                    continue
                if entry != in_journal[entry.index]:
                    return shared_index
                if entry.data != NO_OP:  # the leaders of two histories may each have written this
                    shared_index = max(shared_index, entry.index)
    return shared_index


# Replaying


@dataclass(slots=True)
class HistoryReplay:
    """Replays one history from its `parts`, which are the files that each place has of it.

    - `check_room` is called before a backup is loaded, and may raise NodeError.
    - `may_skip`: the newest backup may stand for all entries before it.

    Afterward, `problems` has all that was left out, `lacks_key` says whether another key could have read more, and
    `used_places` where backups or entries were read. `has_diverged`: some entries were those of another history.
    """

    parts: Sequence[HistoryFiles]
    keys: KeyUnwrapper
    check_room: Callable[[HistoryFiles, str], None]
    on_progress: OnProgress = no_progress
    may_skip: bool = False
    problems: list[ReadProblem] = field(default_factory=list)
    lacks_key: bool = False
    has_diverged: bool = False
    used_places: list[Path] = field(default_factory=list)

    @property
    def has_advanced(self) -> bool:
        return bool(self.used_places)

    def replay_to_end(
        self, start: StateCopy | None, on_load: Callable[[State], None], until: Until = EVERYTHING
    ) -> StateCopy | None:
        """Continue `start`, which changes, or else the first backup. After a gap, go on with the next backup.

        `on_load` gets each state that is loaded, before any entry is applied to it. Returns None if there is no state.
        If the replay stops `until` some entry, call this again for the rest.
        """
        copy = start
        obstacles = []
        if copy is not None:
            copy = self._skip_to_newest_backup(copy, on_load, until)
            obstacles = self._apply_entries(copy, until)
        for backup, part in self._list_backups():
            if copy is not None and backup.index <= copy.state.position.index:
                continue
            loaded = self._load_or_note_problem(part, backup, until)
            if loaded is None:
                continue
            self.used_places.append(part.place)
            on_load(loaded.state)
            copy = self._skip_to_newest_backup(loaded, on_load, until)
            obstacles = self._apply_entries(copy, until)
        if until == EVERYTHING:
            self.problems += obstacles  # only the last ones, since a backup has bridged the others
        return copy

    def replay_to_index(self, index: int, known: StateCopy | None = None) -> StateCopy | None:
        """The state at exactly this entry, or None. `known` is a state of this history, which is not changed."""
        copy = self._load_nearest_before(index, known)
        if copy is None:
            return None
        self._apply_entries(copy, Until(index))
        return copy if copy.state.position.index == index else None

    def _load_nearest_before(self, index: int, known: StateCopy | None) -> StateCopy | None:
        if known is not None and known.state.position.index > index:
            known = None
        known_index = -1 if known is None else known.state.position.index
        for backup, part in reversed(self._list_backups()):
            if known_index < backup.index <= index:
                loaded = self._load_or_note_problem(part, backup)
                if loaded is not None:
                    return loaded
        return None if known is None else replace(known, state=known.state.copy())

    def _skip_to_newest_backup(self, copy: StateCopy, on_load: Callable[[State], None], until: Until) -> StateCopy:
        """Return the newest backup if it shows the same as the entries before it, and is quicker. Otherwise `copy`."""
        # Loading a token takes less time than applying an entry.
        quicker_after = copy.state.position.index + copy.state.count(TOKENS)
        for backup, part in reversed(self._list_backups()):
            if backup.index <= quicker_after or not self.may_skip:
                continue
            try:
                loaded = self._load(part, backup, until)
            except DatastoreError, NodeError, AfterMomentError:
                continue  # the replay reports what it needs and can't read
            if not shows_all_use(copy.state, loaded.state):
                return copy
            self.used_places.append(part.place)
            on_load(loaded.state)
            return loaded
        return copy

    def _list_backups(self) -> list[tuple[BackupFile, HistoryFiles]]:
        """The backups of all places, oldest first."""
        backups = [(backup, part) for part in self.parts for backup in part.holding.backups]
        return sorted(backups, key=lambda pair: pair[0])

    def _load(self, part: HistoryFiles, backup: BackupFile, until: Until) -> StateCopy:
        self.check_room(part, backup.path)
        return read_copy(part.files, backup.path, self.keys, until, self.on_progress)

    def _load_or_note_problem(
        self, part: HistoryFiles, backup: BackupFile, until: Until = EVERYTHING
    ) -> StateCopy | None:
        try:
            return self._load(part, backup, until)
        except AfterMomentError:
            return None
        except (DatastoreError, NodeError) as error:
            self.lacks_key |= isinstance(error, WrongKey)
            self.problems.append(ReadProblem(part.place, error.problem))
            return None

    def _apply_entries(self, copy: StateCopy, until: Until) -> list[ReadProblem]:
        """Apply the entries of all places until none has the next one. Returns why the rest can't be applied."""
        while True:
            reached = copy.state.position.index
            obstacles = self._apply_from_next_place(copy, until)
            if copy.state.position.index == reached:
                return obstacles

    def _apply_from_next_place(self, copy: StateCopy, until: Until) -> list[ReadProblem]:
        """Apply the entries of the first place that continues `copy`. Returns the errors on the way."""
        reached = copy.state.position.index
        obstacles = []
        for part in self.parts:
            if part.last_index <= reached:
                continue
            try:
                retry_if_removed(partial(self._apply_from, part, copy, until))
            except (DatastoreError, NodeError) as error:
                self.lacks_key |= isinstance(error, WrongKey)
                reason = f"{error.problem}, so it is not known which codes were used after entry {reached}"
                obstacles.append(ReadProblem(part.place, reason))
            if copy.state.position.index > reached:
                self.used_places.append(part.place)
                break
        return obstacles

    def _apply_from(self, part: HistoryFiles, copy: StateCopy, until: Until) -> None:
        if part.is_node:
            journal = journal_directory(part.place)
            log = read_log(part.files, journal, copy.identity, self.keys)
            replay(copy.state, log.entries, journal, until)
            return
        folder = str(part.place)
        incarnation_files = part.holding
        if not part.history.branch:  # a running site keeps merging its archive files
            incarnation_files = replace(incarnation_files, archives=list_archives(part.files, folder, copy.identity))
        on_entry = make_progress_callback(incarnation_files, copy, self.on_progress)
        apply_archives(part.files, incarnation_files, copy, self.keys, folder, until, on_entry, self._on_mismatch)

    def _on_mismatch(self, _path: str) -> None:
        self.has_diverged = True
