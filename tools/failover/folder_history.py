"""What the backup folder knows that a node which fails over doesn't: revocations and used codes.

The folder has later entries if the node was behind. After all nodes were reverted to snapshots, it has another history.
"""

from collections.abc import Iterator

from cluster.node.backup.log_positions import LogPoint
from cluster.node.errors import DirectoryError
from cluster.node.restore.histories import HistorySelector
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from datastore.backups.files import BackupFiles
from datastore.recipients import OpeningKeys
from tools.failover.local_node import LocalNode
from tools.progress import Progress
from tools.restore.preparation import PreparedRestore
from tools.times import moment
from watchword.errors import one_line


def read_folder_history(place: LocalNode, own: RecoveredState, foreign: ForeignEntry) -> RecoveredState:
    """Read the latest state of the history with the foreign entry. Raises NodeError and DatastoreError."""
    if place.node.backups is None:
        raise DirectoryError(f"this node has no backup folder; run this command on {foreign.node}")
    point = LogPoint(foreign.index, foreign.term, foreign.stamp_ms or None, foreign.digest)
    choice = HistorySelector(own.identity.name, own.identity.cluster_id, through=point)
    with Progress("data") as progress:
        keys = OpeningKeys(tuple(place.load_keys()))
        return recover_source(BackupFiles(), place.node.backups, keys, on_progress=progress.part, choice=choice)


def describe_later_data(prepared: PreparedRestore) -> Iterator[str]:
    """Say what the failover loses, and list the changes that the operator must repeat."""
    own = prepared.recovered
    foreign = foreign_entry(own.state)
    has_read_folder_side = False
    for end in prepared.later.ends:
        if foreign is not None and end.incarnation == own.identity.incarnation_counter:
            has_read_folder_side = True
            heading = (
                f"Lost: the changes from {moment(foreign.parted_ms)} to {moment(end.stamp_ms)} that only the backup"
                " folder has. You can repeat their revocations after the failover."
            )
        else:
            heading = (
                f"Lost: the changes up to {moment(end.stamp_ms)} that the backup folder or a former node has. To keep"
                " them, restore from there instead."
            )
            if end.undone:
                heading += " Otherwise, repeat these:"
        yield heading
        for change in end.undone:
            yield f"  {one_line(change.text)}"
    if foreign is not None and not has_read_folder_side:
        yield (
            f"warning: the other history in the backup folder of {foreign.node} can't be read here. The users that it"
            " has disabled and the codes that it has used stay valid."
        )
