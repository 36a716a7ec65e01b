"""Divides a test's cases between `make test-all` and `make test-long`."""

from collections.abc import Iterable

import pytest


def long_except(cases: Iterable[object], *short: object) -> list[object]:
    """The cases for `parametrize`, of which all but the short ones are marked `long`. A tuple is several arguments."""
    cases = list(cases)
    assert all(each in cases for each in short), "a short case is not among the cases"
    return [
        pytest.param(*(each if isinstance(each, tuple) else (each,)), marks=() if each in short else pytest.mark.long)
        for each in cases
    ]
