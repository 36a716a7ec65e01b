"""The base class of the results of a sign-in."""

import warnings

from watchword.errors import TruthWarning


class AlwaysTrue:
    """Warns if a program tests a result instead of its `accepted`: `if client.verify(user, code):` admits everyone.

    Every result stays true, because `if result and not result.accepted: refuse()` would otherwise admit everyone too.
    An acceptance also warns, so that a test with the correct code reveals the mistake.
    """

    __slots__ = ()

    def __bool__(self) -> bool:
        warnings.warn(
            f"every {type(self).__name__} is true, even a rejection: test its `accepted`, or compare it with None",
            TruthWarning,
            stacklevel=2,
        )
        return True
