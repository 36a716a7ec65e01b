"""Tells which users the access rules treat alike, so that a dry run examines one of them instead of all.

The console's index of users stores each user's traits, and updates them as records change. So traits come only from
the user's own records and the methods of groups, never from settings or the time. They must cover all that
`requirements.usable_methods`, `requirements.is_unenrolled`, `working_factors.has_any`, `known_groups.account_of`
and `applications.methods_for` read from these records.
"""

from collections.abc import Generator, Hashable, Iterable, Iterator
from itertools import filterfalse, islice
from typing import Final, NamedTuple

from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import State
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.results import PHONE_CALL, RECOVERY_CODE
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules.records import DELETED, MEMBERSHIPS
from cluster.state.sign_in import attempts
from cluster.state.sign_in.records import BYPASSES, MAIN_FAILURES, PINS, RECOVERY_CODES
from cluster.state.staff.records import STAFF
from cluster.state.tokens import provenance
from cluster.state.tokens.records import TOKENS
from cluster.state.users import blocks, named_users
from cluster.state.users.group_methods import methods_of
from cluster.state.users.owned_users import site_keys_from
from cluster.state.users.records import BLOCKS, FORMER_TIES, NOBODY, USER_DETAILS, USERS, User, UserDetails
from cluster.state.users.resolver import is_local

_KEYS_AT_ONCE: Final = 100
_NEVER_MS: Final = 1 << 62


class Traits(NamedTuple):
    """Each part has far fewer values than the three together, so a dry run examines them apart."""

    devices: Hashable
    local_groups: Hashable
    directory_groups: Hashable


# Batches of users' keys, each with the user's traits. None stands for those of a user who is like no other.
type Samples = Iterable[Iterable[tuple[bytes, Traits | None]]]


def read_traits(state: State, key: bytes, user: User, details: UserDetails) -> Traits:
    tokens = frozenset(
        (traits_of_token(record), state.read_packed(APP_DEVICES, each) is not None)
        for each in map(str.encode, user.token_ids)
        if (record := state.read_packed(TOKENS, each)) is not None
    )
    before = bool(details.phones_at(0))
    after = bool(details.phones_at(_NEVER_MS))
    devices = (
        *(user.enabled, user.had_token, user.returned, tokens, state.read_packed(RECOVERY_CODES, key) is not None),
        *(methods_of(state, details), bool(details.phones), after, before != after and details.phones_changed_ms),
        *(provenance.proofs_of(state, key, each) for each in (PHONE_CALL, RECOVERY_CODE)),
        *(details.pin_mode, state.read_packed(PINS, key) is not None),
    )
    stored = state.read_packed(MEMBERSHIPS, key)
    return Traits(devices, (details.group, details.other_groups), (details.source, stored, is_local(state, key)))


def traits_of_token(record: bytes) -> Hashable:
    token = TOKENS.decode(record)
    return token.type, token.status, not token.approved and (token.unvouched, token.added_with)


def is_held_up(state: State, key: bytes, now_ms: int) -> bool:
    """Whether the user is blocked or locked out."""
    return blocks.is_blocked(state, key, now_ms) or attempts.has_ordinary_lock(state, key, now_ms, after_password=True)


def find_special_users(state: State, after: State, index: RuleIndex, now_ms: int) -> Generator[None, None, set[bytes]]:
    """Find the few users who differ by more than their traits: by name, role, bypass code, block, lockout or a return.

    `index` has the rules of the state `after`, with which `state` is compared.
    """
    lists = (state, state.access_rules), (after, index)
    named = (
        name
        for reads, rules in lists
        for name in (*rules.users.named, *named_users.current_names(reads, rules.revision).values())
    )
    found = {name.encode() for each in named for name in (each, each.removeprefix(DELETED))}
    for table in (STAFF, BYPASSES, BLOCKS, FORMER_TIES, MAIN_FAILURES):
        for piece in filter(None, state.pieces(table)):
            keys = filterfalse(is_owned_key, piece)
            found.update([key for key in keys if table is not MAIN_FAILURES or is_held_up(state, key, now_ms)])
            yield
    return found


def everyone(state: State, apart: set[bytes]) -> Samples:
    """Samples without an index, which take longer."""
    return read_samples(state, users_after(state, b""), apart)


def read_samples(state: State, keys: Iterable[bytes], apart: set[bytes]) -> Samples:
    for key in keys:
        if (user := state.read(USERS, key)) is not None:
            yield [
                (key, None if key in apart else read_traits(state, key, user, state.read(USER_DETAILS, key) or NOBODY))
            ]


def users_after(state: State, after: bytes) -> Iterator[bytes]:
    """Yield the users' keys in order. The state may change between two of them."""
    while keys := list(islice(site_keys_from(state, after + b"\0"), _KEYS_AT_ONCE)):
        yield from keys
        after = keys[-1]
