"""Clusters that end with the test."""

from __future__ import annotations

from tests.support.end_to_end.fixtures import start

__all__ = ["start"]  # fixtures
