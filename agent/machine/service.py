"""Support for commands that root runs on a machine with the packaged systemd service.

The node runs as an unprivileged user, and systemd passes it the key-encryption key, which only root can read. Files
that root creates therefore go to the owner of the parent directory, and refer to the key as the unit does.
"""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from agent.machine.credentials import as_credentials
from agent.machine.ownership import ROOT, other_owner
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.errors import ConfigurationError
from datastore.keys import CREDENTIALS_DIRECTORY
from watchword.linux import memfd_create

# As for systemd, the first that exists applies. install.sh and administrators write the first, the package the second.
UNITS: Final = (Path("/etc/systemd/system/watchword.service"), Path("/usr/lib/systemd/system/watchword.service"))
KEK: Final = "watchword.kek"
START: Final = "systemctl enable --now watchword"
_CREDENTIAL: Final = re.compile(r"^LoadCredential=([^:/\s]+):(/\S+)$", re.MULTILINE)


def key_source(kek_file: Path, directory: Path) -> str:
    """Return the `kek` option for a node in `directory`: `credential:NAME` or `file:PATH`."""
    names = [name for name, file in _credentials().items() if file == kek_file]
    return f"credential:{names[0]}" if names and other_owner(directory.parent) else f"file:{kek_file}"


def join_line() -> str:
    """Return the join command for another machine, assuming that it is installed like this one."""
    for name, file in _credentials().items():
        if name == KEK:
            return f"watchword node join --dir /var/lib/watchword/node --address HOST:7400 --write-kek {file}"
    return "watchword node join --dir NODE_DIR --address HOST:PORT --write-kek FILE"


def start_command(kek_source: str) -> str | None:
    """The command that starts the service, if the node's key is a credential of the service."""
    return START if kek_source.startswith("credential:") and _credentials() else None


@contextlib.contextmanager
def credentials() -> Iterator[None]:
    """Let root's command read the keys that systemd gives to the service."""
    files = _credentials() if os.geteuid() == ROOT and CREDENTIALS_DIRECTORY not in os.environ else {}
    if not files:
        yield
        return
    with contextlib.ExitStack() as stack:
        opened = {name: stack.enter_context(_open_credential(name, file)) for name, file in files.items()}
        with as_credentials(opened):
            yield


@contextlib.contextmanager
def _open_credential(name: str, file: Path) -> Iterator[Path]:
    """The file of a credential. If the TPM has sealed it, this is a copy in memory."""
    from agent.machine import host, sealing

    if name != KEK or not sealing.is_sealed(host.this_host()):
        yield file
        return
    with open(memfd_create(name), "wb", buffering=0) as copy:
        os.fchmod(copy.fileno(), 0o400)
        copy.write(sealing.stored(host.this_host()))
        yield Path(f"/proc/{os.getpid()}/fd/{copy.fileno()}")


def check_key_source(configuration: LoadedConfiguration) -> None:
    """Raise ConfigurationError if root starts a node whose key systemd provides only to the service."""
    given_here = os.geteuid() != ROOT or CREDENTIALS_DIRECTORY in os.environ
    if not given_here and (start := start_command(configuration.kek)):
        raise ConfigurationError(f"{configuration.path}: only the service gets this node's key; run: {start}")


def _credentials() -> dict[str, Path]:
    """The files behind the credentials of the unit, by name."""
    for unit in UNITS:
        with contextlib.suppress(OSError):
            return {name: Path(file) for name, file in _CREDENTIAL.findall(unit.read_text())}
    return {}
