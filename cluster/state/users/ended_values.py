"""Knows which values were taken from a user by anything but an import. `ended_by_staff` has the rule that this serves.

A *value* is one local group, one phone number, the PIN, or the contents of any other field that is not known to be
harmless. Only digests are kept. For example, staff move Anna from the group VPN to Guests, and replace her number. The
old file then sets her language again, but she keeps the new number, and is in Guests and not in VPN.
"""

from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import Any, Final, NamedTuple

from cluster.state.core.context import Reads
from cluster.state.core.names import fold_name
from cluster.state.core.store import Transaction
from cluster.state.sign_in.records import PINS
from cluster.state.users.fields import ENABLED, FIELDS, PERSONAL_NAMES, PHONES
from cluster.state.users.records import (
    ENDED_VALUES,
    FORMER_ACCOUNTS,
    FORMER_TIES,
    NOBODY,
    USER_DETAILS,
    USERS,
    EndedValues,
    UserDetails,
    account_term,
)

_GROUP_FIELDS: Final = ("group", "further_groups")
# `revoked_users` decides about the first of these, and the others give access to nobody.
_UNWATCHED_FIELDS: Final = (ENABLED, *PERSONAL_NAMES, "language", "notify")
_SINGLE_FIELDS: Final = tuple(name for name in FIELDS if name not in (*_GROUP_FIELDS, *_UNWATCHED_FIELDS))
_ANYTHING: Final = b""  # stands for all values, once a user has lost too many to list them
_ENDED_MAX: Final = 256
_DIGEST_BYTES: Final = 8
_NOTHING_ENDED: Final = EndedValues()


class Selection(NamedTuple):
    """What an import may write of a row. `withheld` are the fields in which that differs from the row."""

    values: dict[str, Any]
    withheld: tuple[str, ...] = ()
    withheld_groups: tuple[str, ...] = ()


# Asking


def select_values(reads: Reads, user_id: str, values: Mapping[str, Any]) -> Selection:
    """Leave out what was ended. The user may be one whom the import is about to add."""
    key = user_id.encode()
    record = _read_with_former(reads, key)
    if not record.ended:
        return Selection(dict(values))
    details = reads.read(USER_DETAILS, key) or NOBODY
    present = _list_values(details)

    def is_ended(digest: bytes) -> bool:
        return digest not in present and (digest in record.ended or _ANYTHING in record.ended)

    selected = dict(values)
    withheld = []
    withheld_groups = []
    for name, value in values.items():
        if name in _SINGLE_FIELDS and _is_set(value) and is_ended(_digest_of(name, value)):
            del selected[name]
            withheld.append(name)
        elif name in _GROUP_FIELDS:
            ended_groups = [group for group in _split(value) if is_ended(_digest_of("group", group))]
            if ended_groups:
                allowed = [group for group in _split(value) if group not in ended_groups]
                selected[name] = _with_given_groups(name, allowed, details, record)
                withheld.append(name)
                withheld_groups += ended_groups
    return Selection(selected, tuple(withheld), tuple(withheld_groups))


def _with_given_groups(field: str, allowed: list[str], details: UserDetails, record: EndedValues) -> str:
    """A row that names an ended group is older than that decision. So the groups that were given instead stay."""
    stored: str = getattr(details, field)
    groups = {fold_name(group): group for group in _split(stored) if _digest_of("group", group) in record.given}
    groups |= {fold_name(group): group for group in allowed}
    if groups.keys() == set(map(fold_name, _split(stored))):
        return stored
    text = ";".join(groups.values())
    return text if FIELDS[field].parse(text) is not None else ";".join(allowed)


def has_ended(record: EndedValues, field: str, value: str) -> bool:
    return not {_ANYTHING, _digest_of(field, value)}.isdisjoint(record.ended)


def is_pin_ended(reads: Reads, user_id: str) -> bool:
    """Whether the user has no PIN, because it was taken away."""
    key = user_id.encode()
    is_ended = not {_ANYTHING, _digest_of("pin", "")}.isdisjoint(_read_with_former(reads, key).ended)
    return is_ended and reads.read_packed(PINS, key) is None


def list_former_groups(reads: Reads, key: bytes) -> list[str]:
    """The local groups of the deleted users with this name."""
    records = (reads.read(FORMER_ACCOUNTS, place) for place in reads.find(FORMER_ACCOUNTS, key))
    return [group for former in records if former is not None for group in former.ties.groups]


def _read_with_former(reads: Reads, key: bytes, account: str = "") -> EndedValues:
    """A user's record. A user who doesn't exist yet has that of the deleted users with the name or the account."""
    if reads.read_packed(USERS, key) is not None:
        return reads.read(ENDED_VALUES, key) or _NOTHING_ENDED
    ended: set[bytes] = set()
    for place in (*reads.find(FORMER_ACCOUNTS, key), account_term(account)):
        if former := reads.read(FORMER_ACCOUNTS, place):
            ended.update(former.ended_values, () if former.was_rolled_back else _digest_groups(former.ties.groups))
    return EndedValues(tuple(sorted(ended)))


# Recording


def follow_user(transaction: Transaction, key: bytes, former_key: bytes, *, is_import: bool) -> None:
    """Record what a command has taken from a user. `former_key` is the user's name before the command."""
    if transaction.read_packed(USERS, key) is None:
        return  # `former_users` keeps what is needed of a deleted user
    earlier = transaction.without_changes()
    details = transaction.read(USER_DETAILS, key) or NOBODY
    record = _read_with_former(earlier, former_key, details.source_id)
    stored = transaction.read(ENDED_VALUES, key) or _NOTHING_ENDED  # a restored user has brought it along
    if record == stored == _NOTHING_ENDED and (is_import or earlier.read_packed(USERS, former_key) is None):
        return
    before = list_values_with_pin(earlier, former_key)
    after = list_values_with_pin(transaction, key)
    ended = {*record.ended, *stored.ended}
    given = {*record.given, *stored.given}
    if not is_import:
        ended |= before - after
        given |= after - before
    _write(transaction, key, ended - after, given & _digest_groups(details.groups))


def add(transaction: Transaction, key: bytes, digest: bytes) -> None:
    """Record a value that was ended after the recovery point, unless the user has it."""
    record = transaction.read(ENDED_VALUES, key) or _NOTHING_ENDED
    _write(transaction, key, {*record.ended, digest} - list_values_with_pin(transaction, key), set(record.given))


def note_earlier_users(transaction: Transaction) -> None:
    """Record the memberships that a deletion or a restore has ended at an earlier version. Others left no trace."""
    for key, ties in sorted(transaction.records_before(FORMER_TIES), key=lambda record: record[0]):
        _write(transaction, key, _digest_groups(ties.groups) - list_values_with_pin(transaction, key), set())


def _write(transaction: Transaction, key: bytes, ended: set[bytes], given: set[bytes]) -> None:
    if len(ended) > _ENDED_MAX:
        ended = {_ANYTHING}
    if not ended:
        if transaction.read_packed(ENDED_VALUES, key) is not None:
            transaction.delete(ENDED_VALUES, key)
        return
    record = EndedValues(tuple(sorted(ended)), tuple(sorted(given)))
    if record != transaction.read(ENDED_VALUES, key):
        transaction.write(ENDED_VALUES, key, record)


# Digests


def list_values_with_pin(reads: Reads, key: bytes) -> set[bytes]:
    return list_digests(reads.read(USER_DETAILS, key) or NOBODY, has_pin=reads.read_packed(PINS, key) is not None)


def list_digests(details: UserDetails, further_groups: Iterable[str] = (), *, has_pin: bool) -> set[bytes]:
    values = _list_values(details) | _digest_groups(further_groups)
    if has_pin:
        values.add(_digest_of("pin", ""))
    return values


def _list_values(details: UserDetails) -> set[bytes]:
    values = {_digest_of(name, getattr(details, name)) for name in _SINGLE_FIELDS if _is_set(getattr(details, name))}
    return values | _digest_groups(details.groups)


def _is_set(value: object) -> bool:
    """An import may always empty a field. A flag that is off is no empty field, since it may waive a requirement."""
    return bool(value) or value is False


def _digest_groups(groups: Iterable[str]) -> set[bytes]:
    return {_digest_of("group", group) for text in groups for group in _split(text)}


def _split(groups: str) -> list[str]:
    return [group.strip() for group in groups.split(";") if group.strip()]


def _digest_of(field: str, value: Any) -> bytes:
    """A number has the same digest in both of its fields."""
    kind = "phone" if field in PHONES else field
    numbers = value if isinstance(value, tuple) else (value,)
    text = fold_name(value) if isinstance(value, str) else " ".join(str(int(number)) for number in numbers)
    return sha256(f"watchword ended value\0{kind}\0{text}".encode()).digest()[:_DIGEST_BYTES]
