"""The drop folder: which files are complete, and where each file is during and after its import.

Each step renames the file within the file system: from FOLDER/x.csv to importing/x.csv, then to done/ or failed/, with
a report beside it. The file is always in exactly one place, where a connector finds it after a crash. Only a
token file that was imported completely is deleted, and leaves just its report.
"""

import fcntl
import os
import shutil
import signal
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime
from enum import Enum, auto
from pathlib import Path
from tempfile import mkstemp
from typing import Final

from connectors.imports.tables.source import ZIP
from connectors.imports.users.checkpoint import SUFFIX

IMPORTING: Final = "importing"
DONE: Final = "done"
FAILED: Final = "failed"
OF_PROGRAMS: Final = (
    ".",
    "~$",
    "thumbs.db",
    "desktop.ini",
)  # prefixes of the files that programs create for themselves
# Names that programs give to unfinished files.
UNFINISHED: Final = (".part", ".partial", ".tmp", ".temp", ".filepart", ".crdownload", ".swp", "~", SUFFIX)

# File systems allow 255 bytes. The longest name derived from a claimed file's name is that of its report.
NAME_BYTES_MAX: Final = 255 - len(".report.txt")
END_BYTES: Final = 16  # kept at the end of a shortened name, with the extension

REMEMBERED_MAX: Final = 1_000
PRIVATE_MODE: Final = 0o600

State = tuple[int, int, int]  # inode, size, time of change: each write changes it


class Secrets(Enum):
    """What is known about the secrets in a file after its import."""

    NONE = auto()  # it is a file of users
    POSSIBLE = auto()  # only the connector's account may read it from now on
    ALL_IMPORTED = auto()  # it is deleted


class Arrivals:
    """Finds complete files: those that have not changed for `quiet_s`, by this machine's clock."""

    def __init__(self, quiet_s: float) -> None:
        self._quiet_s = quiet_s
        self._since: dict[str, tuple[State, float]] = {}

    def complete(self, present: dict[str, State], now_s: float) -> list[str]:
        """Return the complete ones among all `present` files. `now_s` is the time on a monotonic clock."""
        before = self._since
        self._since = {}
        for name, state in present.items():
            known = before.get(name)
            self._since[name] = known if known is not None and known[0] == state else (state, now_s)
        return sorted(name for name, (_, since_s) in self._since.items() if now_s - since_s >= self._quiet_s)


def shorten_name(name: str) -> str:
    """Remove characters from the middle of a name that is too long."""
    encoded = os.fsencode(name)
    if len(encoded) <= NAME_BYTES_MAX:
        return name
    parts = encoded[: NAME_BYTES_MAX - END_BYTES], encoded[-END_BYTES:]
    return "".join(part.decode(errors="ignore") for part in parts)


def is_open_for_writing(path: Path) -> bool:
    """Whether a program on this machine still writes the file, as far as the system says so.

    Linux gives a lease for reading only if no program has the file open for writing, and only to the file's owner.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)  # ignored, unlike SIGIO, if another program opens it now
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except BlockingIOError:
        return True
    except OSError:
        return False
    finally:
        os.close(descriptor)
    return False


def has_end(path: Path) -> bool:
    """Whether the file looks complete: it ends with a line break or an XML tag, or is an Excel file."""
    with path.open("rb") as file:
        is_zip = file.read(len(ZIP)) == ZIP
        size = os.fstat(file.fileno()).st_size
        file.seek(-min(2, size), os.SEEK_END)  # UTF-16 ends with a zero byte, and an incomplete copy with many
        return is_zip or not size or file.read().rstrip(b"\0")[-1:] in {b"\n", b"\r", b">"}


class DropFolder:
    """Every method raises OSError if the folder is missing, or if another program has moved the file."""

    def __init__(self, path: Path, now: Callable[[], datetime] = lambda: datetime.now(UTC)) -> None:
        self._path = path
        self._now = now
        self._finished: dict[Path, State] = {}  # the last files in done/ and failed/, as they were then

    def prepare(self) -> None:
        for name in (IMPORTING, DONE, FAILED):
            (self._path / name).mkdir(mode=0o750, exist_ok=True)

    def present(self) -> dict[str, State]:
        """Files and symbolic links. Links are claimed too, and refused when they are opened."""
        found = {}
        with os.scandir(self._path) as entries:
            for entry in entries:
                name = entry.name.lower()
                if name.startswith(OF_PROGRAMS) or name.endswith(UNFINISHED) or entry.is_dir(follow_symlinks=False):
                    continue
                found[entry.name] = state_of(entry)
        return found

    def is_whole(self, name: str, *, is_old: bool) -> bool:
        """Whether no program is writing the file, and it looks complete or `is_old`."""
        path = self._path / name
        if path.is_symlink() or not path.is_file():
            return True  # it is claimed, and refused
        try:
            return not is_open_for_writing(path) and (is_old or has_end(path))
        except PermissionError:
            return True

    def list_claimed_files(self) -> list[Path]:
        """Files whose import was begun and not finished."""
        begun = (self._path / IMPORTING).iterdir()
        return sorted(path for path in begun if not path.name.startswith(".") and not path.name.endswith(SUFFIX))

    def claim(self, name: str) -> Path:
        claimed = self._path / IMPORTING / shorten_name(f"{self._now():%Y%m%dT%H%M%S.%fZ}-{name}")
        os.rename(self._path / name, claimed)
        return claimed

    def finish(
        self, claimed: Path, report: Iterable[str], *, good: bool, imported: State, secrets: Secrets = Secrets.POSSIBLE
    ) -> bool:
        """Write the report, then move the file to done/ or failed/, or delete it. The report is always there first.

        `imported` is the state of the file when its import began. If it has changed since, it goes back into the folder
        and is imported again when it is complete. Returns False in that case.
        """
        if state_of(claimed) != imported:
            os.rename(claimed, self._path / claimed.name)
            claimed.with_name(claimed.name + SUFFIX).unlink(missing_ok=True)
            return False
        place = self._path / (DONE if good else FAILED) / claimed.name
        beside = place.with_name(f".{place.name}.report")
        beside.write_text("".join(f"{line}\n" for line in report), encoding="utf-8")
        os.replace(beside, place.with_name(f"{place.name}.report.txt"))
        if secrets is Secrets.ALL_IMPORTED:
            claimed.unlink()
            return True
        if secrets is Secrets.POSSIBLE:
            _make_private(claimed)
        os.rename(claimed, place)
        claimed.with_name(claimed.name + SUFFIX).unlink(missing_ok=True)
        self._finished[place] = state_of(place)
        for oldest in [*self._finished][:-REMEMBERED_MAX]:
            del self._finished[oldest]
        return True

    def take_back_changed(self) -> list[str]:
        """Take files back into the folder that a program has written to after their import. Returns their names."""
        taken = []
        for place, imported in list(self._finished.items()):
            try:
                if state_of(place) == imported:
                    continue
                os.rename(place, self._path / place.name)
            except FileNotFoundError:
                pass  # an operator has removed it
            else:
                taken.append(place.name)
                place.with_name(f"{place.name}.report.txt").unlink(missing_ok=True)
            del self._finished[place]
        return taken


def _make_private(path: Path) -> None:
    """Let only this account read a file. A file of another account is replaced by a copy, and a link is left alone."""
    if not stat.S_ISREG(path.lstat().st_mode):
        return
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except PermissionError:
        return  # its owner has restricted it already, and the report says that it can't be read
    with os.fdopen(descriptor, "rb") as original:
        status = os.fstat(descriptor)
        if status.st_uid == os.geteuid() and status.st_nlink == 1:
            with suppress(PermissionError):  # some network shares have fixed modes
                os.fchmod(descriptor, PRIVATE_MODE)
            return
        copy_descriptor, copy = mkstemp(prefix=".", dir=path.parent)  # with PRIVATE_MODE
        try:
            with os.fdopen(copy_descriptor, "wb") as private:
                shutil.copyfileobj(original, private)
                private.flush()
                os.fsync(copy_descriptor)
            os.replace(copy, path)
        finally:
            Path(copy).unlink(missing_ok=True)


def state_of(file: Path | os.DirEntry[str]) -> State:
    status = file.stat(follow_symlinks=False)
    return status.st_ino, status.st_size, status.st_mtime_ns
