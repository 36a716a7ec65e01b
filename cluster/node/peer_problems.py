"""What this node knows to be wrong with other nodes, which can't report it themselves."""

from typing import Final

from cluster.node.consensus.consensus import Consensus
from cluster.node.problems import Problem, Problems
from cluster.node.recovery_advice import ADDRESS_CASE, SNAPSHOT_CASE
from cluster.state.members import reads as member_reads

OLDER_COPY: Final = "older_copy"
ADDRESS_UNREACHABLE: Final = "address_unreachable"
NODE_COPIED: Final = "node_copied"
COPY_REPORTED_S: Final = 86_400.0  # a copy stops within seconds, but would come back with its next boot
# While a peer starts or stops, one of the two connections to it exists a little longer than the other.
ONE_WAY_MS: Final = 5_000


class PeerProblems:
    """The problems of each peer. Call `update` regularly."""

    def __init__(self, consensus: Consensus) -> None:
        self._consensus = consensus
        self._found: dict[str, Problems] = {}

    def update(self) -> None:
        consensus = self._consensus
        members = member_reads.members(consensus.state)
        self._found = {each: self._found.get(each) or Problems(consensus.clock.wall_ms) for each in members}
        for member_id, problems in self._found.items():
            older = None
            unreachable = None
            if member_id in consensus.engine.older_copies:
                older = (
                    "its data is an older copy, as after reverting to a VM snapshot, so it is refused; on its machine,"
                    f" run: watchword node recover --dir NODE_DIR ({SNAPSHOT_CASE})"
                )
            elif (host := consensus.links.find_incoming_only_host(member_id)) is not None:
                unreachable = (
                    f"it is running and connects from {host}, "
                    f"but can't be reached at {members[member_id].peer_address}; if"
                    " its IP address has changed, stop it and run on its machine: watchword node recover"
                    f" --although-good --dir NODE_DIR ({ADDRESS_CASE}); otherwise check DNS and the firewall"
                )
            copied = None
            if (host := consensus.links.find_host_of_copy(member_id, COPY_REPORTED_S)) is not None:
                copied = (
                    f"a copy of this node, such as a cloned VM, has started at {host} and was refused; delete that"
                    " copy, and don't run `watchword leave` on it, which would remove the original from the cluster"
                )
            problems.set(NODE_COPIED, copied)
            problems.set(OLDER_COPY, older)
            problems.set(ADDRESS_UNREACHABLE, unreachable)

    def list_for_member(self, member_id: str) -> list[Problem]:
        """The problems of one peer. A connection in only one direction counts after ONE_WAY_MS."""
        problems = self._found[member_id].list_all() if member_id in self._found else ()
        settled_ms = self._consensus.clock.wall_ms() - ONE_WAY_MS
        return [each for each in problems if each.name != ADDRESS_UNREACHABLE or each.since_ms <= settled_ms]
