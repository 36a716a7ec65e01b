"""The steps that the access rules put before and after the second factor.

After a checked password, the cluster says what the user must do. That may be nothing, a second factor, or getting past
an obstacle, which a page explains. Without a password, every name gets the same page.
"""

import os
from urllib.parse import urlencode

from starlette.responses import RedirectResponse, Response

from frontends.sign_in import finishing, steps
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.questions import ASKED_S, VALID_S, SignInQuestion, SignInResult
from frontends.web import second_factor
from frontends.web import sign_in_cookies as cookies
from frontends.web.browsers import browser_name
from frontends.web.claims import no_longer_valid
from frontends.web.languages import said
from frontends.web.page_context import PageContext
from frontends.web.sign_in_steps import (
    CheckRules,
    FactorAccepted,
    FactorDisowned,
    FactorFailed,
    FetchCookies,
    NextStep,
    OfferToRemember,
    PromptStep,
    RulesStep,
    ShowStep,
    StartFactor,
    TellObstacle,
)
from frontends.web.site import address_of, expired_page
from frontends.web.visits import put
from watchword.methods import ALL, CODE, FALLBACKS, PASSKEY
from watchword.v1.authentication_pb2 import Proof

SET_UP = said("Setup is complete. Now sign in with your new method.")
NO_LINK = said("We can’t give you a setup link right now. Try again in 15 minutes, or contact your helpdesk.")


def start(context: PageContext, question: SignInQuestion, notice: str = "") -> CheckRules:
    now_s = context.now_s()
    has_cookies = context.request.method == "GET"
    return CheckRules(
        question.with_arrival_time(now_s), now_s + VALID_S, os.urandom(cookies.SECRET_BYTES), has_cookies, notice
    )


async def check_rules(context: PageContext, step: CheckRules) -> NextStep:
    question = step.question
    request = context.request
    sign_in = await _make_sign_in_with_offers(context, question)
    decided = await sign_in.start()
    if isinstance(decided, steps.Accept):
        return SignInResult(True, question, context.now_s(), method="", visit=step.secret)
    if isinstance(decided, steps.Tell):
        return _tell(step, decided.obstacle.name, decided.locked_until_ms)
    required = decided.requirement
    if required.remember_ms and question.max_age_s != 0:
        if not step.has_cookies:
            return ShowStep(FetchCookies(question, step.until_s, step.secret))
        secret = cookies.remembered_secret(request, question)
        if secret and (found := await context.sign_in(question).use_browser(secret)) is not None:
            signed_in_s = found.signed_in_ms // 1000
            return SignInResult(True, question, context.now_s(), found.method, signed_in_s, visit=step.secret)
    last = request.cookies.get(cookies.METHOD, "") if question.without_password else required.last_method
    return StartFactor(question, decided, last, step.notice)


async def take(context: PageContext, step: RulesStep, button: str) -> NextStep | Response:
    """Process a form."""
    if isinstance(step, OfferToRemember):
        return await _remember(context, step, wanted=button == "remember")
    if button == "back":
        return SignInResult(False, step.question, context.now_s())
    if button == "report" and isinstance(step, TellObstacle) and step.obstacle == "DISOWNED":
        is_reported = await context.sign_in(step.question).report_fraud()
        return _tell(step, "REPORTED" if is_reported else "NOT_REPORTED")
    if button in {"email", "enroll"} and not (step.question.has_expired_password or step.question.has_session_first):
        return await _set_up(context, step, by_email=button == "email")
    return CheckRules(step.question, step.until_s, step.secret)


async def _set_up(context: PageContext, step: RulesStep, *, by_email: bool) -> ShowStep | Response:
    site = context.site
    question = step.question
    if not await finishing.first_factor_stands(site.sign_ins, question):
        return expired_page(site)
    request_id = site.forms.request_id("setup", step.secret.hex(), str(by_email))
    link = await context.sign_in(question).setup_link(request_id, by_email=by_email)
    if not link.granted:
        obstacle = steps.Obstacle.EMAIL_LINK if by_email else steps.Obstacle.ENROLL
        return ShowStep(TellObstacle(question, step.until_s, os.urandom(cookies.SECRET_BYTES), obstacle.name), NO_LINK)
    if by_email:
        return ShowStep(TellObstacle(question, question.asked_s + ASKED_S, step.secret, "EMAILED"))
    methods = {Proof.Name(each).removeprefix("PROOF_") for each in link.methods} & set(question.methods)
    query = urlencode({"t": link.secret, "then": context.purpose, "methods": " ".join(sorted(methods))})
    cookies.PausedQuestions(site.forms, context.purpose).pause(context.cookies, question, question.left_s(site.now_s()))
    return RedirectResponse(f"/enrol?{query}", 303)


def after_enrollment(context: PageContext) -> CheckRules | Response:
    """Continue when the portal sends the user back."""
    paused = cookies.PausedQuestions(context.site.forms, context.purpose)
    if (question := paused.find(context.request)) is None:
        return expired_page(context.site)
    paused.forget(context.cookies)
    return start(context, question, SET_UP)


async def after_failure(context: PageContext, failed: FactorFailed) -> ShowStep:
    """Say why another attempt can't succeed, such as a lockout, or else ask again."""
    question = failed.again.step.question
    sign_in = await _make_sign_in_with_offers(context, question)
    if isinstance(told := await sign_in.assess_requirement(after_failure=True), steps.Tell):
        return _tell(start(context, question), told.obstacle.name, told.locked_until_ms)
    step = failed.again.step
    assert isinstance(step, PromptStep), "only a prompt takes a second factor"
    if isinstance(told, steps.Choose) and told.requirement.locked_until_ms > step.prompt.locked_until_ms:
        return second_factor.narrow_to_unlocked(step, told)
    return failed.again


def disown(context: PageContext, step: FactorDisowned) -> NextStep:
    question = step.question
    application = question.key or question.application
    context.site.log.warning("sign_in_denied", application=application, address=address_of(context.request))
    if question.without_password:  # otherwise anyone could report anyone
        return SignInResult(False, question, context.now_s())
    return _tell(start(context, question), "DISOWNED")  # it asks before anything is reported


async def after_acceptance(context: PageContext, accepted: FactorAccepted) -> NextStep | Response:
    """Offer to remember the browser if the rule allows it."""
    result = accepted.result
    question = accepted.result.question
    if accepted.remember_s and result.method in ALL - FALLBACKS:
        proved_ms = await finishing.recheck(context.sign_in(question), result.method, result.proved_ms)
        if proved_ms is None:
            return _refuse_as_ended(context, question)
        own = result.method, result.at_s, proved_ms, accepted.remember_s
        return ShowStep(OfferToRemember(question, result.at_s + VALID_S, os.urandom(cookies.SECRET_BYTES), *own))
    if question.without_password and result.method in {CODE, PASSKEY}:
        put(context.cookies, cookies.METHOD, result.method, cookies.METHOD_S)
    return result


async def _remember(context: PageContext, step: OfferToRemember, *, wanted: bool) -> SignInResult | Response:
    """End the sign-in. It succeeds even if the browser can't be remembered."""
    question = step.question
    sign_in = context.sign_in(step.question)
    if wanted:
        if await finishing.recheck(sign_in, step.method, step.proved_ms) is None:
            return _refuse_as_ended(context, question)
        name = browser_name(context.request.headers.get("user-agent", ""))
        if until_ms := await sign_in.remember_browser(step.secret, step.method, name):
            cookies.remember(context.cookies, question, step.secret, until_ms // 1000 - context.now_s())
    return SignInResult(True, question, step.at_s, step.method, proved_ms=step.proved_ms)


async def _make_sign_in_with_offers(context: PageContext, question: SignInQuestion) -> BrowserSignIn:
    return context.sign_in(question, offered=await second_factor.possible(context.passkey_domain, question))


def _tell(step: RulesStep, obstacle: str, locked_until_ms: int = 0) -> ShowStep:
    return ShowStep(TellObstacle(step.question, step.until_s, step.secret, obstacle, locked_until_ms))


def _refuse_as_ended(context: PageContext, question: SignInQuestion) -> Response:
    context.sign_in(question).refuse(finishing.ENDED)
    return no_longer_valid(context.site, question)
