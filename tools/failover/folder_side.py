"""What the backup folder knows that a node which fails over doesn't: revocations and used codes.

The folder has later entries if the node was behind. After all nodes were reverted to snapshots, it has another history.
"""

from dataclasses import replace

from cluster.node.backup.log_positions import Point
from cluster.node.clock import system_wall_ms
from cluster.node.errors import DirectoryError
from cluster.node.restore.histories import Choice
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.members.foreign_entries import ForeignEntry
from datastore.backups.files import BackupFiles
from datastore.recipients import OpeningKeys
from tools.failover.place import Place
from tools.output import Output
from tools.progress import Progress
from tools.restore.keys import Keys
from tools.restore.later_histories import HistoryEnd, gather
from tools.restore.request import Request, Source
from tools.times import moment
from watchword.errors import one_line


def folder_side(place: Place, own: Recovered, foreign: ForeignEntry) -> Recovered:
    """The latest state of the history with the foreign entry. Raises NodeError and DatastoreError."""
    if place.node.backups is None:
        raise DirectoryError(f"this node has no backup folder; run this command on {foreign.node}")
    point = Point(foreign.index, foreign.term, foreign.stamp_ms or None, foreign.digest)
    choice = Choice(own.identity.name, own.identity.cluster_id, through=point)
    with Progress("data") as progress:
        keys = OpeningKeys(tuple(place.keks()))
        return recover_source(BackupFiles(), place.node.backups, keys, on_progress=progress.part, choice=choice)


def with_later_entries(place: Place, own: Recovered, output: Output) -> tuple[Recovered, list[HistoryEnd]]:
    """Take the used codes from the entries that the node has missed, and show their other changes."""
    keys, directory = OpeningKeys(tuple(place.keks())), place.node.directory
    source = Source(directory, keys, Choice(now_ms=system_wall_ms()), BackupFiles())
    gathered, later = gather(Request(directory, Keys(keys)), source, own, output)
    for end in later.ends:
        output.note(
            f"Lost: the changes up to {moment(end.stamp_ms)} that the backup folder has. To keep them, restore from"
            " that folder instead." + " Otherwise, repeat these:" * bool(end.undone)
        )
        for each in end.undone:
            output.note(f"  {one_line(each.text)}")
    if later.warnings and not later.ends:
        output.note("warning: the backup folder can't be read, so it is not known whether it has later changes.")
    return replace(own, later=gathered.later and replace(gathered.later, highest=0, unread=0, unproven=None)), later.ends


def with_used_codes(own: Recovered, folder: Recovered) -> Recovered:
    """The node's state, with what a new incarnation must know about the folder's history."""
    later = LaterTokenUse(folder.state.position.stamp_ms)
    later.follow(folder.state, own.state)
    highest = max(own.highest_incarnation, folder.highest_incarnation)
    return replace(own, later=later, highest_incarnation=highest)
