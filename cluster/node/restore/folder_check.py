"""Checks every file in a directory of backups and archive files. No node has to run.

1. Every backup and every archive file is verified.
2. Archive files that overlap must hold equal entries.
3. The restore's code applies the entries after each incarnation's newest good backup.
4. If all that is in order, each cluster's latest state is read as a drill reads it, which also notices renamed files.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from cluster.node.errors import DataRefusedError, DirectoryError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.archive_source import apply_archives, recover_from_archive
from cluster.node.restore.damage import describe_damage
from cluster.node.restore.state_copy import StateCopy, read_copy
from cluster.node.storage.replay import EVERYTHING
from datastore.archive import verify_archive
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import (
    ArchiveFile,
    Gap,
    IncarnationFiles,
    find_bridging_index,
    find_gaps,
    list_directory,
    read_entries,
)
from datastore.backups.reading_again import reads_again_if_stale
from datastore.errors import ArchiveGap, ArchivesDiffer, Damaged, ForeignFile, NotFound, WrongKey
from datastore.files import Files
from datastore.header import Identity, header_of
from datastore.wrapping import KeyUnwrapper

NOT_GOOD = (Damaged, ForeignFile, ArchivesDiffer, DataRefusedError)


@dataclass(frozen=True, slots=True)
class FoundGap:
    """Entries that no archive file holds. `bridged_at`: the log index of the first backup that includes them."""

    first_index: int
    last_index: int
    bridged_at: int | None


@dataclass(frozen=True, slots=True)
class CheckedIncarnation:
    """The result of checking one incarnation. The field names are also JSON keys.

    `reach` is the last entry that can be restored; None without a valid backup.
    """

    incarnation: int
    prefix: str
    backups: int
    archives: int
    first_index: int | None
    last_index: int | None
    oldest_backup: int | None
    newest_backup: int | None
    reach: int | None
    gaps: tuple[FoundGap, ...]
    problems: tuple[str, ...]
    with_former_key: int = 0  # older files that were not checked

    @property
    def ok(self) -> bool:
        return not self.problems and all(gap.bridged_at is not None for gap in self.gaps)


@reads_again_if_stale
def check_directory(
    files: Files, directory: str, keys: KeyUnwrapper, on_file: Callable[[int, int], None] = lambda _done, _of: None
) -> list[CheckedIncarnation]:
    """Checks every incarnation that has files in the directory, oldest first.

    `on_file` is called with the number of files that were read, and of all files.

    Raises:
        WrongKey, NewerFormat, NewerDataError: the latest state needs another key, or a file a newer release.
        DatastoreError: the directory can't be read.
    """
    listing = list_directory(files, directory)
    total = sum(
        len(incarnation_files.archives) + len(incarnation_files.backups) for incarnation_files in listing.holdings
    )
    done = 0

    def count_file() -> None:
        nonlocal done
        done += 1
        on_file(done, total)

    checked = [
        _IncarnationCheck(files, directory, keys, incarnation_files, count_file).check(
            is_latest=incarnation_files is listing.holdings[-1]
        )
        for incarnation_files in listing.holdings
    ]
    unreadable = tuple(error.problem for _, error in listing.unreadable)
    if unreadable and not checked:
        return [CheckedIncarnation(0, "", 0, 0, None, None, None, None, None, (), unreadable)]
    if unreadable:
        checked[-1] = replace(checked[-1], problems=checked[-1].problems + unreadable)
    if all(each.ok for each in checked):
        latest: dict[str, tuple[int, Identity]] = {}  # by cluster
        for place, incarnation_files in enumerate(listing.holdings):
            if identity := _read_identity(files, incarnation_files):
                latest[identity.cluster_id] = place, identity
        for place, identity in latest.values():
            if checked[place].reach is not None:  # otherwise, it is another cluster with its own key
                checked[place] = replace(
                    checked[place], problems=_find_restore_damage(files, directory, keys, identity)
                )
    return checked


def _find_restore_damage(files: Files, directory: str, keys: KeyUnwrapper, latest: Identity) -> tuple[str, ...]:
    """Restore the cluster in memory, and describe the damage that would make a drill fail."""

    def find_damage(choice: HistorySelector) -> tuple[str, ...]:
        try:
            recovered = retry_if_removed(partial(recover_from_archive, files, directory, keys, choice=choice))
            return tuple(describe_damage(recovered))
        except NOT_GOOD as error:
            return (str(error),)

    try:
        return find_damage(HistorySelector(cluster_id=latest.cluster_id))
    except DirectoryError:  # it is no damage that an operator would have to choose the history
        return find_damage(HistorySelector(latest.name, latest.cluster_id, is_running=True))


def _read_identity(files: Files, incarnation_files: IncarnationFiles) -> Identity | None:
    """Return the identity in the first readable header. All other files must have the same identity."""
    paths = [backup.path for backup in incarnation_files.backups] + [
        archive.path for archive in incarnation_files.archives
    ]
    for path in paths:
        try:
            return header_of(files, path).identity
        except Damaged, NotFound:
            continue
    return None


class _IncarnationCheck:
    """Checks the files of one incarnation, and collects their problems."""

    def __init__(
        self,
        files: Files,
        directory: str,
        keys: KeyUnwrapper,
        incarnation_files: IncarnationFiles,
        count: Callable[[], None],
    ) -> None:
        self._files = files
        self._directory = directory
        self._keys = keys
        self._holding = incarnation_files
        self._count = count
        self._problems: list[str] = []
        self._locked: dict[str, WrongKey] = {}  # the files that need another key, by path

    def check(self, *, is_latest: bool) -> CheckedIncarnation:
        incarnation_files = self._holding
        archives = incarnation_files.archives
        backups = incarnation_files.backups
        newest = self._check_backups()
        self._check_archives()
        after = newest.summary.position.index if newest is not None else -1
        needed = [backup.path for backup in backups if backup.index > after]
        needed += [archive.path for archive in archives if archive.last_index > after]
        wrong_key = next((self._locked[path] for path in needed if path in self._locked), None)
        if wrong_key is not None and is_latest:
            raise wrong_key
        reach = self._apply_archives(newest) if newest is not None and wrong_key is None else None
        if newest is None and wrong_key is None:
            which = f"incarnation {incarnation_files.incarnation_counter}"
            self._problems.append(f"{self._directory} holds no good backup of {which}: make one, or copy one there")
        oldest = backups[0].index if backups else None
        begins_after_backup = bool(archives) and oldest is not None and oldest < archives[0].first_index
        gaps = find_gaps(archives, oldest if begins_after_backup else None)
        return CheckedIncarnation(
            incarnation_files.incarnation_counter,
            incarnation_files.prefix,
            len(backups),
            len(archives),
            archives[0].first_index if archives else None,
            max((archive.last_index for archive in archives), default=None),
            oldest,
            newest.summary.position.index if newest is not None else None,
            reach,
            tuple(self._describe_gap(gap) for gap in gaps),
            tuple(self._problems),
            len(self._locked),
        )

    def _describe_gap(self, gap: Gap) -> FoundGap:
        return FoundGap(gap.first_index, gap.last_index, find_bridging_index(gap, self._holding.backups))

    def _check_backups(self) -> StateCopy | None:
        """Verify all backups, and return the newest good one."""
        newest = None
        for backup in self._holding.backups:
            self._count()
            try:
                newest = read_copy(self._files, backup.path, self._keys, EVERYTHING)
            except NotFound:
                continue  # a node has pruned it meanwhile
            except WrongKey as error:
                self._locked[error.path] = error
            except NOT_GOOD as error:
                self._add_problem(error)
        return newest

    def _check_archives(self) -> None:
        """Verifies each file alone, so that every damaged file is reported, and then compares files that overlap."""
        identity = _read_identity(self._files, self._holding)
        for archive in self._holding.archives:
            self._count()
            self._run_check(partial(verify_archive, self._files, archive.path, self._keys, identity))
        if self._problems or identity is None:
            return
        for section in split_at_gaps([each for each in self._holding.archives if each.path not in self._locked]):
            before = section[0].first_index - 1
            entries = read_entries(self._files, section, self._keys, identity, before)
            self._run_check(partial(deque, entries, maxlen=0))  # reading them all makes the comparison

    def _run_check(self, work: Callable[[], object]) -> None:
        """Run `work`, and add its error to the problems."""
        try:
            work()
        except NotFound:
            return  # a node has pruned or merged the file meanwhile
        except WrongKey as error:
            self._locked[error.path] = error
        except NOT_GOOD as error:
            self._add_problem(error)

    def _add_problem(self, error: Exception) -> None:
        """Add a problem once. The advice in a Damaged error is dropped, because it applies to a node's own files."""
        problem = error.problem if isinstance(error, Damaged) else str(error)
        if problem not in self._problems:
            self._problems.append(problem)

    def _apply_archives(self, newest: StateCopy) -> int:
        """Replay the archive from this backup, and return the log index that a restore reaches."""
        try:
            apply_archives(self._files, self._holding, newest, self._keys, self._directory, EVERYTHING)
        except NotFound:
            pass  # a node has merged the file meanwhile
        except NOT_GOOD as error:
            if not self._problems and not isinstance(error.__cause__, ArchiveGap):  # both are reported already
                self._add_problem(error)
        return newest.state.position.index


def split_at_gaps(archives: Sequence[ArchiveFile]) -> list[list[ArchiveFile]]:
    """Groups of consecutive files without a gap in between."""
    groups: list[list[ArchiveFile]] = []
    reached = -1
    for archive in archives:
        if not groups or archive.first_index > reached + 1:
            groups.append([])
        groups[-1].append(archive)
        reached = max(reached, archive.last_index)
    return groups
