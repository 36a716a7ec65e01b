"""Reads the secret that the platform mounts, and keeps the container's private copies of its keys."""

import contextlib
import functools
import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from agent.machine.container import Layout
from datastore.errors import DatastoreError
from datastore.keys import KeyEncryptionKey, find_passphrase, load_kek, parse_kek
from datastore.private_files import replace_file
from tools.container.layout import read_secret
from watchword.errors import InvalidArgument

SECRET_ERRORS: Final = (InvalidArgument, DatastoreError)


@dataclass(frozen=True, slots=True)
class KeyFile:
    """A key-encryption key, and the text that it was read from."""

    text: bytes = field(repr=False)
    key: KeyEncryptionKey = field(repr=False)


@dataclass(frozen=True, slots=True)
class Secret:
    """The contents of a usable secret."""

    join_secret: bytes = field(repr=False)
    kek: KeyFile
    next_kek: KeyFile | None = None

    @property
    def key_ids(self) -> tuple[str, ...]:
        """The IDs of `kek` and of `next_kek`, in that order."""
        return tuple(file.key.id for file in (self.kek, self.next_kek) if file is not None)


@dataclass(frozen=True, slots=True)
class SecretFiles:
    """Where the platform mounts the secret. It may replace the files at any time."""

    join_secret: Path
    kek: Path
    next_kek: Path | None = None

    def read(self) -> Secret:
        """Read the files as a start does. Raises one of SECRET_ERRORS."""
        join_secret = read_secret(self.join_secret, "WATCHWORD_SECRET_FILE").strip()
        kek = _read_key(self.kek, "WATCHWORD_KEK_FILE")
        next_kek = _read_key(self.next_kek, "WATCHWORD_NEXT_KEK_FILE") if self.next_kek else None
        return Secret(join_secret, kek, next_kek)


def _read_key(file: Path, variable: str) -> KeyFile:
    text = read_secret(file, variable)
    return KeyFile(text, _parse_key(str(file), text))


@functools.lru_cache(maxsize=4)  # the files are read every second, and deriving a key from a passphrase is slow
def _parse_key(source: str, text: bytes) -> KeyEncryptionKey:
    return parse_kek(source, text, functools.partial(find_passphrase, os.environ))


def copy_keys(layout: Layout, secret: Secret | None) -> None:
    """Make the copies in memory equal to the secret's keys, or remove them if it is unusable. Raises InvalidArgument.

    A key that the secret no longer has is kept under another name, since this may be its last copy.
    """
    files = (secret.kek, secret.next_kek) if secret else (None, None)
    try:
        for copy, file in zip((layout.kek, layout.next_kek), files, strict=True):
            with contextlib.suppress(DatastoreError):  # there is no copy yet
                former_id = load_kek(f"file:{copy}").id
                if secret is None or former_id not in secret.key_ids:
                    replace_file(layout.former_kek(former_id), copy.read_bytes())
            if file is None:
                copy.unlink(missing_ok=True)
            else:
                replace_file(copy, file.text)
    except OSError as error:
        advice = "free up space there, or name another directory in WATCHWORD_RUNTIME"
        raise InvalidArgument(f"{layout.runtime} can't be written ({error.strerror})", advice=advice) from error
