"""Reads backup files with a timeout, so that an optional place, such as an offline share, cannot block a restore."""

import errno
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import Final

from datastore.backups.files import BackupFiles, make_folder_error
from datastore.errors import StorageFailed
from datastore.files import FileVersion, RealFile
from tools.long_work import note_progress

ANSWER_S: Final = 15.0


class FilesWithTimeout(BackupFiles):
    """Backup files whose calls time out. A place that is only slow is read to its end.

    Once a call has taken ANSWER_S, it and all later ones raise StorageFailed.
    """

    has_stalled = False

    def call_with_timeout[T](self, path: str, call: Callable[[], T]) -> T:
        """Run a call in a thread that may be left behind, since a call to a share that hangs can't be interrupted."""
        answer: Future[T] = Future()

        def work() -> None:
            try:
                answer.set_result(call())
                note_progress()
            except Exception as error:  # noqa: BLE001 - the caller gets it
                answer.set_exception(make_folder_error(path, "read", error) if isinstance(error, OSError) else error)

        if not self.has_stalled:
            context = copy_context()  # so that a stale file reaches `reading_again`
            threading.Thread(target=context.run, args=(work,), daemon=True).start()
            with suppress(TimeoutError):
                return answer.result(ANSWER_S)
        self.has_stalled = True
        raise make_folder_error(path, "read", OSError(errno.ETIMEDOUT, ""))

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        opened = self.call_with_timeout(path, partial(super().open, path, writable=writable))
        return _FileWithTimeout(self, path, opened.fileno())

    def list(self, directory: str) -> list[str]:
        return self.call_with_timeout(directory, partial(super().list, directory))

    def read_version(self, path: str) -> FileVersion | None:
        return self.call_with_timeout(path, partial(super().read_version, path))

    def exists(self, path: str) -> bool:
        return self.call_with_timeout(path, partial(super().exists, path))


class _FileWithTimeout(RealFile):
    def __init__(self, files: FilesWithTimeout, path: str, descriptor: int) -> None:
        super().__init__(path, descriptor, make_folder_error)
        self._files = files

    def read_at(self, offset: int, length: int) -> bytes:
        return self._files.call_with_timeout(self._path, partial(super().read_at, offset, length))

    def size(self) -> int:
        return self._files.call_with_timeout(self._path, super().size)

    def read_version(self) -> FileVersion:
        return self._files.call_with_timeout(self._path, super().read_version)

    def close(self) -> None:
        with suppress(StorageFailed):
            self._files.call_with_timeout(self._path, super().close)
