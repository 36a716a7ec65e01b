"""The groups that rules match: a user's labels, and the directory groups that connectors follow for the rules.

Memberships are stored apart from users. So they add no user, and change no RADIUS attribute.
"""

from cluster.state.clients.leases import check_lease
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import is_user_id
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.rules.commands import PutMemberships
from cluster.state.rules.deciding import folded
from cluster.state.rules.records import (
    DIRECTORY_REPORTS,
    GROUPS_MAX,
    MEMBERSHIPS,
    MEMBERSHIPS_MAX,
    MEMBERSHIPS_PUT_MAX,
    NAME_BYTES_MAX,
)
from cluster.state.users import group_methods
from cluster.state.users.records import NOBODY, USER_DETAILS


def groups_of(reads: Reads, key: bytes) -> list[str]:
    """The folded names of a user's groups. For a user from one directory, the groups of another don't count."""
    details = reads.read(USER_DETAILS, key) or NOBODY
    found = (
        [folded(name) for name in group_methods.groups_of(details)] if details.group or details.further_groups else []
    )
    for lease, groups in reads.read(MEMBERSHIPS, key) or ():
        if details.source in ("", lease) or reads.packed(DIRECTORY_REPORTS, details.source.encode()) is None:
            found += groups
    return found


def is_name(name: str) -> bool:
    """Whether the text can be the folded name of an application or a group."""
    return 0 < len(name.encode()) <= NAME_BYTES_MAX and name == folded(name)


@handles(PutMemberships)
def put_memberships(transaction: Transaction, command: PutMemberships, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`, `memberships_max`."""
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.accounts) > MEMBERSHIPS_PUT_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "accounts")
    for name, groups in command.accounts:
        key = name.encode()
        if not is_user_id(key) or len(groups) > 2 * GROUPS_MAX or not all(map(is_name, groups)):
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
