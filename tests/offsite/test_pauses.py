"""The pauses between uploads, with a clock that the test moves."""

from itertools import pairwise

import pytest

from agent.offsite.access import StoreFailed
from agent.offsite.pauses import UploadPauses

INTERVAL_S = 15


class Rounds:
    """The rounds of a thread whose storage is down until `outage_end_s`."""

    def __init__(self, outage_end_s=0):
        self.now_s = 0
        self.pauses = UploadPauses(INTERVAL_S, lambda: self.now_s < outage_end_s, lambda: self.now_s, self.sleep)

    def sleep(self, seconds):
        self.now_s += seconds

    def fail(self, times, *, may_be_stored):
        """Return the pause after each failure."""
        times_s = [self.now_s]
        for _ in range(times):
            self.pauses.wait_for_next_round(self.now_s, may_be_stored=may_be_stored)
            times_s.append(self.now_s)
        return [later - earlier for earlier, later in pairwise(times_s)]


def test_pauses_grow_to_five_minutes_until_an_upload_succeeds():
    rounds = Rounds()
    assert rounds.fail(7, may_be_stored=True) == [15, 30, 60, 120, 240, 300, 300]
    rounds.pauses.note_success()
    assert rounds.fail(2, may_be_stored=True) == [15, 30]


def test_a_failure_that_stored_nothing_keeps_the_interval_and_excuses_no_other():
    rounds = Rounds()
    assert rounds.fail(3, may_be_stored=False) == [15, 15, 15]
    assert rounds.fail(3, may_be_stored=True) == [15, 30, 60]
    assert rounds.fail(1, may_be_stored=False) == [15]
    assert rounds.fail(1, may_be_stored=True) == [120]


@pytest.mark.parametrize("outage_s", [20, 500, 766, 3600])
def test_the_end_of_an_outage_ends_a_long_pause(outage_s):
    rounds = Rounds(outage_s)
    while rounds.now_s < outage_s:
        rounds.fail(1, may_be_stored=True)
    assert rounds.now_s <= outage_s + INTERVAL_S


@pytest.mark.parametrize(
    ("message", "may_be_stored"),
    [
        ("timeout", True),
        ("corrupted on transfer: sizes differ 10 vs 0", True),
        ("read tcp 192.0.2.1:4000->192.0.2.2:443: read: connection reset by peer", True),
        ("net/http: timeout awaiting response headers", True),
        ("https response error StatusCode: 504, RequestID: 1", True),
        ("https response error StatusCode: 503, RequestID: 1, api error SlowDown", False),
        ("https response error StatusCode: 400, RequestID: 1, api error KMS.DisabledException", False),
        ("dial tcp 192.0.2.2:443: i/o timeout", False),
        ("dial tcp: lookup s3.example.org: no such host", False),
        ("NewFs: couldn't connect SSH: ssh: handshake failed: EOF", False),
        ("Put Create failed: permission denied", False),
    ],
)
def test_an_upload_may_be_stored_unless_the_error_rules_that_out(message, may_be_stored):
    assert StoreFailed(message).may_be_stored is may_be_stored
