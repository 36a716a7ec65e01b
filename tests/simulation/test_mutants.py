"""The simulation catches mutants: it fails with the expected message if a safeguard is missing.

These are some mutants that are caught quickly: of writes, votes, request ids, single use and lockouts. `make mutants`
runs all of them.
"""

import pytest

from tests.mutants.measuring import Verdict, measure
from tests.mutants.table import BY_NAME
from tests.support.long import long_except

pytestmark = pytest.mark.timeout(900)  # no test here depends on speed, and busy machines are slow

REPRESENTATIVE = (
    "acknowledge_before_the_sync",
    "count_the_leaders_unsynced_self",
    "vote_before_the_vote_is_on_disk",
    "forget_request_ids",
    "leave_the_counter_where_it_is",
    "count_no_failures",
    "leave_the_counters_where_they_were",
)


@pytest.mark.parametrize("name", long_except(REPRESENTATIVE, "acknowledge_before_the_sync"))
def test_a_mutant_is_caught(name: str) -> None:
    measured = measure(BY_NAME[name])
    assert measured.verdict is Verdict.CAUGHT, measured.complaint
