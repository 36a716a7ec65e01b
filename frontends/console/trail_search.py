"""What the searches for sign-ins and for changes share: their filters, their warnings and their export."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response

from frontends.console.application_names import names_of
from frontends.console.clock import Clock
from frontends.console.pages import Staff, address, number_in
from frontends.console.workbook import ROWS_MAX, Cell, download, workbook
from frontends.web.languages import said, translated
from watchword import addresses, errors
from watchword.user_search import Meant, user_meant
from watchword.v1.console_pb2 import FoundPerson, TrailCoverage, TrailGap

SHOWN: Final = 100
PAGE_MAX: Final = 1_000
UNNAMED: Final = "-"  # as an application: the sign-ins for which none was named
TIMES: Final = ("first", "last", "since", "until")  # days from the form, and milliseconds from the dashboard's links
FIELDS: Final = (*TIMES, "user", "application", "address", "answer", "reason", "method", "by", "rule", "kind")
LAST_MS: Final = 32_503_680_000_000  # the year 3000
# How many days ago each period begins and ends.
PERIODS: Final = {said("Today"): (0, 0), said("Yesterday"): (1, 1), said("7 days"): (6, 0), said("30 days"): (29, 0)}
INVALID: Final = said("This search isn’t valid. Check the dates and the names.")
MISSING_BETWEEN: Final = said("Entries between %(since)s and %(until)s may be missing.")
MISSING_BEFORE: Final = said("Entries before %(until)s may be missing.")
MISSING_AFTER: Final = said("The latest entries may be missing.")
MISSING_SINCE: Final = said("Entries after %(since)s may be missing.")
OLD_SIDE: Final = said("This concerns only the cluster that a failover or a restore has replaced.")
NOWHERE: Final = said("No reachable node has a complete audit trail for this search.")
TRUNCATED: Final = said("Only the latest %(number)s entries were exported. Choose a shorter period for the others.")

OUTSIDE_SCOPE: Final = said("This user isn’t in a group that you manage. Ask the user’s helpdesk or an operator.")
AMBIGUOUS: Final = said("Several users match “%(text)s”. Choose one.")
# Why nothing was found, by the field whose text names nothing that is known.
UNKNOWN: Final = {
    "user": said("No user has the name or email address “%(text)s”. For a deleted user, enter the user name."),
    "by": said("No user is called “%(text)s”, and no certificate or API key with this name matches the search."),
    "application": said("No application is called “%(text)s”."),
    "address": said("“%(text)s” is neither an IP address nor a network such as 192.0.2.0/24."),
}
CANDIDATES_SHOWN: Final = 25


class Found[Row](NamedTuple):
    """A page of results. Without `coverage`, it is not known to be complete, and `problem` says why."""

    rows: Sequence[Row] = ()
    token: str = ""
    coverage: TrailCoverage | None = None
    problem: str = ""


@dataclass(frozen=True, slots=True)
class Search:
    """A search on the page `path`. `asked` are the nonempty FIELDS, and `names` the applications' names by ID.

    `users` says whom the fields `user` and `by` mean. Text that names nothing known is still searched for as it is,
    because the trail also has former applications, names that no user has, and addresses of other forms.
    """

    path: str
    staff: Staff
    asked: Mapping[str, str]
    names: Mapping[str, str]
    users: Mapping[str, Meant] = field(default_factory=dict)

    @classmethod
    async def from_request(cls, path: str, request: Request, staff: Staff) -> Search:
        asked = {name: text for name in FIELDS if (text := request.query_params.get(name, "").strip())}
        if "first" in asked or "last" in asked:
            asked = {name: text for name, text in asked.items() if name not in ("since", "until")}
        users = {name: await _resolve_user(staff, name, text) for name, text in asked.items() if name in ("user", "by")}
        return cls(path, staff, asked, await names_of(staff), users)

    def user(self, name: str) -> str:
        """Return the user name to search for in the field `user` or `by`."""
        return self.users.get(name, Meant()).user_id or self.asked.get(name, "")

    def candidates(self) -> list[tuple[FoundPerson, str]]:
        """Return the users who may be meant, each with the link to this search for that user."""
        return [
            (each, self.link(**{name: each.user_id}))
            for name, meant in self.users.items()
            if not meant.user_id
            for each in meant.candidates[:CANDIDATES_SHOWN]
        ]

    def _unknown(self) -> list[str]:
        """Return the fields whose text names nothing that is known."""
        application = self.asked.get("application", "").casefold()
        address = self.asked.get("address", "")
        known = {"", UNNAMED, "portal", "console", *(each.casefold() for pair in self.names.items() for each in pair)}
        return [
            *(name for name, meant in self.users.items() if not meant.user_id),
            *(["application"] if application not in known else []),
            *(["address"] if address and not addresses.is_address_or_network(address) else []),
        ]

    def link(self, **changed: str) -> str:
        return address(self.path, **{**self.asked, **changed})

    def application(self, recorded: str) -> str:
        """Return the display name of an event's application."""
        return self.names.get(recorded.casefold(), recorded)

    def exact_ms(self, name: str) -> int:
        return min(number_in(self.asked, name), LAST_MS)

    def periods(self) -> dict[str, str]:
        """Return the links to the same search in the usual periods, by their labels."""
        today = self.staff.clock.now.date()
        links = {}
        others = {name: text for name, text in self.asked.items() if name not in TIMES}
        for label, days in PERIODS.items():
            first, last = (str(today - timedelta(days=each)) for each in days)
            links[label] = address(self.path, first=first, last=last, **others)
        return {**links, said("Any time"): address(self.path, **others)}

    def _filters(self) -> dict[str, Any]:
        """Return the fields that both kinds of requests have. Raises ValueError or OverflowError for a wrong date."""
        asked = self.asked
        clock = self.staff.clock
        since_ms = self.exact_ms("since")
        until_ms = self.exact_ms("until")
        if "first" in asked:
            since_ms = clock.start_ms(date.fromisoformat(asked["first"]))
        if "last" in asked:
            until_ms = max(1, clock.start_ms(date.fromisoformat(asked["last"]) + timedelta(days=1)))
        if 0 < until_ms <= since_ms:
            raise ValueError("the period ends before it begins")
        return {
            "user_id": self.user("user"),
            "applications": self._applications(),
            "address": asked.get("address", ""),
            "since_ms": since_ms,
            "until_ms": until_ms,
        }

    def _applications(self) -> list[str]:
        """Events name an application by its ID or by its display name, so either finds both."""
        typed = self.asked.get("application", "").casefold()
        if typed in ("", UNNAMED):
            return [""] if typed else []
        same = (pair for pair in self.names.items() if typed in map(str.casefold, pair))
        return sorted({typed, *(name for pair in same for name in pair)})

    async def page[Row](self, read: Read[Row], token: str, size: int = SHOWN) -> Found[Row]:
        try:
            filters = self._filters()
        except ValueError, OverflowError:
            return Found(problem=INVALID)
        if any(each.is_ambiguous for each in self.users.values()):
            return Found()
        try:
            found = await read(self, {**filters, "page_token": token, "page_size": size})
        except errors.InvalidArgument:
            return Found(problem=INVALID)
        except errors.WatchwordError as error:
            if error.reason != "OUTSIDE_SCOPE":
                raise
            return Found() if "user" in self._unknown() else Found(problem=OUTSIDE_SCOPE)
        return found

    def warnings(self, *pages: Found[Any]) -> list[str]:
        """Say why these pages may be incomplete."""
        gaps = [gap_text(gap, self.staff.clock) for page in pages if page.coverage for gap in page.coverage.gaps]
        problems = [translated(page.problem) for page in pages if page.problem]
        if not problems and not any(page.rows for page in pages):
            problems = [
                translated(self._explain_unknown_user(each)) % {"text": self.asked[each]} for each in self._unknown()
            ]
        return list(dict.fromkeys([*problems, *gaps, *([translated(NOWHERE)] if gaps else [])]))

    def _explain_unknown_user(self, name: str) -> str:
        return AMBIGUOUS if self.users.get(name, Meant()).is_ambiguous else UNKNOWN[name]

    async def export[Row](self, read: Read[Row], columns: Mapping[str, Callable[[Row], Cell]], name: str) -> Response:
        """Export up to ROWS_MAX rows. If any may be missing, the file's name and its last rows say so."""
        pages: list[Found[Row]] = []
        rows: list[Sequence[Cell]] = []
        token = ""
        while not pages or (token and len(rows) < ROWS_MAX):
            pages.append(await self.page(read, token, min(PAGE_MAX, ROWS_MAX - len(rows))))
            rows += [[cell(row) for cell in columns.values()] for row in pages[-1].rows]
            token = pages[-1].token
        notes = self.warnings(*pages) + ([translated(TRUNCATED) % {"number": ROWS_MAX}] if token else [])
        table = await asyncio.to_thread(workbook, [*map(translated, columns)], [*rows, *([each] for each in notes)])
        return download(table, f"{name}-incomplete" if notes else name)


type Read[Row] = Callable[[Search, dict[str, Any]], Awaitable[Found[Row]]]


async def _resolve_user(staff: Staff, name: str, text: str) -> Meant:
    with suppress(errors.InvalidArgument):  # the search itself then says so
        meant = await user_meant(staff.client, text)
        # A certificate is often named after its owner, so a single word must not turn into that user's name.
        may_be_certificate = name == "by" and meant.candidates and not {" ", "@"} & {*text}
        return Meant("", meant.candidates) if may_be_certificate else meant
    return Meant()


def gap_text(gap: TrailGap, clock: Clock) -> str:
    since, until = (f"{clock.day(at)} {at:%H:%M}" for at in map(clock.at, (gap.since_ms, gap.until_ms)))
    if gap.until_ms:
        text = MISSING_BETWEEN if gap.since_ms else MISSING_BEFORE
    else:
        text = MISSING_SINCE if gap.since_ms else MISSING_AFTER
    return translated(text) % {"since": since, "until": until} + f" {translated(OLD_SIDE)}" * gap.old_side
