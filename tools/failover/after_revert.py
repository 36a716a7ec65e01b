"""Chooses the state that a failover goes on from if the nodes hold sign-ins, because the site went on without them.

These nodes have added entries of their own, if only to find out what has happened. So the folder's history
doesn't continue theirs, and the failover must read it in their place.
"""

from dataclasses import replace

from cluster.node.errors import NodeError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.histories.line import point_of
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.members.foreign_entries import foreign_entry
from cluster.state.members.other_uses import find_successor
from datastore.errors import DatastoreError
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import open_source, read_state
from tools.restore.request import RestoreRequest
from watchword.errors import FailedPrecondition


def choose_source(
    request: RestoreRequest, own: RecoveredState, output: Output
) -> tuple[RestoreRequest, RecoveredState]:
    """Return the folder's later history if the nodes hold sign-ins, and otherwise the node's own state.

    Raises FailedPrecondition if that history can't be read here.
    """
    foreign = foreign_entry(own.state)
    if request.is_only_source:
        return request, own
    if successor := find_successor(own.state):
        incarnation, use = successor
        node = use.node
        cause = f"The site went on in incarnation {incarnation}."
        choice = HistorySelector(incarnation, own.identity.cluster_id)
    elif foreign is not None and foreign.is_revert:
        node = foreign.node
        cause = "The nodes were reverted to snapshots."
        choice = HistorySelector(own.identity.name, own.identity.cluster_id, through=point_of(foreign))
    else:
        return request, own
    advice = f"run this on {node} with its backup folder, or add --only-this-source to stay with this node's data"
    if request.node_folder is None:
        raise FailedPrecondition("this node has no backup folder with the later data", advice=advice)
    from_folder = replace(request, source=request.node_folder, wanted=RecoveryTarget(choice=choice))
    output.note(f"{cause} Going on with the later data in {request.node_folder}.")
    try:
        with open_source(from_folder, output) as source:
            return from_folder, read_state(source, from_folder)
    except (NodeError, DatastoreError) as error:
        raise FailedPrecondition(f"the later data can't be read: {error.problem}", advice=advice) from error
