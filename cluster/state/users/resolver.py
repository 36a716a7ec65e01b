r"""Turns a name, and the directory's permanent ID if there is one, into one user, "nobody" or "ambiguous".

`resolve` never guesses. A gateway may take `CORP\olga` for `olga`, but the two may also be different users. So a name
that only resembles a user's is ambiguous: it gets neither that user's second factor nor what unknown names get.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.results import Code, Refused
from cluster.state.core.spellings import may_be_same, split_name
from cluster.state.core.store import Transaction
from cluster.state.users.records import FORMER_NAMES, FORMER_USERS, LOCAL_USERS, NOBODY, USER_DETAILS, USERS

FORMER_NAMES_MAX: Final = 8  # of one user


class Match(Enum):
    USER = auto()
    NOBODY = auto()
    AMBIGUOUS = auto()


class Identity(NamedTuple):
    """The result of `resolve`. Unless `match` is USER, `user_id` is the given name, which no user has.

    `is_disputed`: the user has this name, but the directory's ID is not the user's. The name may have passed to another
    account, so only the user's second factor proves who signs in.
    """

    match: Match
    user_id: str
    is_disputed: bool = False


def resolve(reads: Reads, name: str, directory_id: str = "", other_names: Sequence[str] = ()) -> Identity:
    """Find the user who signs in. `directory_id` and `other_names` are those of the account, if it was looked up."""
    exists = _exists(reads, name)
    if command_version_of(reads) < features.NAME_RESOLUTION:
        return Identity(Match.USER if exists else Match.NOBODY, name)
    owners = [key.decode() for key in reads.find(USER_DETAILS, directory_id.encode())] if directory_id else []
    is_reassigned = _is_other_account(reads, name, directory_id)
    # A directory is trusted only for its own domains, so its IDs don't lead to the users of another.
    if len(owners) == 1 and (is_reassigned or not exists) and _domain(owners[0]) == _domain(name):
        return Identity(Match.USER, owners[0])
    if exists:
        return Identity(Match.USER, name, is_reassigned or (bool(owners) and name not in owners))
    similar = (
        *namesakes(reads, name),
        *find_renamed_users(reads, name),
        *(e for e in other_names if _exists(reads, e)),
    )
    is_ambiguous = owners or any(not _is_other_account(reads, each, directory_id) for each in similar)
    return Identity(Match.AMBIGUOUS if is_ambiguous else Match.NOBODY, name)


def bound_account(reads: Reads, user_id: str) -> str:
    """The permanent ID of the account from which a connector synchronizes the user; empty if there is none."""
    details = reads.read(USER_DETAILS, user_id.encode()) or NOBODY
    return details.source_id if details.source else ""


def is_local(reads: Reads, key: bytes) -> bool:
    """Whether an operator has marked the user as one without a directory account, or a program owns the user."""
    return is_owned_key(key) or reads.read_packed(LOCAL_USERS, key) is not None


def spelled_like(reads: Reads, name: str) -> list[str]:
    """The users whose names are this name or may be another spelling of it, in order."""
    key = name.encode()
    short = split_name(key)[0]
    found = {*reads.find(USERS, short), *([short] if reads.read_packed(USERS, short) is not None else [])}
    return [each.decode() for each in sorted(found) if may_be_same(each, key)]


def namesakes(reads: Reads, name: str) -> list[str]:
    """The other users who may be the same person. Users with different permanent IDs in a directory are not."""
    if command_version_of(reads) < features.NAME_RESOLUTION:
        return []
    own = _directory_id(reads, name)
    return [each for each in spelled_like(reads, name) if each != name and not _is_other_account(reads, each, own)]


def was_deleted(reads: Reads, name: str, other_names: Sequence[str]) -> bool:
    """Whether this may be a user who was deleted, as far as the names of such users are kept."""
    key = name.encode()
    keys = [key, *map(str.encode, other_names)]
    short = split_name(key)[0]
    if command_version_of(reads) >= features.NAME_RESOLUTION:
        keys += [each for each in (short, *reads.find(FORMER_USERS, short)) if may_be_same(each, key)]
    return any(reads.read_packed(FORMER_USERS, each) is not None for each in keys)


def may_be_user(reads: Reads, name: str, directory_id: str = "", other_names: Sequence[str] = ()) -> bool:
    """Whether a directory account may be that of a present or deleted user."""
    match = resolve(reads, name, directory_id, other_names).match
    return match is not Match.NOBODY or was_deleted(reads, name, other_names)


def check_new_name(reads: Reads, name: str, context: Context, directory_id: str = "", former: str = "") -> None:
    """Refuse to give a user another spelling of an existing user's name. `former` is the name before a rename.

    The new user's devices would be that user's second factor wherever a gateway takes both names for one account.
    FAILED_PRECONDITION: `similar_user`.
    """
    if context.is_operator_certificate:
        return
    for other in namesakes(reads, name):
        if other != former and directory_id in ("", _directory_id(reads, other)):
            raise Refused(Code.FAILED_PRECONDITION, "similar_user")


def keep_former_name(transaction: Transaction, former: str, user_id: str) -> None:
    """Record a rename. An old RADIUS server may still know the former name, so it must not count as nobody's."""
    earlier = [each for each in transaction.read(FORMER_NAMES, user_id.encode()) or () if each not in (former, user_id)]
    transaction.write(FORMER_NAMES, user_id.encode(), (*earlier, former)[-FORMER_NAMES_MAX:])


def find_renamed_users(reads: Reads, name: str) -> list[str]:
    return [
        key.decode()
        for key in reads.find(FORMER_NAMES, split_name(name.encode())[0])
        if any(may_be_same(each.encode(), name.encode()) for each in reads.read(FORMER_NAMES, key) or ())
    ]


def _exists(reads: Reads, name: str) -> bool:
    return reads.read_packed(USERS, name.encode()) is not None


def _domain(name: str) -> bytes:
    return split_name(name.encode())[1]


def _directory_id(reads: Reads, user_id: str) -> str:
    return (reads.read(USER_DETAILS, user_id.encode()) or NOBODY).source_id


def _is_other_account(reads: Reads, user_id: str, directory_id: str) -> bool:
    """Whether the user is known not to be this directory account: the user is local, or has another ID."""
    if directory_id and is_local(reads, user_id.encode()):
        return True
    return bool(directory_id) and _directory_id(reads, user_id) not in ("", directory_id)
