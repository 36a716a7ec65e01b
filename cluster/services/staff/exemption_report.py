"""The report of exemptions: every way in without a second factor, with its uses from the audit trail."""

from collections import Counter
from collections.abc import Generator, Iterable, Iterator, Mapping
from dataclasses import replace
from heapq import nsmallest
from ipaddress import ip_network
from itertools import chain, islice
from time import monotonic
from typing import Final, NamedTuple

from cluster.services.audit.event_source import EventPage, EventRecord, PagedEvents, Wanted
from cluster.services.rules.applications import Options
from cluster.services.rules.exemption_causes import ANY_APPLICATION, CAUSES, OFFLINE, RISKS
from cluster.services.rules.exemptions import OTHER_APPLICATIONS, Reach, Way
from cluster.services.rules.population import Side, Users
from cluster.services.rules.rule_file import schedule_text
from cluster.services.site.file_facts import display_name_of, texts_of
from cluster.services.staff.reports import Cells
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.names import client_name, fold_name
from cluster.state.core.records import Role
from cluster.state.core.results import BYPASS
from cluster.state.rules.records import Rule

COLUMNS: Final = ("application", "cause", "rule", "users", "others", "condition", "until_ms", "uses", "risk")
USER_COLUMNS: Final = ("risk", "application", "cause", "rule", "user")
NAMED_MAX: Final = 5  # users in a row of the exemptions
_LISTED_MAX: Final = 10  # entries of one condition
_EVENTS_AT_ONCE: Final = 5_000
_BY_EVENT: Final = {each.event: name for name, each in CAUSES.items() if each.event}
_SEARCHES: Final = (
    Wanted(kinds=frozenset({"verify"}), reason="ACCEPTED", method="BYPASS", token_id=BYPASS),
    Wanted(kinds=frozenset({"exempted", "forwarded", "setup_link_requested"})),
)
_UNITS_S: Final = {"d": 86_400, "h": 3_600, "m": 60, "s": 1}


class Uses(NamedTuple):
    """`counts` are by the application's recorded name. `page` has no events, but says what was searched."""

    counts: Counter[tuple[str, Way]]
    page: EventPage


def _cause_of(event: EventRecord) -> str | None:
    """The cause of which an event is a use. A setup link by email is none, since it needs the user's mailbox too."""
    if event.kind == "setup_link_requested" and event.subject != "page":
        return None
    return _BY_EVENT.get(event.token_id or event.kind)


async def uses_in(trail: PagedEvents, since_ms: int, until_ms: int, within_s: float) -> Uses:
    """Count from the newest event on. If the time runs out, the page's `older_ms` says how far that got."""
    counts = Counter[tuple[str, Way]]()
    total = EventPage((), None)
    began = monotonic()
    for number, search in enumerate(_SEARCHES, 1):
        wanted = replace(search, since_ms=since_ms, until_ms=until_ms)
        before = None
        until = began + within_s * number / len(_SEARCHES)
        while True:
            page = await trail.page(wanted, before, _EVENTS_AT_ONCE, max(0.0, until - monotonic()))
            for event in page.events:
                if cause := _cause_of(event):
                    counts[event.application, Way(cause, event.rule if CAUSES[cause].result else "")] += 1
            missing = tuple(dict.fromkeys((*total.missing, *page.missing)))
            total = replace(total, missing=missing, newest_index=max(total.newest_index, page.newest_index))
            if (before := page.older) is None or monotonic() >= until:
                break
        total = replace(total, older_ms=max(total.older_ms, page.older_ms if before else 0))
    return Uses(counts, total)


def rows_of(side: Side, found: Mapping[str, Mapping[Way, Reach]], uses: Uses) -> Iterator[Cells]:
    """A way that was used in the period has a row even if nobody has it anymore."""
    rules = {each.name: each for each in side.index.rules}
    order = list(CAUSES)
    counted = _count_by_application(side, found, uses)
    for name, ways in found.items():
        for way in sorted({*ways, *counted[name]}, key=lambda each: (order.index(each.cause), each.rule)):
            reach = ways.get(way)
            rule = rules.get(way.rule) if reach else None
            yield (
                name or OTHER_APPLICATIONS,
                *way,
                str(reach.users if reach else 0),
                "yes" if reach and reach.has_others else "no",
                "; ".join(_conditions(way, reach, rule, side.applications.get(name, {}))),
                str(rule.until_ms if rule else reach.until_ms if reach else 0),
                str(counted[name][way]) if CAUSES[way.cause].event else "",
                CAUSES[way.cause].risk,
            )


def named_users(found: Mapping[str, Mapping[Way, Reach]], exemptions: Iterable[Cells]) -> list[list[str]]:
    """The first users of each exemption. Exemptions share their lists of users, so each list is searched only once."""
    users = [_users_with(found, each) for each in exemptions]
    lists = {id(keys): keys for keys in chain(*users)}
    heads = {identity: nsmallest(NAMED_MAX, keys) for identity, keys in lists.items()}
    return [_first_names([heads[id(keys)] for keys in each], NAMED_MAX) for each in users]


def _users_with(found: Mapping[str, Mapping[Way, Reach]], exemption: Cells) -> Users:
    """An exemption is given as its application, cause and rule."""
    name, *way = exemption
    return found["" if name == OTHER_APPLICATIONS else name].get(Way(*way), Reach()).keys


def _first_names(users: Users, limit: int, after: str = "") -> list[str]:
    last = after.encode()
    return [each.decode() for each in nsmallest(limit, (key for key in chain(*users) if key > last))]


def user_rows(found: Mapping[str, Mapping[Way, Reach]], only: Cells, after: Cells, limit: int) -> list[Cells]:
    """The rows of exempt users that follow the row `after`, the most serious first. `only` selects one exemption."""
    every = ((CAUSES[way.cause].risk, name or OTHER_APPLICATIONS, *way) for name in found for way in found[name])
    rows: list[Cells] = []
    for entry in sorted(every, key=_place):
        if only in ((), entry[1:]) and (not after or _place(entry) >= _place(after[:-1])):
            last = after[-1] if entry == after[:-1] else ""
            rows += ((*entry, name) for name in _first_names(_users_with(found, entry[1:]), limit - len(rows), last))
    return rows


def _place(exemption: Cells) -> tuple[int, Cells]:
    return RISKS.index(exemption[0]), exemption


def credential_rows(state: State, now_ms: int) -> Generator[None, None, list[Cells]]:
    """A row for each front end's certificate or API key, which can name any application and so escape its rules."""
    found = []
    for key in tuple(state.keys(ROLES)):
        if (client := state.read(ROLES, key)) and Role.FRONTEND in client.roles and client.is_current(now_ms):
            until_ms = max((each.valid_until_ms for each in client.certificates), default=0)
            found.append((f"certificate: {client_name(key.decode())}", until_ms))
        yield
    for key in tuple(state.keys(API_KEYS)):
        if (api_key := state.read(API_KEYS, key)) and Role.FRONTEND in api_key.roles and api_key.is_valid(now_ms):
            found.append((f"API key: {key.decode()}", api_key.expires_ms))
        yield
    risk = CAUSES[ANY_APPLICATION].risk
    return [
        (OTHER_APPLICATIONS, ANY_APPLICATION, "", "", "no", name, str(until_ms), "", risk) for name, until_ms in found
    ]


def _count_by_application(side: Side, found: Mapping[str, Mapping[Way, Reach]], uses: Uses) -> dict[str, Counter[Way]]:
    """Events have an application's display name. If several applications share it, the uses count for each."""
    keys: dict[str, list[str]] = {}
    for name in found:
        keys.setdefault(fold_name(display_name_of(name, side.applications.get(name, {}))), []).append(name)
    counted = {name: Counter[Way]() for name in found}
    for (recorded, way), count in uses.counts.items():
        for name in keys.get(fold_name(recorded), [""]):
            alike = (e for e, reach in found[name].items() if e.cause == way.cause and way.rule in reach.names)
            counted[name][way if way in found[name] else min(alike, default=way)] += count
    return counted


def _conditions(way: Way, reach: Reach | None, rule: Rule | None, options: Options) -> Iterator[str]:
    """The console translates the words before each colon, and those that stand alone."""
    if reach is None:
        yield "no longer in effect"
        return
    if way.cause == OFFLINE:
        yield "also for disabled users until the copy on the PC expires"
        yield "at any time and from any network"
    networks = texts_of(options, way.cause) if way.cause == "exempt_networks" else ()
    seconds = options.get(way.cause) if way.cause.endswith("_s") else 0
    if rule is not None:
        networks = tuple(str(ip_network(each, strict=False)) for each in islice(rule.networks, _LISTED_MAX + 1))
        seconds = rule.remember_ms // 1000 if way.cause == "remember" else 0
        yield from _format_list("groups", rule.groups)
        yield from _format_list("named users", (str(len(rule.users)),) if rule.users else ())
        yield from _format_list("hours", (schedule_text(rule.schedule),) if rule.schedule else ())
    yield from _format_list("networks", networks)
    if isinstance(seconds, int) and seconds:
        yield next(f"duration: {seconds // size}{unit}" for unit, size in _UNITS_S.items() if seconds % size == 0)
    if reach.is_unconfirmed:
        yield "some memberships are unknown"


def _format_list(label: str, values: tuple[str, ...]) -> Iterator[str]:
    if values:
        yield f"{label}: {', '.join(values[:_LISTED_MAX])}{', …' * (len(values) > _LISTED_MAX)}"
