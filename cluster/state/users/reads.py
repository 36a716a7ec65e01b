"""Read-only queries about users, for services and nodes."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from cluster.state.apply import State
from cluster.state.core import owned_names
from cluster.state.core.context import Reads
from cluster.state.core.records import Role
from cluster.state.rules.known_groups import account_of
from cluster.state.sessions import second_proof
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.attempts import has_failures, locked_until_ms, lockout_of, other_lockouts_end_ms
from cluster.state.sign_in.authentication import is_pin_due
from cluster.state.sign_in.records import BYPASSES, PINS, RECOVERY_CODES
from cluster.state.staff.records import STAFF
from cluster.state.users import owned_users, standing, watched_accounts
from cluster.state.users.fields import FOREIGN, POSSIBLY
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, User, UserDetails
from cluster.state.users.resolver import bound_account
from factors.lockout import drop_expired

# These keep a page under 3 ms: the number of users returned, and the number compared with the filter.
USERS_SHOWN_MAX: Final = 25
USERS_SCANNED_MAX: Final = 125


@dataclass(frozen=True, slots=True, repr=False)
class UserView:
    """A user. `locked_until_ms` is 0 without a lock. `failures` are those that count at present."""

    user_id: str
    enabled: bool
    created_ms: int
    locked_until_ms: int
    failures: int
    token_count: int
    pin_changed_ms: int | None = None  # None: no PIN
    pin_due: bool = False
    recovery_codes: int = 0
    bypass_until_ms: int = 0
    person: UserDetails = NOBODY
    had_token: bool = False
    locked_apart_until_ms: int = 0  # for sign-ins that begin without a password

    @property
    def locked(self) -> bool:
        return self.locked_until_ms > 0


@dataclass(frozen=True, slots=True)
class UserFilter:
    """Which users to list. None and empty texts match all users."""

    prefix: str = ""  # only one that begins with `APP:` selects the users of programs
    enabled: bool | None = None
    locked: bool | None = None
    source: str = ""  # the connector that manages the user
    user_ids: tuple[str, ...] = ()  # with `source_ids`: a user must have one of these, if there are any
    source_ids: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, repr=False)
class UserPage:
    """Users in the order of their ids. `next_after` is the `after` of the next page, or None on the last one.

    A page may have fewer users than asked for, or none, and still not be the last one.
    """

    users: tuple[UserView, ...]
    next_after: str | None


def get_user(state: State, user_id: str, now_ms: int) -> UserView | None:
    user = state.read(USERS, user_id.encode())
    return None if user is None else _user_view(state, user_id, user, now_ms)


def list_users(state: State, after: str, limit: int, now_ms: int, wanted: UserFilter | None = None) -> UserPage:
    """Up to `limit` users whose ids come after `after`; with an empty `after`, from the first user on."""
    assert limit > 0, "a page holds at least one user"
    wanted = wanted or UserFilter()
    prefix = wanted.prefix.encode()
    before = after.encode()
    found: list[UserView] = []
    scanned = 0
    last = ""
    for key in _keys_from(state, max(prefix, before), wanted):
        if key == before:
            continue
        if not key.startswith(prefix):
            break
        if len(found) == min(limit, USERS_SHOWN_MAX) or scanned == USERS_SCANNED_MAX:
            return UserPage(tuple(found), last)
        scanned = scanned + 1
        last = key.decode()
        view = get_user(state, last, now_ms)
        assert view is not None, "a key of the table is in the table"
        if (
            wanted.enabled in (None, view.enabled)
            and wanted.locked in (None, view.locked)
            and wanted.source in ("", view.person.source)
        ):
            found.append(view)
    return UserPage(tuple(found), None)


def _keys_from(state: State, first: bytes, wanted: UserFilter) -> Iterable[bytes]:
    of_programs = owned_names.is_owned(wanted.prefix)
    if not wanted.user_ids and not wanted.source_ids:
        return state.keys_from(USERS, first) if of_programs else owned_users.site_keys_from(state, first)
    keys = {key for each in wanted.source_ids for key in state.find(USER_DETAILS, each.encode())}
    keys.update(each.encode() for each in wanted.user_ids if has_user(state, each))
    return sorted(key for key in keys if key >= first and owned_names.is_owned_key(key) == of_programs)


def user_count(state: State) -> int:
    return state.count(USERS)


def _user_view(state: State, user_id: str, user: User, now_ms: int) -> UserView:
    now_ms = max(now_ms, state.position.stamp_ms)
    key = user_id.encode()
    locks = _read_locks(state, key, now_ms)
    pin = state.read(PINS, key)
    codes = state.read(RECOVERY_CODES, key)
    bypass = state.read(BYPASSES, key)
    return UserView(
        user_id,
        user.enabled,
        user.created_ms,
        locks.main_until_ms,
        locks.failures,
        len(user.token_ids),
        None if pin is None else pin.changed_ms,
        pin is not None and is_pin_due(pin, now_ms, state.settings.pin_max_age_ms),
        0 if codes is None else len(codes.fingerprints),
        bypass.expires_ms if bypass is not None and now_ms < bypass.expires_ms else 0,
        state.read(USER_DETAILS, key) or NOBODY,
        working_factors.has_enrolled(state, key),
        locks.others_until_ms,
    )


class _Locks(NamedTuple):
    failures: int = 0
    main_until_ms: int = 0
    others_until_ms: int = 0


def _read_locks(state: State, key: bytes, now_ms: int) -> _Locks:
    if not has_failures(state, key):  # true for most users of a long list
        return _Locks()
    counting = drop_expired(lockout_of(state, key), now_ms, state.rules.lockout)
    main_until_ms = locked_until_ms(state, key, now_ms)
    return _Locks(len(counting.failures_ms), main_until_ms, other_lockouts_end_ms(state, key, now_ms))


def has_details(state: State) -> bool:
    """Whether any user has stored details."""
    return state.count(USER_DETAILS) > 0


def has_user(state: State, user_id: str) -> bool:
    return state.read(USERS, user_id.encode()) is not None


def get_details(state: State, user_id: str) -> UserDetails:
    """Return a user's details, which are empty if none are stored."""
    return state.read(USER_DETAILS, user_id.encode()) or NOBODY


def _is_unmatched(reads: Reads, key: bytes) -> bool:
    return standing.standing_of(reads, key.decode()) is standing.Standing.UNMATCHED


def _is_unmatched_passwordless(reads: Reads, key: bytes) -> bool:
    return _is_unmatched(reads, key) and (
        reads.read_packed(PINS, key) is not None or working_factors.has_passkey(reads, key)
    )


def _has_unlinked_passkey(reads: Reads, key: bytes) -> bool:
    account = bound_account(reads, key.decode())
    return bool(account) and any(each.account != account for each in working_factors.active_passkeys(reads, key))


def _is_synchronized_with_pin(reads: Reads, key: bytes) -> bool:
    return reads.read_packed(PINS, key) is not None and bool(bound_account(reads, key.decode()))


def _is_in_foreign_group(reads: Reads, key: bytes) -> bool:
    stored = (name for _, names in account_of(reads, key).stored for name in names)
    return any(name.removeprefix(POSSIBLY).startswith(FOREIGN) for name in stored)


def _lacks_second_proof(reads: Reads, key: bytes) -> bool:
    return working_factors.has_enrolled(reads, key) and not second_proof.list_available_proofs(reads, key.decode())


def _is_operator_without_passkey(reads: Reads, key: bytes) -> bool:
    staff = reads.read(STAFF, key)
    return staff is not None and staff.role is Role.OPERATOR and not working_factors.has_passkey(reads, key)


def _is_unmanaged_leaver(reads: Reads, key: bytes) -> bool:
    return watched_accounts.is_leaver(reads, key) and not (reads.read(USER_DETAILS, key) or NOBODY).source


# The selections of users that `directory plan`, the console and the previous release list, by their gRPC names.
SELECTIONS: Final[Mapping[str, Callable[[Reads, bytes], bool]]] = {
    "UNMATCHED": _is_unmatched,
    "UNMATCHED_PASSWORDLESS": _is_unmatched_passwordless,
    "UNLINKED_PASSKEY": _has_unlinked_passkey,
    "SYNCHRONIZED_WITH_PIN": _is_synchronized_with_pin,
    "WITHOUT_SECOND_PROOF": _lacks_second_proof,
    "IN_FOREIGN_GROUP": _is_in_foreign_group,
    "OPERATOR_WITHOUT_PASSKEY": _is_operator_without_passkey,
    "WITH_PASSKEY": working_factors.has_passkey,
    "WITH_DISABLED_ACCOUNT": watched_accounts.is_ignored,
    "UNMATCHED_LEAVER": _is_unmanaged_leaver,
}
