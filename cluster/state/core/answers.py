"""The types of the values that commands return. A command names its own as `ANSWER`.

`Result.value` is text, which is part of the running digest and of remembered requests. So an encoding never changes.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from cluster.state.core.results import Result


@dataclass(frozen=True)
class AnswerType[T]:
    """An encoding, which the handler uses, and its decoder."""

    encode: Callable[[T], str]
    decode: Callable[[str], T]

    def value_of(self, result: Result) -> T:
        """The value in a result that is OK."""
        return self.decode(result.value)


def integer_of[N: int](kind: Callable[[int], N]) -> AnswerType[N]:
    """An integer, or a member of an IntEnum."""
    return AnswerType(lambda value: str(int(value)), lambda text: kind(int(text)))


def optional[T](inner: AnswerType[T]) -> AnswerType[T | None]:
    """A value that may be missing."""
    return AnswerType(
        lambda value: "" if value is None else inner.encode(value), lambda text: inner.decode(text) if text else None
    )


def pair[T, U](first: AnswerType[T], second: AnswerType[U]) -> AnswerType[tuple[T, U]]:
    """Two values. The encoding of the first must not contain a space."""

    def decode(text: str) -> tuple[T, U]:
        left, _, right = text.partition(" ")
        return first.decode(left), second.decode(right)

    return AnswerType(lambda values: f"{first.encode(values[0])} {second.encode(values[1])}", decode)


NUMBER: Final = integer_of(int)
TEXT: Final = AnswerType[str](str, str)
RECORD_KEY: Final = AnswerType[bytes](bytes.hex, bytes.fromhex)  # empty if the command has made or found no record
