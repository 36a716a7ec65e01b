"""The reasons why a node does not start or stops, and the exit codes of `watchword serve`.

| code | meaning |
|---|---|
| 0 | stopped on request |
| 2 | wrong configuration or environment: an option, a port in use, the directory, certificates, the clock |
| 4 | an unexpected error (a bug) |
| 5 | the data or its key was refused (wrong key, damage, an older copy, another node's or release's files) |
| 6 | storage failed while the node ran: full disk, failed sync |
| 7 | the node was removed from the cluster; don't start it again |
"""

import errno

from cluster.raft.errors import AnotherProcess, RemovedFromCluster, RolledBack
from datastore.errors import AdvisedError, DatastoreError, StorageFailed

EXIT_STOPPED = 0
EXIT_CONFIGURATION = 2
EXIT_UNEXPECTED = 4
EXIT_DATA_REFUSED = 5
EXIT_STORAGE_FAILED = 6
EXIT_REMOVED = 7
ERRNO_COPY = errno.ENOTUNIQ  # tells the agent, through systemd, that the node has stopped as a copy of a running one


def exit_code_of_failure(error: Exception) -> int:
    """The exit code if `error` stops a running node."""
    match error:
        case DatastoreError():
            return EXIT_STORAGE_FAILED
        case RolledBack():
            return EXIT_DATA_REFUSED
        case RemovedFromCluster():
            return EXIT_REMOVED
        case AnotherProcess():
            return EXIT_CONFIGURATION
        case _:
            return EXIT_UNEXPECTED


def errno_of(error: BaseException) -> int:
    """The number of the operating system's error behind `error`, ERRNO_COPY, or 0."""
    if isinstance(error, AnotherProcess):
        return ERRNO_COPY
    if isinstance(error, OSError | StorageFailed) and error.errno:
        return error.errno
    return errno_of(error.__cause__) if error.__cause__ else 0


class NodeError(AdvisedError):
    """The base of these errors. Each message is one line that says what is wrong and what to do."""

    exit_code = EXIT_CONFIGURATION


class ConfigurationError(NodeError):
    """An option is unknown, missing or wrong; the message names the file and the option."""


class AddressError(NodeError):
    """The node can't listen on an address: it is in use, or not this machine's."""


class DirectoryError(NodeError):
    """The node's directory is missing, not writable, or in use by another process."""


class CertificateError(NodeError):
    """A certificate or key is missing, expired, of another cluster, or not the node's own."""


class ClockError(NodeError):
    """The machine's clock contradicts the data; see `--accept-clock`."""


class CopiedNodeError(NodeError):
    """The machine's node has stopped because it is a copy of a running one, so its agent stops too."""

    exit_code = EXIT_REMOVED


class DataRefusedError(NodeError):
    """The node's files can't be used as they are; nothing was changed."""

    exit_code = EXIT_DATA_REFUSED


class NewerDataError(DataRefusedError):
    """The files were written by a newer release."""
