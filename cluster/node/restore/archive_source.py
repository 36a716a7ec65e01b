"""Recovers the state from a directory of backups and archive files."""

from __future__ import annotations

import os
from collections.abc import Sequence
from functools import partial

from cluster.node.errors import DataRefusedError, DirectoryError, NodeError
from cluster.node.restore.state_copy import (
    COPY_ERRORS,
    AfterMomentError,
    Recovered,
    StateCopy,
    ignore,
    note_later_use,
    read_copy,
)
from cluster.node.storage.replay import EVERYTHING, Until, replay
from cluster.node.storage.state_file import OnRecords
from cluster.state.codes_used_later import LaterUse
from datastore.archive import ArchiveReader
from datastore.archive_directory import BackupFile, Holding, Listing, list_directory, read_entries
from datastore.errors import (
    ArchiveGap,
    ArchivesDiffer,
    Damaged,
    DatastoreError,
    ForeignFile,
    NotFound,
    StorageFailed,
    WrongKey,
)
from datastore.files import Files
from datastore.generations import data_file_place
from datastore.wrapping import Opens

ARCHIVE = "archive"
UNREAD_INCARNATIONS_MAX = 1_000
_AFTER_MOMENT = " was made after the recovery target"


def from_archive(
    files: Files, directory: str, keys: Opens, until: Until = EVERYTHING, on_records: OnRecords = ignore
) -> Recovered:
    """Recovers the state at the recovery target from a directory of backups and archive files.

    1. Of the newest incarnation, take the newest good backup that was not made after the target. Only a target time may
       lead into an earlier incarnation; a target log index refers to the newest incarnation.
    2. Apply the archived entries that follow the backup, up to the target.
    3. Read the entries after the target too, to learn which codes were used in them.

    Raises as `recover_source`.
    """
    listing = list_directory(files, directory)
    problems = [error.problem for _, error in listing.unreadable]
    _check_one_cluster(files, listing, directory)
    newest_holding = listing.holdings[-1:]
    wrong_key: WrongKey | None = None
    # The newest backup that another key or a retry might open: its incarnation, log index and problem.
    unread = (0, 0, "")
    for holding in newest_holding if until.index is not None else reversed(listing.holdings):
        if until == EVERYTHING and (holding,) != newest_holding:
            break  # without a target time, a restore never goes back to an earlier incarnation
        for backup in reversed(holding.backups):
            try:
                copy = _read_backup(files, backup, keys, until, on_records)
            except AfterMomentError:
                unread = (0, 0, "")  # newer backups were made after the target too
                problems.append(f"{os.path.basename(backup.path)}{_AFTER_MOMENT}")
                continue
            except COPY_ERRORS as error:
                wrong_key = wrong_key or (error if isinstance(error, WrongKey) else None)
                problems.append(error.problem)
                if isinstance(error, WrongKey | StorageFailed):
                    unread = max(unread, (holding.incarnation_counter, backup.index, problems[-1]))
                continue
            _check_one_restore(listing, holding, directory)
            _apply_archives(files, holding, copy, keys, directory, until)
            if until.index is None:
                _check_not_behind(holding, copy, unread)
            later = LaterUse()
            if until != EVERYTHING:
                incarnations = listing.holdings[listing.holdings.index(holding) :]
                copy = _read_later_use(files, incarnations, copy, keys, directory, later, problems)
            return _recovered(listing, holding, backup, copy, later, problems)
    if wrong_key is not None:
        raise wrong_key
    raise _no_good_backup(listing, directory, until, problems)


def _recovered(
    listing: Listing, holding: Holding, backup: BackupFile, copy: StateCopy, later: LaterUse, problems: list[str]
) -> Recovered:
    highest = _highest_incarnation(listing, copy.identity.incarnation_counter, problems)
    newest = max([*(each.index for each in holding.backups), *(each.last_index for each in holding.archives)])
    return Recovered(
        ARCHIVE,
        copy.path,
        copy.state,
        copy.identity,
        highest,
        newest if holding.archives or newest > backup.index else None,  # a backup alone does not tell what followed it
        passed_over=tuple(problem for problem in problems if not problem.endswith(_AFTER_MOMENT)),
        later=later,
    )


def _no_good_backup(listing: Listing, directory: str, until: Until, problems: list[str]) -> NodeError:
    if not any(holding.backups for holding in listing.holdings) and not problems:
        return DirectoryError(
            f"{directory}: is neither a node's directory nor one with backups; specify a backup file, a stopped node's"
            " directory, or the directory of the archive"
        )
    reasons = list(problems)
    for newest in listing.holdings[-1:]:
        if not newest.backups:
            reasons.append(f"{_first_file(newest)} is of incarnation {newest.incarnation_counter}, which has no backup")
    which, advice = "", "add one"
    if until != EVERYTHING:
        which, advice = " from before the recovery target", "add one, or choose a later target"
    elif len(listing.holdings) > 1:
        which, advice = (
            " of the newest incarnation",
            "add one, or specify an earlier time with --at",
        )
    return DataRefusedError(f"{directory}: holds no good backup{which} ({', '.join(reasons)}); {advice}")


def _check_one_cluster(files: Files, listing: Listing, directory: str) -> None:
    backups = (backup for holding in listing.holdings for backup in holding.backups)
    clusters = {data_file_place(files, backup.path)[0].cluster_id for backup in backups}
    if len(clusters) > 1:
        raise DirectoryError(
            f"{directory}: holds backups of {len(clusters)} clusters; specify one backup file of the right cluster"
        )


def _check_one_restore(listing: Listing, holding: Holding, directory: str) -> None:
    """Refuse files from two restores with the same incarnation number: they do not show which one is in use."""
    for other in listing.holdings:
        if other is not holding and other.incarnation_counter == holding.incarnation_counter:
            raise DirectoryError(
                f"{directory}: {_first_file(holding)} and {_first_file(other)} are of two restores that both began"
                f" incarnation {holding.incarnation_counter}; move the files of the abandoned one elsewhere"
            )


def _check_not_behind(holding: Holding, copy: StateCopy, unread: tuple[int, int, str]) -> None:
    """Refuse to restore an older state than that of a backup that is only temporarily unreadable."""
    reached = copy.state.position.index
    incarnation, index, problem = unread
    # If archive files continue past the target, no other backup has more entries before it.
    passes_moment = any(archive.last_index > reached for archive in holding.archives)
    if (holding.incarnation_counter, reached) < (incarnation, index) and not passes_moment:
        raise DataRefusedError(
            f"{problem}, and no other file reaches as far; provide that backup's key, or specify {copy.path} to go"
            f" back to entry {reached}"
        )


def _highest_incarnation(listing: Listing, used: int, problems: list[str]) -> int:
    """Return the highest incarnation number in the directory, which the new incarnation must exceed.

    The numbers in names and headers are not authenticated yet, so a number far above `used` is ignored.
    """
    highest = used
    for holding in listing.holdings:
        if holding.incarnation_counter <= used + UNREAD_INCARNATIONS_MAX:
            highest = max(highest, holding.incarnation_counter)
        else:
            stated = holding.incarnation_counter
            problems.append(f"{_first_file(holding)} states incarnation {stated}, which is implausible")
    return highest


def _first_file(holding: Holding) -> str:
    paths = [backup.path for backup in holding.backups] + [archive.path for archive in holding.archives]
    return os.path.basename(paths[0]) if paths else "nothing"


def _read_later_use(
    files: Files,
    incarnations: Sequence[Holding],
    copy: StateCopy,
    keys: Opens,
    directory: str,
    later: LaterUse,
    problems: list[str],
) -> StateCopy:
    """Notes in `later` which codes were used after the target, in its incarnation and in all later ones.

    In each incarnation the newest backup that can be read is enough, with the archived entries after it.
    """
    copy, reached = note_later_use(
        copy, later, partial(_apply_all_archives, files, incarnations[0], keys, directory), problems
    )
    for incarnation in incarnations:
        for backup in reversed(incarnation.backups):
            if incarnation is incarnations[0] and backup.index <= reached:
                break
            try:
                newer = read_copy(files, backup.path, keys, EVERYTHING, ignore)
            except NotFound:
                raise
            except (DatastoreError, NodeError) as error:
                problems.append(error.problem)
                continue
            later.take(newer.state)
            note_later_use(newer, later, partial(_apply_all_archives, files, incarnation, keys, directory), problems)
            break
    return copy


def _read_backup(files: Files, backup: BackupFile, keys: Opens, until: Until, on_records: OnRecords) -> StateCopy:
    if until.index is not None and backup.index > until.index:
        raise AfterMomentError
    return read_copy(files, backup.path, keys, until, on_records)


def _apply_all_archives(files: Files, holding: Holding, keys: Opens, directory: str, copy: StateCopy) -> None:
    _apply_archives(files, holding, copy, keys, directory, EVERYTHING)


def _apply_archives(files: Files, holding: Holding, copy: StateCopy, keys: Opens, directory: str, until: Until) -> None:
    """Applies the archived entries after the backup. At the end of each file the running digest must match."""

    def check(reader: ArchiveReader) -> None:
        summary, at = reader.summary, copy.state.position
        if at.index == summary.last_index and at.running_digest != summary.running_digest:
            raise DataRefusedError(
                f"{reader.path}: does not continue {os.path.basename(copy.path)}: they have different histories;"
                " restore from a later backup, or up to the entry before it with --index"
            )

    entries = read_entries(files, holding.archives, keys, copy.identity, copy.state.position.index, check)
    try:
        replay(copy.state, entries, directory, until)
    except (ArchiveGap, ArchivesDiffer, Damaged, ForeignFile) as error:
        what, reached = error.problem, copy.state.position.index
        raise DataRefusedError(
            f"{what}; replace the files with good copies, "
            f"or restore only the entries before that with --index {reached}"
        ) from error
