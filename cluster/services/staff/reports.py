"""Paged reports for auditors and managers, on users' factors and on staff actions in the audit trail.

Columns have stable names. Cells are strings; in columns that end with `_ms`, they are Unix time in milliseconds.
New columns come last, because programs may read them by position. `methods` and `status` supersede `devices` and
`state`, which keep their released values.
"""

from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Final, NamedTuple

from cluster.services.audit.event_source import EventRecord
from cluster.services.challenges.phones import last_digits
from cluster.services.staff.user_index import signed_in_ms
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.sessions.records import LINKS
from cluster.state.sign_in import attempts, working_factors
from cluster.state.staff.records import STAFF
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.reads import TokenView
from cluster.state.tokens.records import TokenStatus, TokenType
from cluster.state.users import blocks
from cluster.state.users import reads as user_reads
from cluster.state.users.own_access import access_of
from cluster.state.users.reads import UserView
from cluster.state.users.records import USERS, UserDetails
from watchword.v1 import console_pb2 as console

USERS_A_STEP: Final = 20
SCANNED_MAX: Final = 20_000  # for one page, which may then have fewer rows than asked for

Cells = tuple[str, ...]


class Page(NamedTuple):
    """A page of a report. The next page begins after the key `after`, which is None on the last page."""

    rows: list[Cells]
    after: str | None


Pages = Generator[None, None, Page]


class OfUsers(NamedTuple):
    """A report on the current state, with one row for each matching user.

    `selects` tells which users have a row, if not all do. It may depend only on a user's devices: see `rules.traits`.
    """

    columns: Cells
    row: Callable[[State, UserView, int], Cells | None]
    selects: Callable[[State, bytes, int], bool] | None = None


class OfEvents(NamedTuple):
    """A report with one row for each event of certain kinds. `row` gets the names of the user and the caller.

    If it has a user, that is in the second column.
    """

    columns: Cells
    kinds: frozenset[str]
    row: Callable[[EventRecord, str, str], Cells]


def _factors(state: State, user: UserView, now_ms: int) -> Cells:
    tokens = token_reads.list_tokens(state, user.user_id) or ()
    details = user.person
    active = [token for token in tokens if token.status is TokenStatus.ACTIVE]
    return (
        user.user_id,
        *_user_cells(user, details),
        ", ".join(map(_device, active)),
        ", ".join(map(last_digits, details.phones)),
        "yes" if user.pin_changed_ms is not None else "no",
        str(user.recovery_codes),
        str(_signed_in_ms(state, user.user_id, tokens)),
        details.display_name,
        _status(state, user, now_ms),
        ", ".join(map(_method, active)),
    )


def _method(token: TokenView) -> str:
    """Name a device's method. The Watchword app is stored as a passkey, but it is not phishing-resistant."""
    if token.app is not None or token.type is TokenType.STORE_APP:
        kind = "Watchword app" if token.type is TokenType.PASSKEY else "approval app"
    elif token.type is TokenType.PASSKEY:
        kind = "passkey"
    else:
        kind = "authenticator app" if token.is_hardware is False else f"hardware token {token.serial}"
    return f"{kind} ({token.name})" if token.name else kind


def _status(state: State, user: UserView, now_ms: int) -> str:
    key = user.user_id.encode()
    if not user.enabled:
        return "disabled"
    if blocks.is_blocked(state, key, now_ms):
        return "blocked"
    return "locked" if attempts.locked_until_ms(state, key, now_ms) else "enabled"


def _device(token: TokenView) -> str:
    if token.type is TokenType.PASSKEY:
        kind = "passkey"
    else:
        kind = "app" if token.is_hardware is False else f"hardware {token.serial}"
    return f"{kind} ({token.name})" if token.name else kind


def _user_cells(user: UserView, details: UserDetails) -> Cells:
    return details.mail, details.group, "enabled" if user.enabled else "disabled"


def _signed_in_ms(state: State, user_id: str, tokens: tuple[TokenView, ...]) -> int:
    return max([signed_in_ms(state, user_id.encode()), *(token.last_used_ms for token in tokens)])


def _without_factor(state: State, user: UserView, now_ms: int) -> Cells | None:
    if working_factors.has_any(state, user.user_id.encode(), now_ms):
        return None
    link = state.read(LINKS, access_of(state, user.user_id).link)
    until_ms = 0 if link is None or link.until_ms <= now_ms else link.until_ms
    added = user.person.display_name, _status(state, user, now_ms)
    return user.user_id, *_user_cells(user, user.person), str(user.created_ms), str(until_ms), *added


def _bypass(event: EventRecord, user: str, by: str) -> Cells:
    return str(event.at_ms), user, by, event.subject


def _block(event: EventRecord, user: str, by: str) -> Cells:
    return str(event.at_ms), user, event.kind.removeprefix("user_"), by, event.subject


def _drill(event: EventRecord, _user: str, by: str) -> Cells:
    """A drill before release 0.11.0 has only its time, its result and its caller."""
    values = {change.field: change.new[0] for change in event.changes if change.new}
    is_passed = event.subject == "ok"
    took_s = f"{int(values['recovery_ms']) / 1000:.1f}" if "recovery_ms" in values else ""
    known = {"recovery_point_ms": "0", **values, "recovery_seconds": took_s, "step": "" if is_passed else event.subject}
    return str(event.at_ms), "passed" if is_passed else "failed", by, *(known.get(name, "") for name in _OF_DRILLS)


_OF_DRILLS: Final = (
    *("source", "cluster_id", "incarnation", "backup", "users", "tokens", "applications"),
    *("recovery_point_ms", "recovery_seconds", "step", "problem"),
)
OF_USERS: Final = {
    console.REPORT_KIND_FACTORS: OfUsers(
        (
            *("user", "mail", "group", "state", "devices", "phones", "pin", "recovery_codes", "signed_in_ms"),
            *("display_name", "status", "methods"),
        ),
        _factors,
    ),
    console.REPORT_KIND_WITHOUT_FACTOR: OfUsers(
        ("user", "mail", "group", "state", "created_ms", "link_until_ms", "display_name", "status"),
        _without_factor,
        lambda state, key, now_ms: not working_factors.has_any(state, key, now_ms),
    ),
}
OF_EVENTS: Final = {
    console.REPORT_KIND_BYPASSES: OfEvents(("at_ms", "user", "by", "reason"), frozenset({"bypass_issued"}), _bypass),
    console.REPORT_KIND_BLOCKS: OfEvents(
        ("at_ms", "user", "change", "by", "reason"), frozenset({"user_blocked", "user_unblocked"}), _block
    ),
    console.REPORT_KIND_LEAVERS: OfEvents(
        ("at_ms", "user", "change", "by"),
        frozenset({"user_left", "user_disabled", "user_deleted"}),
        lambda event, user, by: _block(event, user, by)[:4],
    ),
    console.REPORT_KIND_DRILLS: OfEvents(("at_ms", "result", "by", *_OF_DRILLS), frozenset({"drill_finished"}), _drill),
}
STAFF_COLUMNS: Final = ("who", "kind", "roles", "since_ms", "by", "until_ms", "state", "display_name")


def build_user_page(state: State, report: OfUsers, keys: Iterable[bytes], limit: int, now_ms: int, most: int) -> Pages:
    """Build a page of a user report from these users, scanning at most `most` of them."""
    rows: list[Cells] = []
    for scanned, key in enumerate(keys, 1):
        user = user_reads.get_user(state, key.decode(), now_ms)
        if user is not None and (row := report.row(state, user, now_ms)) is not None:
            rows.append(row)
        if len(rows) == limit or scanned == most:
            return Page(rows, key.decode())
        yield
    return Page(rows, None)


def list_staff_rows(state: State, now_ms: int) -> Generator[None, None, list[Cells]]:
    """Return the rows for users with a role, then for certificates. There are at most a few thousand."""
    rows: list[Cells] = []
    for key in tuple(state.keys(STAFF)):
        staff = state.read(STAFF, key)
        user = state.read(USERS, key)
        if staff is not None and user is not None:
            status = "enabled" if user.enabled else "disabled"
            name = user_reads.get_details(state, key.decode()).display_name
            rows.append((key.decode(), "person", staff.role, str(staff.since_ms), staff.by, "0", status, name))
        yield
    after: str | None = ""
    while after is not None:
        page = client_reads.list_clients(state, after, USERS_A_STEP)
        rows += _certificates(page.clients, now_ms)
        after = page.next_after
        yield
    return rows


def _certificates(clients: tuple[client_reads.ClientView, ...], now_ms: int) -> Iterator[Cells]:
    for client in clients:
        until_ms = max((each.valid_until_ms for each in client.certificates), default=0)
        status = "revoked" if client.revoked_ms else "ended" if until_ms <= now_ms else "valid"
        by = client.created_by.split("/", 3)[-1]
        roles = ", ".join(client.roles)
        yield client.name, "certificate", roles, str(client.created_ms), by, str(until_ms), status, ""
