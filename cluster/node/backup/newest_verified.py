"""Finds the backup that a node without a good copy of its own can be restored from."""

import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

from cluster.node.backup.inventory import Inventory
from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.x509 import identity_of
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.storage.last_known_good import FolderBackup
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from datastore.backups.verification_record import read_record
from datastore.errors import DatastoreError
from datastore.wrapping import KeyUnwrapper

SEARCH_S: Final = 10.0  # the share may hang


def find_newest_verified(configuration: LoadedConfiguration, keys: KeyUnwrapper) -> FolderBackup | None:
    """Search the node's backup folder for at most SEARCH_S. Returns None if the node has no such folder."""
    if configuration.backups is None:
        return None
    folder = Path(os.path.abspath(configuration.backups))
    found = list[Path]()

    def search() -> None:
        with suppress(DatastoreError, OSError, *UNREADABLE):
            identity = identity_of(configuration.certificate_file.read_bytes())
            if identity is not None and (path := _find_intact(folder, identity.cluster_id, keys)):
                found.append(Path(path))

    thread = threading.Thread(target=search, name="backup-search", daemon=True)
    thread.start()
    thread.join(SEARCH_S)
    options: tuple[str, ...] = ("--name", configuration.options.name)
    if configuration.kek.startswith("file:"):
        options += ("--kek", os.path.abspath(configuration.kek.removeprefix("file:")))
    return FolderBackup(folder, found[0] if found else None, options)


def _find_intact(folder: Path, cluster_id: str, keys: KeyUnwrapper) -> str | None:
    """The newest backup that was verified when it was made, and is still intact."""
    files = BackupFiles()
    inventory = Inventory(files, str(folder), cluster_id, lambda: keys)
    for incarnation_files in reversed(list_directory(files, str(folder), cluster_id).holdings):
        for backup in reversed(incarnation_files.backups):
            with suppress(DatastoreError):
                if read_record(files, backup.path) is not None and inventory.check(backup.path)[1]:
                    return backup.path
    return None
