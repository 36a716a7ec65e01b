"""Finds and repeats the revocations of users whom the restored state lacks. An import or a directory adds them again.

Each one becomes a part of a `FormerAccount`, which that user then inherits. The later data shows it in the user's own
records, or in such an account after a deletion or another recovery.
"""

from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from cluster.node.restore.revocations import of_users
from cluster.node.restore.revocations.matching import UserMatcher
from cluster.node.restore.revocations.model import Kind, Revocation, Target, caller_of
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import fold_name
from cluster.state.core.owned_names import is_owned
from cluster.state.core.store import Transaction
from cluster.state.users import former_ties, former_users, resolver
from cluster.state.users.records import (
    BARRED_MAX,
    BLOCK_SECONDS_MAX,
    DELETED_USERS,
    FORMER_ACCOUNTS,
    FORMER_USERS,
    USER_DETAILS,
    USERS,
    FormerAccount,
    FormerTies,
    FormerUser,
)

_NEW: Final = "new"  # ends the detail of each target, since a restored user may have the same name

# Finding


def compare_new_user(matcher: UserMatcher, later: Reads, name: str, now_ms: int) -> Iterator[Revocation]:
    """Compare the user who has or had this later name, unless that is a user of the restored state."""
    restored = matcher.restored
    key = name.encode()
    user = later.read(USERS, key)
    if _is_restored_user(matcher, later, name):
        return
    accounts = {place: later.read(FORMER_ACCOUNTS, place) for place in later.find(FORMER_ACCOUNTS, key)}
    if user is not None:
        accounts[former_users.key_of(name, resolver.bound_account(later, name))] = _describe(later, name)
    for place, other in accounts.items():
        if other is not None:
            yield from _compare_accounts(place, restored.read(FORMER_ACCOUNTS, place), other, now_ms)

    # An import adds a deleted user as disabled. That doesn't lift the deletion.
    former = later.read(FORMER_USERS, key)
    places = [place for place, other in accounts.items() if other and not other.was_rolled_back]
    is_deleted = (former is not None or bool(places)) if user is None else (former is not None and not user.enabled)
    if is_deleted and not _is_known_as_deleted(restored, key):
        keep = partial(_keep_name, name, former, tuple(places) if user is None else ())
        caller = caller_of(former.by if former else "")
        yield Revocation(Target(Kind.USER_DELETED, name, _NEW), keep, keep, name, caller=caller, has_subject=False)


def _is_restored_user(matcher: UserMatcher, later: Reads, name: str) -> bool:
    """Whether `of_users` compares this user, under whichever name."""
    restored = matcher.restored
    if later.read_packed(USERS, name.encode()) is None:
        records = (later.read(DELETED_USERS, key) for key in later.find(DELETED_USERS, name.encode()))
        accounts = [deleted.account for deleted in records if deleted and deleted.account]
        return matcher.has_user(name) or any(restored.has(USER_DETAILS, account.encode()) for account in accounts)
    match = matcher.match(later, name)
    if match is None or match.is_same:
        return match is not None
    # The name may be free only because its restored user was renamed.
    account = resolver.bound_account(restored, match.name)
    return not account or later.find(USER_DETAILS, account.encode()) in ([], [name.encode()])


def _is_known_as_deleted(restored: Reads, key: bytes) -> bool:
    if restored.read_packed(FORMER_USERS, key) is not None:
        return True
    return any(not former.was_rolled_back for former in former_users.list_accounts(restored, key))


def _describe(later: Reads, name: str) -> FormerAccount:
    """The restrictions of a present user."""
    account = of_users.read_account(later, name)
    return FormerAccount(
        name,
        0,
        account.has_enrolled,
        account.block,
        account.details.barred,
        account.is_disabled_by_staff,
        FormerTies(former_ties.list_local_groups(account.details, account.ties)),
        ended_values=account.ended.ended,
        was_rolled_back=True,
    )


def _make_empty_account(name: str, now_ms: int = 0) -> FormerAccount:
    return FormerAccount(
        name, now_ms, had_enrolled=False, block=None, barred=(), was_disabled=False, was_rolled_back=True
    )


def _compare_accounts(
    place: bytes, own: FormerAccount | None, other: FormerAccount, now_ms: int
) -> Iterator[Revocation]:
    name = other.user_id
    empty = _make_empty_account(name)
    own = own or empty

    def revoke(kind: Kind, part: FormerAccount, detail: str = "", **more: Any) -> Revocation:
        merge = partial(_merge, place, part)
        return Revocation(Target(kind, name, f"{detail} {_NEW}"), merge, merge, name, has_subject=False, **more)

    if other.was_disabled and not own.was_disabled:
        yield revoke(Kind.USER_DISABLED, replace(empty, was_disabled=True))
    if other.block and other.block.until_ms > max(now_ms, own.block.until_ms if own.block else 0):
        yield revoke(Kind.USER_BLOCKED, replace(empty, block=other.block), version=other.block.until_ms)
    for number in other.barred:
        if number not in own.barred:
            yield revoke(Kind.PHONE_LOST, replace(empty, barred=(number,)), number, is_loss=True)
    for digest in other.ended_values:
        if digest not in own.ended_values:
            yield revoke(Kind.VALUE_ENDED, replace(empty, ended_values=(digest,)), digest.hex())
    # A program's user who counts as enrolled needs a receipt, and so could never sign up again.
    if other.had_enrolled and not own.had_enrolled and not is_owned(name):
        yield revoke(Kind.USER_ENROLLED, replace(empty, had_enrolled=True), is_routine=True)
    own_groups = set(map(fold_name, own.ties.groups))
    for group in other.ties.groups:
        if fold_name(group) not in own_groups:
            yield revoke(
                Kind.GROUP_JOINED, replace(empty, ties=FormerTies((group,))), fold_name(group), is_routine=True
            )


# Repeating


def _merge(place: bytes, part: FormerAccount, transaction: Transaction, context: Context) -> None:
    own = transaction.read(FORMER_ACCOUNTS, place) or _make_empty_account(part.user_id)
    block = own.block
    if part.block and (block is None or block.until_ms < part.block.until_ms):
        until_ms = min(part.block.until_ms, context.now_ms + 1000 * BLOCK_SECONDS_MAX)
        block = replace(part.block, since_ms=min(max(part.block.since_ms, 0), context.now_ms), until_ms=until_ms)
    merged = replace(
        own,
        deleted_ms=context.now_ms,  # its retention begins anew
        had_enrolled=own.had_enrolled or part.had_enrolled,
        block=block,
        barred=tuple(dict.fromkeys((*own.barred, *part.barred)))[-BARRED_MAX:],
        was_disabled=own.was_disabled or part.was_disabled,
        ties=replace(own.ties, groups=tuple(dict.fromkeys((*own.ties.groups, *part.ties.groups)))),
        ended_values=tuple(sorted({*own.ended_values, *part.ended_values})),
        was_rolled_back=own.was_rolled_back and part.was_rolled_back,
    )
    transaction.write(FORMER_ACCOUNTS, place, merged)


def _keep_name(
    name: str, former: FormerUser | None, places: tuple[bytes, ...], transaction: Transaction, context: Context
) -> None:
    if former is not None:
        deleted_ms = min(max(former.deleted_ms, 0), context.now_ms)
        transaction.write(FORMER_USERS, name.encode(), replace(former, deleted_ms=deleted_ms))
    for place in places:
        _merge(place, replace(_make_empty_account(name), was_rolled_back=False), transaction, context)
