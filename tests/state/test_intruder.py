"""One stolen certificate and one proof lead to no staff session, no device with two proofs, and nothing that lasts."""

from collections import Counter

import pytest

from tests.support.state.intruder import STOLEN, intrude
from tests.support.state.kinds import Kind


def test_an_intruder_gains_nothing_in_a_few_histories():
    assert sum(map(intrude, range(len(STOLEN) + 2)), Counter())


@pytest.mark.long
def test_an_intruder_gains_nothing_beyond_one_proof():
    succeeded = sum(map(intrude, range(140)), Counter())
    reached = {Kind.OPEN_BY_CODE, Kind.OPEN_BY_CALL, Kind.ADD_OWN_APP, Kind.ADD_PASSKEY, Kind.ACTIVATE}
    reached |= {Kind.MAIL_CONFIRMATION, Kind.ISSUE_BYPASS, Kind.PUT_USER, Kind.OPEN_CONSOLE_BY_CODE}
    reached |= {Kind.FINISH_WITH_SESSION}
    assert not reached - succeeded.keys(), "the histories are too shallow to show anything"


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("first", range(1_000, 3_000, 500))
def test_an_intruder_gains_nothing_in_many_long_histories(first):
    for seed in range(first, first + 500):
        intrude(seed, steps=400)
