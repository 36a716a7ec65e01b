"""Examines a stopped node's files: which copies of the state are good, and how to recover, with the commands.

Nothing is changed. A data file counts as good only after it was read to its end here: every chunk, the digest and the
counts.
"""

import shlex
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from cluster.node.container import is_in_container
from cluster.node.directory import DATA_FILE, RECOVERING, aside_suffix, journal_directory, received_path
from cluster.node.errors import DataRefusedError
from cluster.raft.entries import configuration_in
from cluster.raft.errors import FrameRefused
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.members.records import MEMBERS
from datastore.datafile import Generations, read_data_file
from datastore.errors import Damaged, DatastoreError, ForeignFile, NotFound
from datastore.files import Files
from datastore.header import Identity
from datastore.journal_recovery import RecoveredLog, read_log
from datastore.wrapping import KeyUnwrapper
from watchword.paths import exists


@dataclass(frozen=True, slots=True)
class FolderBackup:
    """A node's backup folder. `newest` is None if no verified backup was found there in time."""

    folder: Path
    newest: Path | None
    restore_options: tuple[str, ...] = ()  # with which `restore --dir` makes a node like this one

    def describe(self) -> str:
        if self.newest is None:
            return f"no verified backup was found in {self.folder}"
        return f"the newest verified backup is {self.newest}"


@dataclass(frozen=True, slots=True)
class GoodCopy:
    """A good data file. `goes_on`: the journal holds the entries that follow it."""

    path: Path
    index: int
    term: int
    created_ms: int
    members: int
    identity: Identity
    goes_on: bool = False


@dataclass(frozen=True, slots=True)
class ExaminedFiles:
    """The result of examining a node's files.

    `copies` lists the newest first. `problems` lists what would prevent a start, and is empty if the node can start.
    `is_alone` is True if the files prove that this is the only node of its cluster.
    """

    directory: Path
    copies: tuple[GoodCopy, ...]
    problems: tuple[str, ...]
    is_alone: bool = False
    last_index: int = 0  # of the journal, if that is intact

    @property
    def is_good(self) -> bool:
        return not self.problems


def examine(files: Files, directory: Path, keys: KeyUnwrapper) -> ExaminedFiles:
    """Reads all data files and the journal.

    Raises:
        DatastoreError: a problem other than damage: a wrong key, a newer format, permissions, a disk that fails.
    """
    current = directory / DATA_FILE
    older = [Path(each.path) for each in Generations(files, str(directory)).list_older()]
    received = [Path(received_path(directory))] if files.exists(received_path(directory)) else []
    # If a crash came between the renames of two data files, a start uses the newest of the older ones.
    first = older[0] if older and not files.exists(str(current)) else current
    paths = (*received, *dict.fromkeys((current, first)), *older)
    outcomes = {path: _read_copy(files, path, keys) for path in paths}
    copies = [outcome for outcome in outcomes.values() if isinstance(outcome, GoodCopy)]
    first_outcome = outcomes[first]
    problems = [first_outcome] if isinstance(first_outcome, str) else []
    copies.sort(key=lambda copy: -copy.index)
    log = _read_journal(files, directory, keys, copies, problems)
    is_alone = False
    last_index = 0
    if log is not None:
        last_index = log.base_index + len(log.entries)
        copies = [_match_with_journal(copy, log) for copy in copies]
        is_alone = _is_alone(copies[0], log)
        can_start = any(copy.goes_on for copy in copies if copy.path in (first, *received))
        if not problems and not can_start:
            problems.append(f"{first} and the journal do not belong together")
    if problems:  # the empty state with which a node joined is of no use for recovery
        copies = [copy for copy in copies if copy.index]
    return ExaminedFiles(directory, tuple(copies), tuple(problems), is_alone, last_index)


def _read_copy(files: Files, path: Path, keys: KeyUnwrapper) -> GoodCopy | str:
    """Read a data file to its end. Returns the copy, or the problem with it."""
    try:
        with read_data_file(files, str(path), keys, None, SCHEMA_VERSION) as reader:
            members = sum(1 for record in reader.records() if record[0] == MEMBERS.name)
            position = reader.summary.position
            return GoodCopy(path, position.index, position.term, reader.created_ms, members, reader.identity)
    except (Damaged, NotFound, ForeignFile) as error:
        return error.problem


def _read_journal(
    files: Files, directory: Path, keys: KeyUnwrapper, copies: list[GoodCopy], problems: list[str]
) -> RecoveredLog | None:
    """Read the journal. None if it is damaged, which is added to `problems`, or if no copy tells its cluster."""
    if not copies:
        return None
    try:
        return read_log(files, journal_directory(directory), copies[0].identity, keys)
    except (Damaged, NotFound, ForeignFile) as error:
        problems.append(error.problem)
        return None


def _match_with_journal(copy: GoodCopy, log: RecoveredLog) -> GoodCopy:
    """Return the copy with `goes_on` set if the journal continues it."""
    held = copy.index - log.base_index
    if not 0 <= held <= len(log.entries):
        return copy
    term = log.entries[held - 1].term if held else log.base_term
    return replace(copy, goes_on=term == copy.term)


def _is_alone(copy: GoodCopy, log: RecoveredLog) -> bool:
    """Whether the cluster has one member. Nodes may have joined after `copy`, so later entries are read too."""
    if not copy.goes_on:
        return False
    members = copy.members
    try:
        for entry in log.entries[copy.index - log.base_index :]:
            if (configuration := configuration_in(entry.data)) is not None:
                members = len(configuration.members)
    except FrameRefused:
        return False
    return members == 1


def recovery_options(
    examined: ExaminedFiles,
    configuration: Path,
    now_ms: int,
    *,
    is_service: bool = False,
    backup: FolderBackup | None = None,
) -> list[str]:
    """Return the recovery options, best first. Each says what is lost and includes its command.

    `is_service`: only systemd can start the node. `backup`: what the node's backup folder has.
    """
    start = "systemctl start watchword" if is_service else f"watchword serve --config {configuration}"
    restore = partial(_advise_restore, examined.directory, is_service=is_service)
    from_folder = _advise_restore_from_folder(backup, is_service=is_service)
    if not examined.copies:
        return [_advise_recovery_from_peers(configuration), from_folder or f"if no other node is left: {restore(None)}"]
    directory = examined.directory
    newest = examined.copies[0]
    current = directory / DATA_FILE
    options: list[str] = []
    # If the journal ends before the newest copy, it is an older one, and lacks acknowledged entries.
    if examined.problems and newest.goes_on and newest.path != current:
        set_aside = f"mv {current} {current}{aside_suffix(now_ms)} && " if exists(current) else ""
        options.append(
            f"nothing is lost with {newest.path} (entry {newest.index}), since the journal holds all later entries:"
            f" {set_aside}mv {newest.path} {current} && {start}"
        )
    if not examined.is_alone:
        options.append(_advise_recovery_from_peers(configuration))
    if newest.goes_on:
        options.append(
            f"if no other node is left, restore the cluster from all the data that this node had: {restore(directory)}"
        )
    else:
        if from_folder:
            options.append(from_folder)
        written = datetime.fromtimestamp(newest.created_ms // 1000, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
        options.append(
            f"if no other node is left, and no backup is newer, restore {newest.path}; everything after entry"
            f" {newest.index} ({written}) is lost: {restore(newest.path)}"
        )
    return options


def _advise_restore(directory: Path, source: Path | None, *, is_service: bool) -> str:
    """How to restore from `source`, which is in the node's directory, or else from a backup."""
    if not is_service:
        return f"watchword restore {source or 'BACKUP'} --dir NEW_DIR"
    kept = Path(f"{directory}.before-TIME")
    return (
        f"run `watchword leave --force`, which renames the node's directory to {kept.name}, and then"
        f" `watchword restore --kit KIT {kept / source.relative_to(directory) if source else 'BACKUP'}`"
        " (docs/restore.md; without a recovery kit, docs/by-hand.md#recover-nodes-by-hand)"
    )


def _advise_restore_from_folder(backup: FolderBackup | None, *, is_service: bool) -> str:
    """How to restore the folder's newest verified backup, with the archive after it; empty without such a backup."""
    if backup is None or backup.newest is None:
        return ""
    folder = shlex.quote(str(backup.folder))
    command = f"watchword restore {folder} --dir NEW_DIR {shlex.join(backup.restore_options)}"
    if is_in_container():
        command = f"watchword leave --force && watchword restore {folder}"
    elif is_service:
        command = f"watchword leave --force && watchword restore --kit KIT {folder}"
    return f"if no other node is left, restore {backup.newest.name} and the archive after it: {command}"


def describe_good_copies(good: str, backup: FolderBackup | None) -> str:
    """Name the node's own good copies. If it has none, name its newest verified backup."""
    if good:
        return good
    return "none" if backup is None else f"no file of this node, and {backup.describe()}"


def _advise_recovery_from_peers(configuration: Path) -> str:
    return (
        "if the cluster's other nodes are running, this node can get its data from them, with an operator's profile:"
        f" watchword node recover --dir {configuration.parent}"
    )


def advise_on_interrupted_recovery(directory: Path, configuration: Path) -> list[str]:
    """Return the instruction to finish an interrupted recovery, or an empty list if there is none."""
    if not exists(directory / RECOVERING):
        return []
    return [f"a recovery was interrupted; finish it: watchword node recover --dir {configuration.parent}"]


def explain_damage(
    error: Exception,
    files: Files,
    directory: Path,
    keys: KeyUnwrapper,
    configuration: Path,
    find_backup: Callable[[], FolderBackup | None] = lambda: None,
    *,
    is_service: bool = False,
) -> str:
    """One line: the error, the last known good copy, and the command that lists the recovery options."""
    if instructions := advise_on_interrupted_recovery(directory, configuration):
        return f"{error}. {instructions[0]}"
    what = f"{error}."
    if isinstance(error, Damaged | DataRefusedError):
        what = f"{error.problem}; nothing was changed."
    try:
        copies = examine(files, directory, keys).copies
    except DatastoreError as further:
        return f"{what} The other copies could not be examined: {further}"
    older = f", and {len(copies) - 1} more" if len(copies) > 1 else ""
    backup = None if copies else find_backup()
    good = describe_good_copies(f"{copies[0].path} (entry {copies[0].index}){older}" if copies else "", backup)
    if from_folder := _advise_restore_from_folder(backup, is_service=is_service):
        good += f"; {from_folder}"
    return f"{what} Last known good: {good}; for the recovery options, run: watchword diagnose --config {configuration}"
