"""Writes backups in memory, valid or forged, under a key that the test knows."""

import random
from collections.abc import Iterable
from pathlib import Path

from cluster.state.apply import Record, State
from cluster.state.core.records import SCHEMA_VERSION
from datastore.datafile import DataFileSummary, Position, write_data_file
from datastore.header import Identity
from datastore.keys import KeyRing, new_kek
from tests.support.datastore.memory_files import MemoryFiles

PATH = "/backups/it.backup"
CREATED_MS = 1_700_000_100_000


def new_files() -> MemoryFiles:
    files = MemoryFiles(random.Random(1))
    files.make_directory("/backups")
    return files


def new_ring(seed: int = 2) -> KeyRing:
    randbytes = random.Random(seed).randbytes
    return KeyRing.generate(new_kek(randbytes), randbytes)


def identity_of(state: State) -> Identity:
    own = state.identity
    return Identity(own.cluster_id, own.incarnation_counter, own.incarnation_id)


def write_backup(
    files: MemoryFiles,
    state: State,
    keys: KeyRing,
    path: str = PATH,
    *,
    identity: Identity | None = None,
    records: Iterable[Record] | None = None,
    schema: int = SCHEMA_VERSION,
    seed: int = 3,
) -> DataFileSummary:
    """`records` replace those of the state. They are authentic, and may be nonsense."""
    at = state.position
    return write_data_file(
        files,
        path,
        identity or identity_of(state),
        keys,
        random.Random(seed).randbytes,
        schema,
        Position(at.index, at.term, at.stamp_ms, at.running_digest),
        CREATED_MS,
        state.records() if records is None else records,
    )


def on_disk(files: MemoryFiles, directory: Path, name: str = "it.backup", path: str = PATH) -> Path:
    """Copies the backup to a real file."""
    target = directory / name
    target.write_bytes(files.contents(path))
    target.chmod(0o600)
    return target
