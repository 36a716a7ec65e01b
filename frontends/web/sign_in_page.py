"""The sign-in page of Entra ID and OpenID Connect: everything around the second factor that the access rules decide.

After a checked password, the cluster says what the user must do. That may be nothing, a second factor (`SecondFactor`),
or getting past an obstacle, which the page explains. Without a password, every name gets the same page.

A sealed page proves when the password or the second factor was given, and permits nothing by itself: the cluster is
asked again in each step that issues a result.
"""

import os
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import urlencode

import msgspec
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from frontends.sign_in import finishing, steps
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.questions import ASKED_S, VALID_S, Answered, Question
from frontends.sign_in.steps import Obstacle
from frontends.web import sign_in_cookies as cookies
from frontends.web.browsers import browser_name
from frontends.web.claims import no_longer_valid
from frontends.web.form_pages import shown_time
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.pages import leading_to
from frontends.web.second_factor import SecondFactor, expired
from frontends.web.site import Site, address_of, sign_in_address
from frontends.web.visits import put
from watchword.methods import ALL, CODE, FALLBACKS, PASSKEY
from watchword.v1.authentication_pb2 import Proof

Finish = Callable[[Request, Answered], Awaitable[Response]]

SET_UP = said("Setup is complete. Now sign in with your new method.")
NO_LINK = said("We can’t give you a setup link right now. Try again in 15 minutes, or contact your helpdesk.")


class _Step(msgspec.Struct, frozen=True, array_like=True):
    """The sealed state of a page before or after the second factor.

    `method` is set once the user has been accepted, at `at_s`. `secret` is random, and is the cookie's value if the
    user then has the browser remembered. `proved_ms` is the time of the acceptance on the cluster's clock.
    """

    question: Question
    until_s: int
    secret: bytes
    method: str = ""
    at_s: int = 0
    proved_ms: int = 0

    def __repr__(self) -> str:
        return "_Step()"  # without names and secrets


class SignInPage:
    """Takes a user through a sign-in. Forms post to `action`, and `finish` gives the service's response at the end."""

    def __init__(self, site: Site, purpose: str, action: str, finish: Finish) -> None:
        self._site = site
        self._purpose = purpose
        self._action = action
        self._finish = finish
        self._factor = SecondFactor(site, purpose, action, self._obstacle)
        self._paused = cookies.PausedQuestions(site.forms, purpose)

    async def is_answerable(self, question: Question) -> bool:
        """Whether the page can offer at least one of the question's methods."""
        return bool(await self._factor.possible(question))

    async def ask(self, question: Question, request: Request) -> Response:
        """Respond to the application's request. Raises TurnedAway."""
        async with self._site.admitted(request, question.key or question.application, question.user):
            return await self._ask(self._step(question), request, has_cookies=request.method == "GET")

    async def answer(self, request: Request) -> Response:
        """Respond to any request to `action`. Raises FormError or HTTPException if it is not one of the page's."""
        if request.method == "POST" and "step" in (form := await form_of(request)):
            step = self._site.forms.open(f"{self._purpose} step", form["step"], _Step)
            now_s = self._site.now_s()
            if step is None or step.until_s > now_s + ASKED_S + VALID_S:  # release 0.3.0 extended pages without limit
                return expired(self._site)
            step = msgspec.structs.replace(step, question=step.question.dated(now_s))
            return await self._take(step, form.get("do", ""), request)
        if request.method == "GET" and "enrolled" in request.query_params:
            if (question := self._paused.find(request)) is None:
                return expired(self._site)
            answer = await self._ask(self._step(question), request, notice=SET_UP)
            self._paused.forget(answer)
            return answer
        return await self._after(await self._factor.answer(request), request)

    async def accept(self, answered: Answered, request: Request) -> Response:
        """End a sign-in whose second factor was given on an earlier page, if it still stands."""
        return await self._after(answered, request)

    def _step(self, question: Question) -> _Step:
        now_s = int(self._site.now_s())
        return _Step(question.dated(now_s), now_s + VALID_S, os.urandom(cookies.SECRET_BYTES))

    async def _take(self, step: _Step, button: str, request: Request) -> Response:
        if step.method:
            return await self._remembered(step, request, wanted=button == "remember")
        if button == "back":
            return await self._finish(request, Answered(False, step.question, step.at_s, given_up=True))
        if button in {"email", "enroll"} and not step.question.has_expired_password:
            return await self._set_up(step, request, by_email=button == "email")
        return await self._ask(step, request)

    async def _ask(self, step: _Step, request: Request, *, has_cookies: bool = True, notice: str = "") -> Response:
        question = step.question
        decided = await self._sign_in(question, request, await self._factor.possible(question)).start()
        if isinstance(decided, steps.Accept):
            exempted = Answered(True, question, int(self._site.now_s()), method="", visit=step.secret)
            return await self._finish(request, exempted)
        if isinstance(decided, steps.Tell):
            return self._tell(step, decided)
        required = decided.requirement
        if required.remember_ms and question.max_age_s != 0:
            if not has_cookies:  # a post from another site carries no SameSite=Lax cookie, but one from this page does
                fields = {"step": self._sealed(step)}
                return self._site.pages.answer(
                    "web/pages/onward.html",
                    form_action=leading_to(question.leads_to),
                    action=self._action,
                    fields=fields,
                )
            if (answered := await self._by_browser(step, request)) is not None:
                return await self._finish(request, answered)
        last = request.cookies.get(cookies.METHOD, "") if question.without_password else required.last_method
        return await self._after(await self._factor.ask(question, request, decided, last, notice), request)

    def _sign_in(self, question: Question, request: Request, offered: frozenset[str] | None = None) -> BrowserSignIn:
        return self._site.sign_ins.of(question, sign_in_address(request), offered=offered)

    async def _report(self, question: Question, request: Request) -> Response:
        outcome = "REPORTED" if await self._sign_in(question, request).report_fraud() else "NOT_REPORTED"
        return self._show("obstacle", self._step(question), obstacle=outcome, problem="")

    async def _obstacle(self, question: Question, request: Request) -> Response | None:
        """After a failed attempt: the page that says why another one can't succeed, such as a lockout."""
        sign_in = self._sign_in(question, request, await self._factor.possible(question))
        decided = await sign_in.required(after_failure=True)
        return self._tell(self._step(question), decided) if isinstance(decided, steps.Tell) else None

    def _tell(self, step: _Step, told: steps.Tell, problem: str = "") -> Response:
        until = shown_time(told.locked_until_ms + 59_999)  # rounded up to the minute
        return self._show("obstacle", step, obstacle=told.obstacle.name, until=until, problem=problem)

    async def _set_up(self, step: _Step, request: Request, *, by_email: bool) -> Response:
        if not await finishing.first_factor_stands(self._site.sign_ins, step.question):
            return expired(self._site)
        request_id = self._site.forms.request_id("setup", step.secret.hex(), str(by_email))
        link = await self._sign_in(step.question, request).setup_link(request_id, by_email=by_email)
        if not link.granted:
            again = msgspec.structs.replace(step, secret=os.urandom(cookies.SECRET_BYTES))
            return self._tell(again, steps.Tell(Obstacle.EMAIL_LINK if by_email else Obstacle.ENROLL), NO_LINK)
        if by_email:
            waiting = msgspec.structs.replace(step, until_s=step.question.asked_s + ASKED_S)
            return self._show("obstacle", waiting, obstacle="EMAILED", problem="")
        methods = {Proof.Name(each).removeprefix("PROOF_") for each in link.methods} & set(step.question.methods)
        query = urlencode({"t": link.secret, "then": self._purpose, "methods": " ".join(sorted(methods))})
        answer = RedirectResponse(f"/enrol?{query}", 303)
        self._paused.pause(answer, step.question, step.question.left_s(self._site.now_s()))
        return answer

    async def _by_browser(self, step: _Step, request: Request) -> Answered | None:
        question = step.question
        if not (secret := cookies.remembered_secret(request, question)):
            return None
        if (found := await self._sign_in(question, request).use_browser(secret)) is None:
            return None
        now_s = int(self._site.now_s())
        return Answered(True, question, now_s, found.method, found.signed_in_ms // 1000, visit=step.secret)

    async def _after(self, result: Response | Answered, request: Request) -> Response:
        """Continue after `SecondFactor`, and offer to remember the browser if the rule allows it."""
        if isinstance(result, Response):
            return result
        question = result.question
        if not result.accepted and not result.given_up:
            application = question.key or question.application
            self._site.log.warning("sign_in_denied", application=application, address=address_of(request))
            if not question.without_password:  # otherwise anyone could report anyone
                return await self._report(question, request)
        if not result.accepted:
            return await self._finish(request, result)
        if result.remember_s and result.method in ALL - FALLBACKS:
            proved_ms = await finishing.recheck(self._sign_in(question, request), result.method, result.proved_ms)
            if proved_ms is None:
                return self._ended(question, request)
            secret = os.urandom(cookies.SECRET_BYTES)
            step = _Step(question, result.at_s + VALID_S, secret, result.method, result.at_s, proved_ms)
            return self._show("remember", step, until=shown_time(int(self._site.now_s() + result.remember_s) * 1000))
        answer = await self._finish(request, result)
        if question.without_password and result.method in {CODE, PASSKEY}:
            put(answer, cookies.METHOD, result.method, cookies.METHOD_S)
        return answer

    async def _remembered(self, step: _Step, request: Request, *, wanted: bool) -> Response:
        """End the sign-in. It succeeds even if the browser can't be remembered."""
        question, until_ms = step.question, 0
        if wanted:
            if await finishing.recheck(self._sign_in(question, request), step.method, step.proved_ms) is None:
                return self._ended(question, request)
            name = browser_name(request.headers.get("user-agent", ""))
            until_ms = await self._sign_in(question, request).remember_browser(step.secret, step.method, name)
        answer = await self._finish(request, Answered(True, question, step.at_s, step.method, proved_ms=step.proved_ms))
        if until_ms:
            cookies.remember(answer, question, step.secret, until_ms // 1000 - int(self._site.now_s()))
        return answer

    def _ended(self, question: Question, request: Request) -> Response:
        self._sign_in(question, request).refuse(finishing.ENDED)
        return no_longer_valid(self._site, question)

    def _sealed(self, step: _Step) -> str:
        now_s = int(self._site.now_s())
        left_s = min(max(1, step.until_s - now_s), step.question.left_s(now_s))
        return self._site.forms.seal(f"{self._purpose} step", step, left_s)

    def _show(self, template: str, step: _Step, **values: Any) -> Response:
        question = step.question
        return self._site.pages.answer(
            f"web/pages/{template}.html",
            form_action=leading_to(question.leads_to),
            action=self._action,
            step=self._sealed(step),
            shown=question.shown,
            application=question.application,
            **values,
        )
