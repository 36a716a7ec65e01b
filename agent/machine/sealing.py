"""Stores the key-encryption key for the node's unit: sealed by the TPM if there is one, or else as a file."""

import os
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from agent.machine.host import DRILL, NODE, Host, set_aside
from datastore.private_files import replace_file
from watchword.errors import FailedPrecondition
from watchword.paths import exists

NAME: Final = "watchword.kek"
SOURCE: Final = f"credential:{NAME}"  # the option `kek` of the node
PLAIN = "kek.key"
SEALED = "kek.cred"
TPM_S: Final = 60.0
NO_TPM: Final = (
    "the key-encryption key on this machine is not sealed by a TPM, so a stolen disk or VM image gives it away;"
    " encrypt the disk, or run `watchword setup tpm`, which seals it or says what is missing"
)
_DROP_IN: Final = "# Written by `watchword setup`.\n[Service]\nLoadCredential=\nLoadCredentialEncrypted={name}:{file}\n"


class TpmFailed(Exception):
    """The message is systemd's, which never contains the key."""


def source_of(host: Host) -> str:
    return f"file:{host.container.kek}" if host.container else SOURCE


def store(host: Host, text: bytes) -> bool:
    """Store a key that is new on this machine, and keep any other one beside it. Returns whether it is sealed."""
    if host.container:
        return False  # the platform has its key
    for name in (PLAIN, SEALED):
        set_aside(host.etc / name)
    with suppress(TpmFailed):
        seal(host, text)
        return True
    replace_file(host.etc / PLAIN, text)
    for unit in (NODE, DRILL):
        drop_in(host, unit).unlink(missing_ok=True)
    host.systemctl("daemon-reload")
    return False


def seal(host: Host, text: bytes) -> None:
    """Seal the key and tell the units. Raises TpmFailed unless a TPM seals and opens it.

    It is bound to no measurement of the boot, since a firmware update would then stop every node. Debian 12's systemd
    can't open what is bound to no register at all, so it is bound to the debug register, which stays zero.
    """
    sealed = _creds(text, "encrypt", "--with-key=tpm2", "--tpm2-pcrs=16")
    if _creds(sealed, "decrypt") != text:
        raise TpmFailed("the TPM has returned another key")
    replace_file(host.etc / SEALED, sealed)
    for unit in (NODE, DRILL):
        drop_in(host, unit).parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        replace_file(drop_in(host, unit), _DROP_IN.format(name=NAME, file=host.etc / SEALED).encode())
        drop_in(host, unit).chmod(0o644)
    host.systemctl("daemon-reload")


def seal_stored(host: Host) -> None:
    """Seal the key in `kek.key`, and erase that file. Raises FailedPrecondition."""
    plain = host.etc / PLAIN
    if not exists(plain):
        raise FailedPrecondition(f"there is no {plain}", advice="the key is sealed already, or is kept elsewhere")
    text = plain.read_bytes()
    try:
        seal(host, text)
    except TpmFailed as error:
        advice = "`systemd-creds has-tpm2` shows what is missing"
        raise FailedPrecondition(f"no TPM has sealed the key ({error})", reason="NO_TPM", advice=advice) from error
    with plain.open("r+b") as file:
        file.write(bytes(len(text)))
        file.flush()
        os.fsync(file.fileno())
    plain.unlink()


def is_sealed(host: Host) -> bool:
    return exists(drop_in(host, NODE))


def stored(host: Host) -> bytes:
    """The text of the key that the node's unit loads. Raises FailedPrecondition or OSError."""
    if not is_sealed(host):
        return (host.etc / PLAIN).read_bytes()
    file = host.etc / SEALED
    try:
        return _creds(file.read_bytes(), "decrypt")
    except TpmFailed as error:
        advice = "if the TPM was replaced or cleared, run `watchword leave --force`, and let the machine join again"
        raise FailedPrecondition(
            f"this machine's TPM does not open {file} ({error})", reason="NO_TPM", advice=advice
        ) from error


def drop_in(host: Host, unit: str) -> Path:
    return host.root / "etc/systemd/system" / f"{unit}.d" / "tpm.conf"


def _creds(data: bytes, *words: str) -> bytes:
    command = ["/usr/bin/systemd-creds", *words, f"--name={NAME}", "-", "-"]
    try:
        return subprocess.run(command, input=data, capture_output=True, check=True, timeout=TPM_S).stdout  # noqa: S603
    except subprocess.CalledProcessError as error:
        said = error.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise TpmFailed(f"systemd-creds: {said[:200]}") from None
    except OSError, subprocess.SubprocessError:
        raise TpmFailed("systemd-creds is missing, or has not answered") from None
