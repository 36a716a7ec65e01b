"""The files of one node's audit trail. Lines are appended to the last one until its size or age calls for a new file.

After a crash the last line may be incomplete. It is removed, and its event is written again from the journal. A damaged
file is left as it is; a new file continues the trail and names the damage in its first line.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from cluster.node.events.lines import (
    CHAIN_START,
    FORMAT,
    LINE_BYTES_MAX,
    WHOLE,
    Line,
    Note,
    Place,
    chain_line,
    place_of,
    timestamp,
)
from cluster.node.events.scan import Scan, scan
from cluster.state.genesis import GENESIS_INDEX
from datastore.errors import NotFound
from datastore.files import File, Files, read_file

DIRECTORY: Final = "events"
_NAME: Final = re.compile(r"events-([0-9]{8})\.jsonl")


def file_name(number: int) -> str:
    return f"events-{number:08d}.jsonl"


def number_of(name: str) -> int | None:
    """The number in a trail file's name; None for other names."""
    match = _NAME.fullmatch(name)
    return int(match[1]) if match else None


@dataclass(frozen=True, slots=True)
class Owner:
    """The node that a trail belongs to."""

    member_id: str
    cluster_id: str
    incarnation_id: str


@dataclass(slots=True)
class TrailLimits:
    """When a new file begins, and how many are kept (0: all). The values may change while the trail is in use."""

    file_bytes: int = 16 << 20
    file_age_ms: int = 24 * 3_600_000
    keep_files: int = 0


def remove_beyond_limit(files: Files, directory: str, keep_files: int) -> list[int]:
    """Remove the files that the limit doesn't keep, and return the numbers of the others. Works on a full disk.

    A file without a complete first line doesn't count, because the trail continues in the one before it.
    """
    numbers = sorted(number for number in map(number_of, files.list(directory)) if number is not None)
    if not keep_files:
        return numbers
    paths = {number: f"{directory}/{file_name(number)}" for number in numbers}
    last = 0
    for number in reversed(numbers):
        if b"\n" in read_file(files, paths[number], LINE_BYTES_MAX):
            last = number
            break
    return _remove_below(files, directory, numbers, last - keep_files + 1)


def _remove_below(files: Files, directory: str, numbers: Sequence[int], oldest: int) -> list[int]:
    removed = [number for number in numbers if number < oldest]
    for number in removed:
        files.remove(f"{directory}/{file_name(number)}")
    if removed:
        files.sync_directory(directory)
    return [number for number in numbers if number >= oldest]


class Trail:
    """An open trail. `place` says how far it goes. After any disk error it must be opened again."""

    def __init__(
        self, files: Files, directory: str, owner: Owner, wall_ms: Callable[[], int], limits: TrailLimits
    ) -> None:
        """Initialize the fields only. Use `open` to create an instance."""
        self._files = files
        self._directory = directory
        self._owner = owner
        self._wall_ms = wall_ms
        self._limits = limits
        self._numbers: list[int] = []
        self._file: File | None = None
        self._size = 0
        self._begun_ms = 0
        self._oldest = 1
        self.number = 0
        self.chain = CHAIN_START
        self.place = Place(GENESIS_INDEX, WHOLE)
        self.trouble = ""  # the damage that was found when the trail was opened

    @classmethod
    def open(
        cls,
        files: Files,
        directory: str,
        owner: Owner,
        data_file_index: int,
        wall_ms: Callable[[], int],
        limits: TrailLimits,
    ) -> Self:
        """Open the trail to continue after its last line.

        The journal can repeat only events after `data_file_index`. If earlier ones are missing, a line notes the gap.

        Raises:
            DatastoreError: the disk failed, or other users may read the files.
        """
        trail = cls(files, directory, owner, wall_ms, limits)
        files.make_directory(directory)
        trail._numbers = remove_beyond_limit(files, directory, limits.keep_files)
        try:
            trail._open_last(data_file_index)
            if trail.place.entry < data_file_index:
                trail._append_gap(data_file_index)
            trail.apply_limit()
        except BaseException:
            trail.close()
            raise
        return trail

    def _open_last(self, data_file_index: int) -> None:
        if not self._numbers:
            self._begin_file("")
            return
        self.number = self._numbers[-1]
        file = self._files.open(self._path(self.number))
        self._file = file
        scanned = scan(file.read_at)
        if scanned.begin is None and (scanned.torn or not scanned.problem):
            self._replace_unfinished(data_file_index)
            return
        if scanned.begin is not None:
            self._oldest = scanned.oldest
            self._remove_below_oldest()
        if scanned.problem and not scanned.torn:
            self._continue_after_damage(scanned, data_file_index)
            return
        assert scanned.begin is not None, "an intact file has its first line"
        self.chain = scanned.chain
        self.place = scanned.place
        if not self._is_own(scanned.begin):
            self.place = Place(data_file_index, WHOLE)
            self._begin_file("the files before this one are of another member or incarnation")
            return
        if scanned.torn:
            file.truncate(scanned.good_bytes)
        file.sync()
        self._size = scanned.good_bytes
        self._begun_ms = scanned.begin.at_ms

    def _replace_unfinished(self, data_file_index: int) -> None:
        """Remove the last file, whose first line is incomplete, and open the one before it."""
        self.close()
        self._files.remove(self._path(self.number))
        self._files.sync_directory(self._directory)
        self._numbers.pop()
        self._open_last(data_file_index)

    def _continue_after_damage(self, scanned: Scan, data_file_index: int) -> None:
        self.trouble = f"{file_name(self.number)}, line {scanned.lines + 1}, {scanned.problem}"
        self.chain = CHAIN_START
        # Events after the data file are written again: those in the damaged file can't be trusted.
        self.place = Place(data_file_index, WHOLE)
        self._begin_file(f"{self.trouble}; entries after {data_file_index} are written again here")

    def _is_own(self, begin: Line) -> bool:
        return Owner(begin.node, begin.cluster, begin.incarnation) == self._owner

    # Appending

    def append(self, lines: Sequence[Line]) -> None:
        """Append lines that come after `place`. They are durable after `sync`."""
        if not lines:
            return
        chain = self.chain
        packed = []
        for line in lines:
            data, chain = chain_line(line, chain)
            packed.append(data)
        data = b"".join(packed)
        assert self._file is not None, "an open trail has a file"
        self._file.append(data)
        self._size += len(data)
        self.chain = chain
        self.place = place_of(lines[-1])

    def sync(self) -> None:
        """Make the appended lines durable. Also fails if the file was removed meanwhile."""
        assert self._file is not None, "an open trail has a file"
        self._file.sync()
        path = self._path(self.number)
        if not self._files.exists(path):
            raise NotFound(
                path,
                "it was removed while the node was writing it: find out what removed it, and restore the file",
            )

    def is_full(self) -> bool:
        """Whether a new file should begin. Never between two events of one log entry."""
        if self.place.number != WHOLE:
            return False
        return self._size >= self._limits.file_bytes or self._wall_ms() - self._begun_ms >= self._limits.file_age_ms

    def rotate(self) -> None:
        """Make this file durable, and begin the next one."""
        self.sync()
        self._begin_file("")

    def apply_limit(self) -> None:
        """Apply a lowered `keep_files`, and note it for `events verify`. Never between two events of one log entry."""
        keep_files = self._limits.keep_files
        if keep_files and self.number - keep_files >= self._oldest and self.place.number == WHOLE:
            self._oldest = self.number - keep_files + 1
            self._remove_below_oldest()
            self.append([Line(self.place.entry, timestamp(self._wall_ms()), Note.POSITION, oldest=self._oldest)])
            self.sync()

    def note_position(self, index: int) -> None:
        """Note that the trail includes all events up to `index`, even if the last entries had none."""
        if self.place < (index, WHOLE):
            self.append([Line(index, timestamp(self._wall_ms()), Note.POSITION)])

    def note_gap(self, from_index: int, index: int, why: str) -> None:
        """Note that the events of the entries `from_index` to `index` are missing."""
        if self.place < (index, WHOLE):
            first_incomplete = self.place.entry + 1 if self.place.number == WHOLE else self.place.entry
            missing = max(from_index, first_incomplete)
            self.append([Line(index, timestamp(self._wall_ms()), Note.GAP, from_index=missing, why=why)])

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None

    def _append_gap(self, data_file_index: int) -> None:
        self.note_gap(
            0,
            data_file_index,
            "the node installed a snapshot instead of these entries, or files of this trail were removed",
        )
        self.sync()

    def _begin_file(self, why: str) -> None:
        """Create the next file with its first line, and make both durable."""
        self.close()
        number = (self._numbers[-1] if self._numbers else 0) + 1
        self._file = self._files.create(self._path(number))
        self._numbers.append(number)
        self.number = number
        self._size = 0
        if self._limits.keep_files:
            self._oldest = max(self._oldest, number - self._limits.keep_files + 1)
        self._begun_ms = self._wall_ms()
        place = self.place
        assert place.number == WHOLE, "a file begins between two entries"
        begin = Line(
            index=place.entry,
            time=timestamp(self._begun_ms),
            kind=Note.BEGIN,
            file=number,
            oldest=self._oldest,
            node=self._owner.member_id,
            cluster=self._owner.cluster_id,
            incarnation=self._owner.incarnation_id,
            previous=self.chain.hex(),
            format=FORMAT,
            why=why,
        )
        self.append([begin])
        self.sync()
        self._files.sync_directory(self._directory)
        self._remove_below_oldest()

    def _remove_below_oldest(self) -> None:
        self._numbers = _remove_below(self._files, self._directory, self._numbers, self._oldest)

    def _path(self, number: int) -> str:
        return f"{self._directory}/{file_name(number)}"
