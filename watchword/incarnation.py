"""The newest incarnation of the cluster that this client has seen. Each restore of a backup begins a new incarnation.

The metadata of every answer names the incarnation of the node. A node with data from before a restore would accept
codes that have been used since, so its answers are not used. The newest incarnation is remembered as long as the client
exists, and in a file beside the profile. After a refusal, the client names it in its own calls, so that
`watchword status` can say who refuses the nodes.
"""

import contextlib
import logging
import os
import re
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import grpc.aio

from watchword import errors
from watchword.grpc_errors import error_of, is_nodes_own

LOG_INTERVAL_S = 60.0
_log = logging.getLogger("watchword.incarnation")
_log.addHandler(logging.NullHandler())
KEY = "watchword-incarnation"
TEXT_BYTES_MAX = 256
_TEXT = re.compile(r"([1-9][0-9]{0,9})-([0-9a-f]{32})")

type Metadata = Iterable[tuple[str, str | bytes]] | None


class Incarnation(NamedTuple):
    """The counter rises with each restore. The id distinguishes two restores of the same backup."""

    counter: int
    id: str

    def __str__(self) -> str:
        return f"{self.counter}-{self.id}"

    def refuses(self, node: Incarnation) -> bool:
        """Whether a client that has seen this incarnation must ignore that node."""
        is_rival = node.counter == self.counter and bool(node.id and self.id) and node.id != self.id
        return node.counter < self.counter or is_rival


# Assumed for a response that names no incarnation.
UNNAMED = Incarnation(1, "")


def parse(text: str) -> Incarnation | None:
    match = _TEXT.fullmatch(text)
    return None if match is None else Incarnation(int(match[1]), match[2])


class IncarnationMemory:
    """Remembers the newest incarnation, and writes it to `file` for later clients if possible."""

    def __init__(self, file: Path | None = None) -> None:
        """Load the file, if any. Raises ProfileError if it exists but is unreadable or malformed."""
        self._file = file
        self._newest = UNNAMED if file is None else _read(file)
        self._log_at = 0.0
        self._has_refused = False
        self._accepted = ""  # the text that was checked last: most answers need one comparison only

    @property
    def counter(self) -> int:
        return self._newest.counter

    @property
    def report(self) -> tuple[tuple[str, str], ...]:
        """The metadata for the next call."""
        return ((KEY, str(self._newest)),) if self._has_refused else ()

    def observe(self, metadata: Metadata) -> None:
        """Remember the incarnation that an answer names, if it is newer."""
        self._remember_if_newer(_incarnation_text_in(metadata))

    def check(self, metadata: Metadata, endpoint: str) -> None:
        """Remember a newer incarnation; raise OlderIncarnation if the answer belongs to an older one."""
        text = _incarnation_text_in(metadata)
        if text and text == self._accepted:
            return
        incarnation = parse(text) or UNNAMED
        self._remember_if_newer(text)
        newest = self._newest
        if newest.refuses(incarnation):
            self._has_refused = True
            error = errors.OlderIncarnation(endpoint, incarnation.counter, newest.counter, str(self._file or ""))
            if time.monotonic() >= self._log_at:  # a caller with a short timeout sees only that no answer came
                self._log_at = time.monotonic() + LOG_INTERVAL_S
                _log.warning(str(error))
            raise error
        self._accepted = text

    def _remember_if_newer(self, text: str) -> None:
        incarnation = parse(text)
        if incarnation is None or incarnation.counter < self._newest.counter or incarnation == self._newest:
            return
        if incarnation.counter > self._newest.counter or not self._newest.id:
            self._newest = incarnation
            self._accepted = ""
            if self._file is not None and incarnation.counter > 1:
                self._store(self._file)

    def _store(self, file: Path) -> None:
        """Write the file, unless another client of the profile has already stored an incarnation that is as new."""
        with contextlib.suppress(errors.ProfileError):
            if (stored := _read(file)).counter >= self._newest.counter:
                self._newest = stored
                return
        with contextlib.suppress(OSError):  # this client still remembers it in memory
            _write(file, self._newest)


def checked_error(error: grpc.aio.AioRpcError, endpoint: str, memory: IncarnationMemory) -> errors.WatchwordError:
    """The exception for an error that a call ended with; OlderIncarnation if a node from before a restore sent it."""
    if is_nodes_own(error):
        try:
            memory.check(error.trailing_metadata(), endpoint)
        except errors.OlderIncarnation as older:
            return older
    return error_of(error, endpoint)


def _incarnation_text_in(metadata: Metadata) -> str:
    for key, value in metadata or ():
        if key == KEY:
            return value if isinstance(value, str) else value.decode("ascii", "replace")
    return ""


def _read(file: Path) -> Incarnation:
    try:
        with file.open("rb") as opened:
            data = opened.read(TEXT_BYTES_MAX)
    except FileNotFoundError:
        return UNNAMED
    except OSError as error:
        raise errors.ProfileError(
            f"{file} cannot be read ({error.strerror})", advice="run this as the user whose profile it is"
        ) from error
    incarnation = parse(data.decode("ascii", "replace").strip())
    if incarnation is None:
        raise errors.ProfileError(
            f"{file} does not name an incarnation of the cluster",
            advice="make sure that no node from before a restore is running, then remove the file",
        )
    return incarnation


def _write(file: Path, incarnation: Incarnation) -> None:
    """Replace the file atomically, since other clients may read it."""
    descriptor, name = tempfile.mkstemp(prefix=f".{file.name}.", dir=file.parent)
    try:
        with os.fdopen(descriptor, "w", encoding="ascii") as opened:
            opened.write(f"{incarnation}\n")
            opened.flush()
            os.fchmod(opened.fileno(), 0o644)  # it is no secret, and other users of the profile read it
            os.fsync(opened.fileno())
        Path(name).replace(file)
    except OSError:
        with contextlib.suppress(OSError):
            Path(name).unlink()
        raise
