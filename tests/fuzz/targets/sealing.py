"""Fixed keys and a disk in memory. With them, targets can write valid checksums and seals."""

import random

from datastore.header import Identity
from datastore.keys import KeyRing
from datastore.wrapping import KEY_BYTES, DataKey, KeyEncryptionKey
from tests.support.datastore.memory_files import MemoryFiles

IDENTITY = Identity("c0" * 16, 1, "1c" * 16)
MEMBER = "3e" * 16
KEYS = KeyRing(KeyEncryptionKey.from_key(bytes(range(KEY_BYTES))), DataKey("0d" * 8, bytes(range(1, KEY_BYTES + 1))))
DIRECTORY = "/node"
PATH = f"{DIRECTORY}/file"


def fixed_random(length: int) -> bytes:
    return b"\x5a" * length


def disk(contents: bytes | None = None, path: str = PATH) -> MemoryFiles:
    """A disk with one file."""
    files = MemoryFiles(random.Random(1))
    files.make_directory(DIRECTORY)
    if contents is not None:
        files.overwrite(path, contents)
    return files


def one_line(error: Exception) -> None:
    """Checks that an error about stored data is one line, which terminals and logs can show."""
    assert str(error).isprintable(), f"an error message must be one printable line: {type(error).__name__}"
