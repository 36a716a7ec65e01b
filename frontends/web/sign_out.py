"""Ends the session of the browser that brings an application's request. Unless that names the session, a page asks."""

from collections.abc import Callable
from typing import Final

from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response

from frontends.sign_in import web_sessions
from frontends.sign_in.questions import VALID_S, SignInQuestion
from frontends.web import sign_in_cookies as cookies
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.pages import form_action_for
from frontends.web.site import WebSite, expired_page, sign_in_address

INDEX_CHARACTERS_MAX: Final = 64


class SignOutRequest(Struct, frozen=True, array_like=True):
    """`key` and `application` are as in SignInQuestion. `context` is empty if the browser stays on our page."""

    key: str = ""
    application: str = ""
    index: str = ""
    context: bytes = b""


class SignOutPages:
    """Forms post to `action`. `go_back` answers the application, or returns None if that is no longer possible.

    `needs_response`: the protocol's applications may end their own session only when they are answered.
    """

    def __init__(
        self,
        site: WebSite,
        action: str,
        go_back: Callable[[SignOutRequest], Response | None],
        *,
        needs_response: bool = False,
    ) -> None:
        self._site = site
        self._action = action
        self._go_back = go_back
        self._needs_response = needs_response

    async def begin(self, request: Request, asked: SignOutRequest) -> Response:
        """A frame, a script and another site's form bring no cookie, so none of them may be told that it has ended."""
        if request.headers.get("sec-fetch-dest", "document") != "document":
            return self._site.pages.problem(400, said("We couldn’t sign you out"), said("Open this page by itself."))
        if request.method == "POST":
            return self._page("onward", asked)
        return await self._end(request, asked, is_confirmed=False)

    async def answer(self, request: Request) -> Response:
        """Take the form of one of these pages. Raises WatchwordError, and the session then stays."""
        form = await form_of(request)
        if (asked := self._site.forms.open(self._action, form.get("asked", ""), SignOutRequest)) is None:
            return expired_page(self._site)
        if form.get("do") == "stay":
            return self._site.pages.problem(200, said("You’re still signed in"), said("You can close this page."))
        return await self._end(request, asked, is_confirmed=form.get("do") == "sign-out")

    async def _end(self, request: Request, asked: SignOutRequest, *, is_confirmed: bool) -> Response:
        site = self._site
        if cookie := cookies.session_in(request):
            question = SignInQuestion(cookie.user, cookie.user, asked.application, without_password=True, key=asked.key)
            index = asked.index if asked.index.isascii() and len(asked.index) <= INDEX_CHARACTERS_MAX else ""
            sign_in = site.sign_ins.make_sign_in(question, sign_in_address(request))
            if not await web_sessions.sign_out(sign_in, cookie.secret, None if is_confirmed else index):
                return self._page("sign-out", asked, cookie.user)
        response = self._go_back(asked) if asked.context else None
        if response is None and self._needs_response:
            text = said("You may still be signed in to the application. To finish signing out, close your browser.")
            response = site.pages.problem(200, said("Close your browser"), text)
        elif response is None:
            response = site.pages.problem(200, said("Signed out"), said("To finish signing out, close your browser."))
        if cookie:
            cookies.forget_session(response)
        return response

    def _page(self, template: str, asked: SignOutRequest, shown: str = "") -> Response:
        return self._site.pages.answer(
            f"web/pages/{template}.html",
            form_action=form_action_for(asked.context.hex()),
            action=self._action,
            fields={"asked": self._site.forms.seal(self._action, asked, VALID_S)},
            shown=shown,
        )
