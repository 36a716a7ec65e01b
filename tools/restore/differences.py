"""Lists every record in which a replaced cluster differs from the one that has replaced it. It is pure.

A table or a field counts unless the table declares otherwise (`differences`), so a new one is listed by default.
Only the values of settings are shown: others may be secrets or phone numbers.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec import Struct
from msgspec.structs import asdict

from cluster.node.restore.revocations import model
from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.fates import Listed, Restore
from cluster.state.core.names import client_name
from cluster.state.core.store import TABLES, Table
from cluster.state.rules.records import RULE_LISTS
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.working_factors import has_enrolled
from cluster.state.tokens.records import TOKENS
from cluster.state.users.deleted_users import deleted_ms
from cluster.state.users.records import DELETED_USERS, FORMER_ACCOUNTS, USERS
from tools.restore.old_names import align_user_names
from tools.restore.revocations import Revocation, find_revocations, last_shared_ms

_LISTED: Final = {name: table.differences for name, table in TABLES.items() if isinstance(table.differences, Listed)}
# A restore drops these itself. So the lack of a record matters only if it was made after the sides parted.
_DROPPED: Final = frozenset(name for name in _LISTED if TABLES[name].restore in (Restore.EMPTIED, Restore.CLOSED))
_FLAGS: Final = frozenset({"revoked_ms", "left_ms"})  # only whether they are set counts
# The fields that say when a record was written as a whole.
_WRITTEN_AT_FIELDS: Final = (
    "created_ms",
    "issued_ms",
    "since_ms",
    "set_ms",
    "enrolled_ms",
    "changed_ms",
    "bound_ms",
    "deleted_ms",
    "asked_ms",
    "at_ms",
)
_EXISTS: Final = ""  # in the place of a field: only one side has the record
_VALUE: Final = "value"  # likewise, for a record without fields
# What each kind of revocation already says about its subject, as TABLE.FIELD.
_EXPLAINED: Final[Mapping[str, str]] = {
    "user_deleted": "users. former_users. former_accounts. deleted_users.",
    "user_disabled": "users.enabled",
    "user_blocked": "blocks. blocks.reason",
    "group_joined": "people.added_groups",
    "group_left": "people.added_groups",
    "phone_lost": "people.barred",
    "phone_changed": "people.phone people.backup_phone",
    "token_deleted": "tokens.",
    "token_disabled": "tokens.status",
    "token_unassigned": "tokens.user_id",
    "role_removed": "staff. staff.role",
    "scope_limited": "staff.scope",
    "client_revoked": "roles.revoked_ms",
    "api_key_revoked": "api_keys.revoked_ms",
    "machine_removed": "machines. machines.enrolled_ms",
    "services_withdrawn": "machines.services",
    "secret_changed": "site_secrets.parts",
    "rules_changed": "rule_lists. rule_lists.file rule_lists.rules",
}
# What else a recovery writes when it repeats a revocation of each kind, and the kinds that this list has for it.
_REPEATED_WITH: Final[Mapping[str, str]] = {
    "user_deleted": "former_ties. permanent_ids.",
    "user_forgotten": "user_deleted former_users. former_accounts. deleted_users.",
    "user_disabled": "users.disabled_by_import people.overrides people.left_ms",
    "user_enrolled": "users.had_token",
    "group_joined": "people.group people.further_groups former_ties. former_ties.groups",
    "group_left": "people.group people.further_groups former_ties. former_ties.groups",
    "directory_groups_changed": "memberships. memberships.value",
    "pin_changed": "pins. pins.current pins.must_change",
    "phone_lost": "phone_changed users.had_token",
    "token_deleted": "token_disabled token_unassigned",
    "role_removed": "scope_limited",
    "client_revoked": "roles.",
}
# The kinds of revocations whose subject is a user, and a token.
_KINDS_OF_USERS: Final = frozenset(
    {
        *("user_deleted", "user_disabled", "user_blocked", "group_joined", "group_left"),
        *("phone_lost", "phone_changed", "role_removed", "scope_limited"),
    }
)
_KINDS_OF_TOKENS: Final = frozenset({"token_deleted", "token_disabled", "token_unassigned"})


class _RecordPair(NamedTuple):
    """One record on both sides. It is None on a side that lacks it."""

    table: Table[Any]
    key: bytes
    old: Any
    new: Any

    @property
    def either(self) -> Any:
        return self.old if self.new is None else self.new


def list_differences(old: State, new: State, now_ms: int, parted: int | None = None) -> list[Revocation]:
    """List the revocations, and then all else that differs, unless its date shows that only `new` has written it.

    `parted` is the last moment that both sides have in common, if that was before the restore or failover.
    """
    parted = parted or last_shared_ms(old, new)
    stored_old = old
    old, renamed = align_user_names(stored_old, new, parted)
    listed = find_revocations(old, new, now_ms, parted)
    listed += (
        Revocation("record_differs", name, f"user {name}: named {former} on the old side", user=name)
        for name, former in renamed.items()
    )
    explained = {
        (revocation.subject, place) for revocation in listed for place in _EXPLAINED.get(revocation.kind, "").split()
    }
    for pair in _find_unequal_records(stored_old, old, new):
        if _is_expected(pair, parted) or _is_part_of_another(pair, old, new):
            continue
        subject = _subject_of(pair)
        name = pair.table.name
        fields = [field for field in _list_differing_fields(pair) if (subject, f"{name}.{field}") not in explained]
        if "had_token" in fields and has_enrolled(old, pair.key) == has_enrolled(new, pair.key):
            fields.remove("had_token")  # it is set only when needed
        if pair.table is SETTINGS:
            listed += (_describe_setting(pair, field) for field in fields)
        elif fields:
            listed.append(_describe_record(pair, subject, fields))
    return listed


class UndoneChange(NamedTuple):
    """A change that a restore undoes. `user` is empty unless it concerns one user.

    Undoing an addition takes only a new user or device away. Undoing any other change may give access back.
    `places` are the differing fields of a record, as TABLE.FIELD.
    """

    kind: str
    subject: str
    text: str
    user: str = ""
    is_addition: bool = False
    places: tuple[str, ...] = ()


class RevocationIndex:
    """Tells which of the listed changes are these later revocations, and whose they are."""

    def __init__(self, revocations: Iterable[model.Revocation]) -> None:
        self._callers = defaultdict[tuple[str, str], set[str]](set)
        for revocation in revocations:
            kind = revocation.kind.value
            subject = "permitted_groups" if kind == "groups_changed" else revocation.subject
            for place in (kind, *_EXPLAINED.get(kind, "").split(), *_REPEATED_WITH.get(kind, "").split()):
                self._callers[subject, place].add(revocation.caller)

    def list_callers(self, change: UndoneChange) -> list[str]:
        """The callers of the revocations that make up the whole change; none if it has any other part."""
        found = [self._callers.get((change.subject, place), set()) for place in change.places or (change.kind,)]
        if not all(found) and change.kind in _KINDS_OF_TOKENS:  # it may have gone with its user
            found = [self._callers.get((change.user, "user_deleted"), set())]
        return sorted(set().union(*found)) if all(found) else []


def list_undone(end: State, restored: State, began: State | None, now_ms: int, parted: int) -> list[UndoneChange]:
    """List what a restore undoes of a later history, whose last state is `end`.

    If that history `began` in another state than the restored one, only what has changed since then counts.
    """

    def compare(old: State, new: State, parted: int) -> list[UndoneChange]:
        return [_describe_change(difference, new) for difference in list_differences(old, new, now_ms, parted)]

    undone = compare(end, restored, parted)
    if began is None or not undone:
        return undone
    inherited = {*compare(began, restored, parted)}
    changed = {(each.kind, each.subject) for each in compare(end, began, began.position.stamp_ms)}
    return [each for each in undone if each not in inherited or (each.kind, each.subject) in changed]


def _describe_change(difference: Revocation, new: State) -> UndoneChange:
    key = difference.subject.encode(errors="surrogateescape")
    user = difference.user
    if difference.kind in _KINDS_OF_USERS:
        user = difference.subject
    elif difference.kind in _KINDS_OF_TOKENS and (token := new.read(TOKENS, key)):
        user = token.user_id
    return UndoneChange(
        difference.kind, difference.subject, difference.text, user, difference.is_addition, difference.places
    )


def _describe_record(pair: _RecordPair, subject: str, fields: list[str]) -> Revocation:
    user = subject if pair.table.of_user or pair.table is USERS else ""
    if pair.table is TOKENS:
        user = pair.either.user_id
    is_addition = pair.table in (USERS, TOKENS) and pair.new is None
    text = _describe_difference(pair, subject, fields)
    places = tuple(f"{pair.table.name}.{field}" for field in fields)
    subject = subject or pair.table.name
    return Revocation("record_differs", subject, text, user=user, is_addition=is_addition, places=places)


def _find_unequal_records(stored_old: State, old: State, new: State) -> Iterator[_RecordPair]:
    """`old` is a preview of `stored_old`, with the new side's names."""
    for name in sorted(_LISTED):
        table = TABLES[name]
        for key in sorted(stored_old.list_changed_keys(new, table) | old.previewed_keys(table)):
            if old.read_packed(table, key) != new.read_packed(table, key):
                yield _RecordPair(table, key, old.read(table, key), new.read(table, key))


def _is_expected(pair: _RecordPair, parted: int) -> bool:
    """Whether the restore or failover itself, or a later decision in the new cluster, accounts for the difference."""
    if pair.table is ROLES and pair.either.belongs_to_node:
        return True
    if _written_ms(pair, pair.old) > parted:
        return False  # the old side has written it after the two sides parted
    is_dropped_by_restore = pair.new is None and pair.table.name in _DROPPED
    return is_dropped_by_restore or _written_ms(pair, pair.new) > parted


def _written_ms(pair: _RecordPair, record: object) -> int:
    if pair.table is DELETED_USERS and record is not None:
        return deleted_ms(pair.key)
    return max(getattr(record, field, 0) for field in _WRITTEN_AT_FIELDS)


def _is_part_of_another(pair: _RecordPair, old: State, new: State) -> bool:
    """Whether the record belongs to a user whom only one side has. That user is listed instead."""
    owner = pair.key if pair.table.of_user and pair.table is not USERS else b""
    if pair.table is TOKENS and None in (pair.old, pair.new):
        owner = pair.either.user_id.encode()
    if pair.table is APP_DEVICES:
        return None in (pair.old, pair.new)  # likewise, its token is listed
    return (old.read_packed(USERS, owner) is None) != (new.read_packed(USERS, owner) is None)


def _list_differing_fields(pair: _RecordPair) -> list[str]:
    if pair.old is None or pair.new is None:
        return [_EXISTS]
    old = _read_relevant_fields(pair.table, pair.old)
    new = _read_relevant_fields(pair.table, pair.new)
    return [name for name in old if old[name] != new[name]]


def _read_relevant_fields(table: Table[Any], record: Any) -> dict[str, object]:
    if not isinstance(record, Struct):
        return {_VALUE: record}
    values = asdict(record)
    ignored = _LISTED[table.name].ignored
    if table is DELETED_USERS:
        values["devices"] = [each.token_id for each in values["devices"]]
    return {name: bool(value) if name in _FLAGS else value for name, value in values.items() if name not in ignored}


def _subject_of(pair: _RecordPair) -> str:
    if pair.table in (DELETED_USERS, FORMER_ACCOUNTS):
        return str(pair.either.user_id)
    if pair.table is RULE_LISTS:
        return "rules"
    text = pair.key.decode(errors="surrogateescape")
    if pair.table is ROLES:
        return client_name(text)
    return text if text.isprintable() or pair.table.of_user else pair.key[:4].hex()


def _describe_difference(pair: _RecordPair, subject: str, fields: list[str]) -> str:
    label = _LISTED[pair.table.name].label or pair.table.name.replace("_", " ")
    what = f"{label} {subject}".strip()
    if pair.table is TOKENS and pair.either.user_id:
        what += f" of {pair.either.user_id}"
    if fields == [_EXISTS]:
        return f"{what}: {'only' if pair.new is None else 'not'} on the old side"
    if fields == [_VALUE]:
        return f"{what}: different on the old side"
    return f"{what}: different on the old side ({', '.join(fields)})"


def _describe_setting(pair: _RecordPair, name: str) -> Revocation:
    old = getattr(pair.old, name)
    new = getattr(pair.new, name)
    return Revocation("setting_differs", name, f"setting {name}: {old!r} on the old side, {new!r} now")
