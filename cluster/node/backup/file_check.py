"""Checks that a file is a whole, valid backup: reads it to its end, decodes every record, and validates the state.

Every data file is a valid backup: what `watchword backup create` made, a node's `mfa.data`, or a copy of it. No node
has to run.
"""

from dataclasses import dataclass

from cluster.node.errors import DataRefusedError
from cluster.node.progress import OnProgress, no_progress
from cluster.node.storage.state_file import load_data_file
from cluster.state.apply import Snapshot, State
from cluster.state.invariants import find_violations
from cluster.state.snapshot_check import find_defect
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS
from datastore.datafile import DataFileSummary, Pause
from datastore.errors import DatastoreError
from datastore.files import Files
from datastore.wrapping import KeyUnwrapper


@dataclass(frozen=True, slots=True)
class CheckedBackup:
    """A valid backup's state, and the summary of its file."""

    state: State
    summary: DataFileSummary

    @property
    def users(self) -> int:
        return self.state.count(USERS)

    @property
    def tokens(self) -> int:
        return self.state.count(TOKENS)


def check_backup(files: Files, path: str, keys: KeyUnwrapper, on_progress: OnProgress = no_progress) -> CheckedBackup:
    """The backup at `path`, of any cluster.

    Raises:
        DatastoreError: the file is missing, truncated, damaged, newer, or sealed under another key.
        NewerDataError: a newer version wrote the records.
        DataRefusedError: the records are not a valid state.
    """
    files.forget_cached(path)
    state, _, reader = load_data_file(files, path, keys, None, on_progress=on_progress)
    check_state(state, path, on_progress)
    return CheckedBackup(state, reader.summary)


def check_state(state: State, path: str, on_progress: OnProgress) -> None:
    """Raises DataRefusedError if the state of the file at `path` violates an invariant."""
    violation = next(find_violations(state, lambda done, total: on_progress(done, total, "checking")), None)
    if violation is not None:
        raise DataRefusedError(f"{path}: its state is invalid: {violation}; use another copy")


class NotRestorable(DatastoreError):
    """A restore would refuse the cluster's present data."""


def check_snapshot(snapshot: Snapshot, pause: Pause) -> None:
    """Raises NotRestorable unless a backup of this snapshot would pass `check_backup`."""
    if defect := find_defect(snapshot, pause):
        raise NotRestorable(
            f"a restore would refuse the cluster's data ({defect}); keep the nodes running and the older backups, and"
            " report this defect"
        )
