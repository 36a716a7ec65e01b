"""The fixtures of the tests of the first factor."""

import pytest

from frontends.web import sign_in_flow
from tests.support.rules.fixtures import org

__all__ = ["org"]


@pytest.fixture(autouse=True)
def quick_refusals(monkeypatch):
    monkeypatch.setattr(sign_in_flow, "REFUSED_AFTER_S", 0)
