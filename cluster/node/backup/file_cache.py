"""Remembers what was read from the files of the backup folder, until they change."""

from collections.abc import Callable, Iterable

from datastore.backups.reading_again import reads_again_if_stale
from datastore.errors import NotFound
from datastore.files import Files


class FileCache[T]:
    """Caches one result for each path, but no errors. Threads that share it may read a file twice."""

    def __init__(self, files: Files) -> None:
        self._files = files
        self._known: dict[str, tuple[tuple[int, int, int], T]] = {}

    def get_or_read(self, path: str, read: Callable[[], T], *, again: bool = False) -> T:
        """Return the cached result, or call `read` if the file is new or has changed, or with `again`.

        Raises DatastoreError.
        """
        if (status := self._files.read_version(path)) is None:
            raise NotFound(path)
        version = status.mode, status.size_bytes, status.modified_ns  # some shares make up new inode numbers
        known = self._known.get(path)
        if known is None or known[0] != version or again:
            result = reads_again_if_stale(read)()  # what was read beside a stale file must not be remembered
            known = version, result
            self._known[path] = known
        return known[1]

    def forget_all_except(self, paths: Iterable[str]) -> None:
        """Forget all other files."""
        self._known = {path: known for path in paths if (known := self._known.get(path))}
