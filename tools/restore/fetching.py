"""Fetches what a restore needs from the off-site storage, and nothing that the cluster has not written.

Anyone who has stolen the machines' account can add files, and new versions of files. So every version is a candidate,
names only decide the order in which they are tried, and a file is used only if it is authenticated to its end and is
what its name says. A file that can't be downloaded stops the restore, because skipping it could lose data unnoticed.
"""

import shutil
import tarfile
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

from agent.offsite import names
from agent.offsite.store import Store, Stored
from cluster.node.errors import DataRefusedError
from cluster.node.storage.replay import EVERYTHING, Until
from datastore.archive import archive_name, parse_archive_name, verify_archive
from datastore.backup_files import BackupFiles
from datastore.datafile import verify_data_file
from datastore.errors import Damaged, ForeignFile, NewerFormat, WrongKey
from datastore.header import Identity
from datastore.recipients import OpeningKeys
from datastore.retention import backup_name
from tools.times import moment

T = TypeVar("T")
BATCH_FILES: Final = 1_000
BATCH_BYTES: Final = 64 << 20
IF_ADDED: Final = "if an intruder has added it, revoke the machines' account and add --stored-before TIME"


@dataclass(frozen=True, slots=True)
class Wanted:
    """`recovery_key_files` is "use" or "skip". If it is empty, a file that only that key opens is an error."""

    until: Until = EVERYTHING
    stored_before_ms: int | None = None
    incarnation: str = ""
    recovery_key_files: str = ""


@dataclass(slots=True)
class Fetched:
    """`skipped` names the files that were not authentic. `highest` is the number of the latest incarnation."""

    skipped: list[str] = field(default_factory=list)
    highest: int = 0


class _Copy(NamedTuple):
    stored: Stored
    said: names.Described


class _Backup(NamedTuple):
    """An authentic backup that was downloaded."""

    path: Path
    identity: Identity
    said: names.Described
    stamp_ms: int


def trusted_keys(keys: OpeningKeys, wanted: Wanted) -> OpeningKeys:
    """The recovery key proves nothing, since its public half is in the site file and seals files for it."""
    return keys if wanted.recovery_key_files == "use" else OpeningKeys(keys.keks)


class Fetching:
    """`target` becomes a folder of backups and archive files. rclone writes to `incoming`, on the same disk."""

    def __init__(self, store: Store, keys: OpeningKeys, wanted: Wanted, incoming: Path, target: Path) -> None:
        self._store, self._keys, self._wanted = store, keys, wanted
        self._incoming, self._target, self._files = incoming, target, BackupFiles()
        self._checked: dict[str, _Backup | None] = {}
        self._result = Fetched()

    def fetch(self, cluster_id: str) -> Fetched:
        """Raises DataRefusedError, StoreFailed, DatastoreError and OSError."""
        copies, until = self._list(cluster_id[:8]), self._wanted.until
        for backup in self._in_use(copies, cluster_id):
            own = copies[backup.said.incarnation]
            start = backup if until.admits(backup.said.last, backup.stamp_ms) else self._newest(own, cluster_id, until)
            for each in {backup, start or backup}:
                each.path.rename(self._target / backup_name(each.identity, each.said.last, each.said.created_s * 1000))
            after = (start or backup).said.last
            self._fetch_archives([each for each in own if not each.said.is_backup and each.said.last > after], backup)
            if start is not None:
                return self._result
        raise DataRefusedError(
            f"the off-site storage has no authentic backup of this cluster{' for this target' * (until != EVERYTHING)}"
            f" ({len(self._result.skipped)} files were skipped); check the kit and the command's options"
        )

    def _list(self, cluster: str) -> dict[str, list[_Copy]]:
        """The candidates, by incarnation."""
        found, before_ms = defaultdict(list), self._wanted.stored_before_ms
        for stored in self._store.versions():
            said = names.described_by(stored.name)
            if said and said.cluster == cluster and (before_ms is None or (stored.stored_s + 1) * 1000 <= before_ms):
                found[said.incarnation].append(_Copy(stored, said))
        return found

    def _in_use(self, copies: dict[str, list[_Copy]], cluster_id: str) -> Iterator[_Backup]:
        """The newest backup of the incarnation to restore, and then those of earlier ones, each fetched when needed.

        A trial restore also uploads copies, with a higher number than the cluster that went on serving.
        """
        ordered = sorted(copies.values(), key=lambda own: max((it.said.counter, it.said.created_s) for it in own))
        newest = filter(None, (self._newest(own, cluster_id, EVERYTHING) for own in reversed(ordered)))
        for first in newest:
            self._result.highest = max(self._result.highest, first.said.counter)
            if self._wanted.incarnation in {"", first.said.incarnation}:
                break
        else:
            return
        others = (own for own in ordered if own[0].said.incarnation != first.said.incarnation)
        later = ([each for each in own if each.said.created_s > first.said.created_s] for own in others)
        rivals = [] if self._wanted.incarnation else [self._newest(own, cluster_id, EVERYTHING) for own in later]
        if rivals := [each for each in rivals if each]:
            found = (each.said for each in (first, *rivals) if each)
            listed = ", ".join(f"{each.incarnation} (last backup {moment(each.created_s * 1000)})" for each in found)
            raise DataRefusedError(f"it is not clear which incarnation was in use: {listed}; add --from-incarnation ID")
        yield first
        yield from (each for each in newest if each.said.counter < first.said.counter)

    def _newest(self, copies: Iterable[_Copy], cluster_id: str, until: Until) -> _Backup | None:
        backups = [it for it in copies if it.said.is_backup and until.admits(it.said.last, it.said.created_s * 1000)]
        for copy in sorted(backups, key=lambda each: (-each.said.last, -each.said.created_s, each.stored.stored_s)):
            if copy.stored.name not in self._checked:
                self._checked[copy.stored.name] = self._backup(copy, cluster_id)
            if (found := self._checked[copy.stored.name]) and until.admits(found.said.last, found.stamp_ms):
                return found
        return None

    def _backup(self, copy: _Copy, cluster_id: str) -> _Backup | None:
        (path,) = self._download([copy.stored])
        it = self._authentic(copy.stored, lambda keys: verify_data_file(self._files, str(path), keys, None))
        is_own = it is not None and it.identity.cluster_id == cluster_id
        if it and is_own and names.of_backup(it.identity, it.position.index, it.created_ms) == copy.said:
            return _Backup(path, it.identity, copy.said, it.position.stamp_ms)
        path.unlink()
        self._result.skipped.append(copy.stored.name)
        return None

    def _fetch_archives(self, bundles: Sequence[_Copy], backup: _Backup) -> None:
        for batch in _batches(each.stored for each in bundles):
            for stored, path in zip(batch, self._download(batch), strict=True):
                if not self._unpack(stored, path, backup.identity):
                    self._result.skipped.append(stored.name)
                path.unlink()

    def _unpack(self, stored: Stored, path: Path, identity: Identity) -> bool:
        """Keep the authentic archive files of a bundle. Returns whether it had nothing else."""
        unpacked, room = self._target / "unpacked.tmp", stored.size
        with suppress(tarfile.TarError, ValueError, RecursionError), tarfile.open(path, "r:") as bundle:
            for member in bundle:
                room -= member.size
                if member.type != tarfile.REGTYPE or room < 0 or not parse_archive_name(member.name):
                    return False
                if (self._target / member.name).exists():  # another machine has uploaded it too
                    continue
                contents = bundle.extractfile(member)
                assert contents is not None, "it is a regular file"
                with unpacked.open("wb") as file:
                    shutil.copyfileobj(contents, file)
                it = self._authentic(stored, lambda keys: verify_archive(self._files, str(unpacked), keys, identity))
                if it is None:
                    return False
                unpacked.rename(self._target / archive_name(identity, it.first_index, it.last_index))
            return True
        return False

    def _authentic(self, stored: Stored, verify: Callable[[OpeningKeys], T]) -> T | None:
        """The file's summary, or None if it is not to be used. Raises NewerFormat, and DataRefusedError."""
        try:
            return verify(trusted_keys(self._keys, self._wanted))
        except NewerFormat as error:
            raise DataRefusedError(f"{stored.name} has a newer format; install that release, or {IF_ADDED}") from error
        except (Damaged, ForeignFile):
            return None
        except WrongKey:
            if self._wanted.recovery_key_files:
                return None
        with suppress(Damaged, ForeignFile, NewerFormat, WrongKey):
            verify(self._keys)
            raise DataRefusedError(
                f"{stored.name}, stored {moment(stored.stored_s * 1000)}, opens only with the recovery key, so an"
                " intruder may have made it; if you replaced the key-encryption key after this kit was created, use a"
                " newer kit or add --recovery-key-files use, and otherwise add --recovery-key-files skip"
            )
        return None

    def _download(self, batch: Sequence[Stored]) -> list[Path]:
        if 2 * sum(each.size for each in batch) > shutil.disk_usage(self._incoming).free:
            largest = max(batch, key=lambda each: each.size).name
            raise DataRefusedError(f"there is no room for {largest}; set TMPDIR to a larger disk, or {IF_ADDED}")
        self._store.get([each.name for each in batch], self._incoming)
        for each in batch:
            path = self._incoming / each.name
            if not path.is_file() or (path.stat().st_size, int(path.stat().st_mtime)) != (each.size, each.stored_s):
                raise DataRefusedError(
                    f"{each.name} has changed since it was listed; make sure that no machine or intruder still writes"
                    " there, and run the command again"
                )
        return [self._incoming / each.name for each in batch]


def _batches(files: Iterable[Stored]) -> Iterator[list[Stored]]:
    batch: list[Stored] = []
    for each in files:
        batch.append(each)
        if len(batch) >= BATCH_FILES or sum(one.size for one in batch) >= BATCH_BYTES:
            yield batch
            batch = []
    if batch:
        yield batch
