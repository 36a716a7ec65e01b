"""The fixture of the tests of access rules."""

from tests.support.rules.fixtures import org

__all__ = ["org"]  # fixtures
