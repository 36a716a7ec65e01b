"""Opens a stopped node's files: every file is verified before anything uses it.

A node never starts empty, and never starts with less than it had. If a file can't be read whole, the start is refused,
the error names the file, and nothing is changed. DESIGN.md lists what a crash at each step leaves.
"""

from dataclasses import dataclass, replace
from pathlib import Path

from cluster.node.directory import journal_directory, received_path
from cluster.node.errors import DataRefusedError, NewerDataError
from cluster.node.key_ring import ring_of
from cluster.node.progress import OnProgress, no_progress
from cluster.node.storage.state_file import DataFile, load_data_file
from cluster.raft.entries import stamp_of
from cluster.raft.errors import FrameRefused
from cluster.state.apply import Position, State
from cluster.state.core.command_registry import CommandRegistry
from cluster.state.handlers import CURRENT
from cluster.state.members import reads as member_reads
from cluster.state.members.key_rotation import rotation
from cluster.state.members.records import Member
from datastore.datafile import DataFileReader, Generations, Identity
from datastore.errors import Damaged, NotFound
from datastore.files import Files
from datastore.journal import Journal
from datastore.keys import KeyEncryptionKey, KeyRing
from datastore.segment import DEFAULT_LIMITS, JournalLimits
from datastore.wrapping import KeyUnwrapper, Random


@dataclass(frozen=True, slots=True)
class OpenedNode:
    """A node's data file and journal, verified and consistent with each other."""

    directory: Path
    identity: Identity
    keys: KeyRing
    generations: Generations
    data_file: DataFile
    state: State
    journal: Journal

    @property
    def member_id(self) -> str:
        return self.journal.member_id

    @property
    def members(self) -> dict[str, Member]:
        return member_reads.members(self.state)


def open_node(
    files: Files,
    directory: Path,
    kek: KeyEncryptionKey,
    random: Random,
    keep: int,
    limits: JournalLimits = DEFAULT_LIMITS,
    vocabulary: CommandRegistry = CURRENT,
    other_keks: tuple[KeyEncryptionKey, ...] = (),
    on_progress: OnProgress = no_progress,
) -> OpenedNode:
    """Read and verify the data file and the journal, and finish what a crash interrupted.

    Any of the given keys may open the files. The state says which key new files are sealed under. `keep` is the number
    of data files to keep, the current one included.

    Raises:
        DatastoreError: a file is damaged, foreign, newer, missing, or sealed under another key.
        DataRefusedError: the data file and the journal do not belong together.
    """
    files.check_directory(str(directory))
    generations = Generations(files, str(directory), keep=keep)
    generations.recover()
    opening_keys = replace(KeyRing.generate(kek, random), held=other_keks)
    state, data_file, reader = _load_current(files, generations, opening_keys, vocabulary, on_progress)
    keys = ring_of(rotation(state), reader.data_key, (kek, *other_keks), reader.kek_ids)
    journal = Journal.open(files, journal_directory(directory), reader.identity, keys, random, limits)
    opened = OpenedNode(directory, reader.identity, keys, generations, data_file, state, journal)
    try:
        opened = _finish_installation(files, opened, on_progress)
        check_reconciled(opened.data_file.position, journal, generations.path)
    except BaseException:
        journal.close()
        raise
    return opened


def last_stamp_ms(opened: OpenedNode) -> int:
    """The time stamp of the last entry in the journal, or of the data file if no later entry has a stamp.

    Raises:
        DataRefusedError: this version can't read an entry of the journal.
    """
    journal = opened.journal
    position = opened.state.position
    for index in range(journal.last_index, max(position.index, journal.base_index), -1):
        entry = journal.entry(index)
        assert entry is not None, "entries above the base are held"
        try:
            stamp_ms = stamp_of(entry.data)
        except FrameRefused as error:
            raise DataRefusedError(
                f"{opened.directory}: this version can't read entry {index} of the journal ({error.reason}); start the"
                " release that wrote it, or let the node join as a new one"
            ) from error
        if stamp_ms is not None:
            return max(stamp_ms, position.stamp_ms)
    return position.stamp_ms


def check_reconciled(at: Position, journal: Journal, path: str) -> None:
    """Check that the journal holds the entry at which the data file at `path` ends. It may hold others too.

    Raises:
        DataRefusedError: the journal does not continue the data file.
    """
    remedy = "restore a matching data file and journal, or remove this member and let the node join as a new one"
    if at.index < journal.base_index:
        raise DataRefusedError(
            f"{path}: ends at entry {at.index}, and the journal begins after entry {journal.base_index}: entries are"
            f" missing between them; {remedy}"
        )
    if at.index > journal.last_index:
        raise DataRefusedError(
            f"{path}: ends at entry {at.index}, and the journal at entry {journal.last_index}: the journal lost entries"
            f" that this node had; {remedy}"
        )
    if journal.term_at(at.index) != at.term:
        raise DataRefusedError(
            f"{path}: entry {at.index} has term {at.term} here and term {journal.term_at(at.index)} in the journal:"
            f" they have different histories; {remedy}"
        )


def _load_current(
    files: Files, generations: Generations, keys: KeyRing, vocabulary: CommandRegistry, on_progress: OnProgress
) -> tuple[State, DataFile, DataFileReader]:
    path = generations.path
    try:
        return load_data_file(files, path, keys, None, vocabulary, on_progress)
    except NotFound as error:
        raise DataRefusedError(
            f"{path}: this node has no data file; restore it, or let the node join as a new member"
        ) from error
    except NewerDataError:
        raise  # an older copy does not help: the other nodes would send the same newer state
    except (Damaged, DataRefusedError) as error:
        good = [older.path for older in generations.list_older() if _is_good(files, older.path, keys)]
        if not good:
            raise
        raise DataRefusedError(
            f"{error}. Last known good: {', '.join(good)}; `watchword diagnose` shows the command for each"
        ) from error


def _is_good(files: Files, path: str, keys: KeyUnwrapper) -> bool:
    try:
        load_data_file(files, path, keys, None)
    except Damaged, DataRefusedError, NotFound:
        return False
    return True


def _finish_installation(files: Files, opened: OpenedNode, on_progress: OnProgress) -> OpenedNode:
    """Handle a peer's snapshot that was being installed at the crash.

    If the journal that begins with the snapshot is on disk, the snapshot becomes the current data file. Otherwise it is
    removed, and the peer sends it again.
    """
    path = received_path(opened.directory)
    if not files.exists(path):
        return opened
    if opened.journal.base_index <= opened.data_file.position.index:
        files.remove(path)
        files.sync_directory(str(opened.directory))
        return opened
    state, data_file, _ = load_data_file(
        files, path, opened.keys, opened.identity, opened.state.vocabulary, on_progress
    )
    check_reconciled(data_file.position, opened.journal, path)
    opened.generations.publish(path)
    return replace(opened, data_file=data_file, state=state)
