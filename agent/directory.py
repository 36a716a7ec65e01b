"""The agent's files.

    DIR/agent.toml       optional: what belongs to this machine (`MachineOptions`)
    DIR/client/          the agent's profile, certificate and key
    DIR/last-good        the last good revision with its secrets and certificates, encrypted
    DIR/last-good.key    its key, which only the agent's user can read
    DIR/addresses.json   the nodes' IP addresses, for a start without DNS
    DIR/drain.json       what `watchword drain` has left (`maintenance.Drain`)
    DIR/syslog.json      how far the syslog connector is

Programs get their options and secrets in a runtime directory, which must be in memory.
"""

import os
import shutil
import stat
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from agent.enrollment import CLIENT
from agent.machine.client_files import PROFILE
from datastore.private_files import replace_file
from frontends.site.machine_options import MachineOptions
from watchword.errors import InvalidArgument
from watchword.paths import PathUnreadable, exists
from watchword.text_files import UnusableFile
from watchword.toml_files import option_problem, options_in

OPTIONS_FILE: Final = "agent.toml"
OPTIONS_BYTES_MAX: Final = 64 * 1024
IN_MEMORY: Final = frozenset({"tmpfs", "ramfs"})
_NONCE_BYTES: Final = 12
_PURPOSE: Final = b"watchword agent 1"


class Kept(msgspec.Struct):
    """What lets the programs start without the cluster.

    `delivery`: a serialized Delivery. `certificates`: the key and the chain for each set of services, such as "a+b".
    """

    delivery: bytes = b""
    certificates: dict[str, tuple[bytes, bytes]] = msgspec.field(default_factory=dict)
    endpoints: tuple[str, ...] = ()


def profile_path(directory: Path) -> Path:
    return directory / CLIENT / PROFILE


def load_options(directory: Path) -> MachineOptions:
    """Raises InvalidArgument."""
    path = directory / OPTIONS_FILE
    try:
        return msgspec.convert(options_in(path, OPTIONS_BYTES_MAX) if exists(path) else {}, MachineOptions)
    except msgspec.ValidationError as error:
        problem, advice = option_problem(str(error), MachineOptions.__struct_fields__, "docs/site-reference.md")
        raise InvalidArgument(f"{path}: {problem}", advice=advice) from error
    except UnusableFile as error:
        raise InvalidArgument(f"{path}: {error}", advice=error.advice) from error
    except PathUnreadable as error:
        raise InvalidArgument(f"{path} can't be read ({error.strerror})", advice="check its folder") from error


def load_kept(directory: Path) -> Kept | None:
    """Empty if nothing is kept; None if the file is damaged, or can't be read."""
    try:
        if not exists(directory / "last-good"):
            return Kept()
        sealed = (directory / "last-good").read_bytes()
        key = (directory / "last-good.key").read_bytes()
        opened = AESGCM(key).decrypt(sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:], _PURPOSE)
        return msgspec.msgpack.decode(opened, type=Kept)
    except OSError, ValueError, InvalidTag, msgspec.DecodeError:
        return None


def save_kept(directory: Path, kept: Kept) -> None:
    """Raises OSError."""
    key_file = directory / "last-good.key"
    nonce = os.urandom(_NONCE_BYTES)
    if not exists(key_file) or key_file.stat().st_size != 32:
        replace_file(key_file, AESGCM.generate_key(256))
    sealed = AESGCM(key_file.read_bytes()).encrypt(nonce, msgspec.msgpack.encode(kept), _PURPOSE)
    replace_file(directory / "last-good", nonce + sealed)


def memory_folder(directory: Path, options: MachineOptions) -> Path:
    """Where files with secrets may be written. Raises InvalidArgument."""
    parent = Path(options.runtime_directory or os.environ.get("RUNTIME_DIRECTORY") or "/dev/shm")  # noqa: S108
    if file_system_of(parent) not in IN_MEMORY:
        raise InvalidArgument(
            f"{parent} is not in memory, and secrets must not reach a disk", advice=_advice(directory)
        )
    return parent


def _advice(directory: Path) -> str:
    return f"name a directory on a tmpfs as runtime_directory in {directory / OPTIONS_FILE}"


def make_runtime(directory: Path, options: MachineOptions) -> Path:
    """A new private directory in memory. What a killed agent has left is removed. Raises InvalidArgument."""
    path = memory_folder(directory, options) / f"watchword-{sha256(os.fsencode(directory.resolve())).hexdigest()[:16]}"
    try:
        if (
            exists(path, follow=False)
            and stat.S_ISDIR((found := path.lstat()).st_mode)
            and found.st_uid == os.geteuid()
        ):
            shutil.rmtree(path)
        path.mkdir(mode=0o700)  # fails if another user has put something there
    except OSError as error:
        raise InvalidArgument(f"{path} can't be made ({error.strerror})", advice=_advice(directory)) from error
    return path


def file_system_of(path: Path) -> str:
    """The type of the mount that holds the path."""
    resolved = path.resolve()
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text(errors="replace").splitlines()]
    above = [
        (len(point), number, kind)
        for number, (_, point, kind, *_) in enumerate(mounts)
        if resolved.is_relative_to(point)
    ]
    return max(above, default=(0, 0, ""))[2]
