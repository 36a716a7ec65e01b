"""Recovers the state from the source of a restore.

A source is a backup or another data file, a stopped node's directory, or a directory of backups and archive files. It
is never changed, and every file is verified before use. Of several copies, the newest good one that was not made after
the recovery target is used. Damaged copies are reported.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from cluster.node.directory import DATA_FILE, JOURNAL, holder_of, journal_directory, received_path
from cluster.node.errors import DataRefusedError, DirectoryError, NewerDataError
from cluster.node.histories.choosing import NO_CHOICE, HistorySelector
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore.archive_source import ARCHIVE, recover_from_archive
from cluster.node.restore.state_copy import (
    COPY_ERRORS,
    AfterMomentError,
    RecoveredState,
    StateCopy,
    read_copy,
)
from cluster.node.storage.replay import EVERYTHING, Until, replay
from cluster.raft.entries import stamp_of
from cluster.raft.errors import FrameRefused
from datastore.archive import SUFFIX as ARCHIVE_SUFFIX
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import BACKUP_SUFFIX
from datastore.backups.reading_again import reads_again_if_stale
from datastore.datafile import Generations
from datastore.errors import Damaged, NotFound, WrongKey
from datastore.files import Files
from datastore.folder_owner import is_folder
from datastore.journal_recovery import RecoveredLog, read_log
from datastore.wrapping import KeyUnwrapper

NODE = "node"
BACKUP = "backup"


@reads_again_if_stale
def recover_source(
    files: Files,
    source: Path,
    keys: KeyUnwrapper,
    until: Until = EVERYTHING,
    on_progress: OnProgress = no_progress,
    choice: HistorySelector = NO_CHOICE,
) -> RecoveredState:
    """The state at the target `until`; by default, the latest.

    Raises NodeError or DatastoreError if the source has no such state. The message says what to do.
    """
    if not is_folder(source):
        recovered = recover_from_file(files, str(source), keys, until, on_progress)
    elif _is_node(files, source):
        recovered = recover_from_node(files, source, keys, until, on_progress)
    elif not _has_backups(files, source) and files.exists(str(source / NODE / DATA_FILE)):
        raise DirectoryError(f"{source}: the node's files are in its subfolder; specify {source / NODE}")
    else:
        recovered = retry_if_removed(
            partial(recover_from_archive, files, str(source), keys, until, on_progress, choice)
        )
    source_incarnation = recovered.identity.name
    if recovered.kind != ARCHIVE and choice.incarnation not in {"", source_incarnation}:
        raise DirectoryError(
            f"{source}: is of incarnation {source_incarnation}; leave out --from-incarnation, or specify a folder"
        )
    reached = recovered.state.position.index
    if until.index is not None and reached < until.index:
        raise DataRefusedError(
            f"{source}: ends at entry {reached}, before entry {until.index}; omit --index, or specify a source that"
            " has later entries"
        )
    return recovered


def recover_from_file(
    files: Files, path: str, keys: KeyUnwrapper, until: Until = EVERYTHING, on_progress: OnProgress = no_progress
) -> RecoveredState:
    """Recover the state from a backup or another data file. Raises the same errors as `recover_source`."""
    try:
        copy = read_copy(files, path, keys, until, on_progress)
    except AfterMomentError:
        raise DataRefusedError(
            f"{path}: was made after the recovery target; specify an older backup, or the directory of the archive"
        ) from None
    return RecoveredState(
        BACKUP, path, copy.state, copy.identity, copy.identity.incarnation_counter, summary=copy.summary, copy=copy
    )


# A stopped node


def _is_node(files: Files, directory: Path) -> bool:
    """Whether this is a node's directory. A data file copied into a backup directory does not make it one."""
    names = files.list(str(directory))
    journal = JOURNAL in names
    data_file = any(name == DATA_FILE or name.startswith(f"{DATA_FILE}.") for name in names)
    return (journal and data_file) if _has_backups(files, directory) else (journal or data_file)


def _has_backups(files: Files, directory: Path) -> bool:
    return any(name.endswith((BACKUP_SUFFIX, ARCHIVE_SUFFIX)) for name in files.list(str(directory)))


def recover_from_node(
    files: Files, directory: Path, keys: KeyUnwrapper, until: Until = EVERYTHING, on_progress: OnProgress = no_progress
) -> RecoveredState:
    """Recover the state from a stopped node's directory. Raises the same errors as `recover_source`."""
    journal_path = journal_directory(directory)
    holder = holder_of(directory)
    if holder is not None:
        raise DirectoryError(f"{directory}: is in use by process {holder}; stop that node first")
    if not files.exists(journal_path):
        raise NotFound(journal_path, f"restore from {directory / DATA_FILE} alone; all later changes are lost")
    with _lock_journal(files, journal_path):
        return read_node(files, directory, keys, until, on_progress)


@contextmanager
def _lock_journal(files: Files, journal_path: str) -> Iterator[None]:
    """Keeps a node from starting with these files."""
    lock = files.lock(journal_path)
    try:
        yield
    finally:
        lock.release()


def read_node(
    files: Files, directory: Path, keys: KeyUnwrapper, until: Until = EVERYTHING, on_progress: OnProgress = no_progress
) -> RecoveredState:
    """Recover the state from a node's directory without locking it. This may fail if the node runs."""
    journal_path = journal_directory(directory)
    log: RecoveredLog | None = None
    problems: list[str] = []
    wrong_key: WrongKey | None = None
    has_newer_copies = False
    for path in data_files_of(files, directory):
        try:
            copy = read_copy(files, path, keys, until, on_progress)
        except AfterMomentError:
            has_newer_copies = True
            continue
        except NewerDataError:
            raise
        except COPY_ERRORS as error:
            if wrong_key is None and isinstance(error, WrongKey):
                wrong_key = error
            problems.append(error.problem)
            continue
        if log is None:
            log = _read_journal(files, journal_path, copy, keys)
        if copy.state.position.index > log.last[0]:
            return _recover_without_journal(copy, log, journal_path, problems)
        problem = _describe_gap(copy, log)
        if problem is None:
            return _recover_with_journal(copy, log, journal_path, until, problems)
        problems.append(problem)
    if wrong_key is not None:
        raise wrong_key
    if has_newer_copies:
        problems.append("its newer data files were written after the recovery target")
    raise DataRefusedError(
        f"{directory}: no data file of this node can be used with its journal"
        f" ({'; '.join(problems) or 'it has none'}); restore from a backup"
    )


def _read_journal(files: Files, journal_path: str, copy: StateCopy, keys: KeyUnwrapper) -> RecoveredLog:
    """Read the journal. If it is damaged or lost, the error says that the copy can be restored without it."""
    remedy = (
        f"restore from {copy.path} alone (entry {copy.state.position.index}), or from a backup or an archive that is"
        " newer; all later changes are lost"
    )
    try:
        return read_log(files, journal_path, copy.identity, keys)
    except Damaged as error:
        raise Damaged(error.path, error.offset, error.what, remedy) from error
    except NotFound as error:
        raise NotFound(error.path, remedy) from error


def _recover_without_journal(
    copy: StateCopy, log: RecoveredLog, journal_path: str, problems: list[str]
) -> RecoveredState:
    """Recover the state from the data file alone, because the journal is older and ends before it."""
    index = copy.state.position.index
    problems.append(f"{journal_path} ends at entry {log.last[0]}, before {copy.path}")
    return RecoveredState(
        NODE,
        copy.path,
        copy.state,
        copy.identity,
        copy.identity.incarnation_counter,
        index,
        None,
        tuple(problems),
        copy=copy,
    )


def data_files_of(files: Files, directory: Path) -> list[str]:
    """The paths of the data files, newest first: a received one, the current one, and the generations before it."""
    current = str(directory / DATA_FILE)
    newest = [path for path in (received_path(directory), current) if files.exists(path)]
    return newest + [older.path for older in Generations(files, str(directory)).list_older()]


def _describe_gap(copy: StateCopy, log: RecoveredLog) -> str | None:
    """The problem if the journal does not continue the data file; None if it does."""
    position = copy.state.position
    last_index, _ = log.last
    if not log.base_index <= position.index <= last_index:
        return (
            f"{copy.path} ends at entry {position.index}, the journal holds entries {log.base_index + 1} to"
            f" {last_index}"
        )
    held = position.index - log.base_index
    term = log.entries[held - 1].term if held else log.base_term
    if term != position.term:
        return f"{copy.path} and the journal have different histories at entry {position.index}"
    return None


def _recover_with_journal(
    copy: StateCopy, log: RecoveredLog, journal_path: str, until: Until, problems: list[str]
) -> RecoveredState:
    """Apply the journal to the copy, up to the target."""
    replay(copy.state, log.entries, journal_path, until)
    newest_ms = None
    for entry in reversed(log.entries):
        try:
            newest_ms = stamp_of(entry.data)
        except FrameRefused:
            break  # an entry after the target, which is not applied
        if newest_ms is not None:
            break
    return RecoveredState(
        NODE,
        copy.path,
        copy.state,
        copy.identity,
        copy.identity.incarnation_counter,
        log.last[0],
        newest_ms,
        tuple(problems),
        copy=copy,
    )
