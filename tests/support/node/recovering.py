"""Recovers a state from backups or from a stopped node."""

from pathlib import Path

from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import RecoveredState
from cluster.node.storage.replay import Until
from cluster.state.apply import State
from datastore.backups.files import BackupFiles
from tests.support.node.stopped import KEYS


def recover(source: Path, until: Until | None = None) -> RecoveredState:
    return recover_source(BackupFiles(), source, KEYS, until or Until())


def same(state: State, other: State) -> bool:
    return state.position == other.position and list(state.records()) == list(other.records())
