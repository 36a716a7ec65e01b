"""Chooses the state that a failover goes on from after all nodes were reverted to snapshots.

The reverted nodes have added entries of their own, if only to find out what has happened. So the folder's history
doesn't continue theirs, and the failover must read it in their place.
"""

from dataclasses import replace

from cluster.node.errors import NodeError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.histories.line import point_of
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.members.foreign_entries import foreign_entry
from datastore.errors import DatastoreError
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import open_source, read_state
from tools.restore.request import RestoreRequest
from watchword.errors import FailedPrecondition


def choose_source(
    request: RestoreRequest, own: RecoveredState, output: Output
) -> tuple[RestoreRequest, RecoveredState]:
    """Return the folder's later history after a proven revert, and otherwise the node's own state.

    Raises FailedPrecondition if that history can't be read here.
    """
    foreign = foreign_entry(own.state)
    if foreign is None or not foreign.is_revert or request.is_only_source:
        return request, own
    advice = (
        f"run this on {foreign.node} with its backup folder, or add --only-this-source to stay at the reverted state"
    )
    if request.node_folder is None:
        raise FailedPrecondition("this node has no backup folder with the later data", advice=advice)
    choice = HistorySelector(own.identity.name, own.identity.cluster_id, through=point_of(foreign))
    from_folder = replace(request, source=request.node_folder, wanted=RecoveryTarget(choice=choice))
    output.note(f"The nodes were reverted to snapshots. Going on with the later data in {request.node_folder}.")
    try:
        with open_source(from_folder, output) as source:
            return from_folder, read_state(source, from_folder)
    except (NodeError, DatastoreError) as error:
        raise FailedPrecondition(f"the later data can't be read: {error.problem}", advice=advice) from error
