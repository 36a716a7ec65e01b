"""Code shared by all console pages: the cluster client, the staff session, and error handling."""

import functools
import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, cast
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from frontends.console import manual
from frontends.console.clock import Clock
from frontends.console.notices import DONE, WRONG, notice_for
from frontends.console.visit import ConsoleVisit
from frontends.console.words import ROLES
from frontends.sign_in.sessions import Passwords
from frontends.web.form_pages import FormPages, RefusedForm
from frontends.web.forms import form_of, is_upload
from frontends.web.languages import said
from watchword import errors
from watchword.internal_client import InternalClient
from watchword.v1 import administration_pb2 as administration

APPLICATION: Final = "console"
START: Final = "/console"
SIGN_IN: Final = "/console/sign-in"
PASSWORD: Final = "/console/password"  # noqa: S105 - a page
NEXT_MAX: Final = 1_000
PROOF_GOOD_S: Final = 600  # for a bypass
PASSKEY_GOOD_S: Final = 420  # to open a form; the cluster allows 10 minutes, so 3 remain to fill it in


@dataclass(frozen=True, slots=True)
class Staff:
    """The signed-in staff member. Calls through `client` are made on this user's behalf."""

    visit: ConsoleVisit
    client: InternalClient
    clock: Clock
    refused: RefusedForm | None = None

    @property
    def is_operator(self) -> bool:
        return self.visit.role == administration.ROLE_OPERATOR

    @property
    def may_change(self) -> bool:
        return self.visit.role != administration.ROLE_AUDITOR

    @property
    def reads_all(self) -> bool:
        return self.visit.role != administration.ROLE_HELPDESK

    def with_notice(self, notice: str) -> Staff:
        """Return a copy with a notice, for a page that is shown without a redirect."""
        return replace(self, visit=self.visit.but(notice=notice))

    def with_refusal(self, form: Mapping[str, str], notice: str, field: str = "") -> Staff:
        """Return a copy with which a form is shown again, with its entries, and with `field` marked."""
        return replace(self.with_notice(notice), refused=RefusedForm(form, field))


Page = Callable[[Any, Request, Staff], Awaitable[Response]]


@dataclass(frozen=True, slots=True)
class Console(FormPages[ConsoleVisit]):
    """The base of the console's pages. `client` has the `console` role; `passwords` is None without a directory."""

    service = "console"
    done = DONE
    wrong = WRONG

    client: InternalClient
    passwords: Passwords | None = None

    def refused(self, error: errors.WatchwordError, visit: ConsoleVisit) -> Response:
        match error.reason:
            case "SESSION_OVER":
                return self.go(SIGN_IN, ConsoleVisit(user=visit.user, next=visit.next, notice="session_over"))
            case "PASSWORD_NEEDED" if self.passwords is not None:
                return self.go(PASSWORD, visit.but(password_due=True))
            case "PASSWORD_NEEDED":
                return self.go(SIGN_IN, ConsoleVisit(user=visit.user, next=visit.next, notice="code_alone"))
            case "PASSKEY_NEEDED":
                return self.go(SIGN_IN, visit.but(notice="passkey_needed"))
        notice = notice_for(error)
        return self.back(visit, notice) if notice else self.unavailable(error)

    def unavailable(self, error: errors.WatchwordError) -> Response:
        self.site.log.warning("no_decision", why=error.reason)
        text = said("Reload this page in a minute. If the problem persists, an operator should run “watchword status”.")
        return self.site.pages.problem(503, said("The nodes are not responding"), text)

    def back(self, visit: ConsoleVisit, notice: str) -> Response:
        """Redirect back to the form's page, and show a notice there."""
        return self.go(visit.next or START, visit.but(next="", notice=notice))

    def page(self, page: str, staff: Staff, **values: Any) -> Response:
        """Render a page for a signed-in staff member."""
        rights = {"is_operator": staff.is_operator, "reads_all": staff.reads_all, "may_change": staff.may_change}
        rights["lacks_passkey"] = self.lacks_passkey(staff)
        return self.show(
            page,
            staff.visit,
            clock=staff.clock,
            roles=ROLES,
            manual=manual,
            page_name=page,
            refused=staff.refused,
            **rights,
            **values,
        )

    def has_passkey(self, visit: ConsoleVisit) -> bool:
        """Whether the session's passkey is recent enough to begin a change that needs one."""
        return visit.by_passkey and self.site.now_s() - visit.proved_s <= PASSKEY_GOOD_S

    def lacks_passkey(self, staff: Staff) -> bool:
        """Whether an operator must use a passkey before changing local groups or security settings."""
        return staff.is_operator and staff.visit.access_needs_passkey and not self.has_passkey(staff.visit)

    def staff(self, request: Request, visit: ConsoleVisit) -> Staff:
        unattended = request.headers.get("x-unattended") == "1"
        client = self.client.with_session(visit.session, unattended=unattended)
        return Staff(visit, client, Clock.from_request(request, self.site.now_s()))


def requires_session(page: Page) -> Callable[[Any, Request, ConsoleVisit], Awaitable[Response]]:
    """Decorate a page that requires a session.

    A user who must sign in again returns to the requested page, or to the form's page after a form submission.
    """

    @functools.wraps(page)
    async def guarded_page(self: Any, request: Request, visit: ConsoleVisit) -> Response:
        console = cast("Console", self.console)
        visit = visit.but(next=await own_address(request))
        if not visit.session:
            return console.go(SIGN_IN, ConsoleVisit(next=visit.next, notice=visit.notice))
        if visit.password_due:
            return console.go(PASSWORD, visit)
        try:
            return await page(self, request, console.staff(request, visit))
        except errors.WatchwordError as error:
            if request.method != "GET":
                return console.refused(error, visit)
            if request.url.path == START and notice_for(error):  # going there again would be a loop
                return console.unavailable(error)
            return console.refused(error, visit.but(next="") if notice_for(error) else visit)

    return guarded_page


async def own_address(request: Request) -> str:
    """Return the current page's path, or for a form submission the path of the form's page."""
    if request.method == "POST" and not is_upload(request):
        path = (await form_of(request)).get("back", "")
    else:
        path = address(request.url.path, **request.query_params)
    is_ours = path == START or path.startswith((f"{START}/", f"{START}?"))
    return path if is_ours and len(path) <= NEXT_MAX else START


def recently_proved(page: Page) -> Page:
    """Decorate a page that requires recent authentication. Apply it below `requires_session`."""

    @functools.wraps(page)
    async def guarded_page(self: Any, request: Request, staff: Staff) -> Response:
        console = cast("Console", self.console)
        if console.site.now_s() - staff.visit.proved_s > PROOF_GOOD_S:
            return console.go(SIGN_IN, staff.visit.but(notice="proof_needed"))
        return await page(self, request, staff)

    return guarded_page


def _only_for(is_allowed: Callable[[Staff], bool]) -> Callable[[Page], Page]:
    """Make a decorator for the forms that only some roles can submit. Apply it below `requires_session`."""

    def decorate(page: Page) -> Page:
        @functools.wraps(page)
        async def guarded_page(self: Any, request: Request, staff: Staff) -> Response:
            if not is_allowed(staff):
                return cast("Console", self.console).back(staff.visit.but(next=""), "not_allowed")
            return await page(self, request, staff)

        return guarded_page

    return decorate


for_operators: Final = _only_for(lambda staff: staff.is_operator)
not_for_auditors: Final = _only_for(lambda staff: staff.may_change)


def with_passkey(page: Page) -> Page:
    """Decorate a form whose change needs an operator's recent passkey, so that the user learns it before typing.

    The cluster enforces both. Apply this below `requires_session`.
    """

    @functools.wraps(page)
    async def guarded_page(self: Any, request: Request, staff: Staff) -> Response:
        console = cast("Console", self.console)
        if not console.has_passkey(staff.visit):
            return console.go(SIGN_IN, staff.visit.but(notice="passkey_needed"))
        return await page(self, request, staff)

    return for_operators(guarded_page)


def address(path: str, **query: str | int) -> str:
    """Build a URL from a path and the nonempty query parameters."""
    given = {name: value for name, value in query.items() if value}
    return f"{path}?{urlencode(given)}" if given else path


def number_in(form: Mapping[str, str], name: str) -> int:
    """Return a field's number, or 0 if it has none."""
    text = form.get(name, "")
    return int(text) if re.fullmatch(r"[0-9]{1,15}", text) else 0
