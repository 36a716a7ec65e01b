"""The local groups, rules and overrides that a user had before a deletion, after a directory has added the user again.

Nobody has decided that the new user belongs there, or no longer does. So the user is a possible member of the groups,
and the rules that have named the user may match, until an operator decides or restores the deleted user.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.state.core.context import Reads
from cluster.state.core.names import fold_name
from cluster.state.core.store import Transaction
from cluster.state.users import named_users
from cluster.state.users.records import FORMER_TIES, NOBODY, USER_DETAILS, WITHHELD, FormerTies, UserDetails


def read_ties(reads: Reads, key: bytes) -> FormerTies:
    return reads.read(FORMER_TIES, key) or FormerTies()


def ties_at_deletion(reads: Reads, user_id: str) -> FormerTies:
    """The ties of a user who is being deleted."""
    key = user_id.encode()
    details = reads.read(USER_DETAILS, key) or NOBODY
    earlier = read_ties(reads, key)
    names = (user_id,) if named_users.list_mentions(reads, user_id) else ()
    withheld = tuple(name for name in details.overrides if _is_restriction(details, name))
    return FormerTies(list_local_groups(details, earlier), tuple(dict.fromkeys((*earlier.names, *names))), withheld)


def list_local_groups(details: UserDetails, ties: FormerTies) -> tuple[str, ...]:
    """A user's groups, including the possible ones. Those that a directory gives are left to that directory."""
    given = [name for name in ("group", "further_groups") if details.source_id and name not in details.overrides]
    return _distinct((*ties.groups, *replace(details, **dict.fromkeys(given, "")).groups))


def _is_restriction(details: UserDetails, field: str) -> bool:
    """Whether an override may keep something from the user that the directory would give."""
    return field in ("method", "group", "further_groups") or getattr(details, field, None) == WITHHELD.get(field, ...)


def add(transaction: Transaction, key: bytes, ties: FormerTies) -> None:
    """Give a user further ties, except groups of which the user is a member anyway."""
    own = {*map(fold_name, (transaction.read(USER_DETAILS, key) or NOBODY).groups)}
    present = read_ties(transaction, key)
    groups = _distinct((*present.groups, *(each for each in ties.groups if fold_name(each) not in own)))
    names, withheld = ({*getattr(present, name), *getattr(ties, name)} for name in ("names", "withheld"))
    _write(transaction, key, FormerTies(groups, tuple(sorted(names)), tuple(sorted(withheld))))


def decide_group(transaction: Transaction, key: bytes, group: str) -> bool:
    """End a possible membership, since an operator adds or removes the user. Returns whether there was one."""
    before = read_ties(transaction, key)
    after = replace(before, groups=tuple(each for each in before.groups if fold_name(each) != fold_name(group)))
    _write(transaction, key, after)
    return after != before


def without_withheld(details: UserDetails, ties: FormerTies) -> UserDetails:
    """Drop the overrides that only stand in for those of the deleted user, who is being restored."""
    standing_in = {name for name in ties.withheld if getattr(details, name) == WITHHELD[name]}
    return replace(details, overrides=tuple(name for name in details.overrides if name not in standing_in))


def _distinct(groups: Iterable[str]) -> tuple[str, ...]:
    """A text with semicolons only lists groups, which are among `groups` themselves."""
    return tuple({fold_name(each): each for each in groups if ";" not in each}.values())


def _write(transaction: Transaction, key: bytes, ties: FormerTies) -> None:
    if ties == read_ties(transaction, key):
        return
    if ties == FormerTies():
        transaction.delete(FORMER_TIES, key)
    else:
        transaction.write(FORMER_TIES, key, ties)
