"""The records and tables of access rules. The rules in `core.records` apply."""

from bisect import bisect_right
from collections.abc import Iterator
from enum import IntEnum
from itertools import product
from operator import itemgetter
from typing import Final

from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import Table
from cluster.state.sessions.records import Proof
from cluster.state.site.records import Parts

RULES_MAX: Final = 500
ENTRIES_MAX: Final = 1_000  # applications, groups, users and networks of one rule together
NAME_BYTES_MAX: Final = 128  # of a rule or an application
GROUP_CHARACTERS_MAX: Final = 1_024  # it may be a distinguished name
DELETED: Final = "deleted:"  # in `users`, before the name of a user who was deleted
GROUPS_MAX: Final = 1_000  # that one list names
REMEMBER_MS_MAX: Final = 90 * 24 * 3600 * 1000
MEMBERSHIPS_MAX: Final = 1_000_000  # directory accounts that are in a group which a rule names
MEMBERSHIPS_PUT_MAX: Final = 200  # accounts in one command
FORWARDED_MAX: Final = 200_000
PROBLEM_BYTES_MAX: Final = 200
# A directory connector that has not reported for this long is considered removed, so new rules don't wait for it.
SILENT_MS: Final = 7 * 24 * 3600 * 1000
MISSES_UNTIL_GONE: Final = 2  # complete runs that don't find a group's permanent ID
TOO_MANY_FOREIGN: Final = "*"  # in `BoundGroup.foreign`, in place of members that can't be listed
BOUND_BYTES_MAX: Final = 1024 * 1024  # of all bindings of one directory
PORTAL: Final = "portal"
CONSOLE: Final = "console"
OWN_APPLICATIONS: Final = frozenset({PORTAL, CONSOLE})
METHODS: Final = frozenset(Proof) - {Proof.NONE, Proof.LINK}
ACTIVE: Final = b"active"
WAITING: Final = b"waiting"
# These values replace the token id if a rule admits a user without a second factor.
SKIPPED: Final = "rule-skip"
ALLOWED: Final = "rule-unenrolled"
REMEMBER: Final = "remember"
UNENROLLED: Final = "unenrolled"

Network = tuple[bytes, int]  # the first address, of 4 or 16 bytes, and the length of the prefix
MINUTE_MS: Final = 60_000
DAY_MINUTES: Final = 24 * 60
PERIODS_MAX: Final = 24
_WEEK_MINUTES: Final = 7 * DAY_MINUTES
_EPOCH_WEEKDAY: Final = 3  # a Thursday


class Action(IntEnum):
    """The numbers match the gRPC API."""

    REQUIRE = 1
    DENY = 2
    SKIP = 3


class Unenrolled(IntEnum):
    """What happens to a user who has never had a factor. The numbers match the gRPC API."""

    EMAIL_LINK = 1
    ENROLL = 2
    ALLOW = 3
    DENY = 4
    FORWARD = 5


class Schedule(Record, frozen=True):
    """Periods that repeat every week. All times are in minutes. A period belongs to the weekday on which it starts.

    Nodes may have different time zone data, and must still decide alike. So the node that reads the rule file looks up
    the zone's offsets from UTC, and they are stored in the rule.
    """

    time_zone: str
    weekdays: tuple[int, ...]  # 0 is Monday
    periods: tuple[tuple[int, int], ...]  # the start after midnight, and the length
    offsets: tuple[tuple[int, int], ...]  # a Unix time, and the zone's offset from then on; in order, from 0

    @property
    def is_valid(self) -> bool:
        return (
            0 < len(self.weekdays) <= 7
            and 0 < len(self.periods) <= PERIODS_MAX
            and all(0 < length <= DAY_MINUTES for _, length in self.periods)
            and [since for since, _ in self.offsets[:1]] == [0]
        )

    def includes(self, at_ms: int) -> bool:
        minute = self._minute_of_week(at_ms)
        return any(
            (minute - start) // DAY_MINUTES % 7 in self.weekdays
            for start, length in self.periods
            if (minute - start) % DAY_MINUTES < length
        )

    def edges_after(self, at_ms: int) -> Iterator[int]:
        """Yield the moments in the following week at which a period starts or ends, if the offset stays the same."""
        minute = self._minute_of_week(at_ms)
        for day, (start, length) in product(self.weekdays, self.periods):
            for edge in (start, start + length):
                yield at_ms + (day * DAY_MINUTES + edge - minute) % _WEEK_MINUTES * MINUTE_MS

    def _minute_of_week(self, at_ms: int) -> int:
        minute = at_ms // MINUTE_MS
        _, offset = self.offsets[bisect_right(self.offsets, minute, key=itemgetter(0)) - 1]
        return (minute + offset + _EPOCH_WEEKDAY * DAY_MINUTES) % _WEEK_MINUTES


class Rule(Record, frozen=True):
    """One access rule. An empty condition holds for every sign-in, and empty `methods` allow all.

    Applications and groups are in the form that `names.fold_name` returns, and `named_users` says whom `users`
    means. A rule that `continues` leaves REMEMBER and UNENROLLED to later rules, unless they are `stated`.
    """

    name: str
    applications: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    users: tuple[str, ...] = ()
    networks: tuple[Network, ...] = ()
    until_ms: int = 0  # the first moment at which the rule no longer applies
    action: Action = Action.REQUIRE
    methods: tuple[Proof, ...] = ()
    remember_ms: int = 0
    unenrolled: Unenrolled = Unenrolled.EMAIL_LINK
    report_only: bool = False
    schedule: Schedule | None = None
    continues: bool = False
    stated: tuple[str, ...] = ()

    def states(self, result: str) -> bool:
        return not self.continues or result in self.stated

    def allows(self, method: Proof) -> bool:
        return self.action is not Action.DENY and (not self.methods or method in self.methods)

    @property
    def is_passkeys_only(self) -> bool:
        """Whether passkeys are the only devices that the rule allows. Recovery codes and bypasses are no devices."""
        return set(self.methods) - {Proof.RECOVERY_CODE, Proof.BYPASS} == {Proof.PASSKEY}


class NarrowedRule(Rule, frozen=True):
    """A rule with only the methods that the application accepts too. `written` is None if no rule matches."""

    written: Rule | None = None


class CombinedRule(Rule, frozen=True):
    """The result of continuing rules. Its name is that of the rule which allows the fewest methods.

    `parts` are the continuing rules and the one that ends the evaluation, which has no name if none does. Each keeps
    its own limits on devices and setup links. `applications` are those of the rule from which `remember_ms` comes.
    """

    parts: tuple[Rule, ...] = ()
    remember_from: str = ""  # the name of a rule, or empty for the default
    unenrolled_from: str = ""

    @property
    def is_passkeys_only(self) -> bool:
        return any(each.is_passkeys_only for each in self.parts)


class Exclusion(Rule, frozen=True):
    """Takes the place of the deciding rule for a user who is not permitted, so that all that obeys rules refuses.

    It has a name because a RADIUS server applies its own exceptions where the cluster names no rule.
    """

    note: str = ""  # for the user's history


NO_MEMBER: Final = Exclusion("permitted_groups", action=Action.DENY)


class RuleList(Record, frozen=True):
    """A revision of the list. `file` is the text that the operator wrote, and `rules` are its packed Rules.

    The table's key is ACTIVE, or WAITING for a later revision whose directory groups are not synchronized yet.
    Only a list that a revert or a rejoin has brought back has `together`: the applications whose new permitted groups
    take effect with it.
    """

    revision: int
    file: Parts
    rules: Parts
    at_ms: int
    by: str  # an identity, stored as in Attempt
    together: tuple[str, ...] | None = None


class Entries(Record, frozen=True):
    """The entries of a list's `users` that apply to a name. The key is the revision in 8 bytes, and the name."""

    own: tuple[str, ...] = ()
    inherited: tuple[str, ...] = ()  # those of deleted users


class GroupReport(Record, frozen=True):
    """What a directory connector knows about a group that a rule names.

    `is_known`: the connector has stored its members, or has found that its directory has no such group. After a
    `problem`, the members are those of the last successful read.
    """

    name: str
    is_known: bool = True
    exists: bool = False
    members: int = 0
    problem: str = ""


class DirectoryReport(Record, frozen=True):
    """A directory connector's latest report. The table's key is the name of its lease."""

    at_ms: int
    groups: tuple[GroupReport, ...]


class BoundName(Record, frozen=True):
    """What a bare name in use means. A local group in use has one too, which says that it has had members.

    `sources` are empty until such a group exists. `is_inherited`: the rules had the name at the upgrade, when it
    matched the groups of all sources. A later namesake still gets their restrictions, but nothing that they grant.
    """

    source: str
    name: str
    sources: tuple[str, ...] = ()
    is_inherited: bool = False
    is_ambiguous: bool = False


class BoundGroup(Record, frozen=True):
    """The entry that a directory follows under a name in use. rules.proto describes the fields."""

    name: str
    id: str = ""
    entry: str = ""
    new_name: str = ""
    misses: int = 0
    foreign: tuple[str, ...] = ()
    is_released: bool = False


class BoundEntry(Record, frozen=True):
    """The permanent ID of the group that a name stands for in a directory."""

    lease: str
    name: str
    id: str


class Bindings(Record, frozen=True):
    """What some group names stand for. `names` are the bare ones."""

    names: tuple[BoundName, ...] = ()
    entries: tuple[BoundEntry, ...] = ()

    @property
    def are_valid(self) -> bool:
        texts = (
            *(text for each in self.names for text in (each.name, *each.sources)),
            *(text for each in self.entries for text in (each.name, each.id)),
        )
        is_small = len(self.names) + len(self.entries) <= 4 * GROUPS_MAX
        are_bare = all(each.sources and not each.source for each in self.names)
        return is_small and are_bare and all(0 < len(each) <= GROUP_CHARACTERS_MAX for each in texts)


class ReviewedGroup(Record, frozen=True):
    """A directory group that is followed until `until_ms`, although nothing uses it: see `reviewed_groups`."""

    lease: str
    name: str
    until_ms: int


class Forwarded(Record, frozen=True):
    """A user's latest sign-in that was forwarded to another RADIUS server. The table's key is the user's name."""

    at_ms: int
    application: str


RULE_LISTS: Final = Table(
    "rule_lists",
    RuleList,
    unpacked=True,
    later_fields=1,
    restore=Restore.KEPT,
    break_in=(Kind.SITE,),
    differences=Listed("access", ignored=("revision", "at_ms", "by", "together")),
)
RULE_ENTRIES: Final = Table(
    "rule_entries", Entries, restore=Restore.KEPT, break_in=Fate.WITH_SITE, differences=Unlisted.DERIVED
)
DIRECTORY_REPORTS: Final = Table(
    "directory_reports", DirectoryReport, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# At most one record, under the key SINGLE.
BOUND_NAMES: Final = Table(
    "bound_names",
    tuple[BoundName, ...],
    restore=Restore.EXTENDED,
    break_in=Fate.WITH_SITE,
    differences=Unlisted.DERIVED,
)
# By the directory's lease.
BOUND_GROUPS: Final = Table("bound_groups", tuple[BoundGroup, ...], restore=Restore.KEPT, break_in=Fate.WITH_SITE)
# By the key of a revision of the site file.
REVISION_BINDINGS: Final = Table(
    "revision_bindings", Bindings, restore=Restore.KEPT, break_in=Fate.WITH_SITE, differences=Unlisted.OF_SITE_FILE
)
# A time, under the key SINGLE: see `bindings.note_change`.
ACCESS_CHANGED: Final = Table(
    "access_changed", int, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.OF_SITE_FILE
)
# At most one record, under SINGLE.
REVIEWED_GROUPS: Final = Table(
    "reviewed_groups",
    tuple[ReviewedGroup, ...],
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.REPORTED,
)
# By lease: whether GROUP_NAMES has all groups of the directory.
GROUP_LISTS: Final = Table(
    "group_lists", bool, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# See `group_lists`.
GROUP_NAMES: Final = Table(
    "group_names", str, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# These two are keyed by name, and also hold directory accounts that are no users of the cluster. A membership
# is a pair of a connector's lease and the account's groups in that directory.
MEMBERSHIPS: Final = Table(
    "memberships",
    tuple[tuple[str, tuple[str, ...]], ...],
    in_order=True,
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
    differences=Listed("directory groups of"),
)
FORWARDED: Final = Table(
    "forwarded", Forwarded, in_order=True, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
