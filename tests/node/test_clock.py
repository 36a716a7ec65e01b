"""When a node trusts its wall clock."""

import pytest

from cluster.node.clock import AHEAD_MAX_MS, NodeClock, check_lone_start, log_ahead_ms, log_ahead_text
from cluster.node.errors import ClockError


class FakeClocks:
    """A monotonic clock and a wall clock that the test sets."""

    def __init__(self) -> None:
        self.monotonic_s = 1_000.0
        self.wall_ms = 1_790_000_000_000

    def clock(self) -> NodeClock:
        return NodeClock(lambda: self.monotonic_s, lambda: self.wall_ms)

    def pass_time(self, seconds: float) -> None:
        self.monotonic_s += seconds
        self.wall_ms += int(seconds * 1000)


def test_a_clock_with_small_deviations_is_trusted() -> None:
    clocks = FakeClocks()
    clock = clocks.clock()
    clocks.pass_time(1_000_000)
    clocks.wall_ms += 5_000
    assert clock.is_trusted()


def test_small_corrections_do_not_add_up_to_a_jump() -> None:
    """600 ms a day for a year are corrections; 2 s an hour are not."""
    clocks = FakeClocks()
    clock = clocks.clock()
    for _ in range(365):
        clocks.pass_time(86_400)
        clocks.wall_ms += 600
        assert clock.is_trusted()
    for _ in range(10):
        clocks.pass_time(3_600)
        clocks.wall_ms += 2_000
        clock.is_trusted()
    assert not clock.is_trusted()


@pytest.mark.parametrize("jump_ms", [5_001, -5_001, 3_600_000, -86_400_000])
def test_a_clock_that_jumped_is_not_trusted_even_if_it_jumps_back(jump_ms: int) -> None:
    clocks = FakeClocks()
    clock = clocks.clock()
    clocks.wall_ms += jump_ms
    assert not clock.is_trusted()
    clocks.wall_ms -= jump_ms
    assert not clock.is_trusted()


def distrusted() -> tuple[FakeClocks, NodeClock]:
    clocks = FakeClocks()
    clock = clocks.clock()
    clocks.wall_ms += 60_000
    assert not clock.is_trusted()
    return clocks, clock


@pytest.mark.parametrize(
    ("offsets", "voters", "restored"),
    [
        ([0, None], 3, True),
        ([2_000, -60_000], 3, True),
        ([2_001, None], 3, False),
        ([None, None], 3, False),
        ([0, None, None, None], 5, False),
        ([0, 100, None, None], 5, True),
        ([None], 2, False),
        ([0], 2, True),
        ([], 1, False),
    ],
)
def test_agreement_with_a_majority_restores_trust(offsets: list[int | None], voters: int, restored: bool) -> None:
    _, clock = distrusted()
    assert clock.compare_with_voters(offsets, voters) is restored
    assert clock.is_trusted() is restored


def test_a_second_jump_after_agreement_is_noticed() -> None:
    clocks, clock = distrusted()
    assert clock.compare_with_voters([0, 0], 3)
    clocks.pass_time(10)
    assert clock.is_trusted()
    clocks.wall_ms -= 60_000
    assert not clock.is_trusted()


def test_an_operator_can_accept_the_clock() -> None:
    _, clock = distrusted()
    clock.accept()
    assert clock.is_trusted()


STAMP = 1_790_000_000_000


@pytest.mark.parametrize("wall_ms", [STAMP, STAMP - 2_000, STAMP + AHEAD_MAX_MS])
def test_a_single_node_starts_if_its_clock_fits_its_data(wall_ms: int) -> None:
    check_lone_start(STAMP, wall_ms, accepted=False)


def test_a_single_node_needs_confirmation_if_its_clock_is_far_ahead() -> None:
    wall_ms = STAMP + AHEAD_MAX_MS + 1
    with pytest.raises(ClockError, match=r"2592000 s ahead of.*--accept-clock"):
        check_lone_start(STAMP, wall_ms, accepted=False)
    check_lone_start(STAMP, wall_ms, accepted=True)


@pytest.mark.parametrize("accepted", [False, True])
def test_a_clock_behind_the_data_is_refused_even_if_confirmed(accepted: bool) -> None:
    """The node would start, but accept no entry."""
    with pytest.raises(ClockError, match=r"60 s behind.*All clocks were wrong"):
        check_lone_start(STAMP, STAMP - 60_000, accepted=accepted)


def test_a_log_ahead_of_the_clock_is_a_problem() -> None:
    assert (log_ahead_ms(STAMP, STAMP - 5_000), log_ahead_text(0)) == (0, None)
    ahead_ms = log_ahead_ms(STAMP, STAMP - 7_200_000)
    assert "7200 s ahead of this clock" in (log_ahead_text(ahead_ms) or "")
