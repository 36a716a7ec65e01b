"""Error messages for files that an operator specified, such as backups. The advice differs for a node's own files."""

import os

from datastore.errors import NO_REGULAR_FILE, Damaged, DatastoreError, ForeignFile, WrongKey
from tools.output import reason_of


def format_with_advice(error: Exception, key_advice: str = "name the right key with --kek") -> str:
    """Format the error and its advice as one line."""
    match error:
        case Damaged() if os.path.isdir(error.path):
            return f"{error.path} is a directory; name one of its files"
        case Damaged() if error.what == NO_REGULAR_FILE:
            return f"{error.path} is a pipe or a device, not a regular file; save the backup to a file, and name that"
        case Damaged() if error.begins_like_none:
            return f"{error.path} is not a Watchword file; name a backup, or a copy of mfa.data"
        case Damaged():
            return f"{error.problem}; {error.remedy}"
        case ForeignFile():
            return f"{error.problem}; name a backup, or a copy of mfa.data"
        case WrongKey() if error.needed:
            return f"{error.problem}; {key_advice}"
        case _:
            return str(error)


def file_reason_of(error: DatastoreError) -> str:
    """Return the error's reason code, which is `FOREIGN_FILE` if the file has no Watchword header."""
    if isinstance(error, Damaged) and error.begins_like_none:
        return "FOREIGN_FILE"
    return reason_of(error)
