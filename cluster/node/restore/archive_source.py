"""Recovers the state from a directory of backups and archive files."""

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace

from cluster.node.errors import DataRefusedError, DirectoryError, NodeError
from cluster.node.histories.choosing import (
    NO_CHOICE,
    HistorySelector,
    Undecided,
    choose_histories,
    format_time,
    limit_to_origin,
    select_cluster_histories,
)
from cluster.node.histories.history import History
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore import renamed_files
from cluster.node.restore.state_copy import (
    COPY_ERRORS,
    AfterMomentError,
    RecoveredState,
    StateCopy,
    read_copy,
)
from cluster.node.restore.survey import survey
from cluster.node.storage.replay import EVERYTHING, OnEntry, Until, replay
from datastore.archive import ArchiveReader, read_archive
from datastore.backups.listing import (
    ArchiveFile,
    BackupFile,
    IncarnationFiles,
    Listing,
    last_reachable_index,
    list_directory,
    read_entries,
)
from datastore.backups.names import parse_backup_name
from datastore.errors import (
    ArchiveGap,
    ArchivesDiffer,
    Damaged,
    DatastoreError,
    ForeignFile,
    StorageFailed,
    WrongKey,
)
from datastore.files import Files
from datastore.recipients import OpeningKeys
from datastore.wrapping import KeyUnwrapper

ARCHIVE = "archive"
UNREAD_INCARNATIONS_MAX = 1_000
_AFTER_MOMENT = " was made after the recovery target"


def recover_from_archive(
    files: Files,
    directory: str,
    keys: KeyUnwrapper,
    until: Until = EVERYTHING,
    on_progress: OnProgress = no_progress,
    choice: HistorySelector = NO_CHOICE,
) -> RecoveredState:
    """Recovers the state at the recovery target from a directory of backups and archive files.

    1. Choose the history, as `histories.choosing` describes.
    2. Take its newest good backup that was not made after the target.
    3. Apply the archived entries that follow the backup, up to the target.

    Raises as `recover_source`.
    """
    try:
        return _recover_from_chosen_history(files, directory, keys, until, on_progress, choice)
    except Undecided as error:
        if error.needs_key:
            raise WrongKey(directory, (), keys.ids, f"{directory}: {error}") from error
        raise DirectoryError(f"{directory}: {error}") from error


def _recover_from_chosen_history(
    files: Files, directory: str, keys: KeyUnwrapper, until: Until, on_progress: OnProgress, choice: HistorySelector
) -> RecoveredState:
    """Try the backups of the chosen histories, newest first, and recover from the first one that can be used."""
    listing = list_directory(files, directory)
    files_by_history, problems = find_histories(files, listing, keys, choice)
    wrong_key: WrongKey | None = None
    # The newest backup that another key or a retry might open: its incarnation, log index and problem.
    unread = (0, 0, "")
    candidates = choose_histories(list(files_by_history), choice, until) if files_by_history else ()
    for history, origin in candidates:
        incarnation_files = files_by_history[history]
        passed_over = ""
        target = limit_to_origin(until, origin)
        if not incarnation_files.backups:
            problems.append(
                f"{_first_file(incarnation_files)} is of incarnation {history.counter}, which has no backup"
            )
        for backup in reversed(incarnation_files.backups):
            try:
                copy = _read_backup(files, backup, keys, target, on_progress)
            except AfterMomentError:
                unread = (0, 0, "")  # newer backups were made after the target too
                problems.append(f"{os.path.basename(backup.path)}{_AFTER_MOMENT}")
                continue
            except COPY_ERRORS as error:
                if wrong_key is None and isinstance(error, WrongKey):
                    wrong_key = error
                passed_over = error.problem
                problems.append(passed_over)
                if isinstance(error, WrongKey | StorageFailed):
                    unread = max(unread, (incarnation_files.incarnation_counter, backup.index, passed_over))
                continue
            with _mention_skipped_backup(passed_over):
                on_entry = make_progress_callback(incarnation_files, copy, on_progress)
                problems += apply_archives(files, incarnation_files, copy, keys, directory, target, on_entry)
            if target.index is None:
                _check_not_behind(incarnation_files, copy, unread)
            recovered = _build_recovered_state(files_by_history, incarnation_files, backup, copy, problems)
            if origin is not None and origin.index == copy.state.position.index:
                recovered = replace(recovered, resumed_ms=origin.at_ms, has_next_entry=False)
            # The files with missing changes are sought among the unrecognized ones, so these are listed first.
            unrecognized = renamed_files.list_unrecognized_files(files, directory, listing)
            recovered = replace(recovered, unrecognized=tuple(unrecognized))
            hiding = renamed_files.find_files_with_missing_changes(
                files, directory, incarnation_files, recovered, until, choice
            )
            return replace(recovered, hiding=tuple(hiding))
    if wrong_key is not None:
        raise wrong_key
    raise make_no_backup_error(files_by_history, directory, until, problems, is_running=choice.is_running)


def make_progress_callback(incarnation_files: IncarnationFiles, copy: StateCopy, on_progress: OnProgress) -> OnEntry:
    """Return a callback that reports how far the replay from this copy has got."""
    first = copy.state.position.index
    total = incarnation_files.last_reachable_index(first) - first
    return lambda state, _stamp_ms, _results: on_progress(state.position.index - first, total, "replaying")


@contextmanager
def _mention_skipped_backup(passed_over: str) -> Iterator[None]:
    """Add to a refusal why a later backup was skipped, since that one may bridge the gap in the archive."""
    try:
        yield
    except DataRefusedError as error:
        if not passed_over:
            raise
        raise type(error)(f"a later backup can't be used ({passed_over}), and {error}") from error


def find_histories(
    files: Files, listing: Listing, keys: KeyUnwrapper, choice: HistorySelector
) -> tuple[dict[History, IncarnationFiles], list[str]]:
    """The cluster's histories with their files, and the problems of its unreadable backups. Raises Undecided."""
    surveyed = survey(files, listing.holdings, keys, choice)
    files_by_history = {history: surveyed[history] for history in select_cluster_histories([*surveyed], choice)}
    return files_by_history, [
        error.problem for path, error in listing.unreadable if _may_belong(path, files_by_history)
    ]


def _may_belong(path: str, histories: Collection[History]) -> bool:
    """Whether a backup without a readable header may be one of this cluster."""
    name = parse_backup_name(os.path.basename(path))
    clusters = {history.cluster_id[:8] for history in histories} - {""}
    return name is None or not clusters or name.cluster_prefix in clusters


def _build_recovered_state(
    files_by_history: Mapping[History, IncarnationFiles],
    incarnation_files: IncarnationFiles,
    backup: BackupFile,
    copy: StateCopy,
    problems: list[str],
) -> RecoveredState:
    highest = _highest_incarnation(files_by_history.values(), copy.identity.incarnation_counter, problems)
    backup_indexes = [stored.index for stored in incarnation_files.backups]
    archive_ends = [archive.last_index for archive in incarnation_files.archives]
    newest = max(backup_indexes + archive_ends)
    return RecoveredState(
        ARCHIVE,
        copy.path,
        copy.state,
        copy.identity,
        highest,
        newest
        if incarnation_files.archives or newest > backup.index
        else None,  # a backup alone does not tell what followed it
        passed_over=tuple(problem for problem in problems if not problem.endswith(_AFTER_MOMENT)),
        copy=copy,
        histories=files_by_history,
        has_next_entry=incarnation_files.last_reachable_index(copy.state.position.index) > copy.state.position.index,
        archives=list_applied_archives(incarnation_files, copy),
    )


def list_applied_archives(incarnation_files: IncarnationFiles, copy: StateCopy) -> tuple[str, ...]:
    """The paths of the archive files that have entries between the copy's backup and its present state."""
    after = copy.summary.position.index
    last = copy.state.position.index
    return tuple(
        each.path
        for each in incarnation_files.archives
        if max(each.first_index, after + 1) <= min(each.last_index, last)
    )


NO_GOOD_BACKUP = "holds no good backup"


def make_no_backup_error(
    files_by_history: Mapping[History, IncarnationFiles],
    directory: str,
    until: Until,
    problems: list[str],
    *,
    is_running: bool = False,
) -> NodeError:
    """`is_running`: a drill tests the copies of the running cluster, and has no options that choose others."""
    if not files_by_history and not problems:
        return DirectoryError(
            f"{directory}: is neither a node's directory nor one with backups; specify a backup file, a stopped node's"
            " directory, or the directory of the archive"
        )
    which = ""
    advice = "copy a good backup into it, or name another folder"
    if is_running:
        advice = f"check the storage, and make a new one with `watchword backup create {directory}`"
    elif until != EVERYTHING:
        which = " from before the recovery target"
        advice = "choose a later target; `watchword backup list` shows the backups' times"
    elif len(files_by_history) > 1:
        names = ", ".join(each.name for each in files_by_history)
        which = " of the chosen incarnation"
        advice = f"restore one of {names} with --from-incarnation, or an earlier time with --at"
    reasons = f" ({', '.join(problems)})" if problems else ""
    return DataRefusedError(f"{directory}: {NO_GOOD_BACKUP}{which}{reasons}; {advice}")


def _check_not_behind(incarnation_files: IncarnationFiles, copy: StateCopy, unread: tuple[int, int, str]) -> None:
    """Refuse to restore an older state than that of a backup that is only temporarily unreadable."""
    reached = copy.state.position.index
    incarnation, index, problem = unread
    # If archive files continue past the target, no other backup has more entries before it.
    passes_moment = any(archive.last_index > reached for archive in incarnation_files.archives)
    if (incarnation_files.incarnation_counter, reached) < (incarnation, index) and not passes_moment:
        raise DataRefusedError(
            f"{problem}, and no other file reaches as far; provide that backup's key, or specify {copy.path} to go"
            f" back to entry {reached}"
        )


def _highest_incarnation(incarnations: Iterable[IncarnationFiles], used: int, problems: list[str]) -> int:
    """Return the highest incarnation number in the directory, which the new incarnation must exceed.

    The numbers in names and headers are not authenticated yet, so a number far above `used` is ignored.
    """
    highest = used
    for incarnation_files in incarnations:
        if incarnation_files.incarnation_counter <= used + UNREAD_INCARNATIONS_MAX:
            highest = max(highest, incarnation_files.incarnation_counter)
        else:
            stated = incarnation_files.incarnation_counter
            problems.append(f"{_first_file(incarnation_files)} states incarnation {stated}, which is implausible")
    return highest


def _first_file(incarnation_files: IncarnationFiles) -> str:
    paths = [backup.path for backup in incarnation_files.backups] + [
        archive.path for archive in incarnation_files.archives
    ]
    return os.path.basename(paths[0]) if paths else "nothing"


def _read_backup(
    files: Files, backup: BackupFile, keys: KeyUnwrapper, until: Until, on_progress: OnProgress
) -> StateCopy:
    if until.index is not None and backup.index > until.index:
        raise AfterMomentError
    return read_copy(files, backup.path, keys, until, on_progress)


def apply_archives(
    files: Files,
    incarnation_files: IncarnationFiles,
    copy: StateCopy,
    keys: KeyUnwrapper,
    directory: str,
    until: Until,
    on_entry: OnEntry | None = None,
    on_mismatch: Callable[[str], None] = lambda _path: None,
) -> list[str]:
    """Applies the archived entries after the backup. At the end of each file the running digest must match.

    A damaged file is skipped if others have its entries, as they do once a node has noticed it. Returns their problems.
    `on_mismatch` is told which file has another digest or may be forged, before that is refused.
    """
    proven = copy.state.position
    has_mismatch = False

    def check_digest(reader: ArchiveReader) -> None:
        nonlocal proven, has_mismatch
        summary = reader.summary
        position = copy.state.position
        if position.index != summary.last_index:
            return
        has_mismatch = position.running_digest != summary.running_digest
        if has_mismatch:
            on_mismatch(reader.path)
            raise DataRefusedError(
                f"{reader.path}, written {format_time(summary.created_ms)}, does not continue"
                f" {os.path.basename(copy.path)}, whose history ends at"
                f" {format_time(proven.stamp_ms)}: they have different"
                f" histories; restore that one with --index {proven.index}, or name a later backup of the other one"
            )
        proven = position

    def check_unproven_entries() -> None:
        if has_mismatch:
            return
        if path := _find_possibly_forged_file(files, incarnation_files, copy, keys, proven.index):
            on_mismatch(path)
            raise DataRefusedError(
                f"{path} can't be verified to its end, and no key-encryption key opens it, so it may be forged; replace"
                f" it with a good copy, or restore only the entries before it with --index {proven.index}"
            )

    try:
        problems = _apply_readable_archives(
            files, incarnation_files, copy, keys, directory, until, on_entry, check_digest
        )
    except DatastoreError, NodeError:
        check_unproven_entries()
        raise
    check_unproven_entries()
    return problems


def _find_possibly_forged_file(
    files: Files, incarnation_files: IncarnationFiles, copy: StateCopy, keys: KeyUnwrapper, proven_index: int
) -> str:
    """Return a file that may have supplied forged entries after the last digest that has matched, or an empty string.

    Anyone with the public recovery key can seal a file, but can't know the running digest at its end. A target or
    damage stops the replay before that digest.
    """
    reached = copy.state.position.index
    if reached == proven_index or not isinstance(keys, OpeningKeys) or keys.keks == keys.keys:
        return ""
    used = [
        each for each in incarnation_files.archives if each.first_index <= reached and each.last_index > proven_index
    ]
    path = next((each.path for each in used if not _can_open(files, each, OpeningKeys(keys.keks), copy)), "")
    if not path:
        return ""
    # The entries are genuine after all if the rest of any of these files leads to its digest.
    for archive in used:
        with suppress(DatastoreError, NodeError), read_archive(files, archive.path, keys, copy.identity) as reader:
            state = copy.state.copy()
            replay(state, reader.entries(), archive.path)
            if state.running_digest == reader.summary.running_digest:
                return ""
    return path


def _can_open(files: Files, archive: ArchiveFile, keys: KeyUnwrapper, copy: StateCopy) -> bool:
    with suppress(DatastoreError), read_archive(files, archive.path, keys, copy.identity):
        return True
    return False


def _apply_readable_archives(
    files: Files,
    incarnation_files: IncarnationFiles,
    copy: StateCopy,
    keys: KeyUnwrapper,
    directory: str,
    until: Until,
    on_entry: OnEntry | None,
    check: Callable[[ArchiveReader], None],
) -> list[str]:
    """Apply the archive, leaving out each file that turns out to be unreadable. Returns the problems of those files.

    The restore is refused if entries before the target are then missing, or if files differ.
    """
    archives = incarnation_files.archives
    skipped = dict[ArchiveFile, DatastoreError]()
    while True:
        entries = read_entries(files, archives, keys, copy.identity, copy.state.position.index, check)
        failure: DatastoreError | None = None
        try:
            replay(copy.state, entries, directory, until, on_entry)
        except (Damaged, ForeignFile, StorageFailed) as error:
            damaged = [archive for archive in archives if archive.path == error.path]
            if not damaged:
                raise
            skipped[damaged[0]] = error
            archives = tuple(archive for archive in archives if archive not in damaged)
            continue
        except (ArchiveGap, ArchivesDiffer) as error:
            failure = error
        reached = copy.state.position.index
        if reached != until.index and last_reachable_index(archives, reached) == reached:
            failure = next((error for archive, error in skipped.items() if archive.last_index > reached), failure)
        if failure is None:
            return [error.problem for error in skipped.values()]
        if isinstance(failure, StorageFailed):
            raise failure
        raise DataRefusedError(
            f"{failure.problem}; replace the files with good copies, "
            f"or restore only the entries before that with --index {reached}"
        ) from failure
