"""Finds the restored state's user for a user in later data, who may have been renamed, or deleted and added again."""

from functools import cached_property
from typing import NamedTuple

from cluster.state.apply import State
from cluster.state.core.context import Reads
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import NOBODY, PERMANENT_IDS, USER_DETAILS, USERS


class Match(NamedTuple):
    """A restored user's name. Unless it `is_same`, the later user only has the name or the directory account."""

    name: str
    is_same: bool


class UserMatcher:
    """Matches users with those of one restored state."""

    def __init__(self, restored: State) -> None:
        self.restored = restored

    def match(self, later: Reads, name: str) -> Match | None:
        """The restored user for the later user with this name. None if either doesn't exist."""
        restored = self.restored
        key = name.encode()
        user = later.read(USERS, key)
        if user is None:
            return None
        namesake = restored.read(USERS, key)
        may_be_renamed = later.read_packed(PERMANENT_IDS, key) is not None or restored.count(PERMANENT_IDS) > 0
        if not may_be_renamed:
            if namesake is not None and namesake.created_ms == user.created_ms:
                return Match(name, is_same=True)
        elif own_name := self.name_of(permanent_id(later, name), name):
            return Match(own_name, is_same=True)

        details = later.read(USER_DETAILS, key) or NOBODY
        for holder in restored.find(USER_DETAILS, details.source_id.encode()) if details.source_id else ():
            own = restored.read(USERS, holder)
            if own and (restored.read(USER_DETAILS, holder) or NOBODY).source == details.source:
                # The renames of the first releases have kept no permanent ID.
                return Match(holder.decode(), is_same=own.created_ms == user.created_ms)
        return None if namesake is None else Match(name, is_same=False)

    def name_of(self, identifier: bytes, likely_name: str) -> str:
        """The name of the restored user with this permanent ID, or an empty string."""
        if self.has_user(likely_name) and permanent_id(self.restored, likely_name) == identifier:
            return likely_name
        return self._names_by_id.get(identifier, "")

    def has_user(self, name: str) -> bool:
        return self.restored.read_packed(USERS, name.encode()) is not None

    @cached_property
    def _names_by_id(self) -> dict[bytes, str]:
        names = (key.decode() for key in self.restored.keys(USERS))
        return {permanent_id(self.restored, name): name for name in names}
