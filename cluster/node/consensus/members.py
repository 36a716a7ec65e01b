"""Acts on the member records in the replicated state.

Every node connects to the members. The leader also changes the log's configuration step by step, and transfers
leadership when an operator requests it, or to the preferred location. Called in the node's event loop; nothing here
blocks.
"""

import math
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.clock import NodeClock
from cluster.node.consensus.membership_steps import MembershipDriver
from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.preferred_leader import ReturnOfLeadership
from cluster.node.consensus.proposer import Unavailable
from cluster.raft.engine import Engine
from cluster.raft.links import PeerAddress
from cluster.raft.status import PeerStatus
from cluster.raft.timestamps import LEAD_MS_MAX
from cluster.state.apply import State
from cluster.state.core.names import parse_address
from cluster.state.core.results import Result
from cluster.state.members import locations
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import SettleMember
from cluster.state.members.records import Transfer

CHECK_S: Final = 0.1
TRANSFER_ASKED_MS_MAX: Final = 10_000
# A leader that an operator has asked for stays this long, also outside the preferred location.
TRANSFER_KEPT_MS: Final = 15 * 60_000


class Connections(Protocol):
    """The part of `cluster.raft.links.Links` that is used here."""

    def set_peers(self, peers: Mapping[str, PeerAddress]) -> None: ...
    def warn(self, event: str, about: str, **fields: object) -> None: ...


class Members:
    """Keeps connections and the log's configuration in line with the member records.

    `state()` returns the current state, which a snapshot may replace. `unapplied` has the addresses of members that
    have no record yet; see `peer_addresses`.
    """

    def __init__(
        self,
        member_id: str,
        engine: Engine,
        links: Connections,
        proposals: NodeCommands,
        *,
        state: Callable[[], State],
        clock: NodeClock,
        log: FilteringBoundLogger,
        unapplied: Mapping[str, PeerAddress] = MappingProxyType({}),
    ) -> None:
        self._member_id = member_id
        self._engine = engine
        self._links = links
        self._proposals = proposals
        self._state = state
        self._clock = clock
        self._log = log
        self._unapplied = unapplied
        self._checked_at = -math.inf
        self._settling = False  # a `SettleMember` command waits for its answer
        self._fulfilled: Transfer | None = None
        self._followed_ms = clock.wall_ms()  # when this node last was not the leader
        self._return = ReturnOfLeadership()
        self.driver = MembershipDriver(
            engine, lambda: member_reads.members(state()), clock.monotonic, self._end_removal
        )

    def tick(self) -> None:
        """Update the connections and, on the leader, take the next step. Call this every few milliseconds."""
        now = self._clock.monotonic()
        if now - self._checked_at < CHECK_S:
            return
        self._checked_at = now
        self.update_connections()
        if not self._engine.leads:
            self._fulfilled = member_reads.latest_leadership_transfer(self._state())
            self._followed_ms = self._clock.wall_ms()
            self.driver.pause()
            self._return.pause()
            return
        if not self._settling:
            self.driver.step()
        self._transfer_if_asked()
        self._return_leadership(now)

    def update_connections(self) -> None:
        """Connect to all members, and disconnect from all other nodes."""
        peers = self._unapplied_peers()
        for member_id, member in member_reads.members(self._state()).items():
            if member_id == self._member_id:
                continue
            try:
                peers[member_id] = PeerAddress(*parse_address(member.peer_address))
            except ValueError:  # the services refuse such an address, and a record must not stop all nodes at once
                self._links.warn("peer_address_malformed", member_id)
        self._links.set_peers(peers)  # also if they are the same, since an unlisted peer may have been removed

    def _unapplied_peers(self) -> dict[str, PeerAddress]:
        return {
            member_id: self._unapplied[member_id]
            for member_id in self._engine.configuration.members
            if member_id in self._unapplied and member_id != self._member_id
        }

    def _transfer_if_asked(self) -> None:
        """Transfer leadership if an operator has recently asked this leader to, and the target is able to lead."""
        transfer = member_reads.latest_leadership_transfer(self._state())
        if transfer is None or transfer == self._fulfilled or transfer.from_member != self._member_id:
            return
        if transfer.to_member == self._member_id or self._clock.wall_ms() - transfer.asked_ms > TRANSFER_ASKED_MS_MAX:
            return
        candidates = [peer.member_id for peer in self._list_able_voters()]
        if transfer.to_member in candidates or (candidates and not transfer.to_member):
            self.driver.request_transfer(transfer.to_member or next(iter(self.preferred_successors()), None))

    def _list_able_voters(self) -> list[PeerStatus]:
        """The other voters that answer this leader and have caught up."""
        voters = self._engine.configuration.voters
        return [
            peer
            for peer in self._engine.status().peers
            if peer.connected and peer.member_id in voters and self._engine.has_caught_up(peer.member_id)
        ]

    def preferred_successors(self) -> list[str]:
        """The voters at the preferred location that could take over from this leader, and would not give up at once."""
        state = self._state()
        preferred = locations.preferred_location(state)
        members = member_reads.members(state)
        voter_locations = locations.locations_of_voters(state)
        there = {
            member_id
            for member_id, location in voter_locations.items()
            if location == preferred and members[member_id].settled
        }
        return [
            peer.member_id
            for peer in self._list_able_voters()
            if preferred and peer.member_id in there and abs(peer.clock_offset_ms or 0) < LEAD_MS_MAX
            if not self._engine.is_slow(peer.member_id)
        ]

    def _return_leadership(self, now: float) -> None:
        """Return leadership to the preferred location, once a voter there has been fit for long enough."""
        state = self._state()
        preferred = locations.preferred_location(state)
        if (
            not preferred
            or locations.locations_of_voters(state).get(self._member_id) == preferred
            or self._was_asked_to_lead()
        ):
            self._return.pause()
        elif (target := self._return.choose_target(self.preferred_successors(), now)) is not None:
            self._log.info("leadership_returns", location=preferred, to=member_reads.members(state)[target].name)
            self.driver.request_transfer(target)

    def _was_asked_to_lead(self) -> bool:
        """Whether this node leads because of an operator's recent request, and not because of a later election."""
        transfer = member_reads.latest_leadership_transfer(self._state())
        return (
            transfer is not None
            and transfer.from_member != self._member_id
            and transfer.to_member in {"", self._member_id}
            and self._followed_ms - transfer.asked_ms < TRANSFER_ASKED_MS_MAX
            and self._clock.wall_ms() - transfer.asked_ms < TRANSFER_KEPT_MS
        )

    def _end_removal(self, member_id: str, gone: bool) -> None:
        """Propose to end a removal, which is complete if the member is `gone`, and abandoned otherwise."""
        self._log.warning("removal_over" if gone else "removal_given_up", member=member_id, reason=self.driver.refused)

        def on_outcome(_outcome: Result | Unavailable) -> None:
            self._settling = False  # if the command had no effect, the driver asks again

        self._settling = self._proposals.submit(SettleMember(member_id, gone), f"settle-{member_id}", on_outcome)
