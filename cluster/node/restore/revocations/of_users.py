"""Finds and repeats the revocations of users: their state, numbers, addresses, PINs, local groups and roles."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from cluster.node.restore.revocations.matching import UserMatcher
from cluster.node.restore.revocations.model import UNKNOWN, Kind, Revocation, Target, caller_of
from cluster.state.apply import State
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import fold_name
from cluster.state.core.records import Role
from cluster.state.core.results import Refused
from cluster.state.core.store import Table, Transaction
from cluster.state.mail import outbox
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import PINS, Pin
from cluster.state.staff.records import STAFF, StaffRole
from cluster.state.users import accounts, deleted_users, ended_values, former_ties, former_users
from cluster.state.users.commands import DisableUser, ForgetUser
from cluster.state.users.fields import ENABLED, PHONES
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import (
    BLOCK_SECONDS_MAX,
    BLOCKS,
    DELETED_USERS,
    ENDED_VALUES,
    FORMER_TIES,
    FORMER_USERS,
    NOBODY,
    USER_DETAILS,
    USERS,
    WATCHED_ACCOUNTS,
    Block,
    DeletedUser,
    EndedValues,
    FormerTies,
    Hold,
    User,
    UserDetails,
    WatchedAccounts,
    existing_user,
)

TABLES: Final[tuple[Table[Any], ...]] = (
    USERS,
    USER_DETAILS,
    BLOCKS,
    PINS,
    STAFF,
    FORMER_TIES,
    WATCHED_ACCOUNTS,
    ENDED_VALUES,
)
FORMER: Final = "former"  # the detail of an erasure that concerns only users who were deleted before the recovery point
_GROUP_FIELDS: Final = ("group", "further_groups")


class Account(NamedTuple):
    """The records of one user in one state."""

    user: User
    details: UserDetails
    block: Block | None
    pin: Pin | None
    staff: StaffRole | None
    ties: FormerTies
    watched: WatchedAccounts
    ended: EndedValues
    has_enrolled: bool

    @property
    def is_disabled_by_staff(self) -> bool:
        """Whether neither a directory nor an import can enable the user."""
        if self.user.enabled:
            return False
        if self.details.source:
            return ENABLED in self.details.overrides
        return not self.user.disabled_by_import and self.watched.hold is not Hold.DISABLED


def read_account(reads: Reads, name: str) -> Account:
    key = name.encode()
    user = reads.read(USERS, key)
    assert user is not None, "the caller has found the user"
    return Account(
        user,
        reads.read(USER_DETAILS, key) or NOBODY,
        reads.read(BLOCKS, key),
        reads.read(PINS, key),
        reads.read(STAFF, key),
        reads.read(FORMER_TIES, key) or FormerTies(),
        reads.read(WATCHED_ACCOUNTS, key) or WatchedAccounts(),
        reads.read(ENDED_VALUES, key) or EndedValues(),
        working_factors.has_enrolled(reads, key),
    )


def read_deleted_account(deleted: DeletedUser, staff: StaffRole | None = None) -> Account:
    """A deletion keeps no role, so that of the restored user stands in."""
    user = deleted_users.record_of(deleted, USERS)
    assert user is not None, "every deletion keeps this record"
    return Account(
        user,
        deleted_users.record_of(deleted, USER_DETAILS) or NOBODY,
        deleted_users.record_of(deleted, BLOCKS),
        deleted_users.record_of(deleted, PINS),
        staff,
        deleted_users.record_of(deleted, FORMER_TIES) or FormerTies(),
        deleted_users.record_of(deleted, WATCHED_ACCOUNTS) or WatchedAccounts(),
        deleted_users.record_of(deleted, ENDED_VALUES) or EndedValues(),
        user.had_token,
    )


# Finding


def compare_users(matcher: UserMatcher, later: Reads, names: Collection[str], now_ms: int) -> Iterator[Revocation]:
    """Compare the users with these names, of either state. A renamed user must be there under both names."""
    matches = {name: match for name in names if (match := matcher.match(later, name))}
    present = {match.name for match in matches.values() if match.is_same}
    for later_name, match in matches.items():
        if match.is_same or match.name not in present:
            own = read_account(matcher.restored, match.name)
            other = read_account(later, later_name)
            yield from compare_barriers(match.name, own, other, now_ms)
            for revocation in compare_details(match.name, own, other, now_ms):
                if match.is_same or _counts_for_namesake(revocation, own, other):
                    yield revocation
    for name in names:
        if name not in present and matcher.has_user(name):
            yield _revoke_user(Kind.USER_DELETED, name)


def _counts_for_namesake(revocation: Revocation, own: Account, other: Account) -> bool:
    """A later namesake may be the same person, whom an earlier recovery has lost and an import has added again.

    So what was taken from the namesake counts, but not what the namesake never had.
    """
    detail = revocation.target.detail
    match revocation.kind:
        case Kind.GROUP_LEFT:
            return ended_values.has_ended(other.ended, "group", detail)
        case Kind.PHONE_CHANGED:
            phones = (phone for phone in own.details.phones if detail in _list_numbers([phone]))
            return any(ended_values.has_ended(other.ended, "phone", phone) for phone in phones)
        case Kind.EMAIL_CHANGED:
            return ended_values.has_ended(other.ended, "mail", own.details.mail)
        case Kind.PIN_CHANGED if own.pin:
            return other.pin.current != own.pin.current if other.pin else ended_values.has_ended(other.ended, "pin", "")
    return revocation.kind in {Kind.GROUP_JOINED, Kind.VALUE_ENDED}


def compare_deleted_users(restored: State, later: State, names: Collection[str], now_ms: int) -> Iterator[Revocation]:
    """Find what the records of these missing users show: who deleted them, and what was revoked before that."""
    keys = {key[deleted_users.TIME_BYTES :]: key for key in later.keys(DELETED_USERS)} if names else {}
    for name in names:
        key = keys.get(permanent_id(restored, name))
        deleted = later.read(DELETED_USERS, key) if key else None
        if deleted is not None:
            own = read_account(restored, name)
            other = read_deleted_account(deleted, own.staff)
            yield _revoke_user(Kind.USER_DELETED, name, caller_of(deleted.by))
            yield from compare_barriers(name, own, other, now_ms)
            yield from compare_details(name, own, other, now_ms)
        elif later.read_packed(FORMER_USERS, name.encode()) is None:
            yield _revoke_user(Kind.USER_FORGOTTEN, name)


def compare_former_users(restored: State, later: State, keys: Collection[bytes]) -> Iterator[Revocation]:
    """Find the users who were deleted before the recovery point, and whose names were erased before they expired."""
    expired_ms = later.position.stamp_ms - later.settings.former_names_days * deleted_users.DAY_MS
    for key in keys:
        former = restored.read(FORMER_USERS, key)
        if former and former.deleted_ms > expired_ms and not former_users.is_named(later, key):
            yield _erase_former_user(key.decode())


def list_forgotten(matcher: UserMatcher, before: Reads, after: Reads, name: str) -> Iterator[Revocation]:
    """List what `watchword user forget`, or a program that deletes its own user, erases with this name."""
    if matcher.restored.read_packed(FORMER_USERS, name.encode()) or matcher.restored.has(DELETED_USERS, name.encode()):
        yield _erase_former_user(name)
    keys = before.find(DELETED_USERS, name.encode())
    own_names = {matcher.name_of(key[deleted_users.TIME_BYTES :], name) for key in keys}
    match = matcher.match(before, name)
    if not keys and matcher.has_user(name) and match is None:
        own_names.add(name)
    if match is not None and match.is_same and after.read_packed(USERS, name.encode()) is None:
        own_names.add(match.name)
    for own_name in sorted(own_names - {""}):
        yield _revoke_user(Kind.USER_FORGOTTEN, own_name)


def _revoke_user(kind: Kind, name: str, caller: str = UNKNOWN) -> Revocation:
    repeat = _forget_user if kind is Kind.USER_FORGOTTEN else _delete_user
    return Revocation(Target(kind, name), partial(repeat, name), partial(_disable, name), name, caller=caller)


def _erase_former_user(name: str) -> Revocation:
    return Revocation(Target(Kind.USER_FORGOTTEN, name, FORMER), partial(_forget_former_user, name), user=name)


def compare_barriers(name: str, own: Account, other: Account, now_ms: int) -> Iterator[Revocation]:
    """Compare what keeps a person out. This also counts if the person is a new user in the later data."""
    is_firmer = other.is_disabled_by_staff and not own.is_disabled_by_staff
    if not other.user.enabled and (own.user.enabled or is_firmer):
        repeat = partial(_disable_like, name, other)
        restrict = repeat if other.details.source else partial(_disable, name)
        yield Revocation(Target(Kind.USER_DISABLED, name), repeat, restrict, name, other.is_disabled_by_staff)
    if other.block and other.block.until_ms > max(now_ms, own.block.until_ms if own.block else 0):
        block = partial(_block, name, other.block)
        yield Revocation(Target(Kind.USER_BLOCKED, name), block, block, name, other.block.until_ms)
    own_numbers = _list_numbers((*own.details.phones, *own.details.phones_at(now_ms)))
    for number in other.details.barred:
        if number not in own.details.barred:
            bar = partial(_bar_number, name, number)
            target = Target(Kind.PHONE_LOST, name, number)
            yield Revocation(target, bar, bar if number in own_numbers else None, name, is_loss=True)


def compare_details(name: str, own: Account, other: Account, now_ms: int) -> Iterator[Revocation]:
    if other.has_enrolled and not own.has_enrolled:
        yield Revocation(Target(Kind.USER_ENROLLED, name), partial(_mark_enrolled, name), user=name)
    if own.details != other.details or own.ties != other.ties:
        yield from _compare_phones(name, own.details, other.details, now_ms)
        yield from _compare_email(name, own.details, other.details)
        yield from _compare_groups(name, own, other)
    if own.ended != other.ended:
        yield from _compare_ended_values(name, own, other)
    if own.staff is not None:
        yield from _compare_role(name, own.staff, other.staff)
    pin = other.pin
    if own.pin and (pin is None or (pin.version != own.pin.version and pin.changed_ms >= own.pin.changed_ms)):
        yield Revocation(
            Target(Kind.PIN_CHANGED, name),
            partial(_write_pin, name, pin),
            user=name,
            version=pin and pin.version,
            at_ms=pin.changed_ms if pin else now_ms,
            needs_review=True,  # unless the log shows that the user has changed it
        )


def _list_numbers(phones: Collection[str]) -> set[str]:
    return {phone.partition("x")[0] for phone in phones}


def _compare_phones(name: str, own: UserDetails, other: UserDetails, now_ms: int) -> Iterator[Revocation]:
    """Find the replaced numbers. Those that a directory had replaced before count once their delay was ended."""
    replaced = _list_numbers(own.phones) - _list_numbers(other.phones)
    former = _list_numbers(own.phones_at(now_ms)) - _list_numbers(own.phones)
    replaced |= former - _list_numbers((*other.phones, *other.phones_at(now_ms)))
    for number in sorted(replaced.difference(own.barred)):
        remove = partial(_remove_number, name, number, other.overrides)
        yield Revocation(Target(Kind.PHONE_CHANGED, name, number), remove, partial(_bar_number, name, number), name)


def _compare_email(name: str, own: UserDetails, other: UserDetails) -> Iterator[Revocation]:
    """Setup links go to this address."""
    if own.mail and own.mail.casefold() != other.mail.casefold():
        yield Revocation(Target(Kind.EMAIL_CHANGED, name), partial(_remove_email, name, other.overrides), user=name)


def _compare_ended_values(name: str, own: Account, other: Account) -> Iterator[Revocation]:
    """Find what an import must not give again. The values that the restored user has are compared by themselves."""
    known = ended_values.list_digests(own.details, own.ties.groups, has_pin=own.pin is not None)
    for digest in sorted(set(other.ended.ended).difference(own.ended.ended, known)):
        end = partial(_end_value, name, digest)
        yield Revocation(Target(Kind.VALUE_ENDED, name, digest.hex()), end, end, name, has_subject=False)


def _compare_groups(name: str, own: Account, other: Account) -> Iterator[Revocation]:
    own_groups = {fold_name(group): group for group in own.details.groups if ";" not in group}
    other_groups = set(map(fold_name, other.details.groups))
    overrides = tuple(field for field in _GROUP_FIELDS if field in other.details.overrides)
    for folded, group in own_groups.items():
        if folded not in other_groups:
            yield Revocation(
                Target(Kind.GROUP_LEFT, name, folded), partial(_make_possible_member, name, group, overrides), user=name
            )
    known = {*own_groups, *map(fold_name, own.ties.groups)}
    for group in (*other.details.groups, *other.ties.groups):
        if fold_name(group) not in known and ";" not in group:
            yield Revocation(
                Target(Kind.GROUP_JOINED, name, fold_name(group)),
                partial(_make_possible_member, name, group, ()),
                user=name,
            )


def _compare_role(name: str, own: StaffRole, other: StaffRole | None) -> Iterator[Revocation]:
    """Keep what both roles allow, so that nobody gains by a later change."""
    if other is not None and other.role is Role.OPERATOR:
        return
    kind = Kind.ROLE_REMOVED
    if other is None or own.role not in {Role.OPERATOR, other.role}:
        left = None
    elif own.role is Role.OPERATOR:
        left = other
    elif other.scope and not (own.scope and set(own.scope) <= set(other.scope)):
        kind = Kind.SCOPE_LIMITED
        scope = tuple(group for group in other.scope if not own.scope or group in own.scope)
        left = replace(own, scope=scope) if scope else None
    else:
        return
    version = left and (left.role, left.scope)
    yield Revocation(Target(kind, name), partial(_limit_role, name, left), user=name, version=version)


# Repeating. None of these sends an email.


def _disable(name: str, transaction: Transaction, context: Context) -> None:
    accounts.disable_user(transaction, DisableUser(name), context)


def _disable_like(name: str, other: Account, transaction: Transaction, context: Context) -> None:
    """Disable a user so that the same source can enable the user again as in the later data, and no other."""
    key = name.encode()
    own = read_account(transaction, name)
    if own.is_disabled_by_staff:
        return
    if other.is_disabled_by_staff:
        _disable(name, transaction, context)
        return
    transaction.write(USERS, key, replace(own.user, enabled=False, disabled_by_import=other.user.disabled_by_import))
    if other.watched.hold is Hold.DISABLED and not own.details.source:
        transaction.write(WATCHED_ACCOUNTS, key, other.watched)
    if own.details.source:
        overrides = tuple(field for field in own.details.overrides if field != ENABLED)
        left_ms = context.now_ms if other.details.left_ms else own.details.left_ms
        transaction.write(USER_DETAILS, key, replace(own.details, overrides=overrides, left_ms=left_ms))


def _block(name: str, block: Block, transaction: Transaction, context: Context) -> None:
    until_ms = min(block.until_ms, context.now_ms + 1000 * BLOCK_SECONDS_MAX)
    since_ms = min(max(block.since_ms, 0), context.now_ms)
    former_users.extend_block(transaction, name.encode(), replace(block, since_ms=since_ms, until_ms=until_ms))


def _bar_number(name: str, number: str, transaction: Transaction, _context: Context) -> None:
    key = name.encode()
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if working_factors.has_phone(transaction, details):
        working_factors.mark_enrolled(transaction, key)
    transaction.write(USER_DETAILS, key, details.with_barred([number]))


def _remove_number(name: str, number: str, overrides: tuple[str, ...], transaction: Transaction, _: Context) -> None:
    key = name.encode()
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if working_factors.has_phone(transaction, details):
        working_factors.mark_enrolled(transaction, key)
    for field in PHONES:
        if number in _list_numbers([getattr(details, field)]):
            details = _without_value(details, field, overrides)
    others = tuple(phone for phone in details.phones_before if number not in _list_numbers([phone]))
    transaction.write(USER_DETAILS, key, replace(details, phones_before=others))


def _remove_email(name: str, overrides: tuple[str, ...], transaction: Transaction, context: Context) -> None:
    details = transaction.read(USER_DETAILS, name.encode()) or NOBODY
    outbox.withhold(transaction, name, context)
    transaction.write(USER_DETAILS, name.encode(), _without_value(details, "mail", overrides))


def _without_value(details: UserDetails, field: str, later_overrides: tuple[str, ...]) -> UserDetails:
    """Empty a field. If staff have overridden it, the directory must not fill it again."""
    if field in later_overrides and details.source:
        details = replace(details, overrides=tuple(sorted({*details.overrides, field})))
    return replace(details, **{field: ""})


def _end_value(name: str, digest: bytes, transaction: Transaction, _context: Context) -> None:
    ended_values.add(transaction, name.encode(), digest)


def _mark_enrolled(name: str, transaction: Transaction, _context: Context) -> None:
    working_factors.mark_enrolled(transaction, name.encode())


def _write_pin(name: str, pin: Pin | None, transaction: Transaction, context: Context) -> None:
    if pin is None:
        transaction.delete(PINS, name.encode())
    else:
        transaction.write(PINS, name.encode(), replace(pin, changed_ms=min(pin.changed_ms, context.now_ms)))


def _limit_role(name: str, role: StaffRole | None, transaction: Transaction, _context: Context) -> None:
    if role is None:
        transaction.delete(STAFF, name.encode())
    elif transaction.read_packed(STAFF, name.encode()) is not None:
        transaction.write(STAFF, name.encode(), role)


def _make_possible_member(
    name: str, group: str, overrides: tuple[str, ...], transaction: Transaction, _context: Context
) -> None:
    """Make the user a possible member of a local group, since a group can deny as well as admit."""
    key = name.encode()
    before = transaction.read(USER_DETAILS, key) or NOBODY
    folded = fold_name(group)
    after = replace(before, added_groups=tuple(each for each in before.added_groups if fold_name(each) != folded))
    for field in _GROUP_FIELDS:
        names = getattr(before, field).split(";")
        others = [each for each in names if fold_name(each.strip()) != folded]
        if others != names:
            after = replace(after, **{field: ";".join(others).strip()})
            if field in overrides and before.source:
                after = replace(after, overrides=tuple(sorted({*after.overrides, field})))
    if after != before:
        if working_factors.has_phone(transaction, before):  # the group may be what allows calls
            working_factors.mark_enrolled(transaction, key)
        transaction.write(USER_DETAILS, key, after)
    former_ties.add(transaction, key, FormerTies((group,)))


def _delete_user(name: str, transaction: Transaction, context: Context) -> None:
    if transaction.read_packed(USERS, name.encode()) is not None:
        accounts.remove_user(transaction, name, existing_user(transaction, name), context)


def _forget_user(name: str, transaction: Transaction, context: Context) -> None:
    _delete_user(name, transaction, context)
    _forget_former_user(name, transaction, context)


def _forget_former_user(name: str, transaction: Transaction, context: Context) -> None:
    with suppress(Refused):  # nothing is kept of this name
        former_users.forget_user(transaction, ForgetUser(name), context)
