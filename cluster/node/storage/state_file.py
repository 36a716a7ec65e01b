"""Writes the replicated state to a data file, and loads it from one."""

import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import Final

from cluster.node.errors import DataRefusedError, NewerDataError
from cluster.node.interpreter import without_collections
from cluster.node.progress import OnProgress, no_progress
from cluster.state.apply import DamagedState, NewerState, Position, Record, Snapshot, State
from cluster.state.core.command_registry import CommandRegistry
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.handlers import CURRENT
from cluster.state.migrations import migrate_records
from datastore import datafile
from datastore.datafile import DataFileReader, DataFileSummary, Identity, no_pause, read_data_file, write_data_file
from datastore.files import Files
from datastore.wrapping import KeyRing, KeyUnwrapper, Random

PROGRESS_RECORDS: Final = 1_000


@dataclass(frozen=True, slots=True)
class DataFile:
    """What a node knows of its current data file."""

    position: Position
    created_ms: int
    size_bytes: int
    key_number: int = 0  # of the data key that the file is sealed under


def write_snapshot(
    files: Files,
    path: str,
    identity: Identity,
    keys: KeyRing,
    random: Random,
    snapshot: Snapshot,
    created_ms: int,
    pause: Callable[[], None] = no_pause,
    on_progress: OnProgress = no_progress,
) -> DataFileSummary:
    """Writes, syncs and reads back a new data file at `path`. See `datastore.datafile.write_data_file`.

    `pause` lets other threads run, and may raise an error to abandon the file. `on_progress` counts records.
    """
    reached = snapshot.position
    position = datafile.Position(reached.index, reached.term, reached.stamp_ms, reached.running_digest)
    written = itertools.count(0, datafile.RECORDS_PER_PAUSE)
    total = snapshot.count

    def before_next_records() -> None:
        pause()
        on_progress(min(next(written), total), total, "writing")

    records = snapshot.records(pause)
    return write_data_file(
        files, path, identity, keys, random, SCHEMA_VERSION, position, created_ms, records, before_next_records
    )


def load_data_file(
    files: Files,
    path: str,
    keys: KeyUnwrapper,
    expected: Identity | None,
    vocabulary: CommandRegistry = CURRENT,
    on_progress: OnProgress = no_progress,
) -> tuple[State, DataFile, DataFileReader]:
    """The state in a data file, what is known of the file, and its reader, which has read the whole file.

    Raises:
        DatastoreError: the file is missing, damaged, foreign, newer, or sealed under another key.
        DataRefusedError: the file's records are not a valid state.
        NewerDataError: a newer version wrote the records.
    """
    with read_data_file(files, path, keys, expected, SCHEMA_VERSION) as reader, without_collections():
        records = migrate_records(chain.from_iterable(_read_records(reader, on_progress)), reader.schema)
        try:
            state = State.load(reader.position, records, vocabulary)
        except NewerState as error:
            raise NewerDataError(f"{path}: was written by a newer version ({error}); install that version") from error
        except DamagedState as error:
            raise DataRefusedError(f"{path}: its records contradict each other ({error}); use another copy") from error
    identity = state.identity
    if Identity(identity.cluster_id, identity.incarnation_counter, identity.incarnation_id) != reader.identity:
        raise DataRefusedError(f"{path}: its header and its contents name different clusters; use another copy")
    data_file = DataFile(state.position, reader.created_ms, size_of(files, path), reader.data_key.number)
    return state, data_file, reader


def _read_records(reader: DataFileReader, on_progress: OnProgress) -> Iterator[tuple[Record, ...]]:
    records = reader.records()
    while batch := tuple(islice(records, PROGRESS_RECORDS)):
        on_progress(*reader.progress, "reading")
        yield batch


def size_of(files: Files, path: str) -> int:
    file = files.open(path, writable=False)
    try:
        return file.size()
    finally:
        file.close()
