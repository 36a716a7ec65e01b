"""The groups that rules match: a user's labels, and the directory groups that connectors follow for the rules.

Memberships are stored apart from users. So they add no user, and change no RADIUS attribute.
"""

from collections.abc import Iterator
from functools import lru_cache

from cluster.state.clients.leases import check_lease
from cluster.state.clients.records import LEASES
from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import SERVICE, is_user_id
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.rules.commands import PutMemberships
from cluster.state.rules.deciding import RuleIndex, folded
from cluster.state.rules.records import (
    DIRECTORY_REPORTS,
    GROUP_CHARACTERS_MAX,
    GROUPS_MAX,
    MEMBERSHIPS,
    MEMBERSHIPS_MAX,
    MEMBERSHIPS_PUT_MAX,
    NAME_BYTES_MAX,
    SILENT_MS,
)
from cluster.state.rules.sourced_groups import LOCAL
from cluster.state.site.records import NEEDS
from cluster.state.users import group_methods
from cluster.state.users.fields import POSSIBLY
from cluster.state.users.records import NOBODY, USER_DETAILS, UserDetails
from cluster.state.users.resolver import is_local


def groups_of(reads: Reads, key: bytes) -> list[str]:
    """The folded names of a user's groups."""
    details = reads.read(USER_DETAILS, key) or NOBODY
    found = [folded(name) for name in group_methods.groups_of(details)] if details.group or details.other_groups else []
    return found + [each for _, each in _stored(reads, key, details) if not each.startswith(POSSIBLY)]


def with_sources(reads: Reads, key: bytes, details: UserDetails) -> list[tuple[str, str]]:
    """The source and the name of each of a user's groups, for display."""
    local = {folded(name): (LOCAL, name) for name in group_methods.groups_of(details)}
    stored = ((lease, name) for lease, name in _stored(reads, key, details) if not name.startswith(POSSIBLY))
    return [*local.values(), *(each for each in stored if each[0] != LOCAL)]


def _stored(reads: Reads, key: bytes, details: UserDetails) -> Iterator[tuple[str, str]]:
    """Yield pairs of a lease and a group. For a user from one directory, the groups of another don't count."""
    if is_local(reads, key):
        return
    for lease, groups in reads.read(MEMBERSHIPS, key) or ():
        if details.source in ("", lease) or reads.packed(DIRECTORY_REPORTS, details.source.encode()) is None:
            yield from ((lease, each) for each in groups)


def unknown_for(reads: Reads, index: RuleIndex, key: bytes, now_ms: int) -> int:
    """The rules that name a group which has not been read for this user yet. It may include rules without groups."""
    if command_version_of(reads) < features.EXTENDED_RULES:
        return 0
    if is_local(reads, key):
        return 0
    packed = ((lease, reads.packed(DIRECTORY_REPORTS, lease)) for lease in reads.keys(DIRECTORY_REPORTS))
    reports = {lease.decode(): _unread(index, each) for lease, each in packed if each}
    in_use = [lease for lease, (at_ms, _) in reports.items() if now_ms < at_ms + SILENT_MS]
    if not in_use and reads.packed(NEEDS, b"directory") is not None:
        if not reports:
            return index.for_groups(index.groups.named)
        in_use = [max(reports, key=reports.__getitem__)]  # the site's connector is down, and its last report counts
    details = reads.read(USER_DETAILS, key) or NOBODY
    possible = (each.removeprefix(POSSIBLY) for _, each in _stored(reads, key, details) if each.startswith(POSSIBLY))
    found, source = index.for_groups(possible), details.source
    for lease in in_use:
        if source == lease or source not in reports:
            found |= reports[lease][1]
    if source in reports and source not in in_use and reports[source][0] and _is_of_site(reads, source):
        found |= reports[source][1]  # it is silent, but has not been removed from the site file
    return found


def _is_of_site(reads: Reads, source: str) -> bool:
    lease = reads.read(LEASES, source.encode())
    return lease is not None and lease.holder.startswith(SERVICE)


@lru_cache(maxsize=32)
def _unread(index: RuleIndex, packed: bytes) -> tuple[int, int]:
    """The time of a report, and the rules with a group that it lacks. It is too long to decode at each sign-in."""
    report = DIRECTORY_REPORTS.decode(packed)
    known = {group.name for group in report.groups if group.is_known}
    return report.at_ms, index.for_groups(index.groups.named.keys() - known)


def follow_rename(transaction: Transaction, former: str, user_id: str) -> None:
    """Move a user's memberships. A connector can't do so for a group that it can't read."""
    if (stored := transaction.packed(MEMBERSHIPS, former.encode())) is None:
        transaction.delete(MEMBERSHIPS, user_id.encode())
    else:
        transaction.write_packed(MEMBERSHIPS, user_id.encode(), stored)
        transaction.delete(MEMBERSHIPS, former.encode())


def is_name(name: str) -> bool:
    """Whether the text can be the folded name of an application."""
    return 0 < len(name.encode()) <= NAME_BYTES_MAX and name == folded(name)


def is_group(name: str, command_version: int) -> bool:
    """Whether the text can be the folded name of a group."""
    if command_version < features.EXTENDED_RULES:
        return is_name(name)
    return 0 < len(name) <= GROUP_CHARACTERS_MAX and name == folded(name)


@handles(PutMemberships)
def put_memberships(transaction: Transaction, command: PutMemberships, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`, `memberships_max`."""
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.accounts) > MEMBERSHIPS_PUT_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "accounts")
    mark = POSSIBLY if context.command_version >= features.POSSIBLE_MEMBERSHIPS else ""
    for name, groups in command.accounts:
        key = name.encode()
        if (
            not is_user_id(key)
            or len(groups) > 2 * GROUPS_MAX
            or not all(is_group(each.removeprefix(mark), context.command_version) for each in groups)
        ):
            raise Refused(Code.INVALID_ARGUMENT, "accounts")
        others = [each for each in transaction.read(MEMBERSHIPS, key) or () if each[0] != command.lease]
        own = [(command.lease, tuple(sorted(set(groups))))] if groups else []
        if others or own:
            transaction.write(MEMBERSHIPS, key, tuple(sorted(others + own)))
        else:
            transaction.delete(MEMBERSHIPS, key)
    if transaction.count(MEMBERSHIPS) > MEMBERSHIPS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "memberships_max")
    return RESULT_OK
