"""Testing the truth of a sign-in's result raises an exception."""

import warnings

import pytest

from watchword.client import Challenge, Requirement, Verification
from watchword.errors import TruthWarning
from watchword.ms_chap_calls import MsChapVerification


@pytest.mark.parametrize("accepted", [True, False])
def test_no_result_has_a_truth_value_even_if_warnings_are_ignored(accepted: bool) -> None:
    verification = Verification(accepted, "", "", "")
    decision = "ACCEPT" if accepted else "REJECT"
    others = Challenge(accepted, decision), Requirement(decision), MsChapVerification(verification, b"", b"")
    for result in (verification, *others):
        with warnings.catch_warnings(action="ignore"), pytest.raises(TruthWarning, match="`accepted`"):
            bool(result)
        assert result.accepted is accepted


def test_a_program_may_still_set_a_filter_for_it() -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error", TruthWarning)
        with pytest.raises(TruthWarning):
            bool(Requirement())
