"""The type that names a group in rules, claims, scopes, protected groups and permitted groups.

A group is written `SOURCE:NAME`. The source is a directory connector's lease, such as `directory`, or `local` for the
groups that are stored with the users. So a local group can't pose as a directory's, nor one directory's group as
another's. A name without a source is *bare*, and `group_uses` binds it to one.
"""

from typing import Final, NamedTuple

from cluster.state.core import features
from cluster.state.core.names import GROUP, LEASE_NAME, SOURCED_GROUP, fold_name

LOCAL: Final = "local"
BARE: Final = ""


class SourcedGroup(NamedTuple):
    """`name` is folded, as connectors report it. `source` is BARE if the text has none."""

    source: str
    name: str

    @classmethod
    def parse(cls, text: str) -> SourcedGroup:
        """Parse a group as it was typed. For the groups of a rule, call `KnownGroups.parse_rule_group`."""
        source, colon, name = text.strip(" ").partition(":")
        if colon and LEASE_NAME.fullmatch(source):
            return cls(source, fold_name(name.strip(" ")))
        return cls(BARE, fold_name(text.strip(" ")))

    def __str__(self) -> str:
        return f"{self.source}:{self.name}" if self.source else self.name


def is_spelling(text: str, command_version: int) -> bool:
    """Whether the text can name a group outside of the rules."""
    return bool((GROUP if command_version >= features.GROUP_IDENTITIES else SOURCED_GROUP).fullmatch(text))


def groups_in(text: str) -> list[SourcedGroup]:
    """Parse a list that is separated by semicolons, since distinguished names contain commas."""
    return [SourcedGroup.parse(each) for each in text.split(";") if each]
