"""The one entrance to pruning, for the nodes and for `watchword backup prune`. It blocks on the disk.

`plan_folder` finishes an inventory itself, so that no caller can mistake an unread file for an intact one. It writes
nothing, so it works on a full share. The rules are in `datastore/backups/retention.py`.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from cluster.node.backup import periods
from cluster.node.backup.inventory import NAME_PRECISION_MS, Inventory
from cluster.state.members.records import Span
from datastore.backups.files import retry_if_removed
from datastore.backups.listing import BACKUP_SUFFIX, IncarnationFiles, list_directory
from datastore.backups.reading_again import reads_again_if_stale
from datastore.backups.retention import (
    DatedBackup,
    Evidence,
    KeepNumbers,
    Reason,
    find_possibly_live,
    horizon_ms,
    list_checked_backups,
    plan_pruning,
)
from datastore.backups.verification_record import IncarnationChange, read_record, remove_record
from datastore.errors import Damaged, DatastoreError, NotFound
from datastore.files import Files
from datastore.header import header_of


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """What a running node knows, and the folder doesn't show."""

    newest: DatedBackup  # of the live incarnation
    lineage: Collection[str]
    loss_ms: int | None = None  # the time of a reported loss
    recorded: Sequence[Span] = ()  # what the folder could restore, according to the cluster
    running: Collection[str] = ()  # the other incarnations that write to the folder


@dataclass(frozen=True, slots=True)
class FolderPlan:
    """What happens to each of one cluster's files."""

    reasons: dict[str, Reason]
    verified: list[DatedBackup]  # the newest intact backup of each incarnation that may be live
    unreadable: DatastoreError | None  # the error of a backup that keeps archive files from being deleted


@reads_again_if_stale
def plan_folder(
    inventory: Inventory, keep: KeepNumbers, node: NodeFacts | None, is_valid: Callable[[str], bool] = lambda _: True
) -> FolderPlan:
    """Check one cluster's files, and decide which of them stay. Raises DatastoreError.

    Without a `node`, the files must show which incarnation is live, and its newest backup must also pass `is_valid`.
    """
    checked = retry_if_removed(
        lambda: inventory.check_files(node.lineage, node.newest.path) if node else inventory.check_files(None)
    )
    holdings, unreadable = _list_cluster(inventory.files, inventory.path, inventory.cluster_id)
    records = {}
    takeovers = set[IncarnationChange]()
    for incarnation_files in holdings:
        for backup in incarnation_files.backups:
            record = read_record(inventory.files, backup.path)
            records[backup.path] = record
            if record is not None:
                takeovers.update(record.takeovers)
    evidence = Evidence(
        verified=None,
        intact={each.path for each in checked.intact if each.is_checked},
        damaged=checked.damaged,
        takeovers=takeovers,
        has_unreadable=unreadable is not None,
    )
    if node is None:
        return FolderPlan(*_plan_each_live(holdings, keep, evidence, is_valid), unreadable)
    evidence = replace(
        evidence,
        verified=node.newest.path,
        running=node.running,
        manual={path for path, record in records.items() if record is None or record.requested or not record.scheduled},
        loss_ms=_loss_ms(node, checked.spans, keep),
    )
    verified = [node.newest] if node.newest.path in evidence.intact else []
    return FolderPlan(plan_pruning(holdings, keep, evidence), verified, unreadable)


def _loss_ms(node: NodeFacts, present: Sequence[Span], keep: KeepNumbers) -> int | None:
    """The time of the last loss. A new one is reported only after half a minute, and not while the share is full."""
    if periods.find_lost_spans(node.recorded, present, node.newest.created_ms + NAME_PRECISION_MS - horizon_ms(keep)):
        return max(node.loss_ms or 0, *(each.backup_ms for each in node.recorded))
    return node.loss_ms


def _plan_each_live(
    holdings: Sequence[IncarnationFiles], keep: KeepNumbers, evidence: Evidence, is_valid: Callable[[str], bool]
) -> tuple[dict[str, Reason], list[DatedBackup]]:
    """Plan for each incarnation that may be live, and return the combined reasons and the verified backups.

    Each of them keeps its own retention. The files of all other incarnations stay if any of these plans needs them.
    """
    live = find_possibly_live(holdings, evidence.intact)
    intact = {*evidence.intact}
    plans = []
    own_reasons = dict[str, Reason]()
    verified = list[DatedBackup]()
    for incarnation_files in live:
        backups = list_checked_backups(incarnation_files, intact)
        while backups and not is_valid(backups[-1].path):
            intact.remove(backups.pop().path)
        verified += backups[-1:]
        newest = backups[-1].path if backups else None
        running = {each.name for each in live}
        plan = plan_pruning(holdings, keep, replace(evidence, verified=newest, intact=intact, running=running))
        plans.append(plan)
        own_reasons |= {file.path: plan[file.path] for file in incarnation_files.backups + incarnation_files.archives}
    if not plans:
        plans.append(plan_pruning(holdings, keep, evidence))
    cautious = {}
    for path in plans[0]:
        reasons = [plan[path] for plan in plans]
        cautious[path] = min(reasons, key=lambda reason: reason.deletes)
    return cautious | own_reasons, verified


def _list_cluster(
    files: Files, directory: str, cluster_id: str
) -> tuple[list[IncarnationFiles], DatastoreError | None]:
    """One cluster's files, and the error of a backup that may be intact although it can't be read now."""
    listing = list_directory(files, directory, cluster_id)
    holdings = [each for each in listing.holdings if each.backups or _cluster_of_archive(files, each) == cluster_id]
    return holdings, next((error for _, error in listing.unreadable if not isinstance(error, Damaged)), None)


def _cluster_of_archive(files: Files, incarnation_files: IncarnationFiles) -> str | None:
    """Read the cluster's ID from a header, because the names of archive files don't contain it."""
    for archive in incarnation_files.archives:
        with suppress(DatastoreError):
            return header_of(files, archive.path).identity.cluster_id
    return None


@reads_again_if_stale
def delete_planned(files: Files, directory: str, plan: Mapping[str, Reason]) -> None:
    for path, reason in plan.items():
        if not reason.deletes:
            continue
        if path.endswith(BACKUP_SUFFIX):
            remove_record(files, path)
        with suppress(NotFound):  # a node has removed it
            files.remove(path)
    files.sync_directory(directory)
