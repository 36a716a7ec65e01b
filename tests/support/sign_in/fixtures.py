"""Removes deliberate costs and pauses, which tests of thousands of sign-ins can't afford."""

from functools import partial

import pytest

from factors import pin
from frontends.sign_in import refusals, tries


@pytest.fixture(autouse=True)
def without_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    hash_cheaply = partial(pin.hash_pin, cost=pin.Cost(memory_kib=8, passes=1, lanes=1))
    monkeypatch.setattr(pin, "hash_pin", lambda typed, salt, _cost=None: hash_cheaply(typed, salt))
    monkeypatch.setattr(refusals, "PAUSE_S", 0.01)
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
