"""The problems of users who are neither synchronized nor local. It is pure."""

from collections.abc import Collection, Iterator
from typing import Final

from cluster.state.apply import State
from cluster.state.staff.records import STAFF
from cluster.state.users import standing, watched_accounts
from cluster.state.users.records import UNHELD, WATCHED_ACCOUNTS, Hold
from watchword.problems import notice, warning
from watchword.v1.problems_pb2 import SiteProblem

NAMES_SHOWN_MAX: Final = 10


def problems(state: State) -> Iterator[SiteProblem]:
    """Each problem begins with its latest user, so an earlier acknowledgment doesn't hide a further one."""
    ignored: dict[bytes, int] = {}
    overridden: dict[bytes, int] = {}
    for key in state.find(WATCHED_ACCOUNTS, UNHELD):
        if watched_accounts.is_ignored(state, key):
            watched = watched_accounts.read_record(state, key)
            (overridden if watched.hold is Hold.OVERRIDDEN else ignored)[key] = watched.since_ms
    if ignored:
        is_on = state.settings.follow_disabled_accounts
        advice = "the next synchronization disables them" if is_on else "let the cluster's version rise, or delete them"
        text = f"users can sign in although their directory accounts are disabled ({list_names(ignored)}): {advice}"
        yield warning("account_disabled", text, count=len(ignored), since_ms=max(ignored.values()))
    if overridden:
        text = f"an operator has enabled users whose directory accounts are disabled ({list_names(overridden)})"
        yield notice("account_overridden", text, count=len(overridden), since_ms=max(overridden.values()))
    staff = {
        key: record.since_ms
        for key in state.keys(STAFF)
        if (record := state.read(STAFF, key))
        and standing.standing_of(state, key.decode()) is standing.Standing.UNMATCHED
    }
    if staff:
        text = (
            f"staff are neither synchronized nor local ({list_names(staff)}): let the directory's items select them,"
            " run `watchword user local USER` if they have no account, or remove their roles"
        )
        yield warning("staff_unmatched", text, count=len(staff), since_ms=max(staff.values()))


def list_names(users: Collection[bytes]) -> str:
    more = len(users) - NAMES_SHOWN_MAX
    return ", ".join(key.decode() for key in sorted(users)[:NAMES_SHOWN_MAX]) + (
        f" and {more:,} more" if more > 0 else ""
    )
