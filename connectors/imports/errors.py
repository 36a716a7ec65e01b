"""Errors of an import: of the whole file, of one row, or of the drop folder."""

from collections.abc import Mapping
from dataclasses import dataclass

from connectors.messages import Message, labeled, worded
from watchword.errors import InvalidArgument, Unavailable


class FileRefused(InvalidArgument):
    """The file does not have the expected format. Nothing was imported.

    `wording` is for the console. It leaves out advice that is no Message, since that is only for the command line.
    """

    reason = "FILE_REFUSED"

    def __init__(self, message: str, *, field: str = "", advice: str = "", reason: str = "") -> None:
        super().__init__(message, field=field, advice=advice, reason=reason)
        self.wording = labeled(message, advice) if isinstance(advice, Message) else message


class ColumnsNeeded(FileRefused):
    """The import cannot continue until the operator names a column. `columns` is the likely answer, if there is one."""

    def __init__(self, message: str, *, advice: str, columns: Mapping[str, str]) -> None:
        super().__init__(message, advice=advice)
        self.columns = columns


class MailWaits(Unavailable):
    """The cluster's email queue is full, so no more users can be added. The import can be resumed later."""

    reason = "MAIL_WAITS"


class FolderUnavailable(Unavailable):
    """The drop folder cannot be read or written. Its files stay as they are."""

    reason = "FOLDER_UNAVAILABLE"


@dataclass(frozen=True, slots=True)
class Problem:
    """An error in the row that begins at `line` (counted from 1). `what` never quotes a cell."""

    line: int
    what: str


@dataclass(frozen=True, slots=True)
class Skipped:
    """A row that is not imported and is not an error, such as a row of totals."""

    line: int
    what: str


def another_header(line: int) -> FileRefused:
    return FileRefused(
        worded("line %(line)s is a second header", line=line),
        advice=worded("put each table into its own file, or remove that line"),
    )
