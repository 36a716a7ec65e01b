"""The load comes from a user's program."""

from tests.support.client.transports import as_users_program

__all__ = ["as_users_program"]  # fixtures
