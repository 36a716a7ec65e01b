"""A short history. `make soak` draws long ones with new seeds."""

import pytest

from tests.admission.coverage import find_missing
from tests.admission.hands import DECKS, deal
from tests.admission.results import Plan
from tests.admission.rounds import run_history

SEED = 1


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_whoever_was_shut_out_stays_out_and_everybody_else_gets_in(tmp_path_factory):
    root = tmp_path_factory.mktemp("site")
    plan = Plan(SEED, nodes=3, hand=deal(SEED, DECKS[3], len(DECKS[3])), changes=10)
    history = run_history(root, plan, environment={}, plays_every_draw=True)

    problems = [*history.violations]
    problems += [f"{name} is neither drawn nor excused in excuses.py" for name in find_missing(history.site)]
    kinds = {kind for kind, _ in history.attempts}
    for kind in sorted(kinds):
        if not (history.attempts[kind, True] and history.attempts[kind, False]):
            problems.append(f"no {kind} was accepted, or none was refused")
    assert not problems, "\n\n".join(problems)
