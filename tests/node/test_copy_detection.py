"""Who stops where two processes speak as one member."""

import pytest

from cluster.raft.copy_detection import CopyDetection

OWN, LEADER, FOLLOWER = "1" * 32, "2" * 32, "3" * 32


def told(leader: str | None, *said: tuple[str, float]) -> list[bool]:
    detection = CopyDetection(OWN, told_s=3.0, told_again_s=10.0)
    detection.leader = leader
    return [detection.record_refusal(by, now) for by, now in said]


def test_it_must_be_told_for_a_while() -> None:
    assert told(None, (LEADER, 50.0), (FOLLOWER, 52.9), (LEADER, 53.0)) == [False, False, True]


def test_what_was_told_long_ago_is_forgotten() -> None:
    assert told(None, (LEADER, 50.0), (LEADER, 60.1), (LEADER, 63.0), (LEADER, 63.2)) == [False, False, False, True]


@pytest.mark.parametrize(("leader", "stops"), [(LEADER, False), (FOLLOWER, True), (OWN, True), (None, True)])
def test_a_follower_that_let_the_copy_in_does_not_stop_the_member(leader: str | None, stops: bool) -> None:
    """It heard nothing of the member: followers are silent to each other. The member's leader hears it."""
    assert told(leader, (FOLLOWER, 50.0), (FOLLOWER, 55.0)) == [False, stops]
