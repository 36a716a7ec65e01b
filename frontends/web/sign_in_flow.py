"""The loop that takes a browser through a sign-in, for SAML, OpenID Connect and Entra ID.

Each request begins a sign-in, or brings back the sealed step of a page. `PageExchange.run` then takes steps until one
needs the user, or the sign-in has a result. A service turns that result into its protocol's response:

    async with flow.exchange(request) as exchange:
        if result := await exchange.run():
            exchange.response = await self._finish(exchange, result)  # which calls `exchange.conclude`
    return exchange.response
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from functools import partial
from typing import NamedTuple, assert_never

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from frontends.errors import NoDecision
from frontends.names import Domains
from frontends.password.options import LdapTables
from frontends.sign_in import finishing
from frontends.sign_in.passwords import PagePasswords
from frontends.sign_in.questions import SignInQuestion, SignInResult
from frontends.web import around_factor, first_factor, second_factor, single_sign_on, step_pages
from frontends.web import sign_in_cookies as cookies
from frontends.web.claims import Claims, Unmet, outcome_of
from frontends.web.forms import form_of
from frontends.web.history import BrowserHistory, copy_cookies, new_tab
from frontends.web.page_context import PageContext
from frontends.web.passkeys import PasskeyDomain
from frontends.web.sign_in_steps import (
    CheckRules,
    FactorAccepted,
    FactorDisowned,
    FactorFailed,
    FindSession,
    FirstFactorStep,
    NextStep,
    PageStep,
    PromptStep,
    RulesStep,
    SessionTerms,
    ShowStep,
    StartFactor,
)
from frontends.web.site import WebSite, expired_page, sign_in_address
from watchword import errors


class NewSignIn(NamedTuple):
    """An application's request. If it `asks_first_factor`, `question.shown` only fills in the field for the name.

    `session` is set if the application has single sign-on.
    """

    question: SignInQuestion
    asks_first_factor: bool = False
    passwordless: bool = False
    session: SessionTerms | None = None


class SignInFlow:
    """The sign-in pages of one service. `purpose` and `action` are as in `PageContext`. Raises ConfigurationError."""

    def __init__(
        self, site: WebSite, purpose: str, action: str, ldap: LdapTables = None, domains: Domains | None = None
    ) -> None:
        self._passkey_domain = PasskeyDomain(site.sign_ins.passkey_options)
        passwords = PagePasswords(ldap, site.directory, site.sign_ins)
        domains = domains or Domains({}, {})
        self._context = partial(PageContext, site, purpose, action, passwords, domains, self._passkey_domain)

    async def is_answerable(self, question: SignInQuestion) -> bool:
        """Whether the pages can offer at least one of the question's methods."""
        return bool(await second_factor.possible(self._passkey_domain, question))

    def exchange(self, request: Request, new: NewSignIn | None = None) -> AbstractAsyncContextManager[PageExchange]:
        """Serve the request that begins a `new` sign-in, or else any request to `action`."""
        return PageExchange(self._context(request), new).serving()


class PageExchange:
    """One request of a sign-in, and its `response`."""

    response: Response

    def __init__(self, context: PageContext, new: NewSignIn | None) -> None:
        self._context = context
        self._new = new
        self._admission = AsyncExitStack()
        self._history: BrowserHistory | None = None
        self._after_outage: FirstFactorStep | None = None

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[PageExchange]:
        """Keep the request's place in the admission until the service has responded, and complete that response."""
        context = self._context
        try:
            async with self._admission:
                yield self
            copy_cookies(context.cookies, self.response)
        except (NoDecision, errors.WatchwordError) as error:
            if self._after_outage is None:
                raise
            if isinstance(error, NoDecision):
                context.site.log.warning("no_directory", why=str(error))
            else:
                context.site.log.warning("no_decision", why=error.reason)
            self.response = await step_pages.page_of(context, first_factor.unavailable(self._after_outage))
        if history := self._history:
            self.response = history.record_first(self.response) if self._new else history.record(self.response)

    async def run(self) -> SignInResult | None:
        """Return the result of the sign-in, or else set `response`.

        A usual sign-in takes three requests:

        1. `FindSession` looks for a session, if the application has single sign-on. `ShowStep` asks for the password.
        2. The password is checked. `CheckRules` asks the cluster what the user must do, `StartFactor` begins that
           second factor, and `ShowStep` asks for it.
        3. The factor is checked. `FactorAccepted` leads to the `SignInResult`, and `FactorFailed` asks again.

        Raises WatchwordError, and FormError or HTTPException if the request is not one of the pages'.
        """
        context = self._context
        step = await (self._begin(self._new) if self._new else self._resume())
        while not isinstance(step, Response):
            match step:
                case FindSession():
                    await self._admit(step.question.key, (cookies.session_in(context.request) or ("",))[0])
                    step = await single_sign_on.find(context, step)
                case CheckRules():
                    step = await around_factor.check_rules(context, step)
                case StartFactor():
                    step = await second_factor.start(context, step)
                case FactorFailed():
                    step = await around_factor.after_failure(context, step)
                case FactorDisowned():
                    step = around_factor.disown(context, step)
                case FactorAccepted():
                    step = await around_factor.after_acceptance(context, step)
                case SignInResult(accepted=True) if step.question.has_expired_password:
                    step = await first_factor.ask_new_password(context, step)
                case SignInResult():
                    return step
                case ShowStep():
                    step = await step_pages.page_of(context, step)
                case _:
                    assert_never(step)
        self.response = step
        return None

    async def conclude(self, result: SignInResult, terms: finishing.ApplicationTerms) -> Claims | Unmet | Response:
        """Have the cluster decide an accepted sign-in. No token or assertion may be issued without this."""
        context = self._context
        site = self._context.site
        address = sign_in_address(context.request)
        directories = context.passwords.directories
        session = await single_sign_on.prepare_session(context, result, terms) if terms.session_lifetime_s else None
        if session is None and result.question.first and result.question.first.session:
            return expired_page(site)  # the option was turned off during the sign-in
        finished = await finishing.finish(site.sign_ins, address, result, terms, directories, site.now_s(), session)
        if finished.sessions_refused:
            site.log.warning("session_refused", client=result.question.application)
        if session is not None and session.new_secret and finished.session_index:
            cookies.keep_session(context.cookies, cookies.SessionCookie(result.question.user, session.new_secret))
        if again := first_factor.after_refusal(context, result.question, finished.cause):
            return await step_pages.page_of(context, again)
        return outcome_of(site, result.question, finished)

    async def _begin(self, new: NewSignIn) -> NextStep | Response:
        context = self._context
        question = replace(new.question, tab=new_tab())
        self._history = BrowserHistory(context, question.tab)
        if not new.asks_first_factor:
            await self._admit(question.key or question.application, question.user)
            return around_factor.start(context, question)
        anew = first_factor.start(context, question, passwordless=new.passwordless)
        return ShowStep(anew) if new.session is None else single_sign_on.start(context, anew, new.session)

    async def _resume(self) -> NextStep | Response:
        context = self._context
        request = self._context.request
        form = await form_of(request) if request.method == "POST" else request.query_params
        step, sealed = step_pages.unseal_step(context, form)
        history = BrowserHistory(context, step.question.tab if step else "", sealed)
        if (response := history.intercept()) is not None:
            return response
        self._history = history
        if request.method == "POST":
            return await self._take(step, form)
        if request.method == "GET" and "enrolled" in form:
            return around_factor.after_enrollment(context)
        return await second_factor.answer_script(context, step)

    async def _take(self, step: PageStep | None, form: Mapping[str, str]) -> NextStep | Response:
        match step:
            case FirstFactorStep():
                named = self._after_outage = first_factor.with_typed_name(step, form)
                await self._admit(named.question.key, named.question.shown, has_begun=bool(named.question.user))
                return await first_factor.take(self._context, named, form)
            case FindSession():
                return step
            case RulesStep():
                return await around_factor.take(self._context, step, form.get("do", ""))
            case PromptStep():
                return await second_factor.take(self._context, step, form)
            case None:
                return expired_page(self._context.site)

    async def _admit(self, application: str, name: str, *, has_begun: bool = False) -> None:
        admitted = self._context.site.wait_for_admission(self._context.request, application, name, has_begun=has_begun)
        await self._admission.enter_async_context(admitted)
