"""A short history. `make soak` draws long ones with new seeds."""

import pytest

from tests.admission.coverage import find_missing
from tests.admission.run import DEFAULT_DECK, run_history

SEED = 1


@pytest.mark.long
@pytest.mark.timeout(2400)
def test_whoever_was_shut_out_stays_out_and_everybody_else_gets_in(tmp_path_factory):
    root = tmp_path_factory.mktemp("site")
    history = run_history(root, SEED, DEFAULT_DECK, rounds=len(DEFAULT_DECK), changes=10, environment={})

    assert not history.violations, "\n\n".join(history.violations)
    assert find_missing(history.site) == [], "draw these, or excuse them in excuses.py"
    kinds = {kind for kind, _ in history.attempts}
    one_sided = [kind for kind in kinds if not (history.attempts[kind, True] and history.attempts[kind, False])]
    assert one_sided == [], "these credentials were never both accepted and refused"
