"""The fixtures of the tests of the first factor."""

from tests.support.rules.fixtures import org
from tests.support.sign_in.fixtures import without_delays

__all__ = ["org", "without_delays"]
