"""Makes Back and Reload show the present step of a sign-in, and keeps passwords and proofs out of a browser's history.

A form is answered by a redirect to a URL that only names the sign-in. The page itself waits in that sign-in's cookie,
which is replaced by a mark when the browser leaves for the application.

Some sign-in windows keep no cookies, and some pages are too large for one. Such a page is sent directly, with a script
that replaces its entry in the history. Programs such as monitoring checks also get pages directly, because they have no
history and might not follow redirects.

After the end, only the last form works again, for a second click, and only while the browser may still show it. A
redirect to the application leaves no form in the history. A page that posts the result does, unless its script runs. So
without scripts, that page loads a style sheet which ends the repeats.
"""

import re
import secrets
import zlib
from collections.abc import Awaitable, Callable
from hashlib import blake2b
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from frontends.sign_in.questions import ASKED_S, Question
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.pages import Page, View
from frontends.web.second_factor import expired
from frontends.web.site import Site
from frontends.web.visits import forget, put

PREFIX: Final = "__Host-sign-in-"
# Another site's post carries no cookies, so old ones can't be removed then. All first pages share this one.
FIRST: Final = f"{PREFIX}first"
_NAME: Final = re.compile(rf"{PREFIX}[A-Za-z0-9_-]+")
CHARACTERS_MAX: Final = 3_800  # of all these cookies together, since proxies limit the size of headers
REPEAT_S: Final = 10  # after the end, a second click on the last button still gets the same result
_PURPOSES: Final = {"first": "{} first factor", "step": "{} step", "page": "{}"}  # of the pages' sealed fields


class _AnyPage(msgspec.Struct, frozen=True, array_like=True):
    """The beginning of every page's sealed state."""

    question: Question


class _Cookie(msgspec.Struct, frozen=True, array_like=True):
    """`view` is a compressed View, or empty if the present page was sent directly.

    `last` is a digest of the page whose form has ended the sign-in, for as long as that form may be repeated.
    """

    view: bytes = b""
    ended_s: int = 0
    last: bytes = b""


def _is_program(request: Request) -> bool:
    """Browsers list media types in the Accept header. Most HTTP libraries omit it or send `*/*`."""
    return request.headers.get("accept", "*/*") == "*/*"


class History:
    """Wraps the pages of one service. `purpose` and `action` are as for `SignInPage`."""

    def __init__(self, site: Site, purpose: str, action: str) -> None:
        self._site = site
        self._purpose = purpose
        self._action = action

    async def start(
        self, question: Question, request: Request, ask: Callable[[Question, Request], Awaitable[Response]]
    ) -> Response:
        """Respond to the application's request. A server of release 0.4.0 would not know the redirect's URL."""
        if not self._site.sign_ins.is_upgraded:
            return await ask(question, request)
        tab = secrets.token_urlsafe(9)
        answer = await ask(msgspec.structs.replace(question, tab=tab), request)
        is_posted = request.method == "POST"
        if is_posted:
            self._replace_entry(answer, tab)
        put(answer, FIRST, (is_posted and self._with_view(answer, tab)) or self._without_view(answer, tab), ASKED_S)
        return answer

    async def answer(self, request: Request, pages: Callable[[Request], Awaitable[Response]]) -> Response:
        """Respond to any request to `action`."""
        is_post = request.method == "POST"
        is_view = not is_post and "view" in request.query_params
        tab, page = (request.query_params["view"][:64], b"") if is_view else await self._page_of(request)
        cookie = self._opened(request, PREFIX + tab, tab) or self._opened(request, FIRST, tab)
        if is_view and "shown" in request.query_params:
            style = Response(media_type="text/css")
            if cookie and cookie.last:
                put(style, PREFIX + tab, self._sealed(_Cookie(ended_s=cookie.ended_s), tab), ASKED_S)
            return style
        if cookie and cookie.ended_s and not self._is_second_click(cookie, page):
            advice = said("To sign in again, start from the application.")
            return self._site.pages.problem(410, said("This sign-in has ended"), advice)
        if is_view:
            view = msgspec.msgpack.decode(zlib.decompress(cookie.view), type=View) if cookie and cookie.view else None
            return expired(self._site) if view is None else self._site.pages.show(view)
        answer = await pages(request)
        is_poll = request.headers.get("sec-fetch-mode", "navigate") != "navigate" or answer.status_code == 202
        if not is_post and (is_poll or not tab):
            return answer
        if not tab or (cookie and cookie.ended_s) or not any(map(_NAME.fullmatch, request.cookies)):
            return self._replace_entry(answer, tab if cookie else "")
        if _is_program(request) or (view_cookie := self._with_view(answer, tab)) is None:
            return self._keep(request, self._replace_entry(answer, tab), tab, self._without_view(answer, tab, page))
        redirect = RedirectResponse(f"{self._action}?view={tab}", 303)
        redirect.raw_headers += [each for each in answer.raw_headers if each[0] == b"set-cookie"]
        return self._keep(request, redirect, tab, view_cookie)

    def _is_second_click(self, cookie: _Cookie, page: bytes) -> bool:
        return bool(page) and page == cookie.last and self._site.now_s() < cookie.ended_s + REPEAT_S

    async def _page_of(self, request: Request) -> tuple[str, bytes]:
        """The sign-in's tab, and a digest of the page that has sent the request."""
        fields = await form_of(request) if request.method == "POST" else request.query_params
        for name, purpose in _PURPOSES.items():
            if name in fields and (
                page := self._site.forms.open(purpose.format(self._purpose), fields[name], _AnyPage)
            ):
                return page.question.tab, blake2b(fields[name].encode(), digest_size=8).digest()
        return "", b""

    def _leaves(self, answer: Response) -> bool:
        """Whether this sends the browser to the application."""
        if isinstance(answer, Page):
            return bool(answer.view.values.get("action", self._action) != self._action)
        return not answer.headers.get("location", "/").startswith("/")

    def _replace_entry(self, answer: Response, tab: str) -> Response:
        if isinstance(answer, Page):
            self._site.pages.amend(answer, history_url=f"{self._action}?view={tab}")
        return answer

    def _with_view(self, answer: Response, tab: str) -> str | None:
        """The cookie that holds this page. None if it is no page, has the application's result, or doesn't fit."""
        if not isinstance(answer, Page) or self._leaves(answer):
            return None
        sealed = self._sealed(_Cookie(zlib.compress(msgspec.msgpack.encode(answer.view), 1)), tab)
        return sealed if len(sealed) <= CHARACTERS_MAX else None

    def _without_view(self, answer: Response, tab: str, page: bytes = b"") -> str:
        ended = _Cookie(ended_s=int(self._site.now_s()), last=page)
        return self._sealed(ended if self._leaves(answer) else _Cookie(), tab)

    def _sealed(self, cookie: _Cookie, tab: str) -> str:
        return self._site.forms.seal(f"{self._purpose} view {tab}", cookie, ASKED_S)

    def _opened(self, request: Request, name: str, tab: str) -> _Cookie | None:
        sealed = request.cookies.get(name)
        return self._site.forms.open(f"{self._purpose} view {tab}", sealed, _Cookie) if sealed else None

    def _keep(self, request: Request, answer: Response, tab: str, sealed: str) -> Response:
        """Set a sign-in's cookie, and remove the oldest ones that don't fit beside it. Browsers list those first."""
        put(answer, PREFIX + tab, sealed, ASKED_S)
        room = CHARACTERS_MAX - len(sealed)
        for name, value in reversed(request.cookies.items()):
            if _NAME.fullmatch(name) and name != PREFIX + tab:
                if len(name) + len(value) > room or (name == FIRST and self._opened(request, FIRST, tab)):
                    forget(answer, name)
                else:
                    room -= len(name) + len(value)
        return answer
