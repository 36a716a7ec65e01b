"""Reads files from other programs safely: opened once, without following symbolic links, and with limits."""

import os
import stat
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import cached_property, partial
from hashlib import sha256
from io import BufferedReader, RawIOBase
from itertools import islice
from pathlib import Path
from types import TracebackType
from typing import Any, BinaryIO, Final, Self, cast

from connectors.imports.errors import EncodingUnclear, FileRefused
from connectors.imports.tables.code_pages import USUAL_IN
from connectors.imports.tables.encodings import (
    HEAD_BYTES,
    MARKS,
    encoding_of,
    is_mixed,
    named_encoding,
    page_with_words,
)
from connectors.messages import worded
from watchword.errors import InvalidArgument
from watchword.linux import memfd_create

FILE_BYTES_MAX: Final = 4 << 30
LINE_CHARACTERS_MAX: Final = 64 * 1024
FIRST_LINES: Final = 20
PIECE_BYTES: Final = 1 << 20
ZIP: Final = b"PK\x03\x04"  # also an .xlsx file
# The signatures of other kinds of files, which are refused.
OTHERS: Final = {
    b"\xd0\xcf\x11\xe0": worded("an old Excel file, or one with a password"),
    b"%PDF-": worded("a PDF file"),
    b"{\\rtf": worded("a Word file"),
    **dict.fromkeys(
        (b"\x1f\x8b", b"BZh91AY", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"7z\xbc\xaf", b"PK\x05\x06"), worded("an archive")
    ),
}


def _open_descriptor(path: Path, data: bytes | None) -> int:
    if data is None:
        return os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    descriptor = memfd_create(path.name)
    os.pwrite(descriptor, data, 0)
    return descriptor


class SourceFile:
    """A file that can be read several times, in constant memory.

    Every method raises FileRefused if it is not a regular file, or if it changes. An empty `encoding` is detected, with
    the help of the `country` where the file was written. With `data`, the file is in memory, and `path` only names it.
    """

    def __init__(self, path: Path, encoding: str = "", country: str = "", data: bytes | None = None) -> None:
        self.path = path
        self._country = country
        self._named_encoding = named_encoding(encoding) if encoding else ""
        if self._named_encoding is None:
            raise InvalidArgument(
                f"there is no encoding {encoding}", advice="write utf-8, utf-16 or cp1252, for example"
            )
        try:
            descriptor = _open_descriptor(path, data)
        except OSError as error:
            what = "is a symbolic link" if path.is_symlink() else f"can't be read ({error.strerror})"
            raise FileRefused(f"{path.name} {what}", advice="name a regular file") from error
        self._before = os.fstat(descriptor)
        self.size_bytes = self._before.st_size
        if not stat.S_ISREG(self._before.st_mode) or self.size_bytes > FILE_BYTES_MAX:
            os.close(descriptor)
            raise FileRefused(
                f"{path.name} is not a regular file of at most {FILE_BYTES_MAX >> 30} GiB", advice="name another file"
            )
        self._raw: BinaryIO = os.fdopen(descriptor, "rb", buffering=0)
        self.name = path.name

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._raw.close()

    @property
    def links(self) -> int:
        """The number of hard links to the file."""
        return self._before.st_nlink

    def position(self) -> int:
        """Return roughly how many bytes the current pass has read."""
        return os.lseek(self._raw.fileno(), 0, os.SEEK_CUR)

    def digest(self, breathe: Callable[[], None] = lambda: None) -> str:
        """SHA-256 of the contents, in hexadecimal digits. `breathe` is called after each MiB."""
        self._raw.seek(0)
        found = sha256()
        while piece := self._raw.read(PIECE_BYTES):
            found.update(piece)
            breathe()
        return found.hexdigest()

    def contents(self, bytes_max: int) -> bytes:
        """The whole file. Raises FileRefused if it is larger than `bytes_max`."""
        self._raw.seek(0)
        data = self._raw.read(bytes_max + 1)
        if len(data) > bytes_max:
            raise FileRefused(f"{self.path.name} is larger than {bytes_max:,} bytes", advice="split it")
        return data

    def lines(self) -> Generator[str]:
        """Yield all lines with their line breaks. Bytes that are invalid in the encoding become U+FFFD."""
        encoding = self.encoding
        self._raw.seek(0)
        # A duplicate, which is closed even if the caller stops in the middle. It shares the position in the file.
        with open(os.dup(self._raw.fileno()), encoding=encoding, errors="replace", newline="") as text:
            while line := text.readline(LINE_CHARACTERS_MAX + 1):
                if len(line) > LINE_CHARACTERS_MAX:
                    raise FileRefused(
                        worded(
                            "%(name)s has a line of more than %(limit)s characters",
                            name=self.path.name,
                            limit=format(LINE_CHARACTERS_MAX, ","),
                        ),
                        advice=worded("check that it is a text file"),
                    )
                yield line
        self.check_unchanged()

    def first_lines(self, count: int = FIRST_LINES) -> list[str]:
        """Return the lines by which a format is recognized. A workbook has none."""
        return [] if self.is_zip else [*islice(self.lines(), count)]

    def view(self) -> BinaryIO:
        """Return a seekable view of the file for a library. It need not be closed."""
        return cast("BinaryIO", BufferedReader(_View(self._raw)))

    @property
    def is_zip(self) -> bool:
        """Whether it is a ZIP archive, as .xlsx files are."""
        return self._head(len(ZIP)) == ZIP

    @property
    def is_encoding_named(self) -> bool:
        """Whether the operator has named the encoding."""
        return bool(self._named_encoding)

    @cached_property
    def has_last_end(self) -> bool:
        """Whether the last line has a line break, or is the only line."""
        self._raw.seek(max(0, self.size_bytes - 4))
        end = self._raw.read(4).rstrip(b"\0")  # in UTF-16, a zero byte may follow
        return end.endswith((b"\n", b"\r", b"\x1a")) or next(islice(self.lines(), 1, None), None) is None

    def check_unchanged(self) -> None:
        """Raise FileRefused if the file has changed since it was opened."""
        now = os.fstat(self._raw.fileno())
        if (now.st_size, now.st_mtime_ns) != (self._before.st_size, self._before.st_mtime_ns):
            raise FileRefused(f"{self.path.name} was changed while it was read", advice="try again when it is complete")

    @cached_property
    def encoding(self) -> str:
        """Python's name of the encoding. Raises FileRefused if the file isn't text, or its encoding can't be found."""
        head = self._head(HEAD_BYTES)
        what = (
            worded("a ZIP archive")
            if self.is_zip
            else next((OTHERS[each] for each in OTHERS if head.startswith(each)), "")
        )
        if what:
            raise FileRefused(
                worded("%(name)s is %(what)s", name=self.path.name, what=what), advice=worded("save it as CSV or .xlsx")
            )
        if self._named_encoding:
            # A byte-order mark is certain, and Python's UTF-16 without an order needs one.
            marked = next((encoding for mark, encoding in MARKS if head.startswith(mark)), None)
            return marked or self._named_encoding
        self._raw.seek(max(0, self.size_bytes - HEAD_BYTES))
        if is_mixed(head, self._raw.read(HEAD_BYTES)):
            raise FileRefused(
                worded(
                    "some lines of %(name)s are UTF-16 and others are not, as after PowerShell's >>",
                    name=self.path.name,
                ),
                advice=worded("add those lines again with Add-Content or Export-Csv -Append"),
            )
        self._raw.seek(0)
        with open(os.dup(self._raw.fileno()), "rb") as again:
            found = encoding_of(head, iter(partial(_lines_of, again), b""), self._country)
        if found is None:
            examples = USUAL_IN.get(self._country, "cp1252, cp1250, cp1254, cp1251 or cp932")
            raise EncodingUnclear(
                worded("%(name)s is not UTF-8, and could be in several other encodings", name=self.path.name),
                advice=worded(
                    "save it as UTF-8; or name its encoding with --encoding, such as %(examples)s", examples=examples
                ),
            )
        return found

    def find_encoding_by(self, is_known: Callable[[str], object]) -> None:
        """Choose the code page in which most headings are known, unless the operator has named one."""
        found = ""
        with suppress(EncodingUnclear):
            found = self.encoding
        if self.is_encoding_named or found.startswith("utf"):
            return
        if page := page_with_words(self._head(HEAD_BYTES), is_known, found) or found:
            self.encoding = page

    def _head(self, size_bytes: int) -> bytes:
        self._raw.seek(0)
        return self._raw.read(size_bytes)


def _lines_of(file: BinaryIO) -> bytes:
    """Read about one MiB, up to the end of a line."""
    return file.read(PIECE_BYTES) + file.readline(LINE_CHARACTERS_MAX)


class _View(RawIOBase):
    """A file that belongs to another object, with a position of its own."""

    def __init__(self, raw: BinaryIO) -> None:
        self._raw = raw
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        before = {os.SEEK_SET: 0, os.SEEK_CUR: self._position}.get(whence)
        position = offset + (os.fstat(self._raw.fileno()).st_size if before is None else before)
        if position < 0:
            raise ValueError("there is nothing before the file")  # a damaged archive can ask for this
        self._position = position
        return position

    def readinto(self, buffer: Any) -> int:
        self._raw.seek(self._position)
        data = self._raw.read(len(buffer))
        buffer[: len(data)] = data
        self._position += len(data)
        return len(data)
