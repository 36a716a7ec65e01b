"""One copy of the state, read whole. Each source of a restore has one or more copies."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.node.backup.file_check import check_backup
from cluster.node.errors import DataRefusedError
from cluster.node.histories.history import History
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore.revocations.model import Revocation
from cluster.node.storage.replay import Until
from cluster.state.apply import State
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.members.origins import TakenLine
from datastore.backups.listing import IncarnationFiles
from datastore.datafile import DataFileSummary, Identity, read_data_file
from datastore.errors import Damaged, StorageFailed, WrongKey
from datastore.files import Files
from datastore.wrapping import KeyUnwrapper

# Errors of one copy, after which another copy may still be good.
COPY_ERRORS = (Damaged, DataRefusedError, StorageFailed, WrongKey)


@dataclass(frozen=True, slots=True)
class RecoveredState:
    """The state at the recovery target.

    - `newest_index` is the last entry that the source knows of; None if it does not tell.
    - `highest_incarnation` is the highest one in the source.
    - `passed_over` lists the damaged copies, with the reasons.
    - `later` has the use of tokens after the target, and `revocations` those that stay, once the caller has them.
    - `line` is what the new incarnation records of the later histories, and of the operator's answer.
    - `continued_from` names the other places whose later entries were applied to the source.
    - `unrecognized` names the files in a folder that are neither backups nor archive files.
    - `hiding` names those of them that are renamed files of this cluster, with changes that the restore should have.
    - `archives` are the paths of the archive files whose entries were applied to `file`.
    - `has_next_entry`: a folder has the entry after the recovery point, so none is missing before the target.
    - `summary` is that of the file, if the source is a single one.
    - `resumed_ms` is when a restore or failover went on with this state, if it stands for that later incarnation.
    - `copy` and a folder's `histories` let the caller read on after the target.
    """

    kind: str
    file: str
    state: State
    identity: Identity
    highest_incarnation: int
    newest_index: int | None = None
    newest_stamp_ms: int | None = None
    passed_over: tuple[str, ...] = ()
    later: LaterTokenUse = field(default_factory=LaterTokenUse)
    unrecognized: tuple[str, ...] = ()
    hiding: tuple[str, ...] = ()
    summary: DataFileSummary | None = None
    archives: tuple[str, ...] = ()
    has_next_entry: bool = False
    resumed_ms: int = 0
    copy: StateCopy | None = None
    histories: Mapping[History, IncarnationFiles] | None = None
    revocations: tuple[Revocation, ...] = ()
    line: TakenLine = field(default_factory=TakenLine)
    continued_from: tuple[str, ...] = ()

    @property
    def entries_left_out(self) -> int | None:
        return None if self.newest_index is None else max(0, self.newest_index - self.state.position.index)


@dataclass(frozen=True, slots=True)
class StateCopy:
    """A data file that was read to its end."""

    path: str
    state: State
    summary: DataFileSummary

    @property
    def identity(self) -> Identity:
        return self.summary.identity


class AfterMomentError(Exception):
    """The copy was made after the recovery target."""


def read_copy(
    files: Files, path: str, keys: KeyUnwrapper, until: Until, on_progress: OnProgress = no_progress
) -> StateCopy:
    """Reads a whole data file. Raises AfterMomentError before that if the file's position is after the target."""
    with read_data_file(files, path, keys, None) as reader:
        if not until.admits(reader.position.index, reader.position.stamp_ms):
            raise AfterMomentError
    checked = check_backup(files, path, keys, on_progress)
    return StateCopy(path, checked.state, checked.summary)
