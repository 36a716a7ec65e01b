"""What `rejoin` finds on an old side of which only the first and the last state are known."""

from cluster.node.histories.history import History
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.offers import OtherHistory
from tools.failover.former_history import FormerHistory
from tools.restore.site_editor import edit_site_file


def compare_sides(fork, old, new, now_ms):
    other = OtherHistory(History(old.identity.cluster_id, 1, "old side"), Comparison(new, now_ms, edit_site_file), new)
    other.follow(fork.copy())
    return FormerHistory(other.conclude(old), [], fork.position.stamp_ms, (), is_complete=True)


def list_kinds(fork, old, new, now_ms):
    """The kind of each finding, and whether it is offered."""
    return [(each.revocation.kind, each.offer is not None) for each in compare_sides(fork, old, new, now_ms).findings]
