"""Errors of an import: of the whole file, of one row, or of the drop folder."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from watchword.errors import InvalidArgument, Unavailable


class FileRefused(InvalidArgument):
    """The file doesn't have the expected format. Nothing was imported."""

    reason = "FILE_REFUSED"


class EncodingUnclear(FileRefused):
    """The letters of a text file could be of several encodings."""


class ColumnsNeeded(FileRefused):
    """A person must say which columns are meant.

    `columns`: what that person would probably say. `rows`: the first ones, which may tell the country.
    """

    def __init__(
        self, message: str, *, advice: str, columns: Mapping[str, str], rows: Iterable[Sequence[str]] = ()
    ) -> None:
        super().__init__(message, advice=advice)
        self.columns = columns
        self.text = "\n".join(cell for row in rows for cell in row)


class MailWaits(Unavailable):
    """The cluster's outbox is full, so no more people can be added. The import can be continued later."""

    reason = "MAIL_WAITS"


class FolderUnavailable(Unavailable):
    """The drop folder can't be read or written. Its files stay as they are."""

    reason = "FOLDER_UNAVAILABLE"


@dataclass(frozen=True, slots=True)
class Problem:
    """An error in the row that begins at `line` (counted from 1). `what` quotes nothing from the row."""

    line: int
    what: str


@dataclass(frozen=True, slots=True)
class LeftOut:
    """A row that is no person, such as a total. `what` says how to have it read.

    `title`: its text, if it may say something of the people below it that is not understood.
    """

    line: int
    what: str
    title: str = ""


def another_header(line: int) -> FileRefused:
    return FileRefused(
        f"line {line} is another header",
        advice="put each table into a file of its own or, if it is the same one, remove that line",
    )
