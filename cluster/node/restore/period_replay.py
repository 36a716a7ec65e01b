"""Replays a period from a folder of backups and archive files, so that an observer sees the results of its entries.

It reads the files with the functions of a restore. But a restore needs one unbroken history, while this replays every
history of the cluster, continues with the next backup after a gap, and says what it has left out.
"""

import errno
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, Protocol

from cluster.node.errors import DataRefusedError, DirectoryError, NewerDataError, NodeError
from cluster.node.histories.choosing import HistorySelector, Undecided, find_named_history
from cluster.node.histories.history import History
from cluster.node.histories.line import is_rival
from cluster.node.restore.archive_source import (
    apply_archives,
    find_histories,
    list_applied_archives,
    make_no_backup_error,
)
from cluster.node.restore.state_copy import StateCopy, read_copy
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.apply import State
from cluster.state.core.results import Result
from cluster.state.genesis import GENESIS_INDEX
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import BackupFile, IncarnationFiles, list_archives, list_directory
from datastore.errors import DatastoreError, NotFound, StorageFailed
from datastore.files import Files
from datastore.wrapping import KeyUnwrapper

END_MS: Final = 1 << 62


class Observer(Protocol):
    def on_backup_loaded(self, state: State, last_ms: int) -> None:
        """Called when a backup was loaded. Its history will be replayed up to the time `last_ms` at most."""

    def on_entry_applied(self, state: State, stamp_ms: int, results: Sequence[Sequence[Result]]) -> None:
        """Called after each entry. It may be from before the period, or one that two histories have in common."""

    def on_history_end(self, state: State) -> None:
        """Called when no further entry follows this state."""


@dataclass(slots=True)
class ReplayResult[ObserverT: Observer]:
    """The result of a replay. `missing` has the first and last time of each period left out; these may overlap."""

    observer: ObserverT
    missing: list[tuple[int, int]] = field(default_factory=list)
    covered: list[tuple[int, int]] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    used: set[str] = field(default_factory=set)  # the paths of the files that were replayed
    rivals: list[str] = field(default_factory=list)  # the histories between which a restore would have to choose
    refusal: NodeError | DatastoreError | None = None  # why the last unusable backup was skipped


class _StartOver(Exception):
    """The observer has seen entries of a file that has then turned out not to belong to its history."""


@dataclass(slots=True)
class PeriodReplay[ObserverT: Observer]:
    """Replays the time from `since_ms` to `last_ms`. `check` raises DataRefusedError for a backup of a stranger."""

    files: Files
    directory: str
    keys: KeyUnwrapper
    choice: HistorySelector
    since_ms: int
    last_ms: int
    check: Callable[[StateCopy], None]
    new_observer: Callable[[], ObserverT]
    _foreign: set[str] = field(default_factory=set)

    def run(self) -> ReplayResult[ObserverT]:
        """Replay the period. Raises NodeError or DatastoreError if no backup can be used."""
        while True:
            try:
                return self._replay_all_histories()
            except _StartOver:
                continue  # each time, one more file is left out
            except Undecided as error:
                raise DirectoryError(f"{self.directory}: {error}") from error

    def _replay_all_histories(self) -> ReplayResult[ObserverT]:
        holdings, problems = retry_if_removed(
            lambda: find_histories(self.files, list_directory(self.files, self.directory), self.keys, self.choice)
        )
        if not any(each.backups for each in holdings.values()):
            raise make_no_backup_error(holdings, self.directory, EVERYTHING, problems)
        problems += (f"{path} does not continue the history before it" for path in sorted(self._foreign))
        result = ReplayResult(self.new_observer(), problems=problems)
        histories = [find_named_history([*holdings], self.choice)] if self.choice.incarnation else [*holdings]
        used: list[History] = []
        for history in sorted(histories, key=lambda each: (each.counter, each.written_ms or 0)):
            has_ended = bool(history.pieces) and (history.written_ms or END_MS) < self.since_ms
            if has_ended or not self._replay_history(history, holdings[history], result):
                continue
            if rivals := [earlier.name for earlier in used if is_rival(earlier, history)]:
                result.rivals = sorted({*result.rivals, *rivals, history.name})
            used.append(history)
        if result.refusal and not used:
            raise result.refusal
        periods = (*result.missing, *_find_uncovered_periods(result.covered))
        result.missing = [(first, last) for first, last in periods if first <= self.last_ms and last >= self.since_ms]
        return result

    def _replay_history(
        self, history: History, incarnation_files: IncarnationFiles, result: ReplayResult[ObserverT]
    ) -> bool:
        """Replay one history. Returns whether it has a usable backup."""
        origin = history.origins.get(history.counter)
        is_used = False
        # How far the replay has got:
        index = origin.index if origin else GENESIS_INDEX
        at_ms = origin.at_ms if origin else 0
        for backup in self._order_backups(history, incarnation_files):
            if at_ms > self.last_ms:
                break
            if is_used and backup.index <= index:
                continue
            copy = self._load_backup(backup, result)
            if copy is None:
                continue
            if backup.index > index:
                began_ms = copy.state.position.stamp_ms
                result.missing.append((at_ms if is_used or origin else began_ms, began_ms))
                at_ms = began_ms
            result.observer.on_backup_loaded(copy.state, min(self.last_ms, history.written_ms or END_MS))
            has_passed = self._replay_archive(history, incarnation_files, copy, result)
            result.observer.on_history_end(copy.state)
            end_ms = max(copy.state.position.stamp_ms, self.last_ms + 1 if has_passed else at_ms)
            result.covered.append((at_ms, end_ms))
            index = copy.state.position.index
            at_ms = end_ms
            is_used = True
            del copy  # so that only one state is in memory at a time
        return is_used

    def _order_backups(self, history: History, incarnation_files: IncarnationFiles) -> list[BackupFile]:
        """The backups from before the period, newest first, and then the others, oldest first."""
        early = {each.path for each in history.pieces if each.is_backup and (each.end.stamp_ms or 0) < self.since_ms}
        before = [each for each in reversed(incarnation_files.backups) if each.path in early]
        return before + [each for each in incarnation_files.backups if each.path not in early]

    def _load_backup(self, backup: BackupFile, result: ReplayResult[ObserverT]) -> StateCopy | None:
        try:
            copy = read_copy(self.files, backup.path, self.keys, EVERYTHING)
            self.check(copy)
        except (NodeError, DatastoreError) as error:
            result.problems.append(error.problem)
            result.refusal = error.with_traceback(None)  # the traceback would keep the state in memory
            return None
        return copy

    def _replay_archive(
        self, history: History, incarnation_files: IncarnationFiles, copy: StateCopy, result: ReplayResult[ObserverT]
    ) -> bool:
        """Apply the archive as far as it can be read. Returns whether it has reached the end of the period."""
        until = Until(stamp_ms=self.last_ms)
        archives = incarnation_files.archives
        on_entry = result.observer.on_entry_applied
        while True:
            incarnation_files = replace(
                incarnation_files, archives=tuple(each for each in archives if each.path not in self._foreign)
            )
            try:
                result.problems += apply_archives(
                    self.files, incarnation_files, copy, self.keys, self.directory, until, on_entry, self._leave_out
                )
            except (DatastoreError, DataRefusedError, NewerDataError) as error:
                # During a long replay, a running cluster merges the newest files into larger ones.
                is_stale = isinstance(error, StorageFailed) and error.errno == errno.ESTALE
                is_merged = (isinstance(error, NotFound) or is_stale) and not history.branch
                if is_merged:
                    listed_before = archives
                    archives = list_archives(self.files, self.directory, copy.identity)
                    if archives != listed_before:
                        continue
                result.problems.append(error.problem)
                return False
            finally:
                result.used.update((copy.path, *list_applied_archives(incarnation_files, copy)))
            return incarnation_files.last_reachable_index(copy.state.position.index) > copy.state.position.index

    def _leave_out(self, path: str) -> None:
        self._foreign.add(path)
        raise _StartOver


def _find_uncovered_periods(covered: Sequence[tuple[int, int]]) -> Iterator[tuple[int, int]]:
    """Yield the periods before, between and after the covered ones."""
    reached_ms = 0
    for first_ms, last_ms in sorted(covered):
        if first_ms > reached_ms:
            yield reached_ms, first_ms
        reached_ms = max(reached_ms, last_ms)
    yield reached_ms, END_MS
