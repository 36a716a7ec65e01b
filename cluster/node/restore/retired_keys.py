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

    # The keys of each file, after its incarnation and log index.
    _sealed: list[tuple[tuple[int, int], set[str]]] = field(default_factory=list)
    _rotated: set[str] = field(default_factory=set)  # a rotation has replaced these
    _chosen: set[str] = field(default_factory=set)  # a rotation has made these the current one
    _held: set[tuple[int, str]] = field(default_factory=set)  # an incarnation, and a key that its nodes have had

    def note_file(self, incarnation: int, index: int, key_ids: Iterable[str]) -> None:
        self._sealed.append(((incarnation, index), {each for each in key_ids if not each.startswith(PREFIX)}))

    def note_state(self, state: State) -> None:
        latest = rotation(state)
        self._rotated |= {latest.previous_kek_id, latest.retired_kek_id} - {""}
        self._chosen |= {latest.kek_id} - {""}
        counter = state.identity.incarnation_counter
        self._held.add((counter, latest.kek_id))
        for report in member_reports(state).values():
            self._held.update((counter, key_id) for key_id in report.kek_ids)

    def find_holders(self, key_id: str) -> set[int]:
        """The incarnations whose nodes have had this key, even if only as the next one."""
        sealed_with = {incarnation for (incarnation, _), key_ids in self._sealed if key_id in key_ids}
        held_by = {incarnation for incarnation, held_id in self._held if held_id == key_id}
        return sealed_with | held_by

    @property
    def retired(self) -> set[str]:
        """The keys that a rotation has replaced, or that a later file lacks.

        A file that has only retired keys retires nothing: that is how a restore returns to an old key.
        """
        earlier = set[str]()
        replaced = set[str]()
        for _, files in groupby(sorted(self._sealed, key=lambda file: file[0]), key=lambda file: file[0]):
            # Files at the same place in the log don't retire each other's keys.
            newer = [key_ids for _, key_ids in files if key_ids - replaced]
            for key_ids in newer:
                replaced |= earlier - key_ids
            earlier.update(*newer)
        return replaced | self._rotated

    def is_current(self, key_id: str) -> bool:
        """Whether the site names this key, and has not retired it.

        A key that no file names may have been retired before the oldest of them.
        """
        is_named = key_id in self._chosen or any(key_id in key_ids for _, key_ids in self._sealed)
        return is_named and key_id not in self.retired
