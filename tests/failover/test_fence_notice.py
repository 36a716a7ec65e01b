"""Which of two incarnations stops, and what a notice may contain."""

import itertools

import msgspec
import pytest

from cluster.raft.fence_notice import IncarnationRank, Notice, decode_notice, encode_notice, fences


def notice(counter, at_ms, incarnation_id):
    return Notice(counter, incarnation_id, at_ms, "vpn-3", "vpn-3.example:7400", "vpn-3.example:7401")


def test_of_any_two_failovers_exactly_one_stops():
    failovers = [(*each, f"{n:x}") for n, each in enumerate(itertools.product((2, 3), (5, 5, 9)))]
    for one, other in itertools.product(failovers, repeat=2):
        stops = [fences(notice(*one), IncarnationRank(*other)), fences(notice(*other), IncarnationRank(*one))]
        assert sum(stops) == (one != other)


@pytest.mark.parametrize(
    ("own", "stops"), [((1, 0), True), ((2, 0), True), ((2, 4), True), ((2, 6), False), ((3, 0), False)]
)
def test_only_a_later_failover_fences(own, stops):
    assert fences(notice(2, 5, "aa"), IncarnationRank(*own, "ff")) is stops
    assert not fences(notice(2, 5, "aa"), IncarnationRank(*own, "ff"), lifted={"aa"})


def test_a_notice_with_unusable_fields_is_no_notice():
    good = notice(2, 5, "aa")
    assert decode_notice(encode_notice(good)) == good
    for changes in ({"name": "a\nb"}, {"at_ms": 2**60}, {"counter": 1}, {"incarnation_id": "../x"}):
        assert decode_notice(encode_notice(msgspec.structs.replace(good, **changes))) is None
    assert decode_notice(encode_notice(good)[:-1]) is None
