"""Testing the truth of a sign-in's result gives a warning."""

import subprocess
import sys
import warnings

import pytest

from tests.support.command_lines import block_of
from watchword.client import Challenge, Requirement, Verification
from watchword.errors import TruthWarning
from watchword.ms_chap_calls import MsChapVerification


@pytest.mark.parametrize("accepted", [True, False])
def test_every_result_is_true_and_warns_at_the_callers_line(accepted: bool) -> None:
    verification, decision = Verification(accepted, "", "", ""), "ACCEPT" if accepted else "REJECT"
    others = Challenge(accepted, decision), Requirement(decision), MsChapVerification(verification, b"", b"")
    for result in (verification, *others):
        with pytest.warns(TruthWarning, match="`accepted`") as caught:
            assert bool(result) is True
        assert [each.filename for each in caught] == [__file__]
        assert result.accepted is accepted


def test_python_shows_the_warning_by_default_also_outside_the_main_module() -> None:
    program = "from watchword.access import Requirement; __name__ = 'shop.views'; bool(Requirement('DENY'))"
    done = subprocess.run([sys.executable, "-E", "-c", program], capture_output=True, text=True, check=True)
    assert "TruthWarning: every Requirement is true" in done.stderr


@pytest.mark.parametrize("page", ["client.md", "../watchword/README.md"])
def test_the_manuals_examples_turn_it_into_an_error(page: str) -> None:
    with warnings.catch_warnings(action="ignore"):
        exec(block_of(page, "python"), {})
        with pytest.raises(TruthWarning):
            bool(Requirement())
