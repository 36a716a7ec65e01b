"""Problems that prevent archiving or backups: logged, repeated in the log, and shown by `watchword status`."""

import errno
import math
import os
from collections.abc import Callable
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.container import is_in_container
from datastore.errors import BRING_BACK_FILE_SERVER, Damaged, DatastoreError, InsecurePermissions, StorageFailed

LOG_AGAIN_S: Final = 60.0
# A container can't mount anything, and has neither systemd nor a service account.
_CONTAINER_REMEDIES: Final[dict[int | None, str]] = {
    errno.ESTALE: (
        "the mount is stale: delete this pod, so that its volume is mounted again; without Kubernetes, mount the share"
        " again on the host, and restart this container"
    ),
    errno.EROFS: "mount the volume writable",
    **dict.fromkeys((errno.EACCES, errno.EPERM), "let the container's user write to the volume"),
}


class NamedProblems(Protocol):
    """The problems that `watchword status` shows: `cluster.node.problems`."""

    def set(self, name: str, text: str) -> None: ...
    def clear(self, name: str) -> None: ...


class WorkProblems:
    """The problems of one kind of work, by name. Event loop only."""

    def __init__(self, problems: NamedProblems, log: FilteringBoundLogger, monotonic: Callable[[], float]) -> None:
        self._problems = problems
        self._log = log
        self._monotonic = monotonic
        self._logged_at: dict[str, float] = {}
        self._closed = False

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(sorted(self._logged_at))

    def set(self, name: str, text: str, error: Exception | None = None) -> None:
        """Report a problem. For a bug, pass `error`, which is logged with its traceback."""
        if self._closed:
            return
        now = self._monotonic()
        if now - self._logged_at.get(name, -math.inf) >= LOG_AGAIN_S:
            self._log.error(name, reason=text, exc_info=error)
            self._logged_at[name] = now
        self._problems.set(name, text)

    def clear(self, name: str) -> None:
        if self._logged_at.pop(name, None) is not None:
            self._log.warning("problem_over", problem=name)
            self._problems.clear(name)

    def close(self) -> None:
        """Withdraw all problems, and ignore later ones: the work has ended."""
        self._closed = True
        while self._logged_at:
            self._problems.clear(self._logged_at.popitem()[0])


def describe_hanging_folder(folder: str) -> str:
    return (
        f"the backup folder {folder} is not responding: {BRING_BACK_FILE_SERVER}; sign-ins continue, and backups resume"
        " by themselves"
    )


def is_disk_full(error: Exception) -> bool:
    return isinstance(error, StorageFailed) and error.errno in {errno.ENOSPC, errno.EDQUOT}


def remedy_for(error: StorageFailed) -> str:
    """Say what to do about a failure in a backup folder, on this machine or in this container."""
    return _CONTAINER_REMEDIES.get(error.errno, error.remedy) if is_in_container() else error.remedy


def advise_mount_options() -> str:
    """Say how to keep other users from writing to a container's volume. SMB shares ignore chmod."""
    options = f"dir_mode=0750,file_mode=0640,uid={os.geteuid()}"
    return f"on Azure Files or another SMB share, set the mount options {options}; elsewhere, use chmod go-w"


def describe_backup_error(error: Exception) -> str:
    """One line for the operator: the error and what to do. The node needs no restart for it."""
    if isinstance(error, StorageFailed):
        # Without the long name of a temporary file, all nodes say the same about a full share.
        place = f"a file in {os.path.dirname(error.path)}" if error.path.endswith(".tmp") else error.path
        return f"cannot {error.action} {place}: {error.reason}; {remedy_for(error)}"
    if isinstance(error, InsecurePermissions) and is_in_container():
        return f"{error.problem}; {advise_mount_options()}"
    if isinstance(error, Damaged):  # its own advice is for a node's files
        return f"{error.problem}; move that file out of the backup folder"
    return str(error) if isinstance(error, DatastoreError) else f"internal error: {type(error).__name__}; report it"


def as_defect(error: Exception) -> Exception | None:
    """Return the error if it indicates a bug, or None if it is an expected failure."""
    return None if isinstance(error, DatastoreError) else error
