"""Loads the keys with which a command decrypts backups and exports without a node.

The first available source is used: --kek, $WATCHWORD_KEK_FILE, or the profile's kek_file. Each refers to a
key-encryption key file, a private recovery key (`watchword key recovery-pair`), or a systemd credential that holds a
key-encryption key (`credential:NAME`).
"""

import filecmp
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from agent.machine.host import this_host
from tools.prompt import read_secret
from tools.session import Session
from watchword.errors import InvalidArgument, ProfileError

if TYPE_CHECKING:
    from datastore.keys import KeyEncryptionKey
    from datastore.recipients import OpeningKeys, RecoveryKey

KEK_VARIABLE = "WATCHWORD_KEK_FILE"
CREDENTIAL = "credential:"

KEK_HELP = (
    "A file with a key-encryption key or a recovery key, or a systemd credential with a key-encryption key"
    " (credential:NAME). May be repeated."
    f" Default: ${KEK_VARIABLE}, or else the profile's kek_file."
)

KekOption = Annotated[
    list[Path] | None,
    typer.Option(
        "--kek",
        metavar="FILE",
        help=KEK_HELP,
        show_default=False,
    ),
]


def required_keys(session: Session, given: Sequence[Path] | None) -> OpeningKeys:
    """Load the keys from the first available source.

    Raises:
        InvalidArgument: there is no source, or it cannot be used.
    """
    keys = found_keys(session, sources(given, os.environ, session) or container_keys())
    if keys is None:
        raise InvalidArgument(
            "no key was given to open the file with",
            field="kek",
            advice=f"add --kek FILE, set {KEK_VARIABLE}, or name a kek_file in the profile",
        )
    return keys


def found_keys(session: Session, given: Sequence[Path] | None) -> OpeningKeys | None:
    """Like `required_keys`, but return None if there is no source."""
    from datastore.recipients import OpeningKeys

    paths = sources(given, os.environ, session)
    return OpeningKeys(tuple(_load(path) for path in paths)) if paths else None


def container_keys() -> list[Path]:
    """The container's private copies of its keys. The files that the platform mounts are readable by a group."""
    layout = this_host().container
    return [each for each in (layout.kek, layout.next_kek) if os.path.exists(each)] if layout else []


def sources(given: Sequence[Path] | None, environment: Mapping[str, str], session: Session) -> list[Path]:
    if given:
        return list(given)
    if named := environment.get(KEK_VARIABLE):
        with suppress(OSError):
            if (own := container_keys()) and filecmp.cmp(named, own[0], shallow=False):
                return own
        return [Path(named)]
    try:
        kek_file = session.profile().kek_file
    except ProfileError:
        return []  # a new machine may have no profile
    return [kek_file] if kek_file is not None else []


def _load(path: Path) -> KeyEncryptionKey | RecoveryKey:
    from datastore.errors import DatastoreError
    from datastore.files import RealFiles, read_file
    from datastore.keys import load_kek, parse_kek
    from datastore.recipients import TEXT_BYTES_MAX, is_recovery_text, parse_recovery_key

    source = str(path)
    try:
        if source.startswith(CREDENTIAL):
            return load_kek(source, passphrase=_passphrase)
        data = read_file(RealFiles(), source, TEXT_BYTES_MAX + 1)
        if is_recovery_text(data):
            return parse_recovery_key(source, data)
        return parse_kek(source, data, _passphrase)
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="kek", reason="UNUSABLE_KEY") from error


def _passphrase() -> str:
    from datastore.keys import PASSPHRASE_VARIABLE

    return os.environ.get(PASSPHRASE_VARIABLE) or read_secret("passphrase")
