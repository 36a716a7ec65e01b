"""Ends the streams that clients follow when this node isn't current, so that they go on at another node.

A node that is cut off, or whose disk hangs, keeps its connections, but its state stands still. To a client, that looks
like a cluster in which nothing happens. So a stream that waits for changes calls `require_current` before it begins,
and at least every two seconds. The node knows the answer from Raft's heartbeats, so this needs no log entry.

DESIGN.md says for each stream whether it needs this.
"""

from collections.abc import Callable

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.services.core.refusals import error_of_unavailable

# Returns why this node doesn't get the cluster's changes, or None if it does. An ordinary election is no such cause.
type StaleCause = Callable[[], UnavailableCause | None]


def require_current(stale_cause: StaleCause) -> None:
    """Raise CallError (UNAVAILABLE) if this node isn't current."""
    if (cause := stale_cause()) is not None:
        raise error_of_unavailable(Unavailable(cause))
