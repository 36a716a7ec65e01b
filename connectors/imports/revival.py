"""The rows that an operator lets an import bring back, although staff have ended what they have."""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from shlex import quote
from typing import Final

from connectors.imports.errors import FileRefused
from watchword.names import normalised_name
from watchword.v1.people_pb2 import PersonChange

NAMES_SHOWN_MAX: Final = 5


class Revival:
    """The users and serial numbers after `--revive`. It remembers which of them the file has."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self.names = frozenset(map(normalised_name, names)) - {""}
        self._found: set[str] = set()

    def covers(self, *names: str) -> bool:
        """Whether a row with this user or serial number is revived."""
        if not self.names:
            return False
        found = self.names.intersection(map(normalised_name, names))
        self._found |= found
        return bool(found)

    def check_all_found(self) -> None:
        """Raise FileRefused for names that `covers` was never asked for, since a typo must not look like a success."""
        if missing := sorted(self.names - self._found):
            more = f" and {len(missing) - NAMES_SHOWN_MAX:,} more" if missing[NAMES_SHOWN_MAX:] else ""
            raise FileRefused(
                f"--revive: no valid row has {', '.join(map(repr, missing[:NAMES_SHOWN_MAX]))}{more}",
                advice="check the spelling; for a file of names, write @FILE",
            )

    async def send_changes[T](
        self, changes: Sequence[PersonChange], send: Callable[[Sequence[PersonChange], bool], Awaitable[Sequence[T]]]
    ) -> list[T]:
        """Call `send(changes, revive)` apart for the revived users and the others. The results keep their order."""
        is_revived = [self.covers(change.user_id) for change in changes]
        results = {}
        for revive in sorted(set(is_revived)):
            part = [change for change, flag in zip(changes, is_revived, strict=True) if flag == revive]
            results[revive] = iter(await send(part, revive))
        return [next(results[flag]) for flag in is_revived]


def command_to_revive(kind: str, name: str) -> str:
    """The command that revives a row. `kind` is "user" or "token"."""
    return f"watchword {kind} import FILE --revive {quote(name)}"
