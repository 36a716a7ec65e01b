"""Each hazard's test fails with the expected message if the remedy is removed."""

import pytest

from tests.mutants.hazards import HAZARDS, Remedy
from tests.mutants.mutant import describe

ROWS = range(1, 34)


@pytest.mark.parametrize("remedy", HAZARDS, ids=lambda remedy: remedy.name)
def test_without_the_remedy_the_hazard_shows(remedy: Remedy, monkeypatch: pytest.MonkeyPatch) -> None:
    remedy.take_out(monkeypatch)
    with pytest.raises((Exception, pytest.fail.Exception)) as raised:
        remedy.test()
    assert remedy.complaint in describe(raised.value)


def test_every_hazard_has_a_remedy_that_is_missed() -> None:
    assert sorted({remedy.row for remedy in HAZARDS}) == list(ROWS)
    for remedy in HAZARDS:
        assert remedy.test.__name__.startswith(f"test_hazard_{remedy.row:02d}_")
