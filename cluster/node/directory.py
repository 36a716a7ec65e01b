"""A node's data directory: the names of its files, and the lock that lets one process use it at a time."""

import errno
import fcntl
import os
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from cluster.node.errors import DirectoryError
from watchword.paths import exists

DATA_FILE = "mfa.data"
JOURNAL = "journal"
EVENTS = "events"
PID_FILE = "pid"
PROGRESS = "progress"
# A verified snapshot from a peer, until the journal that begins with it is on disk (DESIGN.md).
RECEIVED = f"{DATA_FILE}.received"
# The directory in which `watchword node recover` prepares the files of the new member.
RECOVERING = ".recovering"
# Exists after the other nodes have refused this node's data as an older copy.
OLDER_COPY = "older-copy"
READY = "ready"  # in RECOVERING, once the new files are complete
FENCED = "fenced"
PAUSES = "pauses.json"
FREE_SPACE = "free-space.json"
# Damaged files are renamed: this, and the time, are added to their names.
ASIDE = ".damaged-"


def aside_suffix(wall_ms: int) -> str:
    """Return a suffix such as `.damaged-20261125T022750.123Z`. The node never reads files with such a suffix."""
    moment = datetime.fromtimestamp(wall_ms // 1000, UTC)
    return f"{ASIDE}{moment:%Y%m%dT%H%M%S}.{wall_ms % 1000:03d}Z"


def journal_directory(directory: Path) -> str:
    return str(directory / JOURNAL)


def received_path(directory: Path) -> str:
    return str(directory / RECEIVED)


@dataclass(frozen=True, slots=True)
class DirectoryLock:
    """A lock on the data directory, held while the process runs. The kernel releases it however the process ends."""

    path: Path
    descriptor: int

    @classmethod
    def take(cls, directory: Path, before_writing: Callable[[], None] = lambda: None) -> DirectoryLock:
        """Lock the directory, call `before_writing`, and write this process's id into its `pid` file.

        Raises:
            DirectoryError: another process holds the lock, or the directory is missing or not writable.
        """
        path = directory / PID_FILE
        try:
            descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except FileNotFoundError as error:
            raise DirectoryError(
                f"{directory}: no such directory; mount the disk that it is on, or correct `directory`"
            ) from error
        except OSError as error:
            raise DirectoryError(
                f"{directory}: can't be written ({error.strerror}); make it writable for the user that runs the node"
            ) from error
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            holder = _read_process_id(descriptor)
            os.close(descriptor)
            if error.errno not in {errno.EAGAIN, errno.EACCES}:
                raise DirectoryError(f"{path}: can't be locked ({error.strerror}); use a local file system") from error
            raise DirectoryError(f"{directory}: is in use by process {holder}; stop that one first") from error
        before_writing()
        try:
            os.ftruncate(descriptor, 0)
            os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
        except OSError as error:
            os.close(descriptor)
            raise DirectoryError(f"{path}: can't be written ({error.strerror}); free or repair the disk") from error
        return cls(path, descriptor)

    def release(self) -> None:
        """Remove the process id from the file: later, another process may have it."""
        os.ftruncate(self.descriptor, 0)
        os.close(self.descriptor)


def check_writable(directory: Path) -> None:
    """Check that files can be created.

    A start creates none, so without this check the node would fail hours later, at its first data file.

    Raises:
        DirectoryError: the data directory, its journal or its audit trail is not writable.
    """
    for place in (directory, directory / JOURNAL, directory / EVENTS):
        if exists(place) and not os.access(place, os.W_OK | os.X_OK, effective_ids=True):
            raise DirectoryError(
                f"{place}: can't be written by user {os.geteuid()}; run the node as its owner, with mode 0700"
            )


def holder_of(directory: Path) -> str | None:
    """The id of the process that uses the directory; None if none does. Changes nothing."""
    try:
        descriptor = os.open(directory / PID_FILE, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return None
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return _read_process_id(descriptor)
    except OSError:
        return None  # the start reports what is wrong with it
    finally:
        os.close(descriptor)
    return None


def _read_process_id(descriptor: int) -> str:
    return os.pread(descriptor, 20, 0).decode("ascii", "replace").strip() or "(unknown)"
