"""Reads a node's key-encryption keys, and chooses the ones to encrypt its files with."""

from collections.abc import Collection, Mapping, Sequence
from typing import Protocol

from cluster.state.members.records import KeyRotation
from datastore.files import Files
from datastore.keys import DataKey, KeyEncryptionKey, KeyRing, load_kek


class KeySources(Protocol):
    """The part of a node's configuration that is used here."""

    @property
    def kek(self) -> str: ...
    @property
    def next_kek(self) -> str | None: ...


def load_keks(
    sources: KeySources, files: Files, environment: Mapping[str, str] | None = None
) -> tuple[KeyEncryptionKey, ...]:
    """Read the key-encryption keys that the configuration names, that of `kek` first.

    Raises:
        UnusableKey, NotFound, InsecurePermissions: one of them can't be read.
    """
    specs = (sources.kek, sources.next_kek) if sources.next_kek else (sources.kek,)
    keks = [load_kek(spec, files, environment) for spec in specs]
    by_id = {kek.id: kek for kek in keks}  # both may name the same key
    return tuple(by_id.values())


def ring_of(wanted: KeyRotation, active: DataKey, held: Sequence[KeyEncryptionKey], in_use: Collection[str]) -> KeyRing:
    """Return the keys for new files.

    The state says which key-encryption key is current (`wanted`). If it does not, or if the node lacks that key, the
    node continues with one that its files already use (`in_use`, by ID). The order in the configuration does not
    matter.
    """
    assert held, "a node holds at least one key-encryption key"
    by_id = {kek.id: kek for kek in held}
    current = next((kek for kek in held if kek.id in in_use), held[0])
    kek = by_id.get(wanted.kek_id, current)
    previous = by_id.get(wanted.previous_kek_id)
    others = (previous,) if previous is not None and previous != kek else ()
    rest = tuple(each for each in by_id.values() if each not in (kek, *others))
    return KeyRing(kek, active, others, rest)


def lacks_current_kek(wanted: KeyRotation, held: Sequence[KeyEncryptionKey]) -> bool:
    """Whether the node lacks the cluster's current key-encryption key."""
    return bool(wanted.kek_id) and wanted.kek_id not in {kek.id for kek in held}
