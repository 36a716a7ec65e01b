"""The other history in the backup folder, after all nodes were reverted to snapshots.

For a failover that keeps the present state, it is the old side: it knows the revocations and the used codes that the
nodes have forgotten.
"""

from dataclasses import replace

from cluster.node.backup.log_positions import Point
from cluster.node.errors import DirectoryError
from cluster.node.restore.histories import Choice
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.state.codes_used_later import LaterUse
from cluster.state.members.foreign_entries import ForeignEntry
from datastore.backups.files import BackupFiles
from datastore.recipients import OpeningKeys
from tools.failover.place import Place
from tools.progress import Progress


def folder_side(place: Place, own: Recovered, foreign: ForeignEntry) -> Recovered:
    """The latest state of the history with the foreign entry. Raises NodeError and DatastoreError."""
    if place.node.backups is None:
        raise DirectoryError(f"this node has no backup folder; run this command on {foreign.node}")
    point = Point(foreign.index, foreign.term, foreign.stamp_ms or None, foreign.digest)
    choice = Choice(own.identity.name, own.identity.cluster_id, through=point)
    with Progress("data") as progress:
        keys = OpeningKeys(tuple(place.keks()))
        return recover_source(BackupFiles(), place.node.backups, keys, on_progress=progress.part, choice=choice)


def with_used_codes(own: Recovered, folder: Recovered) -> Recovered:
    """The node's state, with what a new incarnation must know about the folder's history."""
    later = LaterUse()
    later.take(folder.state)
    highest = max(own.highest_incarnation, folder.highest_incarnation)
    return replace(own, later=later, highest_incarnation=highest)
