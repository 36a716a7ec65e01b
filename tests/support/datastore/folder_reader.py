"""Reads all of a backup folder that some keys open, also with the data keys that other files have supplied."""

from contextlib import suppress
from types import SimpleNamespace

from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError
from datastore.header import header_of
from datastore.recipients import OpeningKeys
from datastore.sealed import SealedReader


class FolderReader:
    def __init__(self, folder, keys):
        self.folder, self.keys, self.plain, self._data_keys = folder, keys, {}, {}

    def knows(self, secret):
        return any(secret in each for each in self.plain.values())

    def read(self):
        for path in sorted({*map(str, self.folder.iterdir())} - {*self.plain}):
            with suppress(DatastoreError):
                header = header_of(BackupFiles(), path)
                found = filter(None, map(OpeningKeys(tuple(self.keys)).unwrap, header.wrapped))
                self._data_keys |= {each.id: each for each in found}
                keys = SimpleNamespace(ids=header.kek_ids, unwrap=lambda each: self._data_keys.get(each.key_id))
                with SealedReader(BackupFiles(), path, keys, None, header.kind, header.schema) as reader:
                    self.plain[path] = b"".join(reader.chunks())
