"""The fixture of all tests in this folder."""

from tests.support.sign_in.fixtures import without_delays

__all__ = ["without_delays"]  # fixtures
