"""The summary of a long run."""

import json
from collections import Counter

from tests.faults.history import Summary
from tests.faults.run import document


def test_summaries_add_up_and_are_written() -> None:
    total = Summary()
    for seconds, violations in ((2.0, []), (1.0, ["lost"])):
        total.add(Summary(1, 10, 2, Counter(right=3), Counter(OK=4), Counter(loss=1), seconds, list(violations)))
    assert json.loads(document(total, 7, 60.0)) == {
        "seed": 7,
        "seconds": 60.0,
        "histories": 2,
        "operations": 20,
        "unanswered": 4,
        "kinds": {"right": 6},
        "answers": {"OK": 8},
        "faults": {"loss": 2},
        "recovery_s_max": 2.0,
        "violations": ["lost"],
    }
