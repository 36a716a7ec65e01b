"""Stores the members of the directory groups in use, as connectors report them.

Memberships are stored apart from users. So they add no user, and change no RADIUS attribute.
"""

from cluster.state.clients.records import check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import fold_name, is_user_id
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.sourced_groups import LOCAL, SourcedGroup
from cluster.state.core.store import Transaction
from cluster.state.rules.commands import PutMemberships
from cluster.state.rules.known_groups import account_of
from cluster.state.rules.records import (
    GROUP_CHARACTERS_MAX,
    GROUPS_MAX,
    MEMBERSHIPS,
    MEMBERSHIPS_MAX,
    MEMBERSHIPS_PUT_MAX,
    NAME_BYTES_MAX,
)
from cluster.state.users.fields import FOREIGN, POSSIBLY
from cluster.state.users.records import UserDetails
from cluster.state.users.standing import is_strict


def with_sources(reads: Reads, key: bytes, details: UserDetails) -> list[tuple[str, str]]:
    """The source and the name of each group that lists a user, for display. It includes groups that are gone."""
    found = list({fold_name(name): (LOCAL, name) for name in details.groups}.values())
    for lease, names in account_of(reads, key).stored:
        for name in names:
            if name.startswith(FOREIGN):
                found += [SourcedGroup.parse(name)] * is_strict(reads)
            elif lease != LOCAL and not name.startswith(POSSIBLY):
                found.append((lease, name))
    return list(dict.fromkeys(found))


def is_name(name: str) -> bool:
    """Whether the text can be the folded name of an application."""
    return 0 < len(name.encode()) <= NAME_BYTES_MAX and name == fold_name(name)


def is_group(name: str, command_version: int) -> bool:
    """Whether the text can be the folded name of a group."""
    if command_version < features.EXTENDED_RULES:
        return is_name(name)
    return 0 < len(name) <= GROUP_CHARACTERS_MAX and name == fold_name(name)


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
