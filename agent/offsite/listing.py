"""The files of one cluster in the off-site storage, by incarnation.

A busy site stores half a million bundles in a month, and a restore needs those of the last hour. So their names wait in
a temporary file, and only those of the backups are in memory.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import IO, NamedTuple

import msgspec

from agent.offsite import names
from agent.offsite.access import Stored


class Copy(NamedTuple):
    """A stored file, and what its name says."""

    stored: Stored
    said: names.Described


@dataclass(slots=True)
class Copies:
    """The files of one incarnation. `said` is the name of one, and the times are the extremes of all their names."""

    said: names.Described
    first_ms: int
    last_ms: int
    spool: IO[bytes]
    backups: list[Copy] = field(default_factory=list)

    def bundles(self, after_index: int, or_after_s: float = float("inf")) -> list[Stored]:
        """The bundles whose names claim a later entry, or a later time."""
        return [
            copy.stored for copy in self._bundles() if copy.said.last > after_index or copy.said.created_s > or_after_s
        ]

    def list_ends(self) -> Iterator[tuple[int, int]]:
        """The last entry and the time in milliseconds that each name claims."""
        return ((each.said.last, each.said.created_s * 1000) for each in chain(self.backups, self._bundles()))

    def _bundles(self) -> Iterator[Copy]:
        self.spool.seek(0)
        copies = map(msgspec.json.Decoder(Copy).decode, self.spool)
        return (
            copy for copy in copies if (copy.said.counter, copy.said.prefix) == (self.said.counter, self.said.prefix)
        )


def group_by_incarnation(files: Iterable[Stored], cluster_id: str, spool: IO[bytes]) -> dict[str, Copies]:
    """Sort a listing. `spool` is an empty temporary file, which must stay open while the result is used."""
    found: dict[str, Copies] = {}
    for stored in files:
        if (said := names.parse_stored_name(stored.name)) is None or not cluster_id.startswith(said.cluster):
            continue
        at_ms = said.created_s * 1000
        if (own := found.get(said.incarnation)) is None:
            own = found[said.incarnation] = Copies(said, at_ms, at_ms, spool)
        own.first_ms = min(own.first_ms, at_ms)
        own.last_ms = max(own.last_ms, at_ms)
        if said.is_backup:
            own.backups.append(Copy(stored, said))
        else:
            spool.write(msgspec.json.encode(Copy(stored, said)) + b"\n")
    return found
