"""Decides which key-encryption keys a site has retired. It is pure.

A key is retired if a rotation says so, or if later data is sealed without it. So headers are enough, and a forged one
can retire a key, but never bring one back. For example, if the files are sealed with A, then with A and B, and then
with B, A is retired. If a restore then returns to A, that doesn't retire B.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import groupby

from cluster.state.apply import State
from cluster.state.members.key_rotation import rotation
from cluster.state.members.reads import member_reports
from datastore.recipients import PREFIX


@dataclass(slots=True)
class SiteKeys:
    """The IDs of the keys that a site's files and states name."""

    _sealed: list[tuple[tuple[int, int], set[str]]] = field(default_factory=list)
    _rotated: set[str] = field(default_factory=set)
    _chosen: set[str] = field(default_factory=set)
    _held: set[tuple[int, str]] = field(default_factory=set)

    def note_file(self, incarnation: int, index: int, key_ids: Iterable[str]) -> None:
        self._sealed.append(((incarnation, index), {each for each in key_ids if not each.startswith(PREFIX)}))

    def note_state(self, state: State) -> None:
        latest = rotation(state)
        self._rotated |= {latest.previous_kek_id, latest.retired_kek_id} - {""}
        self._chosen |= {latest.kek_id} - {""}
        held = (latest.kek_id, *(each for report in member_reports(state).values() for each in report.kek_ids))
        self._held.update((state.identity.incarnation_counter, each) for each in held)

    def find_holders(self, key_id: str) -> set[int]:
        """The incarnations whose nodes have had this key, even if only as the next one."""
        return {at[0] for at, ids in self._sealed if key_id in ids} | {at for at, it in self._held if it == key_id}

    @property
    def retired(self) -> set[str]:
        earlier = set[str]()
        replaced = set[str]()
        for _, files in groupby(sorted(self._sealed, key=lambda each: each[0]), key=lambda each: each[0]):
            newer = [ids for _, ids in files if ids - replaced]
            replaced.update(*(earlier - ids for ids in newer))
            earlier.update(*newer)
        return replaced | self._rotated

    def is_current(self, key_id: str) -> bool:
        """A key that no file names may have been retired before the oldest of them."""
        return key_id in self._chosen.union(*(ids for _, ids in self._sealed)) - self.retired
