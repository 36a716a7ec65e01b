"""Compares the archives and backups on the shared mount with the committed log and the acknowledged requests."""

import re
from dataclasses import dataclass

from cluster.node.errors import DataRefusedError, DirectoryError, NewerDataError
from cluster.node.histories.choosing import NO_CHOICE, HistorySelector
from cluster.node.restore.source import RecoveredState, recover_from_archive
from cluster.node.storage.replay import Until
from cluster.raft import entries as envelopes
from datastore.archive import read_archive
from datastore.backups.listing import ArchiveFile, IncarnationFiles, find_bridging_index, find_gaps, list_directory
from tests.simulation.backups import Vault
from tests.simulation.mount import BACKUPS
from tests.simulation.world import Violation

RECOVERY_POINT_S = 5.0
BRIDGED_S = 5.0


@dataclass(slots=True)
class Archives:
    """`found`: the state that a restore from the archive would give, if there is one."""

    vault: Vault
    found: RecoveredState | None = None

    def check(self) -> None:
        """Raises Violation for an uncommitted entry, a lasting gap, or an acknowledged request that is missing."""
        vault = self.vault
        identity = vault.cluster.founding.identity
        for process in filter(None, (each.process for each in vault.cluster.machines)):
            if process.node_backups is not None and process.node_backups.archiver.is_stopped:
                raise Violation("a node takes its own cluster's archive for another history")
        holding = list_directory(vault.mount, BACKUPS).files_of(identity)
        for archive in holding.archives:
            self._check_archive(archive)
        for backup in holding.backups:
            vault.index_of(vault.mount, backup.path)
        tip = max([0, *(each.last_index for each in holding.archives), *(each.index for each in holding.backups)])
        self._check_recovery_point(tip)
        self._check_gaps(holding)
        self.found = self._recovered(holding)
        # An incarnation without archives yet is restored from the one before it, which has another log.
        if self.found is not None and self.found.identity == identity:
            at = self.found.state.position
            vault.check_state("the state restored from the archive", at.index, at.running_digest)

    def _check_archive(self, archive: ArchiveFile) -> None:
        vault = self.vault
        log = vault.cluster.checks.log
        with read_archive(vault.mount, archive.path, vault.keys, vault.cluster.founding.identity) as reader:
            for entry in reader.entries():
                truth = log.get(entry.index)
                if truth is None:
                    raise Violation(f"entry {entry.index} is archived, but no machine applied it")
                envelope = envelopes.unpack(entry.data)
                groups = tuple(group.payload for group in envelope.groups)
                if entry.term != truth.term or (envelope.configuration is None and groups != truth.groups):
                    raise Violation(f"the entry archived at index {entry.index} is not the applied one")
            vault.check_state(archive.path, reader.last_index, reader.summary.running_digest)
        vault.world.counts["archives read"] += 1

    def _check_recovery_point(self, tip: int) -> None:
        """Whatever was acknowledged is archived after five seconds with one leader and a working mount."""
        vault = self.vault
        for call in vault.calls():
            index = vault.incarnations.ledger.index_of(call) if call.answer is not None else None
            archiving_s = min(vault.archiving_time.since(call.answered_s), vault.incarnation_archiving_s)
            if index is not None and index > tip and archiving_s >= RECOVERY_POINT_S:
                raise Violation(f"{call.request_id} was acknowledged at index {index}, and is archived up to {tip}")

    def _check_gaps(self, holding: IncarnationFiles) -> None:
        for seen_s in self._open_gaps(holding):
            if self._is_backup_due and self.vault.archiving_time.sum_s - seen_s > BRIDGED_S:
                raise Violation("entries are missing in the archive, and nothing bridges them")

    def _open_gaps(self, holding: IncarnationFiles) -> list[float]:
        """When each gap was seen first, in archiving time."""
        known, now_s = self.vault.gaps, self.vault.archiving_time.sum_s
        gaps = [gap for gap in find_gaps(holding.archives) if find_bridging_index(gap, holding.backups) is None]
        return [known.get((gap.first_index, gap.last_index), now_s) for gap in gaps]

    @property
    def _is_backup_due(self) -> bool:
        """Whether a backup is due by now. After a failure of the mount, the next one waits longer than a history."""
        return self.vault.mount.was_always_well and self.vault.incarnation_archiving_s >= BRIDGED_S

    def _recovered(self, holding: IncarnationFiles, choice: HistorySelector = NO_CHOICE) -> RecoveredState | None:
        vault = self.vault
        try:
            return recover_from_archive(vault.mount, BACKUPS, vault.keys, choice=choice)
        except NewerDataError:
            if not vault.may_be_newer:
                raise
            vault.world.counts["restores refused, newer"] += 1
        except (DirectoryError, DataRefusedError) as error:
            # Old machines that have started again may have written after the restore. The operator must then choose.
            if "ran side by side" in str(error) and vault.world.counts["woken up"] and choice is NO_CHOICE:
                vault.world.counts["incarnations chosen"] += 1
                listed = re.findall(r"((\d+)-\w+) \(", str(error))
                return self._recovered(holding, HistorySelector(max(listed, key=lambda each: int(each[1]))[0]))
            named = re.search(r"--index (\d+)", str(error))
            newer = vault.may_be_newer and "newer version" in str(error)
            if self._is_backup_due and not newer and not (named and self._open_gaps(holding)):
                raise Violation(f"nothing can be restored from the archive: {error}") from error
            if named:  # restore up to the gap, as the error message advises
                vault.world.counts["restored up to a gap"] += 1
                return recover_from_archive(vault.mount, BACKUPS, vault.keys, Until(index=int(named[1])), choice=choice)
            vault.world.counts["archives that lead nowhere"] += 1
        return None
