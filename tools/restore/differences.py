"""Lists every record in which a replaced cluster differs from the one that has replaced it. It is pure.

A table or a field counts unless the table declares otherwise (`differences`), so a new one is listed by default.
Only the values of settings are shown: others may be secrets or phone numbers.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec import Struct
from msgspec.structs import asdict

from cluster.node.restore.revocations.model import Kind, Revocation, Target
from cluster.node.restore.revocations.repeating import try_revocations
from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import site_file
from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.fates import Listed, Restore
from cluster.state.core.names import client_name
from cluster.state.core.store import TABLES, Table
from cluster.state.rules.records import RULE_LISTS
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.working_factors import has_enrolled
from cluster.state.site.records import MACHINES, REVISIONS
from cluster.state.tokens.records import TOKENS
from cluster.state.users.deleted_users import deleted_ms
from cluster.state.users.records import DELETED_USERS, FORMER_ACCOUNTS, USERS
from tools.restore.old_names import align_user_names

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
_NAME: Final = "name"  # likewise, for a user whom one side has renamed
SITE_CHANGED: Final = "site_changed"
_SITE: Final = ("site", "site.file")

type _Place = tuple[str, str]  # a subject, and TABLE.FIELD


class UndoneChange(NamedTuple):
    """A change that only the old side has. `user` is empty unless it concerns one user.

    Undoing an addition takes only a new user or device away. Undoing any other change may give access back.
    `targets` are those of the revocations that make up the whole change, if any do.
    """

    kind: str
    subject: str
    text: str
    user: str = ""
    is_addition: bool = False
    targets: frozenset[Target] = frozenset()


class _RecordPair(NamedTuple):
    """One record on both sides. It is None on a side that lacks it."""

    table: Table[Any]
    key: bytes
    old: Any
    new: Any

    @property
    def either(self) -> Any:
        return self.old if self.new is None else self.new


class _Difference(NamedTuple):
    pair: _RecordPair
    subject: str
    fields: list[str]

    def place_of(self, field: str) -> _Place:
        return self.subject, f"{self.pair.table.name}.{field}"


def list_undone(
    end: State, new: State, began: State | None, parted_ms: int, revocations: Iterable[Revocation] = ()
) -> list[UndoneChange]:
    """List what `new` lacks of a history whose last state is `end`. What only `new` has written is left out.

    `parted_ms` is the last moment that both have in common. If the history `began` in another state than `new`, only
    what has changed since then counts. What one of its `revocations` stands for is listed apart from the rest.
    """
    differences = list(_list_differences(end, new, parted_ms))
    has_other_site = _site_files_differ(site_file(end), site_file(new))
    if began is not None:
        differences = list(_without_inherited(differences, end, new, began, parted_ms))
        has_other_site = has_other_site and _site_files_differ(site_file(end), site_file(began))
    if not differences and not has_other_site:
        return []

    in_force = [each for each in revocations if not each.lifted_by]
    explained = _find_written_places(new, in_force)
    undone = [change for difference in differences for change in _describe(difference, explained)]
    if has_other_site:
        of_site = [each for each in in_force if each.target in explained[_SITE]]
        is_explained = not _site_files_differ(site_file(end), site_file(try_revocations(new, of_site)))
        targets = frozenset(explained[_SITE] if is_explained else ())
        undone.append(UndoneChange(SITE_CHANGED, "site", "the site file was changed", targets=targets))
    return undone


def _list_differences(stored_old: State, new: State, parted_ms: int) -> Iterator[_Difference]:
    old, renamed = align_user_names(stored_old, new, parted_ms)
    for name, former in renamed.items():
        yield _Difference(_RecordPair(USERS, name.encode(), former, name), name, [_NAME])
    for pair in _find_unequal_records(stored_old, old, new):
        if _is_expected(pair, parted_ms) or _is_part_of_another(pair, old, new):
            continue
        fields = _list_differing_fields(pair)
        if "had_token" in fields and has_enrolled(old, pair.key) == has_enrolled(new, pair.key):
            fields.remove("had_token")  # it is set only when needed
        if fields:
            yield _Difference(pair, _subject_of(pair), fields)


def _without_inherited(
    differences: list[_Difference], end: State, new: State, began: State, parted_ms: int
) -> Iterator[_Difference]:
    """Leave out the fields that have differed from the start, and that the old side has not changed since."""
    if not differences:
        return
    inherited = _list_places(_list_differences(began, new, parted_ms))
    inherited -= _list_places(_list_differences(end, began, began.position.stamp_ms))
    for difference in differences:
        if fields := [field for field in difference.fields if difference.place_of(field) not in inherited]:
            yield difference._replace(fields=fields)


def _list_places(differences: Iterable[_Difference]) -> set[_Place]:
    return {difference.place_of(field) for difference in differences for field in difference.fields}


def _find_written_places(new: State, revocations: Iterable[Revocation]) -> defaultdict[_Place, set[Target]]:
    """What each revocation would change in `new`. A difference in such a place is that revocation."""
    targets = defaultdict[_Place, set[Target]](set)
    for revocation in revocations:
        draft = try_revocations(new, [revocation])
        for name, key in draft.writes:
            if name == REVISIONS.name:
                targets[_SITE].add(revocation.target)
            if name in _LISTED and draft.read_packed(TABLES[name], key) != new.read_packed(TABLES[name], key):
                pair = _RecordPair(TABLES[name], key, draft.read(TABLES[name], key), new.read(TABLES[name], key))
                for place in _list_places([_Difference(pair, _subject_of(pair), _list_differing_fields(pair))]):
                    targets[place].add(revocation.target)
    return targets


def _site_files_differ(one: bytes, other: bytes) -> bool:
    """Whether two site files differ in more than their layout."""
    return one != other and tables_in(one) != tables_in(other)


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


def _describe(difference: _Difference, explained: Mapping[_Place, set[Target]]) -> Iterator[UndoneChange]:
    pair, subject, fields = difference
    if pair.table is SETTINGS:
        yield from (_describe_setting(pair, field) for field in fields)
        return
    by_targets = defaultdict[frozenset[Target], list[str]](list)
    for field in fields:
        by_targets[frozenset(explained.get(difference.place_of(field), ()))].append(field)
    user = subject if pair.table.of_user or pair.table is USERS else ""
    if pair.table is TOKENS:
        user = pair.either.user_id
    is_addition = pair.table in (USERS, TOKENS) and pair.new is None
    for targets, own_fields in by_targets.items():
        kind = min(targets).kind.value if targets else "record_differs"
        if pair.table is MACHINES and pair.new is not None and {_EXISTS, "enrolled_ms"} & {*own_fields}:
            kind = Kind.MACHINE_REMOVED.value  # enrolling a machine again ends its certificates, as removing it does
        text = _describe_fields(pair, subject, own_fields)
        yield UndoneChange(kind, subject or pair.table.name, text, user, is_addition, targets)


def _describe_fields(pair: _RecordPair, subject: str, fields: list[str]) -> str:
    if pair.table is USERS and fields == [_NAME]:
        return f"user {subject}: named {pair.old} on the old side"
    label = _LISTED[pair.table.name].label or pair.table.name.replace("_", " ")
    what = f"{label} {subject}".strip()
    if pair.table is TOKENS and pair.either.user_id:
        what += f" of {pair.either.user_id}"
    if fields == [_EXISTS]:
        return f"{what}: {'only' if pair.new is None else 'not'} on the old side"
    if fields == [_VALUE]:
        return f"{what}: different on the old side"
    return f"{what}: different on the old side ({', '.join(fields)})"


def _describe_setting(pair: _RecordPair, name: str) -> UndoneChange:
    old = getattr(pair.old, name)
    new = getattr(pair.new, name)
    return UndoneChange("setting_differs", name, f"setting {name}: {old!r} on the old side, {new!r} now")
