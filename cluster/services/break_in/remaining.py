"""Lists what is left to do after a break-in. The report and the problem both come from here. It is pure.

Secrets have *owners*: users, deleted users, and the serial numbers of unassigned tokens. An owner is written as one
letter for its table, followed by its key. It also marks the end of a page.
"""

from collections import Counter
from collections.abc import Callable, Generator, Iterator, Mapping
from itertools import islice
from typing import Any, Final

from cluster.state.api_keys.records import API_KEYS
from cluster.state.app.records import APP_DEVICES, STORE_APP_KEY
from cluster.state.apply import State
from cluster.state.break_in import exposure, site_secrets
from cluster.state.break_in.exposure import Item
from cluster.state.break_in.records import ADDRESSES, BreakIn, is_old, open_break_in, tables_of
from cluster.state.core.fates import Kind
from cluster.state.core.store import SINGLE, Table
from cluster.state.rekeyed_state import list_signing_key_names
from cluster.state.site import revisions, saml_keys
from cluster.state.site.records import GENERATED, SECRETS, saml_key_of
from cluster.state.staff.records import STAFF
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS, TokenType
from cluster.state.users.records import DELETED_USERS, NOBODY, USER_DETAILS, USERS
from watchword.v1.administration_pb2 import User
from watchword.v1.break_in_pb2 import BreakInItem

USER = b"a"
DELETED = b"b"
STOCK = b"c"
OWNERS: Final[Mapping[bytes, Table[Any]]] = {USER: USERS, DELETED: DELETED_USERS, STOCK: SERIAL_NUMBERS}
PAGE: Final = 250  # owners
_SHOWN_BY: Final = {
    "site_revisions": ("applications, servers and recipients", "watchword site show"),
    "rule_lists": ("access rules", "watchword rules show"),
    "settings": ("settings", "watchword settings show"),
    "group_methods": ("local groups and their members", "watchword group list"),
}


def owners_after(state: State, after: bytes) -> list[bytes]:
    """One page of owners, which is empty after the last one."""
    found = (
        letter + key
        for letter, table in OWNERS.items()
        if letter >= after[:1]
        for key in state.keys_from(table, after[1:] + b"\0" if letter == after[:1] else b"")
    )
    return [*islice(found, PAGE)]


def list_owner_items(state: State, break_in: BreakIn, owner: bytes) -> tuple[str, list[Item]]:
    """The owner's user name, and what is left to do there."""
    letter = owner[:1]
    key = owner[1:]
    if letter == USER and state.read_packed(USERS, key) is not None:
        return key.decode(), list_user_items(state, key)
    if letter == DELETED and (deleted := state.read(DELETED_USERS, key)):
        return deleted.user_id, exposure.list_deleted_user_items(break_in, deleted)
    if letter == STOCK and (token_id := state.read(SERIAL_NUMBERS, key)):
        token = state.read(TOKENS, token_id.encode())
        if token and not token.user_id and is_old(break_in, token.created_ms):
            return "", [Item(Kind.HARDWARE, token_id)]
    return "", []


def list_user_items(state: State, key: bytes) -> list[Item]:
    if (break_in := open_break_in(state)) is None:
        return []
    return [*exposure.list_user_items(state, key, state.position.stamp_ms), *_store_apps(state, break_in, key)]


def _store_apps(state: State, break_in: BreakIn, key: bytes) -> Iterator[Item]:
    """These phones trust a key of the cluster that can't be replaced."""
    trusted = state.read(STORE_APP_KEY, SINGLE)
    if trusted and site_secrets.is_known(state, break_in, trusted) and (user := state.read(USERS, key)):
        for token_id in user.token_ids:
            if (token := state.read(TOKENS, token_id.encode())) and token.type is TokenType.STORE_APP:
                yield Item(Kind.STORE_APPS, token_id)


def list_items_of_owners(
    state: State, break_in: BreakIn, owners: list[bytes]
) -> Generator[None, None, list[BreakInItem]]:
    found: list[BreakInItem] = []
    for owner in owners:
        user_id, items = list_owner_items(state, break_in, owner)
        found += (_describe(state, user_id, each, is_deleted=owner[:1] == DELETED) for each in items)
        yield
    return found


def _describe(state: State, user_id: str, item: Item, *, is_deleted: bool) -> BreakInItem:
    name = "" if item.kind in (Kind.PINS, Kind.RECOVERY_CODES) else item.name
    message = BreakInItem(kind=item.kind, user_id=user_id, name=name)
    if is_deleted:
        message.detail = "deleted user"
    elif token := state.read(TOKENS, name.encode()):
        is_app = state.read_packed(APP_DEVICES, name.encode()) is not None
        message.detail = ("app: " if is_app else "") + (token.serial or token.name)
        message.added_ms = token.created_ms
    elif name:
        details = state.read(USER_DETAILS, user_id.encode()) or NOBODY
        fields = {each for each in ADDRESSES if getattr(details, each) == name}
        if not fields:
            message.detail = "former number, still in effect"
        elif details.source:
            message.detail = f"{'overrides' if fields & {*details.overrides} else 'not supplied by'} {details.source}"
    return message


def _kek(_state: State, break_in: BreakIn, kind: Kind) -> Iterator[BreakInItem]:
    if not break_in.has_new_kek:
        yield BreakInItem(kind=kind)


def _authority(_state: State, break_in: BreakIn, kind: Kind) -> Iterator[BreakInItem]:
    if not break_in.keys_ms:
        yield BreakInItem(kind=kind)


def _staff(state: State, _break_in: BreakIn, kind: Kind) -> Iterator[BreakInItem]:
    if not state.count(STAFF):
        yield BreakInItem(kind=kind, detail="no user has a role")
    for key in tuple(state.keys(STAFF)):
        if staff := state.read(STAFF, key):
            by = f"by {staff.by}"
            yield BreakInItem(kind=kind, user_id=key.decode(), name=staff.role, detail=by, added_ms=staff.since_ms)
    for key in tuple(state.keys(API_KEYS)):
        if (found := state.read(API_KEYS, key)) and found.is_valid(state.position.stamp_ms):
            yield BreakInItem(kind=kind, name=key.decode(), detail="API key", added_ms=found.created_ms)


def _site(_state: State, _break_in: BreakIn, kind: Kind) -> Iterator[BreakInItem]:
    for what, command in sorted(_SHOWN_BY[table.name] for table in tables_of(kind)):
        yield BreakInItem(kind=kind, name=what, detail=command)
    yield BreakInItem(kind=kind, name="users", detail="watchword user list")


def _secrets(state: State, break_in: BreakIn, kind: Kind) -> Iterator[BreakInItem]:
    signing = set(list_signing_key_names(state))
    used = revisions.services_using(state)
    applications = {saml_key_of(each): each for each in saml_keys.applications(state)}
    for name in [key.decode() for key in state.keys(SECRETS)]:
        secret = state.read(SECRETS, name.encode()) if (name in signing) == (kind is Kind.SIGNING_KEYS) else None
        if secret is None or not site_secrets.is_exposed(state, break_in, name, secret):
            continue
        use = site_secrets.kind_of(secret.uses)
        if name in applications:
            is_prepared = len(saml_keys.files_in(saml_keys.value_of(state, applications[name]))) > 1
            command = f"application {'activate' if is_prepared else 'prepare'}-key {applications[name]}"
        elif name.startswith(GENERATED) or (use == "application" and name in used):
            command = f"secret rotate {name}"
        else:
            is_file = use == "file" or any(each.partition(" ")[0].endswith(".key") for each in secret.uses)
            command = f"secret {'remove' if use == 'unused' else 'set'} {name}" + (" --file PATH" if is_file else "")
        yield BreakInItem(kind=kind, name=name, detail=f"watchword {command}", added_ms=secret.set_ms)


# The other kinds have owners.
_OF_SITE: Final[Mapping[Kind, Callable[[State, BreakIn, Kind], Iterator[BreakInItem]]]] = {
    Kind.KEK: _kek,
    Kind.AUTHORITY: _authority,
    Kind.STAFF: _staff,
    Kind.SITE: _site,
    Kind.SIGNING_KEYS: _secrets,
    Kind.SECRETS: _secrets,
}


def list_site_items(state: State, break_in: BreakIn) -> Generator[None, None, list[BreakInItem]]:
    """The items that have no owner."""
    found = []
    for kind in Kind:
        if kind in _OF_SITE and kind not in break_in.confirmed:
            for item in _OF_SITE[kind](state, break_in, kind):
                found.append(item)
                yield
    return found


def count_items(state: State, break_in: BreakIn) -> Generator[None, None, Counter[str]]:
    """The number of items of each kind."""
    items = yield from list_site_items(state, break_in)
    counts = Counter(each.kind for each in items)
    owners = [b""]
    while owners := owners_after(state, owners[-1]):
        for owner in owners:
            counts.update(each.kind for each in list_owner_items(state, break_in, owner)[1])
            yield
    return counts


def with_unreviewed(user: User, state: State) -> User:
    """Ask the user's directory for the addresses again. Until the site file is confirmed, it may be the intruder's."""
    if user.source.name and (break_in := open_break_in(state)) and Kind.SITE in break_in.confirmed:
        key = user.user_id.encode()
        user.source.unreviewed.extend(
            each for each in ADDRESSES if exposure.awaits_review(state, key, getattr(user.person, each))
        )
    return user
