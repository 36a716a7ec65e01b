"""A group with its source, written `SOURCE:NAME`, and whether a user is a member of it.

The source is a directory connector's lease, such as `directory`, or `local` for the groups that are stored with the
users. So a local group can't pose as a directory's, nor one directory's group as another's.
"""

from enum import Enum, auto
from typing import Final, NamedTuple

from cluster.state.core.context import Reads
from cluster.state.rules.deciding import folded
from cluster.state.rules.records import DIRECTORY_REPORTS, MEMBERSHIPS, GroupReport
from cluster.state.users import group_methods
from cluster.state.users.fields import POSSIBLY
from cluster.state.users.records import NOBODY, USER_DETAILS
from cluster.state.users.resolver import is_local

LOCAL: Final = "local"


class Membership(Enum):
    YES = auto()
    NO = auto()
    UNKNOWN = auto()  # the directory has not read the group for this user yet, or has not found it


class SourcedGroup(NamedTuple):
    """`name` is folded, as connectors report it."""

    source: str
    name: str

    @classmethod
    def of(cls, text: str) -> "SourcedGroup":
        """Parse a text that matches `core.names.SOURCED_GROUP`."""
        source, _, name = text.partition(":")
        return cls(source.strip(" "), folded(name.strip(" ")))

    def __str__(self) -> str:
        return f"{self.source}:{self.name}"

    def report(self, reads: Reads) -> GroupReport | None:
        """What the group's directory has found; None until it has looked the group up."""
        latest = reads.read(DIRECTORY_REPORTS, self.source.encode())
        return (
            next((each for each in latest.groups if each.name == self.name and each.is_known), None) if latest else None
        )

    def is_read(self, reads: Reads) -> bool:
        """Whether the members are known. A group that has become unreadable keeps its last members."""
        return self.source == LOCAL or ((report := self.report(reads)) is not None and report.exists)

    def membership(self, reads: Reads, user_id: str) -> Membership:
        """A user whom no directory manages is matched by name, and so may be an account of any directory."""
        details = reads.read(USER_DETAILS, user_id.encode()) or NOBODY
        if self.source == LOCAL:
            names = tuple(map(folded, group_methods.groups_of(details)))
        elif is_local(reads, user_id.encode()):
            return Membership.NO
        elif not is_directory(reads, self.source):
            return Membership.UNKNOWN  # it may be a misspelling of the user's directory
        elif details.source != self.source and is_directory(reads, details.source):
            return Membership.NO
        elif not self.is_read(reads):
            return Membership.UNKNOWN
        else:
            stored = reads.read(MEMBERSHIPS, user_id.encode())
            names = dict(stored or ()).get(self.source, ())
        if POSSIBLY + self.name in names:
            return Membership.UNKNOWN
        return Membership.YES if self.name in names else Membership.NO


def is_directory(reads: Reads, source: str) -> bool:
    """Whether a directory connector with this lease has ever reported."""
    return reads.packed(DIRECTORY_REPORTS, source.encode()) is not None


def groups_in(text: str) -> list[SourcedGroup]:
    """Parse a list that is separated by semicolons, since distinguished names contain commas."""
    return [SourcedGroup.of(each) for each in text.split(";") if each]
