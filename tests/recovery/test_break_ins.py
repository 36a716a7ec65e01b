"""When a break-in is declared over, nothing that was stolen works."""

import pytest

from tests.recovery.broken_site import BrokenSite, Recovery


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 20))])
@pytest.mark.parametrize("ending", ["finished", "accepted"])
@pytest.mark.parametrize("page", ["disk", "ransomware", "at"])
def test_nothing_that_was_stolen_works_once_the_problem_has_ended(tmp_path, monkeypatch, page, ending, seed):
    recovery = Recovery(BrokenSite(tmp_path, monkeypatch, seed))
    assert recovery.intruder.knows(recovery.seeds[1]), "the intruder can't even read the archive"
    if page == "disk":
        recovery.after_stolen_disk()
    else:
        recovery.after_ransomware(with_at=page == "at")
    gains = recovery.finish(accepts=ending == "accepted")
    assert not gains, f"the intruder has {', '.join(gains)}"
