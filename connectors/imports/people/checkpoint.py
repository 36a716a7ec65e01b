"""Stores the progress of an import in a file beside the imported one, so that the same import can continue later."""

import json
import os
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

import msgspec

SUFFIX: Final = ".progress"
RUN_BYTES: Final = 12


class _Stored(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    of: str
    run: str
    line: int
    refused: int


@dataclass(slots=True)
class Checkpoint:
    """The progress of one import.

    `of`: a digest of the file and of the options that it is read with. `run`: a random part of the request ids. They
    stay the same after a restart, and differ in another import of the same file. `line`: all rows before it are done;
    0 until the file is checked.
    """

    path: Path
    of: str
    run: str
    line: int = 0
    refused: int = 0  # rows before that line that the cluster refused

    @classmethod
    def beside(cls, file: Path, of: str) -> Self:
        """The checkpoint of an earlier import of the same file with the same options, or a new one."""
        path = file.with_name(file.name + SUFFIX)
        try:
            stored = msgspec.json.decode(path.read_bytes(), type=_Stored)
        except (FileNotFoundError, msgspec.DecodeError):
            stored = None
        if stored is None or stored.of != of:
            return cls(path, of, secrets.token_hex(RUN_BYTES))
        return cls(path, of, stored.run, stored.line, stored.refused)

    def reach(self, line: int, refused: int = 0) -> None:
        """`refused`: further refused rows."""
        self.line, self.refused = line, self.refused + refused

    def store(self) -> None:
        """Raises OSError if the file can't be written."""
        beside = self.path.with_name(f".{self.path.name}")
        beside.write_text(json.dumps({"of": self.of, "run": self.run, "line": self.line, "refused": self.refused}))
        os.replace(beside, self.path)

    def remove(self) -> None:
        self.path.unlink(missing_ok=True)
