"""Reads what only a former node has: its revocations with their offers, and its other changes."""

from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from cluster.node.histories.choosing import HistorySelector
from cluster.node.histories.history import History
from cluster.node.histories.line import find_last_read
from cluster.node.restore.history_replay import HistoryReplay, join_parts, list_node_history
from cluster.node.restore.revocations.choice import UNREVIEWED_MAX
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.offers import Finding, OtherHistory
from cluster.state.apply import State
from cluster.state.members.origins import origins_of
from datastore.backups.files import BackupFiles
from datastore.header import incarnation_name
from datastore.recipients import OpeningKeys
from tools.restore.differences import UndoneChange, list_undone
from tools.restore.site_editor import edit_site_file


class FormerHistory(NamedTuple):
    """What a former node has after `fork_ms`, the time of the last entry that a recovery has taken over or read.

    `entries` are the index and the time of each entry in its journal. Unless it `is_complete`, the first ones after the
    fork are gone, and what they have changed is only among the `changes`. `restored_ms` is when a restore has
    replaced the node; it is 0 after a failover.
    """

    findings: list[Finding]
    changes: list[UndoneChange]
    fork_ms: int
    entries: Collection[tuple[int, int | None]]
    is_complete: bool
    restored_ms: int = 0

    def list_doubtful(self) -> list[Finding]:
        """The many revocations from before a restore that couldn't read them. They may be what it was meant to undo."""
        earlier = [each for each in self.findings if each.offer and each.made_ms <= self.restored_ms]
        subjects = {each.revocation.user or each.revocation.subject for each in earlier}
        return earlier if len(subjects) > UNREVIEWED_MAX else []


def read_former_history(directory: Path, keys: OpeningKeys, old: State, site: State, now_ms: int) -> FormerHistory:
    """Replay the node whose last state is `old`, and compare it with the `site`. Raises DatastoreError."""
    identity = site.identity
    parts = list(list_node_history(BackupFiles(), directory, keys, HistorySelector(cluster_id=identity.cluster_id)))
    former = join_parts(parts)
    prefix = incarnation_name(identity.incarnation_counter, identity.incarnation_id).partition("-")[2]
    present = History(identity.cluster_id, identity.incarnation_counter, prefix, origins=origins_of(site))
    last_read = find_last_read(former, present)
    if last_read.admits(old.position.index, old.position.stamp_ms):  # it was behind, or has stopped in time
        return FormerHistory([], [], old.position.stamp_ms, (), is_complete=True)

    replay = HistoryReplay(parts, keys, check_room=lambda _part, _path: None)
    start = replay.replay_to_end(None, lambda _state: None, last_read)
    fork = start.state.copy() if start else None
    other = OtherHistory(former, Comparison(site, now_ms, edit_site_file), site)
    if start is not None:
        other.follow(start.state)
    last = replay.replay_to_end(start, other.follow)
    findings = other.conclude(last.state) if last else []

    replaced_by = present.origin_after(former)
    origin = replaced_by or former.origin
    fork_ms = fork.position.stamp_ms if fork else origin.last_ms if origin else 0
    changes = list_undone(old, site, fork, fork_ms, [finding.revocation for finding in findings])
    entries = {(point.index, point.stamp_ms) for piece in former.pieces for point in piece.points}
    other_changes = [each for each in changes if not each.targets]
    restored_ms = replaced_by.at_ms if replaced_by and not replaced_by.is_failover else 0
    return FormerHistory(findings, other_changes, fork_ms, entries, fork is not None, restored_ms)
