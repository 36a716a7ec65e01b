"""The steps of single sign-on: a browser's session replaces the first page, and a full sign-in opens one."""

import os

from msgspec.structs import replace

from frontends.errors import NoDecision
from frontends.sign_in import finishing, web_sessions
from frontends.sign_in.questions import FirstFactorKind, SignInQuestion, SignInResult, UsedSession
from frontends.web import around_factor, first_factor
from frontends.web import sign_in_cookies as cookies
from frontends.web.browsers import browser_name
from frontends.web.page_context import PageContext
from frontends.web.sign_in_steps import AskName, AskPassword, FindSession, NextStep, SessionTerms, ShowStep
from watchword.v1.authentication_pb2 import Proof
from watchword.v1.browsers_pb2 import SingleSignOn, UseWebSessionResponse


def start(context: PageContext, anew: AskName, terms: SessionTerms) -> ShowStep | FindSession:
    """Another site's post brings no cookie, so it passes through a page of our own."""
    finding = FindSession(anew.question, anew.first, terms)
    if terms.max_age_s and context.request.method == "POST":
        return ShowStep(finding)
    return finding if terms.is_passive or cookies.session_in(context.request) else ShowStep(anew)


async def find(context: PageContext, step: FindSession) -> NextStep:
    """Continue with what the session lacks, or with the first page. Raises WatchwordError."""
    question = step.question
    terms = step.terms
    anew = AskName(question, step.first, context.now_s())
    following: NextStep = ShowStep(anew)
    if (cookie := cookies.session_in(context.request)) and terms.max_age_s:
        named = replace(question, user=cookie.user, shown=cookie.user)
        sign_in = context.sign_in(named)
        found = await web_sessions.use(sign_in, cookie.secret, terms.hints, passwordless=step.first.passwordless)
        if found.is_open and context.site.now_s() < found.signed_in_ms / 1000 + terms.max_age_s:
            try:
                following = await _with_session(context, step, named, cookie.secret, found) or following
            except NoDecision as error:  # the session stays
                context.site.log.warning("no_directory", why=str(error))
                following = first_factor.unavailable(anew)
    if terms.is_passive and not isinstance(following, SignInResult):
        return SignInResult(False, question, context.now_s())
    return following


async def _with_session(
    context: PageContext, step: FindSession, named: SignInQuestion, secret: bytes, found: UseWebSessionResponse
) -> NextStep | None:
    """The directory is asked before any page that names the user. For an acceptance, `finishing` asks it."""
    session = UsedSession(secret, found.signed_in_ms // 1000, found.has_password, found.password_ms)
    method = Proof.Name(found.method).removeprefix("PROOF_") if found.method and not step.terms.is_fresh else ""
    first = replace(step.first, proof=FirstFactorKind.SESSION, directory_id=found.directory_id, session=session)
    question = replace(named, first=first, permanent_id=found.permanent_id)
    now_s = context.now_s()
    if found.is_first_factor and method:
        return SignInResult(True, question, now_s, method, session.signed_in_s, os.urandom(16), by_session=True)
    if step.terms.is_passive or not (found.has_password or (method and found.directory_id)):
        return None
    if found.directory_id:
        account = await context.passwords.directories.state_of(named.user, found.directory_id, now_s)
        if not await web_sessions.survives(context.sign_in(named), session, account):
            return None
    if found.has_password:
        return around_factor.start(context, replace(question, without_password=False, phones=True, passkeys=True))
    return ShowStep(AskPassword(named, replace(step.first, session=session), now_s, False, method, 0))


async def prepare_session(
    context: PageContext, result: SignInResult, terms: finishing.ApplicationTerms
) -> SingleSignOn:
    """Return the session that this sign-in uses, or else the one that it would open. Raises WatchwordError.

    Another user's session in this browser ends. Only our own page opens one: otherwise another site could post its
    owner's form, and so sign the browser in as that user everywhere.
    """
    question = result.question
    first = result.question.first
    site = context.site
    assert first is not None, "an application with single sign-on asks for the first factor"
    if first.session is not None:
        lifetime_s = terms.session_lifetime_s
        return SingleSignOn(secret=first.session.secret, by_session=result.by_session, lifetime_seconds=lifetime_s)
    wanted = SingleSignOn(lifetime_seconds=site.session_lifetime_s)
    if (cookie := cookies.session_in(context.request)) and cookie.user == question.user:
        wanted.secret = cookie.secret
    elif cookie:
        await web_sessions.sign_out(context.sign_in(replace(question, user=cookie.user)), cookie.secret)
        cookies.forget_session(context.cookies)
    if context.request.headers.get("sec-fetch-site") == "same-origin":
        # The same for a form that arrives twice. It depends on the user, so a page that two users complete gives two.
        once = question.user, question.permanent_id, first.nonce.hex(), str(result.at_s), result.method
        wanted.new_secret = bytes.fromhex(site.forms.request_id("session", *once))
        wanted.browser = browser_name(context.request.headers.get("user-agent", ""))
    return wanted
