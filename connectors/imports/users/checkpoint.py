"""Stores the progress of an import in a file beside the imported one, so that it can be resumed."""

import json
import os
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

import msgspec

SUFFIX: Final = ".progress"
RUN_BYTES: Final = 12


class _StoredCheckpoint(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    of: str
    run: str
    line: int
    refused: int


@dataclass(slots=True)
class Checkpoint:
    """The progress of one import.

    `of` is a digest of the file and its mapping. `run` is the random part of the request ids, which stay the same when
    the import is resumed. All rows before `line` are done; it is 0 until the first batch has been imported.
    """

    path: Path
    of: str
    run: str
    line: int = 0
    refused: int = 0  # rows before that line that the cluster refused

    @classmethod
    def load_or_create(cls, file: Path, of: str) -> Self:
        """Return the checkpoint of an earlier import of the same file with the same options, or a new one."""
        path = file.with_name(file.name + SUFFIX)
        try:
            stored = msgspec.json.decode(path.read_bytes(), type=_StoredCheckpoint)
        except FileNotFoundError, msgspec.DecodeError:
            stored = None
        if stored is None or stored.of != of:
            return cls(path, of, secrets.token_hex(RUN_BYTES))
        return cls(path, of, stored.run, stored.line, stored.refused)

    def reach(self, line: int, refused: int = 0) -> None:
        """Record that all rows before `line` are done, and that `refused` more of them were refused."""
        self.line = line
        self.refused += refused

    def store(self) -> None:
        """Replace the checkpoint file atomically. Raises OSError if it can't be written."""
        beside = self.path.with_name(f".{self.path.name}")
        beside.write_text(json.dumps({"of": self.of, "run": self.run, "line": self.line, "refused": self.refused}))
        os.replace(beside, self.path)

    def remove(self) -> None:
        self.path.unlink(missing_ok=True)
