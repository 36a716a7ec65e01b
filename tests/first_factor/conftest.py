"""The fixtures of the tests of the first factor."""

import pytest

from frontends.sign_in import tries
from tests.support.rules.fixtures import org

__all__ = ["org"]


@pytest.fixture(autouse=True)
def quick_refusals(monkeypatch):
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
