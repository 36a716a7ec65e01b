"""Structured logs: one JSON object per line, with time, level and event.

Secrets must not be passed to the log at all. As a second line of defense, the values of SENSITIVE_KEYS are replaced
here. An exception is logged with its type and place only, because its message may contain what a user typed.
"""

import contextlib
import json
import logging
import os
import select
import sys
import traceback
from collections.abc import MutableMapping
from datetime import UTC, datetime
from types import TracebackType
from typing import TextIO, cast

import structlog
from structlog.typing import EventDict, FilteringBoundLogger

from cluster.node.errors import DirectoryError

LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warning": logging.WARNING, "error": logging.ERROR}
WITHHELD = "[withheld]"
SENSITIVE_KEYS = frozenset(
    {
        "code",
        "codes",
        "contents",
        "key",
        "kek",
        "passcode",
        "password",
        "passphrase",
        "payload",
        "phone",
        "pin",
        "secret",
        "token",
        "uri",
        "user",
        "user_id",
        "user_name",
        "username",
    }
)
READER_WAIT_MS = 250
PART_CHARACTERS = select.PIPE_BUF  # a pipe with any room takes so many without waiting; log lines are ASCII
FRAMES_MAX = 30
TEMPLATE_MAX = 200


def open_log(path: str) -> TextIO:
    """Open a log file for appending. Only its owner may read it, and each line is written at once.

    Raises:
        DirectoryError: it can't be opened.
    """
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise DirectoryError(f"{path}: can't write the log ({error.strerror}); make its directory writable") from error
    return os.fdopen(descriptor, "w", buffering=1, encoding="utf-8")


class LossyStream:
    """A stream that loses lines while its disk is full or its reader hangs, which must not stop the program."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._lost = 0  # lines since the reader has stopped

    def write(self, text: str) -> int:
        whole = self._notice() + text if self._lost else text
        with contextlib.suppress(OSError):
            for start in range(0, len(whole), PART_CHARACTERS):
                if not self._has_room():
                    self._lost += 1
                    break
                self._stream.write(whole[start : start + PART_CHARACTERS])
                self._stream.flush()
                self._lost = 0
        return len(text)

    def _notice(self) -> str:
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        return json.dumps({"lines": self._lost, "event": "log_lines_lost", "level": "warning", "time": now}) + "\n"

    def _has_room(self) -> bool:
        """Wait for a reader that is merely behind, but only once for one that has stopped."""
        waiting = select.poll()
        try:
            waiting.register(self._stream, select.POLLOUT)
        except OSError, TypeError:  # it is no file
            return True
        return bool(waiting.poll(0 if self._lost else READER_WAIT_MS))

    def flush(self) -> None:
        with contextlib.suppress(OSError):
            self._stream.flush()


class Threshold:
    """The lowest level that is written. It may change while the log is in use."""

    def __init__(self, level: str) -> None:
        self.level = level

    def __call__(self, _logger: object, method: str, event: EventDict) -> EventDict:
        if LEVELS.get(method, logging.ERROR) < LEVELS[self.level]:
            raise structlog.DropEvent
        return event


def make_logger(stream: TextIO, threshold: Threshold | str, **bound: str) -> FilteringBoundLogger:
    """A logger that writes to `stream`. Every line includes `bound`, such as the node's name."""
    logger: FilteringBoundLogger = structlog.wrap_logger(
        structlog.WriteLogger(cast("TextIO", LossyStream(stream))),
        processors=[
            Threshold(threshold) if isinstance(threshold, str) else threshold,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True, key="time"),
            withhold_sensitive,
            describe_exception,
            structlog.processors.JSONRenderer(),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(logging.DEBUG),
        context_class=dict,
        cache_logger_on_first_use=True,
    ).bind(**bound)
    return logger


def withhold_sensitive(_logger: object, _method: str, event: EventDict) -> EventDict:
    """Replace the values of SENSITIVE_KEYS, also in nested mappings."""
    for key, value in event.items():
        if key in SENSITIVE_KEYS:
            event[key] = WITHHELD
        elif isinstance(value, MutableMapping):
            event[key] = withhold_sensitive(_logger, _method, dict(value))
        elif isinstance(value, bytes | bytearray | memoryview):
            event[key] = f"[{len(value)} bytes]"
    return event


def describe_exception(_logger: object, _method: str, event: EventDict) -> EventDict:
    """Replace `exc_info` by the exception's type and the place where it was raised, without its message."""
    raised = event.pop("exc_info", None)
    if raised is True:
        raised = sys.exc_info()[1]
    if isinstance(raised, tuple):
        raised = raised[1]
    if isinstance(raised, BaseException):
        event["error"] = type(raised).__qualname__
        event["where"] = list_frames(raised.__traceback__)
    return event


def list_frames(trace: TracebackType | None) -> list[str]:
    """The frames of a traceback as `module.py:line function`, outermost first."""
    frames = traceback.extract_tb(trace)[-FRAMES_MAX:]
    return [f"{'/'.join(frame.filename.split('/')[-2:])}:{frame.lineno} {frame.name}" for frame in frames]


class StandardLogs(logging.Handler):
    """Writes messages of Python's `logging`, from libraries and our own packages, to the same log.

    Only the template of a message is kept, because its arguments may contain what a user typed.
    """

    def __init__(self, logger: FilteringBoundLogger) -> None:
        super().__init__(logging.WARNING)
        self._logger = logger

    def emit(self, record: logging.LogRecord) -> None:
        write = self._logger.error if record.levelno >= logging.ERROR else self._logger.warning
        write("library", source=record.name, message=str(record.msg)[:TEMPLATE_MAX], exc_info=record.exc_info)


def redirect_standard_logs(logger: FilteringBoundLogger) -> None:
    """Send all messages of this process's `logging` to `logger` from now on."""
    root = logging.getLogger()
    root.handlers[:] = [StandardLogs(logger)]
    root.setLevel(logging.WARNING)
