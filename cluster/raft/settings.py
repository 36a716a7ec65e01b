"""The timings and limits of consensus. Durations are in seconds unless the name says otherwise."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """Settings that all members of a cluster share. `heartbeat` must be well below `election_timeout_min`."""

    heartbeat: float = 0.1
    election_timeout_min: float = 0.75
    election_timeout_max: float = 1.5
    retransmit: float = 0.5
    """A follower whose acknowledgements have not moved for this long is probed again."""
    append_bytes_max: int = 1024 * 1024
    """The limit on entries in one AppendEntries message. A single larger entry is sent alone."""
    window_bytes_max: int = 8 * 1024 * 1024
    """The limit on entries sent to one follower and not yet acknowledged."""
    snapshot_chunk_bytes: int = 256 * 1024
    entry_bytes_max: int = 1024 * 1024
    """The limit on the groups in one entry."""
    entry_cost_max: int = 512
    """The limit on the cost of one entry, in verifications. It bounds the time to apply an entry."""
    entries_in_flight_max: int = 2
    """The limit on entries appended and not yet applied. Further groups wait and share the next entry."""
    waiting_groups_max: int = 256
    apply_slice: float = 0.004
    """How long one tick may apply entries before the event loop runs again."""
    digest_interval: float = 0.25

    def __post_init__(self) -> None:
        assert 3 * self.heartbeat < self.election_timeout_min < self.election_timeout_max, "timings out of order"
        assert self.entries_in_flight_max >= 1, "no entry could ever be appended"
