"""Errors about stored files. Each message says what is wrong and what to do.

A message is one line. It may contain paths, offsets and IDs, but never file contents, keys or user names.
"""

import errno
import os

BRING_BACK_FILE_SERVER = "bring back its file server, or the network to it"
_CHECK_SHARE = "check its file server and its mount, or its disk"
_REPLACE_DISK = "repair or replace the disk"
# What a mount answers while its server doesn't. SMB's usual answers are the first two.
_FILE_SERVER_IS_AWAY = (
    errno.EHOSTDOWN,
    errno.EAGAIN,
    errno.EHOSTUNREACH,
    errno.ENETDOWN,
    errno.ENETUNREACH,
    errno.ECONNABORTED,
    errno.ECONNREFUSED,
    errno.ECONNRESET,
    errno.ENOTCONN,
    errno.ETIMEDOUT,
)
_REMEDIES: dict[int | None, str] = {
    errno.ENOSPC: "free space on that disk",
    errno.EDQUOT: "raise the quota or free space",
    errno.EACCES: "grant the service account access to it",
    errno.EPERM: "grant the service account access to it",
    errno.EROFS: "mount the file system writable; under systemd, allow the folder with ReadWritePaths=, and restart",
    errno.EMFILE: "raise the open file limit",
    errno.ESTALE: "the mount is stale: unmount the share on this machine, and mount it again",
    **dict.fromkeys(_FILE_SERVER_IS_AWAY, BRING_BACK_FILE_SERVER),
}


class AdvisedError(Exception):
    """An error whose message is the problem, a semicolon, and the advice. Only this class takes the two apart."""

    @property
    def problem(self) -> str:
        return str(self).partition("; ")[0]

    @property
    def advice(self) -> str:
        return str(self).partition("; ")[2]


class DatastoreError(AdvisedError):
    """The base of all errors that `datastore` raises, programming errors aside."""


class StorageFailed(DatastoreError):
    """The disk is full, read-only or faulty. The node stops if the disk holds its own files.

    A failed sync is never retried. `without_restart` is the message for callers that can continue without this file.
    A file of backups may be on a share, and its failure never stops a node.
    """

    def __init__(self, path: str, action: str, error: Exception | None = None, *, of_backups: bool = False) -> None:
        self.path = path
        self.action = action
        self.errno = error.errno if isinstance(error, OSError) else None
        self.reason = os.strerror(self.errno) if self.errno is not None else str(error or "an earlier write failed")
        self.remedy = _REMEDIES.get(self.errno, _CHECK_SHARE if of_backups else _REPLACE_DISK)
        self.without_restart = f"cannot {action} {path}: {self.reason}; {self.remedy}"
        super().__init__(self.without_restart if of_backups else f"{self.without_restart}, then start this node again")


class NotFound(DatastoreError):
    """A required file or directory is missing."""

    def __init__(
        self, path: str, remedy: str = "check the path, or restore the file", *, what: str = "does not exist"
    ) -> None:
        self.path = path
        super().__init__(f"{path} {what}; {remedy}")


class NotAFile(DatastoreError):
    """The path leads to a directory, pipe, socket or device instead of a file."""

    def __init__(self, path: str) -> None:
        self.path = path
        super().__init__(f"{path} is not a regular file; move it elsewhere and restore the file")


class JournalLost(NotFound):
    """The journal is missing: this node lost its log and its vote."""

    def __init__(self, path: str) -> None:
        super().__init__(
            path,
            "this node lost its journal and with it its vote: "
            "remove the member from the cluster and let the node join as a new one",
        )


class AlreadyExists(DatastoreError):
    """There is already a file at the path of a new one."""

    def __init__(self, path: str) -> None:
        self.path = path
        super().__init__(f"{path} already exists; move it or choose another path")


class InUse(DatastoreError):
    """Another process has locked the directory."""

    def __init__(self, path: str) -> None:
        self.path = path
        super().__init__(f"{path} is in use by another process; stop that node first")


class InsecurePermissions(DatastoreError):
    """Other users than the owner may read or write a file or directory.

    `wanted` is the widest mode that is allowed (0600 or 0700).
    """

    def __init__(self, path: str, mode: int, wanted: int) -> None:
        self.path = path
        self.mode = mode
        self.wanted = wanted
        super().__init__(f"{path} has mode {mode:04o}, wider than {wanted:04o}; run: chmod {wanted:04o} {path}")


NO_REGULAR_FILE = "it is not a regular file"
NO_FILE_OF_OURS = "it does not begin like a Watchword file"


class Damaged(DatastoreError):
    """A file is corrupted or truncated.

    `what` describes the problem at `offset` in `path`. `remedy` is the advice for files that an operator specified.
    """

    def __init__(self, path: str, offset: int, what: str, remedy: str = "use another copy") -> None:
        self.path = path
        self.offset = offset
        self.what = what
        self.remedy = remedy
        super().__init__(
            f"{path} is damaged at byte {offset}: {what}; "
            "nothing was changed: restore the file from a good copy, or let this node join as a new member"
        )

    @property
    def begins_like_none(self) -> bool:
        """Whether the first bytes show that this is not a Watchword file at all."""
        return self.what == NO_FILE_OF_OURS


class WrongKey(DatastoreError):
    """The file was encrypted under another key-encryption key.

    None of the keys in `held` opens it. `needed` are the ids of the keys that do. A `message` is for a whole folder.
    """

    def __init__(self, path: str, needed: tuple[str, ...], held: tuple[str, ...], message: str = "") -> None:
        self.path = path
        self.needed = needed
        self.held = held
        super().__init__(
            message
            or f"{path} was sealed under key-encryption key {' or '.join(needed)}, and this process has "
            f"{' and '.join(held) or 'none'}; configure the key that the file was sealed under (`kek`)"
        )


class NewerFormat(DatastoreError):
    """A newer release wrote the file, in a format that this release can't read.

    The file's format or schema is `found`, and this release reads up to `known`.
    """

    def __init__(self, path: str, found: int, known: int, what: str = "format") -> None:
        self.path = path
        self.found = found
        self.known = known
        super().__init__(
            f"{path} has {what} version {found}, this release reads up to {known}; install a newer release"
        )


class ForeignFile(DatastoreError):
    """The file is of another cluster, incarnation, member or kind than expected."""

    def __init__(self, path: str, what: str, found: str, expected: str) -> None:
        self.path = path
        self.what = what
        self.found = found
        self.expected = expected
        super().__init__(
            f"{path} belongs to another {what}: {found}, expected {expected}; restore this node's own file"
        )


class OlderThanCurrent(DatastoreError):
    """An older data file must not replace the current one."""

    def __init__(self, path: str, index: int, current_index: int) -> None:
        self.path = path
        self.index = index
        self.current_index = current_index
        super().__init__(
            f"{path} is at index {index}, before the current data file at {current_index}; "
            "nothing was changed: remove it, or restore it as a backup"
        )


class UnusableKey(DatastoreError):
    """A file, variable or credential holds no usable key-encryption key.

    `source` names it. The message never holds the key.
    """

    def __init__(self, source: str, what: str) -> None:
        self.source = source
        self.what = what
        super().__init__(f"no usable key-encryption key from {source}: {what}")


class ArchiveGap(DatastoreError):
    """Log entries that the restore needs are in no archive file.

    They are the entries `first_index` to `last_index`.
    """

    def __init__(self, directory: str, first_index: int, last_index: int) -> None:
        self.directory = directory
        self.first_index = first_index
        self.last_index = last_index
        super().__init__(
            f"{directory} holds no archive of the entries from {first_index} to {last_index}; "
            "put the missing files there, restore only the entries before them, or restore from a later backup"
        )


class ArchivesDiffer(DatastoreError):
    """Two archive files of one incarnation hold different entries at one index: one of them is not the cluster's."""

    def __init__(self, path: str, other_path: str, index: int) -> None:
        self.path = path
        self.other_path = other_path
        self.index = index
        super().__init__(
            f"{path} and {other_path} hold different entries at index {index}; "
            "find out which file is this cluster's, and move the other one elsewhere"
        )
