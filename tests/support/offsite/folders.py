"""Folders of real sealed files, as a node writes them, and a storage in a local folder for the tests of the logic."""

import os
import shutil
import tempfile
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from random import Random

from agent.offsite.access import Stored
from agent.offsite.copying import Copier, incarnation_of
from cluster.node.histories.choosing import HistorySelector
from cluster.raft.entries import pack_groups
from datastore.archive import archive_name, write_archive
from datastore.backups.files import BackupFiles
from datastore.backups.names import backup_name
from datastore.datafile import Position, write_data_file
from datastore.header import Identity
from datastore.keys import KeyRing, new_kek
from datastore.recipients import OpeningKeys, new_recovery_key
from datastore.segment import JournalEntry
from tools.restore.offsite_fetcher import OffsiteFetcher, RecoveryTarget

IDENTITY = Identity("c1" * 16, 1, "a1" * 16)
START_MS = 1_700_000_000_000
RECOVERY = new_recovery_key(os.urandom)
KEK = new_kek(Random(0).randbytes)  # the same in every process
RING = replace(KeyRing.generate(KEK, os.urandom), recipients=(RECOVERY.recipient,))
KIT_KEYS = OpeningKeys((RING.kek, RECOVERY))
STRANGE = KeyRing.generate(new_kek(os.urandom), os.urandom)
PUBLIC = replace(STRANGE, recipients=(RECOVERY.recipient,))  # anyone who has seen the site file can seal with this


class Folder:
    """A node's folder with its copier. Entry N is stamped N seconds after `start_ms`."""

    def __init__(self, parent: Path, store, keys=RING, identity=IDENTITY, start_ms=START_MS):
        self.path, self.keys, self.identity = Path(tempfile.mkdtemp(dir=parent)), keys, identity
        self.start_ms = start_ms
        self.copier = Copier(self.path, incarnation_of(identity), store.put)

    def backup(self, index: int, later_s=0):
        at_ms = self.start_ms + 1000 * index
        path = self.path / backup_name(self.identity, index, at_ms + 1000 * later_s)
        place = Position(index, 1, at_ms, self._digest(index))
        write_data_file(
            BackupFiles(), str(path), self.identity, self.keys, os.urandom, 1, place, at_ms + 1000 * later_s, []
        )
        return self

    def archive(self, first, last):
        path = str(self.path / archive_name(self.identity, first, last))
        entries = [
            JournalEntry(pack_groups(self.start_ms + 1000 * index, []), index, 1) for index in range(first, last + 1)
        ]
        write_archive(BackupFiles(), path, self.identity, self.keys, os.urandom, START_MS, entries, self._digest(last))
        return self

    def _digest(self, index):
        return sha256(b"%d" % (self.start_ms + 1000 * index)).digest()

    def copy(self):
        self.copier.copy_backup()
        self.copier.copy_archive()
        return self

    def contents(self):
        return contents_of(self.path)


def contents_of(folder):
    return {each.name: each.read_bytes() for each in folder.iterdir() if each.suffix != ".tmp"}


class LocalStore:
    """Has the methods of `Store` that copying and fetching use. `now_s` is the server's clock."""

    def __init__(self, path: Path):
        self.path, self.now_s = path, 1000
        path.mkdir()

    def put(self, file, name, _timeout_s=0):
        os.utime(shutil.copyfile(file, self.path / name), (self.now_s, self.now_s))

    def versions(self):
        return [Stored(it.name, it.stat().st_size, int(it.stat().st_mtime)) for it in sorted(self.path.iterdir())]

    def get(self, files, folder):
        for each in files:
            shutil.copy2(self.path / each.name, folder)


def fetch(store, parent: Path, incarnation="", **wanted):
    """The files that a restore would get, by name, and the result."""
    incoming, target = (Path(tempfile.mkdtemp(dir=parent)) for _ in range(2))
    result = OffsiteFetcher(
        store, KIT_KEYS, RecoveryTarget(choice=HistorySelector(incarnation), **wanted), incoming, target
    ).fetch(IDENTITY.cluster_id)
    return contents_of(target), result
