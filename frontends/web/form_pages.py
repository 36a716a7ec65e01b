"""The base class for services in which a user moves through several pages with forms.

Each form posts to the URL of its page, and the response is a redirect (303), so reloading a page repeats nothing.
A form that is refused comes back at once, with its entries.
"""

import functools
import secrets
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, ClassVar, Final, NamedTuple
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from frontends.web import languages
from frontends.web.site import WebSite, to_base
from frontends.web.visits import SealedVisit, Visits, put
from watchword import errors

LANGUAGE_S: Final = 365 * 86_400
ATTEMPT_MAX: Final = 64

# The query of the page that is being served, for the links that switch the language. None for the answer to a form,
# which a link can't bring back.
_query: Final[ContextVar[tuple[tuple[str, str], ...] | None]] = ContextVar("query", default=None)

type Answer[AVisit] = Callable[[Request, AVisit], Awaitable[Response]]
Endpoint = Callable[[Request], Awaitable[Response]]


class RefusedForm(NamedTuple):
    """What was typed, and the field that the notice is about. Templates put back no password, PIN, code or secret."""

    entries: Mapping[str, str]
    field: str = ""


@dataclass(frozen=True, slots=True)
class FormPages[AVisit: SealedVisit](ABC):
    """A service's pages. `service` is the folder of the templates. `done` and `wrong` map each `notice` to its text."""

    service: ClassVar[str]
    done: ClassVar[Mapping[str, str]]
    wrong: ClassVar[Mapping[str, str]]

    site: WebSite
    visits: Visits[AVisit]

    @abstractmethod
    def refused(self, error: errors.WatchwordError, visit: AVisit) -> Response:
        """Respond to a refusal by the cluster. Raises the error again if it has no meaning for users."""

    def route(self, path: str, show: Answer[AVisit], send: Answer[AVisit] | None = None) -> tuple[Route, ...]:
        """Return the routes for a page and its form."""
        routes = [Route(path, self._endpoint(show), methods=["GET"])]
        if send is not None:
            routes.append(Route(path, self._endpoint(send), methods=["POST"]))
        return tuple(routes)

    def form(self, path: str, send: Answer[AVisit]) -> Route:
        """Return the route for a form that is shown on another page."""
        return Route(path, self._endpoint(send), methods=["POST"])

    def _endpoint(self, page: Answer[AVisit]) -> Endpoint:
        @functools.wraps(page)
        async def endpoint(request: Request) -> Response:
            if (elsewhere := to_base(request, self.site.base)) is not None:
                return elsewhere
            query = tuple(each for each in request.query_params.multi_items() if each[0] != "language")
            tag = languages.first_supported_language([request.query_params.get("language", "")])
            if tag and request.method == "GET":
                same_page = request.scope["path"] + (f"?{urlencode(query)}" if query else "")
                return language_set(RedirectResponse(same_page, 303), tag)
            _query.set(query if request.method == "GET" else None)
            visit = self.visits.read_visit(request)
            try:
                return await page(request, visit)
            except errors.WatchwordError as error:
                return self.refused(error, visit)

        return endpoint

    def go(self, path: str, visit: AVisit) -> Response:
        """Redirect to another page of this site. `path` must never come from the request."""
        answer = RedirectResponse(path, 303)
        self.visits.store_in_cookie(answer, visit)
        return answer

    def show(self, page: str, visit: AVisit, *, refused: RefusedForm | None = None, **values: Any) -> Response:
        """Render a page. The visit's notice is shown once, and then cleared."""
        answer = self.site.pages.answer(
            f"{self.service}/pages/{page}.html",
            visit=visit,
            attempt=secrets.token_hex(12),
            problem=self.wrong.get(visit.notice, ""),
            done=self.done.get(visit.notice, ""),
            languages={tag: languages.NAMES.get(tag, tag) for tag in languages.tags()},
            language_links=_link_languages(),
            refused=refused or RefusedForm({}),
            **values,
        )
        if visit.notice:
            self.visits.store_in_cookie(answer, visit.but(notice=""))
        return answer

    def request_id(self, form: Mapping[str, str], *parts: str) -> str:
        """Derive a request id that is the same if a form is submitted twice, so that the cluster applies it once."""
        return self.site.forms.request_id(self.service, form.get("attempt", "")[:ATTEMPT_MAX], *parts)


def _link_languages() -> dict[str, str]:
    """The URL that shows the present page in each language."""
    query = _query.get()
    return {} if query is None else {tag: f"?{urlencode([*query, ('language', tag)])}" for tag in languages.tags()}


def language_set(answer: Response, tag: str) -> Response:
    put(answer, languages.COOKIE, tag, LANGUAGE_S)
    return answer


def shown_time(at_ms: int) -> Mapping[str, str]:
    """Format a time: `iso` for the script, which shows it in the user's time zone, and `text` as a fallback."""
    at = datetime.fromtimestamp(at_ms / 1000, UTC)
    return {"iso": at.isoformat(timespec="seconds"), "text": f"{at:%Y-%m-%d %H:%M} UTC"}
