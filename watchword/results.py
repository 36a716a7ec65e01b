"""The base class of the results of a sign-in."""

from typing import NoReturn

from watchword.errors import TruthWarning


class WithoutTruthValue:
    """Raises if a program tests a result instead of its `accepted`, as in `if client.verify(user, code):`.

    Neither value is safe. If a rejection were true, that line would admit everyone. If it were false,
    `if result and not result.accepted: refuse()` would. An acceptance also raises, so that a test with the correct code
    reveals the mistake.
    """

    __slots__ = ()

    def __bool__(self) -> NoReturn:
        raise TruthWarning(f"a {type(self).__name__} has no truth value: test its `accepted`, or compare it with None")
