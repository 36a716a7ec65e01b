"""Reads a backup folder again if another machine has changed it meanwhile.

A running cluster merges archive files and prunes backups, so a file can vanish between the listing and its reading. On
a local disk that is NotFound. An NFS client answers ESTALE instead, in any call. But it answers the same for every file
of a mount that has gone stale, so ESTALE never proves that a file is gone.

The invariant: a function that is wrapped here returns only the result of a pass that has met no ESTALE. That also holds
if the function has caught the error itself, as it does to go on without an unreadable file. For example, a restore
skips a backup that it can't read, and takes an older one. If ESTALE was the reason, that result is dropped, and the
next pass no longer lists the pruned backup. If the same file is stale in three passes, the share has failed.
"""

from collections import Counter
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial, wraps
from typing import Final

from datastore.errors import NotFound, StorageFailed

PASSES_FOR_ONE_FILE_MAX: Final = 3
PASSES_MAX: Final = 12  # a large merge deletes files for a while, so each pass may meet another one


@dataclass(slots=True)
class _Pass:
    """One reading of the folder. `has_persisted` means that a nested reading has already given up."""

    stale: StorageFailed | None = None
    has_persisted: bool = False


_current_pass: Final[ContextVar[_Pass | None]] = ContextVar("current_pass", default=None)


def note_stale(error: StorageFailed, *, has_persisted: bool = False) -> None:
    """Spoil the pass in progress, if there is one."""
    current = _current_pass.get()
    if current is not None and not current.has_persisted:
        current.stale = error
        current.has_persisted = has_persisted


def retry_if_removed[T](read: Callable[[], T]) -> T:
    """Call `read`, which lists a folder and reads its files. Repeat it if a file is missing or stale."""
    return _read_until_settled(read, repeats_if_missing=True)


def reads_again_if_stale[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that deals with missing files itself. It must be safe to repeat."""

    @wraps(function)
    def read(*arguments: P.args, **keywords: P.kwargs) -> T:
        return _read_until_settled(partial(function, *arguments, **keywords), repeats_if_missing=False)

    return read


def _read_until_settled[T](read: Callable[[], T], *, repeats_if_missing: bool) -> T:
    failures_by_path = Counter[str]()
    while True:
        this_pass = _Pass()
        error: NotFound | StorageFailed
        token = _current_pass.set(this_pass)
        try:
            result = read()
            if this_pass.stale is None:
                return result
            del result  # it may be a whole state, and the next pass loads another one
            error = this_pass.stale
        except Exception as raised:
            if this_pass.stale is not None:  # whatever was raised may only be a consequence
                error = this_pass.stale
            elif repeats_if_missing and isinstance(raised, NotFound):
                error = raised
            else:
                raise
        finally:
            _current_pass.reset(token)

        failures_by_path[error.path] += 1
        has_persisted = this_pass.has_persisted or failures_by_path[error.path] >= PASSES_FOR_ONE_FILE_MAX
        if has_persisted or failures_by_path.total() >= PASSES_MAX:
            if isinstance(error, StorageFailed):
                note_stale(error, has_persisted=True)
            raise error
        del error  # its traceback would keep that pass's data in memory
