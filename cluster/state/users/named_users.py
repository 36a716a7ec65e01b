"""Binds each entry in a rule's `users` to a user, so that it follows a rename and ends with the user.

An entry belongs to the user who has the name when the list is stored, or else to the first who gets it. Only later
changes are recorded, so storing a list reads no users, and the lists of earlier releases need no conversion.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.parts import content_of
from cluster.state.core.rule_index import RuleIndex, UserFacts
from cluster.state.core.store import Transaction
from cluster.state.rules.records import DELETED, RULE_ENTRIES, RULE_LISTS, Entries
from cluster.state.users.records import FORMER_TIES, NamedIn

_REVISION_BYTES: Final = 8


def rules_for(reads: Reads, index: RuleIndex, user_id: str) -> int:
    """The rules whose `users` include this user. The entry of a deleted user can only deny."""
    if not index.users.named or command_version_of(reads) < features.NAME_RESOLUTION:
        return index.rules_for_users((user_id,))
    entries = _entries(reads, index.revision, user_id)
    return index.rules_for_users(entries.own) | (index.rules_for_users(entries.inherited) & index.denying)


def with_groups(reads: Reads, index: RuleIndex, user_id: str, groups: int, unknown_groups: int) -> UserFacts:
    """A user's facts. A rule that named a returning user before the deletion may match, as with an unknown group."""
    users = rules_for(reads, index, user_id)
    if not index.users.named or not (ties := reads.read(FORMER_TIES, user_id.encode())) or not ties.names:
        return UserFacts(users, groups, unknown_groups)
    inherited = (each for name in (user_id, *ties.names) for each in _entries(reads, index.revision, name).inherited)
    possible = index.rules_for_users(tuple(inherited)) & ~users
    return UserFacts(users | possible, groups & ~possible, unknown_groups | groups & possible)


def current_names(reads: Reads, revision: int) -> dict[str, str]:
    """The entries of a list that would be written differently today, each with its present form."""
    found: dict[str, str] = {}
    for key in reads.keys(RULE_ENTRIES):
        if key.startswith(_key(revision)) and (entries := reads.read(RULE_ENTRIES, key)):
            name = key[_REVISION_BYTES:].decode()
            found |= dict.fromkeys(entries.own, name) | dict.fromkeys(entries.inherited, DELETED + name)
    return {written: name for written, name in found.items() if written != name}


def follow_rename(transaction: Transaction, former: str, user_id: str) -> None:
    for revision, packed in _lists(transaction):
        if (moved := _entries_in_revision(transaction, revision, packed, former)) != Entries():
            there = _entries_in_revision(transaction, revision, packed, user_id)
            joined = Entries(there.own + moved.own, there.inherited + moved.inherited)
            _write(transaction, revision, packed, former, Entries())
            _write(transaction, revision, packed, user_id, joined)


def follow_deletion(transaction: Transaction, user_id: str) -> None:
    for revision, packed in _lists(transaction):
        if (entries := _entries_in_revision(transaction, revision, packed, user_id)).own:
            _write(transaction, revision, packed, user_id, Entries((), entries.inherited + entries.own))


def list_mentions(reads: Reads, user_id: str) -> tuple[NamedIn, ...]:
    """What `follow_restore` needs to know about a user who is about to be deleted."""
    found = ((revision, _entries_in_revision(reads, revision, packed, user_id)) for revision, packed in _lists(reads))
    return tuple(NamedIn(revision, each.own, not each.inherited) for revision, each in found if each.own)


def follow_restore(transaction: Transaction, user_id: str, earlier: tuple[NamedIn, ...], *, is_latest: bool) -> bool:
    """Give a restored user's entries back. Returns False if the rules have named the user, and no longer do.

    A list that was stored since has `deleted:NAME`. That is this user only if no other deleted user can be meant.
    """
    known = {each.revision: each.entries for each in earlier}
    is_only_one = is_latest and bool(earlier) and all(each.is_alone for each in earlier)
    is_named = False
    for revision, packed in _lists(transaction):
        entries = _entries_in_revision(transaction, revision, packed, user_id)
        meant = known.get(revision, entries.inherited if is_only_one else ())
        own = (*entries.own, *(each for each in entries.inherited if each in meant))
        others = tuple(each for each in entries.inherited if each not in meant)
        _write(transaction, revision, packed, user_id, Entries(own, others))
        is_named = is_named or bool(own)
    return is_named or not earlier


def carry_over(transaction: Transaction, revision: int, new_revision: int) -> None:
    """Keep the entries of a list with their users when the same list is stored as a new revision."""
    for key in transaction.keys(RULE_ENTRIES):
        if key.startswith(_key(revision)) and (entries := transaction.read(RULE_ENTRIES, key)):
            transaction.write(RULE_ENTRIES, _key(new_revision) + key[_REVISION_BYTES:], entries)


def tidy(transaction: Transaction) -> None:
    """Delete the records of lists that are no longer stored."""
    stored = tuple(_key(revision) for revision, _ in _lists(transaction))
    for key in transaction.keys(RULE_ENTRIES):
        if not key.startswith(stored):
            transaction.delete(RULE_ENTRIES, key)


def _key(revision: int, name: str = "") -> bytes:
    return revision.to_bytes(_REVISION_BYTES, "big") + name.encode()


def _as_written(name: str) -> Entries:
    """The entries of a name that has not changed hands. A user can't claim a deleted user's entry by its text."""
    return Entries((), (name, DELETED + name)) if name.startswith(DELETED) else Entries((name,), (DELETED + name,))


def _entries(reads: Reads, revision: int, name: str) -> Entries:
    return reads.read(RULE_ENTRIES, _key(revision, name)) or _as_written(name)


def _lists(reads: Reads) -> Iterator[tuple[int, bytes]]:
    """Yield the revision and the packed rules of each stored list."""
    for key in reads.keys(RULE_LISTS):
        if stored := reads.read(RULE_LISTS, key):
            yield stored.revision, content_of(reads, stored.rules)


def _entries_in_revision(reads: Reads, revision: int, packed: bytes, name: str) -> Entries:
    return _keep_listed_entries(packed, _entries(reads, revision, name))


def _keep_listed_entries(packed: bytes, entries: Entries) -> Entries:
    """Drop the entries that a list doesn't have. Searching is faster than unpacking, and a false hit is harmless."""
    own, inherited = (
        tuple(each for each in names if msgspec.msgpack.encode(each) in packed)
        for names in (entries.own, entries.inherited)
    )
    return Entries(own, inherited)


def _write(transaction: Transaction, revision: int, packed: bytes, name: str, entries: Entries) -> None:
    """Store only what differs from the list's text, so that repeated renames don't fill the table."""
    if entries == _keep_listed_entries(packed, _as_written(name)):
        transaction.delete(RULE_ENTRIES, _key(revision, name))
    else:
        transaction.write(RULE_ENTRIES, _key(revision, name), entries)
