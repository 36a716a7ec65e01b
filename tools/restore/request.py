"""What a restore, a dry run, a drill or a rehearsal asks for."""

from dataclasses import dataclass, field, replace
from pathlib import Path

from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.revocations.choice import Answer
from cluster.node.storage.replay import EVERYTHING, Until
from datastore.backups.files import BackupFiles
from datastore.recipients import OpeningKeys
from tools.restore.offsite_fetcher import FetchResult, RecoveryTarget
from tools.restore.restore_keys import RestoreKeys


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    """All that selects the data: the source, the keys and the target.

    A test vouches for a restore only if both read the same data in the same way. So no command reads a source by
    itself. It makes a request, such as `RestoreRequest(folder, keys_from_kit(kit))`, and calls `prepare`.
    Without a source, the request is for the kit's off-site copies. `node_directory` is that of the new node, beside
    which this machine's former ones are kept. `node_folder` is the backup folder of the node that fails over.
    `answer` says whose later revocations are undone.
    """

    source: Path | None
    keys: RestoreKeys
    wanted: RecoveryTarget = field(default_factory=RecoveryTarget)
    is_after_break_in: bool = False
    node_directory: Path | None = None
    keeps_one_time_codes: bool = False
    node_folder: Path | None = None
    is_only_source: bool = False
    answer: Answer = field(default_factory=Answer)

    @property
    def wants_latest(self) -> bool:
        """Whether the operator expects all data that exists. After a break-in, no other place can be trusted."""
        has_target = self.wanted.until != EVERYTHING or self.wanted.stored_before_ms is not None
        return not (has_target or self.is_only_source or self.is_after_break_in)

    def for_period(self, since_ms: int, until_ms: int) -> RestoreRequest:
        """Return the request for all entries of a period. `until_ms` is exclusive; 0 is an open end."""
        until = Until(stamp_ms=until_ms - 1) if until_ms else EVERYTHING
        return replace(self, wanted=replace(self.wanted, since_ms=since_ms, until=until))


@dataclass(frozen=True, slots=True)
class OpenedSource:
    """A source on this machine, with the keys that may be trusted for it, and the history to take."""

    path: Path
    keys: OpeningKeys
    choice: HistorySelector
    files: BackupFiles
    fetched: FetchResult | None = None  # for the off-site copies
