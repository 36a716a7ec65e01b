"""Clusters that end with the test."""

from tests.support.client.transports import as_users_program
from tests.support.end_to_end.fixtures import start

__all__ = ["as_users_program", "start"]  # fixtures
