"""Reports a problem if this node keeps refusing peers' frames: it may fall behind without the peers noticing."""

from collections.abc import Mapping
from typing import Final

from cluster.node.consensus.consensus import Consensus
from cluster.state.members import reads as member_reads

FRAMES_REFUSED: Final = "peer_frames_refused"


def report_refusals(consensus: Consensus) -> None:
    """Set or clear the problem. Call regularly."""
    names = {member_id: member.name for member_id, member in member_reads.members(consensus.state).items()}
    consensus.observation.problems.set(FRAMES_REFUSED, describe_refusals(consensus.links.list_refused_peers(), names))


def describe_refusals(refusing: Mapping[str, str], names: Mapping[str, str]) -> str | None:
    """The problem's text, or None. `refusing` has the reason by member id, `names` the nodes' names."""
    if not refusing:
        return None
    peers = ", ".join(sorted(f"{names.get(peer, peer)} ({reason})" for peer, reason in refusing.items()))
    return f"refuses the frames of {peers}: run the same release on all nodes, and stop nodes from before a restore"
