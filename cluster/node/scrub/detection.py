"""Finds damage to a node's files by reading them back. Runs in threads of its own, since it waits for the disk.

`ExpectedFiles` says what must be on the disk, as the event loop knew it at one moment. The node keeps writing while
the files are read. So a finding is a suspicion until `scrub` has compared it with the files that are expected by then.
"""

import errno
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Final

from cluster.node.directory import ASIDE
from cluster.node.storage.kept_data_files import ExpectedDataFiles
from datastore.datafile import Identity
from datastore.errors import DatastoreError, InsecurePermissions, NotFound, StorageFailed, WrongKey
from datastore.files import Files, FileVersion
from datastore.journal import ExpectedSegments
from datastore.journal_output import Segment
from datastore.journal_recovery import segment_sequences
from datastore.readback import read_back_data_file, read_back_segment
from datastore.segment import segment_name
from datastore.wrapping import KeyUnwrapper

# The segment that is being written changes all the time. It is read back at this interval, and when another program has
# written to it.
ACTIVE_S: Final = 30.0

# Errors for a file that belongs to another user, such as a copy that root made.
OF_OTHERS: Final = frozenset({errno.EACCES, errno.EPERM})

Pace = Callable[[int], None]  # called with the size of each piece that was read; may pause


class FileKind(StrEnum):
    DATA_FILE = "data_file"
    GENERATION = "generation"
    SEGMENT = "journal"


class Fault(StrEnum):
    DAMAGED = "damaged"
    MISSING = "missing"
    STRAY = "stray"  # this node did not write the file
    OPEN = "permissions"  # other users may read or write the file


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem with one file. `number` is the log index of a data file, or the sequence number of a segment."""

    path: str
    kind: FileKind
    number: int
    fault: Fault
    text: str


@dataclass(frozen=True, slots=True)
class ExpectedFiles:
    """The files that must be on disk. `data_file` is the path of the current data file."""

    data_file: str
    data_files: ExpectedDataFiles
    journal: ExpectedSegments


@dataclass(frozen=True, slots=True)
class FileToCheck:
    """One expected file, and the function that reads it back."""

    path: str
    kind: FileKind
    number: int
    read: Callable[[Pace], None]


@dataclass(frozen=True, slots=True)
class ScanResult:
    """The result of a scan. `set_aside` lists the damaged files that were set aside earlier, oldest first."""

    suspicions: tuple[Finding, ...]
    set_aside: tuple[str, ...]


class DamageDetector:
    """Remembers which files were good, so that `scan` reads only new and changed ones. One thread calls `scan`."""

    def __init__(
        self, files: Files, identity: Identity, keys: Callable[[], KeyUnwrapper], monotonic: Callable[[], float]
    ) -> None:
        self._files = files
        self._identity = identity
        self._keys = keys
        self._monotonic = monotonic
        self._good: dict[tuple[FileKind, int], FileVersion] = {}
        self._active_read_at = float("-inf")

    def list_files_to_check(self, expected: ExpectedFiles) -> Iterator[FileToCheck]:
        yield self._describe_data_file(expected.data_file, FileKind.DATA_FILE, expected.data_files.current)
        for index in expected.data_files.generations:
            yield self._describe_data_file(f"{expected.data_file}.{index}", FileKind.GENERATION, index)
        for segment in expected.journal.segments:
            path = os.path.join(expected.journal.directory, segment_name(segment.sequence))
            yield FileToCheck(
                path, FileKind.SEGMENT, segment.sequence, partial(self._read_segment, expected.journal, segment)
            )

    def _read_segment(self, disk: ExpectedSegments, segment: Segment, pace: Pace) -> None:
        read_back_segment(self._files, disk, segment, self._identity, self._keys(), pace)

    def _describe_data_file(self, path: str, kind: FileKind, index: int) -> FileToCheck:
        def read(pace: Pace) -> None:
            read_back_data_file(self._files, path, self._identity, self._keys(), index, pace)

        return FileToCheck(path, kind, index, read)

    def scan(self, expected: ExpectedFiles, touched: frozenset[str], pace: Pace) -> ScanResult:
        """Reads the files that are new or changed, and those in `touched`, which another program may have written to.

        Raises:
            StorageFailed: the disk can't be read.
        """
        findings: list[Finding] = []
        good: dict[tuple[FileKind, int], FileVersion] = {}
        for item in self.list_files_to_check(expected):
            key = (item.kind, item.number)
            stamp = self._files.read_version(item.path)
            if stamp is not None and item.path not in touched and not self._is_due(item, stamp, expected):
                good[key] = self._good.get(key, stamp)
                continue
            finding = self.check(item, pace)
            if finding is not None:
                findings.append(finding)
            elif stamp is not None:
                good[key] = stamp
        self._good = good
        return ScanResult((*findings, *self._find_strays(expected)), self._list_set_aside_files(expected))

    def _is_due(self, item: FileToCheck, stamp: FileVersion, expected: ExpectedFiles) -> bool:
        before = self._good.get((item.kind, item.number))
        if before is None or not self._is_active(item, expected):
            return stamp != before
        if not stamp.is_same_file(before) or self._monotonic() - self._active_read_at >= ACTIVE_S:
            self._active_read_at = self._monotonic()
            return True
        return False

    def _is_active(self, item: FileToCheck, expected: ExpectedFiles) -> bool:
        """Whether the node is currently writing to this segment."""
        return expected.journal.writing is not None and os.path.basename(item.path) == expected.journal.writing[0]

    def check(self, item: FileToCheck, pace: Pace) -> Finding | None:
        """Reads one file back. Raises StorageFailed if the disk can't be read."""
        try:
            item.read(pace)
        except StorageFailed as error:
            if error.errno not in OF_OTHERS or item.kind is not FileKind.GENERATION:
                raise
            # The node can do without this file.
            return Finding(item.path, item.kind, item.number, Fault.DAMAGED, error.without_restart)
        except NotFound:
            return Finding(item.path, item.kind, item.number, Fault.MISSING, f"{item.path} is missing")
        except InsecurePermissions as error:
            return Finding(item.path, item.kind, item.number, Fault.OPEN, str(error))
        except DatastoreError as error:
            if isinstance(error, WrongKey) and item.kind is FileKind.GENERATION:
                return None  # written under a key that was exchanged since; `file_keys` reports such files
            return Finding(item.path, item.kind, item.number, Fault.DAMAGED, error.problem)
        return None

    def read_all(self, expected: ExpectedFiles, pace: Pace) -> list[str]:
        """Reads every file from the disk itself, not from the cache. Returns the paths of damaged files.

        May run in another thread than `scan`.
        """
        damaged_paths: list[str] = []
        for item in self.list_files_to_check(expected):
            self._files.forget_cached(item.path)
            if self.check(item, pace) is not None:
                damaged_paths.append(item.path)
        return damaged_paths

    def _find_strays(self, expected: ExpectedFiles) -> Iterator[Finding]:
        directory, name = os.path.split(expected.data_file)
        for path in self._list_names(directory):
            match = re.fullmatch(re.escape(name) + r"\.(\d+)", path)
            if match is not None and int(match[1]) not in expected.data_files.generations:
                yield self._make_stray_finding(os.path.join(directory, path), FileKind.GENERATION, int(match[1]))
        try:
            sequences = segment_sequences(self._files, expected.journal.directory)
        except NotFound:
            return  # `check` has found that all segments are missing
        for sequence in sequences:
            if sequence not in expected.journal.known:
                path = os.path.join(expected.journal.directory, segment_name(sequence))
                yield self._make_stray_finding(path, FileKind.SEGMENT, sequence)

    def _make_stray_finding(self, path: str, kind: FileKind, number: int) -> Finding:
        return Finding(path, kind, number, Fault.STRAY, f"{path} was not written by this node")

    def _list_set_aside_files(self, expected: ExpectedFiles) -> tuple[str, ...]:
        directories = (os.path.dirname(expected.data_file), expected.journal.directory)
        paths = [
            os.path.join(directory, name)
            for directory in directories
            for name in self._list_names(directory)
            if ASIDE in name
        ]
        return tuple(sorted(paths, key=lambda path: path.rpartition(ASIDE)[2]))

    def _list_names(self, directory: str) -> list[str]:
        try:
            return self._files.list(directory)
        except NotFound:
            return []
