"""The problems that follow from the replicated state: of connectors, sign-ins, rules and clients. It is pure."""

from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import islice
from typing import Final

import msgspec

from cluster.services.challenges.phone_operations import routes_of
from cluster.services.disconnects import receipts
from cluster.services.problems import groups, unmatched
from cluster.services.rules import review
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.challenges import reads as challenge_reads
from cluster.state.challenges.records import HOUR_MS, LEASE_OF
from cluster.state.clients.reads import get_client, list_leases
from cluster.state.clients.records import CONNECTORS
from cluster.state.disconnects.records import OF_SITE
from cluster.state.mail import daily_limit
from cluster.state.mail import reads as mail_reads
from cluster.state.mail.records import AWAITED_MAILS, MAILS, NOTICE_MAILS
from cluster.state.rules.known_groups import DIRECTORY
from cluster.state.sign_in import failure_budget
from cluster.state.sign_in.problems import MAIL_WAITS_MS
from cluster.state.site.records import NEEDS
from cluster.state.staff.records import WAITING_CHANGES
from watchword.plurals import counted
from watchword.problems import ACCOUNT_REFUSED, ENDS_CRITICAL_MS, certificate_ends, critical, notice, warning
from watchword.v1.problems_pb2 import SiteProblem

NO_CONNECTORS: Final = ("node:", "watchword/")  # the prefixes of the leases that nodes and agents hold
HANDOVER_MS: Final = 120_000  # in this time, another machine should have taken a free lease
DAY_MS: Final = 24 * 3600 * 1000
ENDS_SOON_MS: Final = 30 * DAY_MS
# Connectors and certificates that have been offline or expired for this long are considered retired.
FORGOTTEN_MS: Final = 7 * DAY_MS
# The troubles of a directory that affect who may sign in.
_TROUBLES: Final = {
    "hidden_state": (
        "hides whether users are disabled, so they are neither added nor disabled: let Watchword's account read "
        'userAccountControl and accountExpires ("Read all properties" on user objects)'
    ),
    "hidden_members": "hides members of a group, so it keeps its last ones: let Watchword's account read all of them",
    "missing_group": (
        "no longer has a group that selects users, so its users stay, and new users may have to wait: correct the "
        "item's groups with `watchword site edit`"
    ),
    "other_domain": "selects users by a group with members from other domains, who are skipped: use one group for each",
    "unwatched": "can't be searched for the accounts of unmatched users, so disabled ones aren't noticed",
}


class _Run(msgspec.Struct):
    """The fields needed here of the run state that a directory connector stores (connectors/directory/run_state.py)."""

    run: str = ""
    departures: int = 0


class _Problem(msgspec.Struct):
    who: str = ""
    trouble: str = ""


class _Memory(msgspec.Struct):
    waiting: _Run | None = None
    error: str = ""
    troubles: tuple[str, ...] = ()
    told: tuple[_Problem, ...] = ()
    hidden: tuple[_Problem, ...] = ()  # Stored by 0.10.0: a part of `told`
    begun_ms: int = 0
    pause_s: int | None = None
    own_user: str = ""


_memory: Final = msgspec.msgpack.Decoder(_Memory)


def find_state_problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    yield from _find_connector_problems(state, now_ms)
    yield from _find_mail_problems(state, now_ms)
    yield from _find_directory_problems(state)
    yield from _find_waiting_disconnects(state, OF_SITE, "undo the change")
    yield from unmatched.problems(state)
    yield from islice(groups.problems(state, now_ms), review.WARNINGS_MAX)
    yield from _find_phone_problems(state)
    yield from _find_sign_in_problems(state, now_ms)
    for problem in islice(review.problems(state, now_ms), review.WARNINGS_MAX):
        if problem.kind != "group_unreadable" or problem.subject not in groups.gone_names(state, now_ms):
            yield warning(f"rule_{problem.kind}", problem.text, subject=problem.subject or problem.rule)


def _find_connector_problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    for lease in list_leases(state, now_ms):
        if lease.held or lease.name.startswith(NO_CONNECTORS) or lease.until_ms < now_ms - FORGOTTEN_MS:
            continue
        pause_ms = _pause_ms(_memory_of(state, lease.name))
        is_late = lease.until_ms + pause_ms < now_ms - HANDOVER_MS
        if pause_ms and not is_late:
            continue
        text = f"the connector {lease.name} is not running: start it; its log says why it stopped"
        # A connector that is not in the site file may have been run once, by hand.
        is_missed = state.read_packed(NEEDS, lease.name.encode()) is not None and is_late
        level = critical if lease.name in LEASE_OF.values() else warning if is_missed else notice
        yield level("connector_away", text, since_ms=lease.until_ms, subject=lease.name)


def _pause_ms(memory: _Memory) -> int:
    """How long a healthy connector leaves its lease free. A directory connector holds it only during a run."""
    if not memory.begun_ms:
        return 0
    # Stored by 0.4.0: no interval, which is a day at most.
    return DAY_MS if memory.pause_s is None else min(memory.pause_s * 1000, DAY_MS)


def _memory_of(state: State, name: str) -> _Memory:
    """A directory connector's run state. It is empty for other kinds of connectors, which store other formats."""
    connector = state.read(CONNECTORS, name.encode())
    try:
        return _Memory() if connector is None else _memory.decode(connector.memory)
    except msgspec.DecodeError, UnicodeDecodeError:
        return _Memory()


def own_user_of(state: State, lease: str) -> str:
    """The user who was synchronized from the account in `bind_name`, as far as the connector has noticed one."""
    return _memory_of(state, lease).own_user


def _is_mail_paced(state: State, now_ms: int) -> bool:
    """Whether a working connector spreads invitations over days. While they wait, it stores its count every hour."""
    stored = state.read(CONNECTORS, b"mail")
    if stored is None or stored.updated_ms < now_ms - HOUR_MS - MAIL_WAITS_MS:
        return False
    try:
        memory = msgspec.json.decode(stored.memory, type=daily_limit.Memory)
    except msgspec.DecodeError:
        return False
    return bool(memory.sent) and not memory.trouble


def _find_mail_problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    failed = mail_reads.count_failed(state)
    if failed:
        text = (
            "emails could not be delivered: `watchword mail status` says why; `watchword mail retry` sends them again"
        )
        yield notice("mail_failed", text, count=failed)
    tables = (AWAITED_MAILS, NOTICE_MAILS) if _is_mail_paced(state, now_ms) else (MAILS,)
    oldest = min((key for table in tables for key in islice(state.keys_from(table, b""), 1)), default=None)
    mail = None if oldest is None else state.read(MAILS, oldest)
    if mail is not None and mail.created_ms < now_ms - MAIL_WAITS_MS:
        text = "emails are queued: check that the email connector is running and can reach the mail server"
        yield warning("mail_waits", text, since_ms=mail.created_ms, count=mail_reads.count_waiting(state))


def _find_waiting_disconnects(state: State, lease: str, otherwise: str) -> Iterator[SiteProblem]:
    for waiting in receipts.list_waiting(state, lease):
        subject = f"{lease} {waiting.application} {waiting.run}"
        option = "" if lease in {DIRECTORY, OF_SITE} else f" --lease {lease}"
        approve = f"watchword directory approve {waiting.run}{option}"
        text = (
            f"{counted(waiting.users, 'user')} lost access to {waiting.application}, and may"
            f" still be connected:"
            f" run `{approve}` to disconnect them, or {otherwise}"
        )
        yield warning("disconnects_wait", text, subject=subject, run=waiting.run, count=waiting.users)


def _find_directory_problems(state: State) -> Iterator[SiteProblem]:
    for key in state.keys(CONNECTORS):
        connector = state.read(CONNECTORS, key)
        name = key.decode()
        memory = _memory_of(state, name)
        run = memory.waiting
        directory = "the directory" if name == DIRECTORY else f"the directory {name}"
        if connector is not None and run is not None and run.run and run.run != connector.approved:
            users = counted(run.departures, "user")
            text = f"{users} left {directory}, or lost a phone number there: approve the change, or fix the directory"
            yield warning("run_waits", text, subject=name, run=run.run, count=run.departures, since_ms=memory.begun_ms)
        yield from _find_waiting_disconnects(state, name, f"fix {directory}")
        if memory.error:
            text = f"{directory} can't be synchronized: {memory.error}"
            level = critical if ACCOUNT_REFUSED in memory.error else warning
            yield level("run_failed", text, subject=name, since_ms=memory.begun_ms, cause=memory.error)
        if having := [f'"{each.who}"' for each in (*memory.hidden, *memory.told) if each.trouble == "well_known"]:
            text = (
                f"{directory} selects users by a group with a member such as Authenticated Users, which counts as "
                f"nobody: add Domain Users to {', '.join(having)} instead"
            )
            yield warning("directory_well_known", text, subject=name)
        for trouble in sorted(_TROUBLES.keys() & memory.troubles):
            text = f"{directory} {_TROUBLES[trouble]}; `watchword directory status` has details"
            yield warning(f"directory_{trouble}", text, subject=name)


def _find_phone_problems(state: State) -> Iterator[SiteProblem]:
    for lease in sorted(LEASE_OF.values()):
        for route in routes_of(state, lease):
            if route.error:
                text = f"the route {route.name} of {lease} is failing: {route.error}; see `watchword phones status`"
                yield warning("route_failed", text, subject=f"{lease} {route.name}", cause=route.error)
    for code, country in challenge_reads.list_countries(state):
        if country.closed_ms:
            text = f"{code} was closed automatically, as few sign-ins there succeeded: reopen it if that was no attack"
            yield warning("country_closed_itself", text, subject=code, since_ms=country.closed_ms)


def _find_sign_in_problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    if waiting := state.count(WAITING_CHANGES):
        text = "a directory wants to change staff: review it with `watchword user approve`"
        yield warning("change_waits", text, count=waiting)
    budget = state.settings.failure_budget_hour
    for application, failures in failure_budget.list_used_up(state, budget, now_ms):
        until_ms = failure_budget.end_ms(now_ms)
        text = (
            f"the failure budget of {budget:,} sign-ins without a password is used up, so codes from new IP addresses"
            f" are refused until {datetime.fromtimestamp(until_ms // 1000, UTC):%H:%M} UTC: look for an attack with"
            " `watchword events`, or raise the setting failure_budget_hour"
        )
        yield critical("failure_budget", text, subject=application, count=failures, until_ms=until_ms)


def find_client_problems(state: State, identity: str, now_ms: int) -> Iterator[SiteProblem]:
    client = get_client(state, identity)
    if client is None or client.revoked_ms or not client.certificates:
        return
    until_ms = max(each.valid_until_ms for each in client.certificates)
    if now_ms - FORGOTTEN_MS < until_ms < now_ms + ENDS_SOON_MS:
        yield certificate_ends(client.name, until_ms, now_ms, "renew it with `watchword client renew` where it is used")


def find_api_key_problems(state: State, name: str, now_ms: int) -> Iterator[SiteProblem]:
    """A key that was made for less than a month may be meant to expire, so its problem is mild and ends with it."""
    key = state.read(API_KEYS, name.encode())
    if key is None or key.revoked_ms:
        return
    is_temporary = key.expires_ms - key.created_ms <= ENDS_SOON_MS
    if now_ms - (0 if is_temporary else FORGOTTEN_MS) < key.expires_ms < now_ms + ENDS_SOON_MS:
        text = f"the API key {name} is expiring: add another with `watchword api-key add`, and then revoke this one"
        level = critical if key.expires_ms < now_ms + ENDS_CRITICAL_MS and not is_temporary else warning
        yield level("api_key_ends", text, until_ms=key.expires_ms, subject=name)
