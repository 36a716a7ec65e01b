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
from hashlib import blake2b
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from frontends.sign_in.questions import ASKED_S
from frontends.web.languages import said
from frontends.web.page_context import PageContext
from frontends.web.pages import RenderedPage, View
from frontends.web.site import expired_page
from frontends.web.visits import forget, put

PREFIX: Final = "__Host-sign-in-"
# Another site's post carries no cookies, so old ones can't be removed then. All first pages share this one.
FIRST: Final = f"{PREFIX}first"
_NAME: Final = re.compile(rf"{PREFIX}[A-Za-z0-9_-]+")
CHARACTERS_MAX: Final = 3_800  # of all these cookies together, since proxies limit the size of headers
REPEAT_S: Final = 10  # after the end, a second click on the last button still gets the same result


class _TabCookie(msgspec.Struct, frozen=True, array_like=True):
    """`view` is a compressed View, or empty if the present page was sent directly.

    `last` is a digest of the page whose form has ended the sign-in, for as long as that form may be repeated.
    """

    view: bytes = b""
    ended_s: int = 0
    last: bytes = b""


def _is_program(request: Request) -> bool:
    """Browsers list media types in the Accept header. Most HTTP libraries omit it or send `*/*`."""
    return request.headers.get("accept", "*/*") == "*/*"


def new_tab() -> str:
    return secrets.token_urlsafe(9)


def copy_cookies(source: Response, target: Response) -> None:
    target.raw_headers += [each for each in source.raw_headers if each[0] == b"set-cookie"]


class BrowserHistory:
    """One request's view of the sign-in named `tab`. `sealed` is the step of the page that has sent the request."""

    def __init__(self, context: PageContext, tab: str, sealed: str = "") -> None:
        self._site = context.site
        self._request = context.request
        self._purpose = context.purpose
        self._action = context.action
        self._tab = tab
        self._page = blake2b(sealed.encode(), digest_size=8).digest() if sealed else b""
        self._cookie: _TabCookie | None = None

    def record_first(self, answer: Response) -> Response:
        """Complete the response to the application's request."""
        is_posted = self._request.method == "POST"
        if is_posted:
            self._replace_entry(answer, self._tab)
        put(answer, FIRST, (is_posted and self._with_view(answer)) or self._without_view(answer), ASKED_S)
        return answer

    def intercept(self) -> Response | None:
        """Respond to a later request in place of the steps, if it only wants the present page, or comes too late."""
        query = self._request.query_params
        is_view = self._request.method != "POST" and "view" in query
        if is_view:
            self._tab = query["view"][:64]
            self._page = b""
        cookie = self._cookie = self._unseal_cookie(PREFIX + self._tab) or self._unseal_cookie(FIRST)
        if is_view and "shown" in query:
            style = Response(media_type="text/css")
            if cookie and cookie.last:
                put(style, PREFIX + self._tab, self._seal_cookie(_TabCookie(ended_s=cookie.ended_s)), ASKED_S)
            return style
        if cookie and cookie.ended_s and not self._is_second_click(cookie):
            advice = said("To sign in again, start from the application.")
            return self._site.pages.problem(410, said("This sign-in has ended"), advice)
        if is_view:
            view = msgspec.msgpack.decode(zlib.decompress(cookie.view), type=View) if cookie and cookie.view else None
            return expired_page(self._site) if view is None else self._site.pages.show(view)
        return None

    def record(self, answer: Response) -> Response:
        """Complete or replace the response to a request that `intercept` has let pass."""
        request = self._request
        tab = self._tab
        cookie = self._cookie
        is_poll = request.headers.get("sec-fetch-mode", "navigate") != "navigate" or answer.status_code == 202
        if request.method != "POST" and (is_poll or not tab):
            return answer
        if not tab or (cookie and cookie.ended_s) or not any(map(_NAME.fullmatch, request.cookies)):
            return self._replace_entry(answer, tab if cookie else "")
        if _is_program(request) or (view_cookie := self._with_view(answer)) is None:
            return self._keep(self._replace_entry(answer, tab), self._without_view(answer))
        redirect = RedirectResponse(f"{self._action}?view={tab}", 303)
        copy_cookies(answer, redirect)
        return self._keep(redirect, view_cookie)

    def _is_second_click(self, cookie: _TabCookie) -> bool:
        return bool(self._page) and self._page == cookie.last and self._site.now_s() < cookie.ended_s + REPEAT_S

    def _leaves(self, answer: Response) -> bool:
        """Whether this sends the browser to the application."""
        if isinstance(answer, RenderedPage):
            return bool(answer.view.values.get("action", self._action) != self._action)
        return not answer.headers.get("location", "/").startswith("/")

    def _replace_entry(self, answer: Response, tab: str) -> Response:
        if isinstance(answer, RenderedPage):
            self._site.pages.amend(answer, history_url=f"{self._action}?view={tab}")
        return answer

    def _with_view(self, answer: Response) -> str | None:
        """The cookie that holds this page. None if it is no page, has the application's result, or doesn't fit."""
        if not isinstance(answer, RenderedPage) or self._leaves(answer):
            return None
        sealed = self._seal_cookie(_TabCookie(zlib.compress(msgspec.msgpack.encode(answer.view), 1)))
        return sealed if len(sealed) <= CHARACTERS_MAX else None

    def _without_view(self, answer: Response) -> str:
        ended = _TabCookie(ended_s=int(self._site.now_s()), last=self._page)
        return self._seal_cookie(ended if self._leaves(answer) else _TabCookie())

    def _seal_cookie(self, cookie: _TabCookie) -> str:
        return self._site.forms.seal(f"{self._purpose} view {self._tab}", cookie, ASKED_S)

    def _unseal_cookie(self, name: str) -> _TabCookie | None:
        sealed = self._request.cookies.get(name)
        return self._site.forms.open(f"{self._purpose} view {self._tab}", sealed, _TabCookie) if sealed else None

    def _keep(self, answer: Response, sealed: str) -> Response:
        """Set a sign-in's cookie, and remove the oldest ones that don't fit beside it. Browsers list those first."""
        put(answer, PREFIX + self._tab, sealed, ASKED_S)
        room = CHARACTERS_MAX - len(sealed)
        for name, value in reversed(self._request.cookies.items()):
            if _NAME.fullmatch(name) and name != PREFIX + self._tab:
                if len(name) + len(value) > room or (name == FIRST and self._unseal_cookie(FIRST)):
                    forget(answer, name)
                else:
                    room -= len(name) + len(value)
        return answer
