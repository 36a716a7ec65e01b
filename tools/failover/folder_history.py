"""Tells the operator, before a failover, what it takes from the backup folder, and what it leaves there.

The folder has later entries if the node was behind. After all nodes were reverted to snapshots, it has another history.
"""

from collections.abc import Iterator

from cluster.node.restore.source import NODE
from cluster.state.members.foreign_entries import foreign_entry
from tools.restore.preparation import PreparedRestore
from tools.restore.revocation_counts import rows_of
from tools.restore.statements import list_counts
from tools.times import moment


def describe_later_data(prepared: PreparedRestore) -> Iterator[str]:
    own = prepared.recovered
    if own.continued_from:
        yield f"This node was behind. It continues with the later changes in {', '.join(own.continued_from)}."
    foreign = foreign_entry(own.state)
    has_read_folder_side = False
    for end in (end for end in prepared.later.ends if end.is_of_site):
        if foreign is not None and end.incarnation == own.identity.incarnation_counter:
            has_read_folder_side = True
            yield (
                f"Lost: the changes from {moment(foreign.parted_ms)} to {moment(end.stamp_ms)} that only the backup"
                " folder has, apart from revocations."
            )
        elif own.kind != NODE and end.incarnation == own.identity.incarnation_counter:
            yield "Lost: what was changed on the reverted nodes since the snapshots, apart from revocations."
        else:
            yield (
                f"Lost: the changes of incarnation {end.incarnation} up to {moment(end.stamp_ms)} that the backup"
                " folder or a former node has, apart from revocations."
            )
    yield from list_counts("These revocations stay in force:", rows_of(prepared.choice.kept))
    yield from list_counts("These revocations are undone:", rows_of(prepared.choice.undone))
    if foreign is not None and not has_read_folder_side:
        yield (
            f"warning: the other history in the backup folder of {foreign.node} can't be read here. The users that it"
            " has disabled and the codes that it has used stay valid."
        )
