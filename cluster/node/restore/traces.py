"""What folders and stopped nodes hold of a cluster's histories, and the replay of one history across these places.

Unlike the reading of a source, a replay never refuses. It gets as far as it can, and notes what it had to leave out.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from cluster.node.backup.log_positions import ENTRIES_AT_EACH_END, Piece, points_of
from cluster.node.directory import journal_directory
from cluster.node.errors import NodeError
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore.archive_source import apply_archives, count_entries
from cluster.node.restore.histories import Choice, History, histories_of
from cluster.node.restore.source import data_files_of
from cluster.node.restore.state_copy import StateCopy, read_copy
from cluster.node.restore.survey import survey
from cluster.node.storage.replay import EVERYTHING, Until, replay
from cluster.state.apply import State
from cluster.state.codes_used_later import shows_all_use
from cluster.state.tokens.records import TOKENS
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import BackupFile, IncarnationFiles, list_archives, list_directory
from datastore.backups.names import backup_name_within, parse_backup_name
from datastore.errors import DatastoreError, WrongKey
from datastore.files import Files
from datastore.generations import place_in
from datastore.header import header_of
from datastore.journal_recovery import read_log
from datastore.wrapping import Opens


@dataclass(frozen=True, slots=True, eq=False)
class Trace:
    """The files that one place has of one history. `last_index` may rest on names alone.

    A node's data files stand in `holding` as its backups, and its journal takes the place of the archive.
    """

    files: Files
    place: Path
    history: History
    holding: IncarnationFiles
    last_index: int
    is_node: bool = False

    def agrees_with(self, other: Trace) -> bool:
        points = (point for piece in other.history.pieces for point in piece.points)
        return self.history.incarnation == other.history.incarnation and all(map(self.history.line.admits, points))

    def list_key_ids(self) -> Iterator[tuple[int, tuple[str, ...]]]:
        """The keys in the headers, by log index. Older archive and data files may have been sealed with newer keys."""
        if self.is_node:
            yield from ((self.last_index, each.key_ids) for each in self.holding.backups[-1:])
            return
        yield from ((each.index, each.key_ids) for each in self.holding.backups)
        earlier = set[str]()
        for each in self.holding.archives:
            with suppress(DatastoreError):
                earlier.update(key_ids := header_of(self.files, each.path).kek_ids)
                if each is self.holding.archives[-1]:
                    yield from ((each.last_index - 1, tuple(earlier)), (each.last_index, key_ids))


def folder_traces(
    files: Files, folder: Path, keys: Opens, choice: Choice, surveyed: Mapping[History, IncarnationFiles] | None = None
) -> list[Trace]:
    """The histories of the choice's cluster, including those of damaged and renamed backups. Raises DatastoreError."""
    listing, found = list_directory(files, str(folder), choice.cluster_id), []
    for history, holding in (surveyed or survey(files, listing.holdings, keys, choice)).items():
        if history.cluster_id in {"", choice.cluster_id}:
            ends = (*(each.index for each in holding.backups), *(each.last_index for each in holding.archives))
            found.append(Trace(files, folder, history, holding, max(ends)))
    for each in (*listing.others, *(os.path.basename(path) for path, _ in listing.unreadable)):
        name = parse_backup_name(backup_name_within(each) or "")
        is_own = name is not None and choice.cluster_id.startswith(name.cluster_prefix)
        if name and is_own and all(it.history.counter != name.incarnation_counter for it in found):
            found.append(name_only(files, folder, History("", name.incarnation_counter, "")))
    return found


def name_only(files: Files, place: Path, history: History) -> Trace:
    return Trace(files, place, history, IncarnationFiles(history.counter, history.prefix), 0)


def node_traces(files: Files, directory: Path, keys: Opens, choice: Choice) -> Iterator[Trace]:
    """The history of a stopped node of the choice's cluster. Raises DatastoreError after yielding what can be read."""
    backups, identity, failure = [], None, None
    for path in data_files_of(files, directory):
        try:
            identity, index = place_in(header := header_of(files, path), path)
            backups.append(BackupFile(index, path, header.kek_ids))
        except DatastoreError as error:
            failure = error
    if identity is not None and identity.cluster_id == choice.cluster_id:
        holding = IncarnationFiles(identity.incarnation_counter, identity.incarnation_id[:8], (), (*sorted(backups),))
        history, journal, failure = next(iter(survey(files, [holding], keys))), journal_directory(directory), None
        try:
            if last := read_log(files, journal, identity, keys).entries[-ENTRIES_AT_EACH_END:]:
                history = histories_of(history, [*history.pieces, Piece(journal, (*points_of(last),), False)])[0]
        except DatastoreError as error:
            failure = None if history.needs_key else error  # the replay reports a missing key, if it needs this node
        yield Trace(files, directory, history, holding, max(history.last_index, max(backups).index), is_node=True)
    if failure is not None:
        raise failure


def by_history(traces: Iterable[Trace]) -> list[list[Trace]]:
    """Group the traces, oldest incarnation first. One from before two histories parted belongs to both."""
    groups: list[list[Trace]] = []
    for trace in sorted(traces, key=lambda each: (each.history.counter, -(each.history.written_ms or 0))):
        fitting = [group for group in groups if all(each.agrees_with(trace) for each in group)]
        for group in fitting:
            group.append(trace)
        if not fitting:
            groups.append([trace])
    return groups


@dataclass(slots=True)
class Replay:
    """Replays one history. `check_room` is called before a backup is loaded, and may raise NodeError.

    `problems` has the place and the reason of all that was left out. `place` has supplied the last entry.
    `may_skip_to` says whether the newest backup of a place may stand for all entries before it.
    """

    traces: Sequence[Trace]
    keys: Opens
    check_room: Callable[[Trace, str], None]
    on_progress: OnProgress = no_progress
    may_skip_to: Callable[[Path], bool] = lambda _place: False
    problems: list[tuple[Path, str]] = field(default_factory=list)
    lacks_key: bool = False
    place: Path | None = None

    def to_end(self, copy: StateCopy | None, on_load: Callable[[State], None]) -> StateCopy | None:
        """Continue `copy`, which changes, or else the first backup. After a gap, go on with the next backup."""
        unread = self._advance(copy := self._skip(copy, on_load), EVERYTHING) if copy else []
        for backup, trace in self._backups():
            if (copy is None or backup.index > copy.state.position.index) and (loaded := self._load(trace, backup)):
                copy, self.place = loaded, trace.place
                on_load(copy.state)
                unread = self._advance(copy := self._skip(copy, on_load), EVERYTHING)
        self.problems += unread
        return copy

    def to_index(self, index: int, known: StateCopy | None = None) -> StateCopy | None:
        """The state at exactly this entry. `known` is a state of this history, which is not changed."""
        known = known if known and known.state.position.index <= index else None
        after = known.state.position.index if known else -1
        loaded = (self._load(trace, it) for it, trace in reversed(self._backups()) if after < it.index <= index)
        if copy := next(filter(None, loaded), None) or (known and replace(known, state=known.state.copy())):
            self._advance(copy, Until(index))
        return copy if copy and copy.state.position.index == index else None

    def _skip(self, copy: StateCopy, on_load: Callable[[State], None]) -> StateCopy:
        """The newest backup, if loading it is quicker than replaying. A token takes less time than an entry."""
        after = copy.state.position.index + copy.state.count(TOKENS)
        for backup, trace in reversed(self._backups()):
            if backup.index > after and self.may_skip_to(trace.place):
                with suppress(DatastoreError, NodeError):  # the replay reports what it needs and can't read
                    if not shows_all_use(copy.state, (loaded := self._read(trace, backup)).state):
                        break
                    self.place = trace.place
                    on_load(loaded.state)
                    return loaded
        return copy

    def _backups(self) -> list[tuple[BackupFile, Trace]]:
        return sorted(((it, each) for each in self.traces for it in each.holding.backups), key=lambda it: it[0])

    def _read(self, trace: Trace, backup: BackupFile) -> StateCopy:
        self.check_room(trace, backup.path)
        return read_copy(trace.files, backup.path, self.keys, EVERYTHING, self.on_progress)

    def _load(self, trace: Trace, backup: BackupFile) -> StateCopy | None:
        try:
            return self._read(trace, backup)
        except (DatastoreError, NodeError) as error:
            self.lacks_key |= isinstance(error, WrongKey)
            self.problems.append((trace.place, error.problem))
        return None

    def _advance(self, copy: StateCopy, until: Until) -> list[tuple[Path, str]]:
        """Apply the entries of all places until none has the next one. Returns why the rest can't be applied."""
        while True:
            reached, unread = copy.state.position.index, []
            for trace in (each for each in self.traces if each.last_index > reached):
                try:
                    retry_if_removed(partial(self._apply, trace, copy, until))
                except (DatastoreError, NodeError) as error:
                    self.lacks_key |= isinstance(error, WrongKey)
                    text = f"{error.problem}, so it is not known which codes were used after entry {reached}"
                    unread.append((trace.place, text))
                if copy.state.position.index > reached:
                    self.place = trace.place
                    break
            else:
                return unread

    def _apply(self, trace: Trace, copy: StateCopy, until: Until) -> None:
        files, holding, place = trace.files, trace.holding, str(trace.place)
        if trace.is_node:
            journal = journal_directory(trace.place)
            replay(copy.state, read_log(files, journal, copy.identity, self.keys).entries, journal, until)
            return
        if not trace.history.branch:  # a running site keeps merging its archive files
            holding = replace(holding, archives=list_archives(files, place, copy.identity))
        apply_archives(files, holding, copy, self.keys, place, until, count_entries(holding, copy, self.on_progress))
