"""The steps of the second factor in a browser.

A form may arrive twice, even at two servers, if the browser repeats it or the user clicks twice. The cluster then sees
one attempt, because the request id is derived from the form. It forgets request ids after a minute, so acceptances are
stored there for longer.

While a call or an approval request is open, the page polls by GET with its step in the URL, so any web server can
respond. A script does this; without scripts, the page reloads itself.
"""

import asyncio
import os
from collections.abc import Mapping
from contextlib import suppress
from typing import assert_never

from msgspec.structs import replace
from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.pins import without_separators
from frontends.sign_in import steps
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.questions import VALID_S, SignInQuestion, SignInResult
from frontends.sign_in.sign_in import StepOutcome
from frontends.sign_in.steps import Stage, next_step
from frontends.web.languages import said
from frontends.web.page_context import PageContext
from frontends.web.passkeys import PasskeyDomain
from frontends.web.sign_in_steps import (
    AskFactor,
    AskNewPin,
    AskPhonePin,
    AwaitPhone,
    FactorAccepted,
    FactorDisowned,
    FactorFailed,
    FactorPrompt,
    NextStep,
    PageStep,
    PromptStep,
    ShowStep,
    StartFactor,
)
from frontends.web.site import WebSite, expired_page
from watchword import errors
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import (
    APP,
    BY_PHONE,
    CALL,
    CODE,
    FALLBACKS,
    METHODS,
    PASSKEY,
    TEXT,
)
from watchword.verification import Verification

REMEMBERED_S = 50  # the cluster remembers request ids for at least this time after the page was shown
# An outcome is stored like "accepted by text".
ACCEPTED = "accepted"
PIN_DUE = "pin due"
BY = " by "
WAIT_S = 8.0  # for the end of a challenge, in each poll; shorter than the timeouts of load balancers
PAUSE_S = 1.0
RINGING = 202  # tells the script that the page has not changed
# A page shows a method, the field for a recovery code or a bypass, or the list of methods.
FALLBACK = "FALLBACK"
LIST = "LIST"
OPTIONS = (PASSKEY, APP, CODE, CALL, TEXT, FALLBACK)
FIRST = (CODE, PASSKEY, APP, CALL, TEXT)  # the first of these is shown if nothing else is known

SAME = "same-origin"

TRY_AGAIN = said("That code didn’t work. Wait for a new code and try again.")
# A code that is sent again late replaces the first one, which may still arrive.
USE_NEWEST_TEXT = said("That code didn’t work. Use the code in the newest text message.")
# Only the attempts on this page are counted, so the message reveals nothing about the account.
TOO_OFTEN = said(
    "That code didn’t work. Too many failed attempts will temporarily lock your account. Contact your helpdesk."
)
TOO_OFTEN_AFTER = 4
UNAVAILABLE = said("Sign-in is temporarily unavailable. Try again in a minute with a new code.")
# The PIN may have been changed anyway. The same entries are the same attempt, and get the same result.
PIN_UNCERTAIN = said(
    "Sign-in is temporarily unavailable. Enter the same new PIN and the same code again. If that doesn’t"
    " work, start over and use your new PIN."
)
CHECK_ENTRY = said("That didn’t work. Check your entry. After several failed attempts, you’ll have to wait.")
NOT_BY_PASSKEY = said("We couldn’t verify your passkey. Try again, or use another method.")
NOT_CONFIRMED = said("The call wasn’t confirmed. Try again, or use another method.")
NOT_APPROVED = said("The sign-in wasn’t approved. Try again, or use another method.")
NOT_REACHED = said("We can’t reach your phone right now. Use another method.")
JUST_TEXTED = said("We sent your code less than a minute ago. If it hasn’t arrived after that, ask for it again.")
NOT_ALLOWED = said("This application does not accept this method. Use another one, or contact your helpdesk.")
PINS_DIFFER = said("The PINs don’t match.")
PIN_REFUSED = said("This PIN isn’t allowed, or you’ve used it before. Choose a different PIN.")

_keeping: set[asyncio.Task[None]] = set()  # the event loop keeps only weak references to tasks


async def possible(domain: PasskeyDomain, question: SignInQuestion) -> frozenset[str]:
    """The question's methods that the page can offer, to a user who has them."""
    has_passkeys = question.passkeys and PASSKEY in question.methods and await domain.is_known_to_be_set()
    return frozenset({CODE, *FALLBACKS, *question.phone_methods, *[PASSKEY] * has_passkeys}) & {*question.methods}


def options_of(step: PromptStep) -> list[str]:
    """The methods that the user can choose now, in the order of the list."""
    offered = set(step.prompt.offered).intersection(step.question.methods)
    usable = (offered - BY_PHONE) | offered.intersection(step.prompt.ways)
    return [each for each in OPTIONS if each in usable or (each == FALLBACK and offered & FALLBACKS)]


async def start(context: PageContext, step: StartFactor) -> NextStep:
    """Begin the second factor. A repeated request that the user has just confirmed by phone is accepted at once."""
    now_s = context.now_s()
    offered = step.choice.methods
    required = step.choice.requirement
    last = step.last
    first = last if last in offered - FALLBACKS else next((each for each in FIRST if each in offered), FALLBACK)
    prompt = FactorPrompt(
        until_s=now_s + VALID_S,
        shown_s=now_s,
        attempt=os.urandom(12),
        offered=tuple(sorted(offered)),
        ways=tuple(each for each in OPTIONS if each in offered & BY_PHONE),
        view=LIST if first in BY_PHONE else first,
        remember_s=required.remember_ms // 1000,
        locked_until_ms=required.locked_until_ms,
    )
    asking = AskFactor(step.question, prompt)
    # The cluster knows the default method, but not which ones this application accepts.
    by_default = first != last and step.question.phones and required.methods & BY_PHONE <= offered
    if required.locked_until_ms and offered.isdisjoint(BY_PHONE):
        return ShowStep(asking, notice=step.notice)
    # With a session, any link could open this page. So there, a phone rings only after a click.
    if (by_default or first in BY_PHONE) and not step.question.has_session_first:
        try:
            return await _reach(context, asking, "" if by_default else first, notice=step.notice)
        except errors.WatchwordError as error:
            context.site.log.warning("no_decision", why=error.reason)  # a code may still work
    return ShowStep(asking, notice=step.notice)


def narrow_to_unlocked(step: PromptStep, choice: steps.Choose) -> ShowStep:
    """Show the methods that a new lock has left."""
    view = PASSKEY if choice.methods == {PASSKEY} else LIST
    offered = tuple(sorted(choice.methods))
    return ShowStep(step.without_phone(offered=offered, view=view, locked_until_ms=choice.requirement.locked_until_ms))


async def answer_script(context: PageContext, step: PageStep | None) -> NextStep | Response:
    """Answer a poll for the challenge, or the script's request for passkey options. Raises HTTPException otherwise."""
    query = context.request.query_params
    if context.request.headers.get("sec-fetch-site", SAME) != SAME or not ("passkey" in query or "page" in query):
        raise HTTPException(405)
    if "passkey" in query:
        options = ""
        with suppress(errors.WatchwordError):  # also if the cluster has no domain
            options = await context.site.sign_ins.passkey_options()
        return Response(options or "{}", media_type="application/json")
    return await _wait(context, step, WAIT_S) if isinstance(step, PromptStep) else expired_page(context.site)


async def take(context: PageContext, step: PromptStep, form: Mapping[str, str]) -> NextStep:
    """Process a form."""
    if "not_me" in form or "cancel" in form:
        await _stop(context, step, CALL, APP)
        question = step.question
        return SignInResult(False, question, step.prompt.shown_s) if "cancel" in form else FactorDisowned(question)
    try:
        return await _answer(context, step, form)
    except errors.InvalidArgument:
        return _show_new_attempt(context, step, TRY_AGAIN)  # too long, or with control characters
    except errors.WatchwordError as error:
        # With the same attempt: if the code was accepted after all, it is accepted again.
        context.site.log.warning("no_decision", why=error.reason)
        return ShowStep(step, PIN_UNCERTAIN if isinstance(step, AskNewPin) else UNAVAILABLE, 503)


async def _answer(context: PageContext, step: PromptStep, form: Mapping[str, str]) -> NextStep:
    if isinstance(step, AskNewPin):
        return await _change_pin(context, step, form)
    if way := form.get("way"):
        return await _choose(context, step, way, form.get("pin", ""))
    if passkey := form.get("passkey"):
        return await _verify(context, step, passkey=passkey)
    code = without_separators(form.get("other") or form.get("code", ""))
    if not code:
        return _show_new_attempt(context, step, said("Enter your code."))
    if FALLBACKS.isdisjoint(step.question.methods) and any(map(str.isalpha, code)):
        return _show_new_attempt(context, step, NOT_ALLOWED)  # the cluster would use up the recovery code or bypass
    return await _verify(context, step, code=code)


async def _verify(context: PageContext, step: PromptStep, *, code: str = "", passkey: str = "") -> NextStep:
    """Have the cluster verify a passcode or a passkey, unless the same form has been accepted before."""
    question = step.question
    prompt = step.prompt
    expected = PASSKEY if passkey else CODE
    site = context.site
    request_id = site.forms.request_id("passkey" if passkey else "verify", prompt.attempt.hex(), passkey or code)
    outcome = await _earlier_outcome(site, prompt, request_id)
    proved_ms = 0 if outcome is None else prompt.shown_s * 1000
    if outcome is None:
        decided, _, verification = await _sign_in(context, step, request_id).submit_step(
            steps.VerifyFactor(code, passkey=passkey)
        )
        assert isinstance(verification, Verification)
        if isinstance(decided, steps.Reject):
            return FactorFailed(
                _show_new_attempt(context, step, NOT_BY_PASSKEY if passkey else _advice_for_wrong_code(step))
            )
        method = verification.method
        name = METHODS[method].name if method in METHODS else method
        outcome = f"{ACCEPTED if isinstance(decided, steps.Accept) else PIN_DUE}{BY}{name}".encode()
        _keep_outcome(site, outcome, request_id)
        if passkey and question.first is not None:
            first = replace(question.first, passkey_id=verification.token_id)
            step = replace(step, question=replace(question, first=first))
    state, _, name = outcome.decode().partition(BY)
    method = next((each for each, row in METHODS.items() if row.name == name), name or expected)
    if code and state == PIN_DUE and method in question.methods:
        return _show_new_attempt(context, AskNewPin(question, prompt, code, method))
    return _accept(context, step, method, proved_ms)


def _advice_for_wrong_code(step: PromptStep) -> str:
    if isinstance(step, AwaitPhone) and step.method == TEXT:
        return USE_NEWEST_TEXT
    return CHECK_ENTRY if step.prompt.view == FALLBACK else TRY_AGAIN


def _accept(context: PageContext, step: PromptStep, method: str, proved_ms: int = 0) -> NextStep:
    """Follow the cluster's acceptance, unless the application doesn't allow the method."""
    question = step.question
    prompt = step.prompt
    if method not in question.methods:
        application = question.key or question.application
        context.site.log.warning("method_refused", application=application, method=method.lower())
        listing = step.without_phone(ways=question.phone_methods, turn=prompt.turn + 1, view=LIST)
        return _show_new_attempt(context, listing, NOT_ALLOWED)
    return FactorAccepted(SignInResult(True, question, prompt.shown_s, method, proved_ms=proved_ms), prompt.remember_s)


async def _choose(context: PageContext, step: PromptStep, way: str, pin: str) -> NextStep:
    """Process a button: the user chose another method, or says that the challenge is confirmed."""
    if way in BY_PHONE:
        if way not in step.question.phone_methods:
            return _show_new_attempt(context, step, NOT_ALLOWED)
        return await _reach(context, step, way, without_separators(pin))
    if way not in OPTIONS and isinstance(step, AwaitPhone):
        return await _wait(context, step, 0)
    await _stop(context, step, CALL)  # an approval request stays open: a correct code ends it, not counted as ignored
    ways = (step.method, *step.prompt.ways) if isinstance(step, AskPhonePin) else step.prompt.ways
    view = way if way in options_of(step) else step.prompt.view
    return _show_new_attempt(context, step.without_phone(ways=ways, view=view))._replace(is_chosen=view == way)


async def _reach(context: PageContext, step: PromptStep, method: str, pin: str = "", notice: str = "") -> NextStep:
    """Start a call, a text message or an approval request. Without a method, the user's default one is used.

    A question that is asked twice has the same session, so the phone does not ring a second time.
    """
    question = step.question
    asked = question.context + (question.first.nonce if question.first else b"")
    session = context.site.forms.request_id("phone", context.purpose, question.user, asked.hex(), str(step.prompt.turn))
    sign_in = _sign_in(context, step, session=bytes.fromhex(session)[:SESSION_BYTES])
    outcome = await sign_in.submit_step(steps.BeginByPhone(method, pin))
    challenge = outcome.challenge
    if (
        isinstance(step, AwaitPhone)
        and method == TEXT
        and challenge.is_open
        and challenge.challenge_id == step.challenge_id
    ):
        return ShowStep(step, JUST_TEXTED)
    if challenge.is_open and challenge.method not in BY_PHONE:  # the default method needs no phone
        view = PASSKEY if challenge.method == PASSKEY else step.prompt.view
        return ShowStep(step.without_phone(ways=_select_phone_methods(*challenge.others), view=view), notice=notice)
    return _go_on(context, step, outcome, CHECK_ENTRY if pin and method != CALL else NOT_REACHED)


async def _wait(context: PageContext, step: PromptStep, seconds: float) -> NextStep:
    """Wait for the end of the open challenge."""
    if not (isinstance(step, AwaitPhone) and (step.method in {CALL, APP} or step.reply)):
        return ShowStep(step)
    try:
        outcome = await _sign_in(context, step).poll(step.challenge_id, seconds, step.attempt)
    except errors.WatchwordError as error:
        context.site.log.warning("no_decision", why=error.reason)
        await asyncio.sleep(PAUSE_S)  # the page asks again at once
        return ShowStep(step, status=RINGING)
    if outcome.challenge.is_open and outcome.challenge.attempt == step.attempt:
        return ShowStep(step, status=RINGING)
    return _go_on(context, step, outcome, NOT_APPROVED if step.method == APP else NOT_CONFIRMED)


def _go_on(context: PageContext, step: PromptStep, outcome: StepOutcome, problem: str) -> NextStep:
    """Continue according to the challenge's state. `problem` is shown if it ended without acceptance."""
    challenge = outcome.challenge
    method = challenge.method if challenge.method in BY_PHONE else ""
    others = _select_phone_methods(*challenge.others)
    ways = _select_phone_methods(method, *others)
    match decided := outcome.step:
        case steps.Accept():
            return _accept(context, step, challenge.method)
        case steps.Ask(challenge=Challenge()):
            own = challenge.challenge_id, challenge.where, challenge.number, challenge.attempt, challenge.reply
            return ShowStep(AwaitPhone(step.question, replace(step.prompt, ways=ways), method, *own))
        case steps.Ask(Stage.PIN):
            return _show_new_attempt(
                context, AskPhonePin(step.question, replace(step.prompt, ways=others), decided.method)
            )
        case steps.Ask() | steps.Tell() | steps.Reject():
            ended = step.without_phone(ways=ways, turn=step.prompt.turn + 1, view=LIST)
            if challenge.advice == "OTHER_METHOD" and options_of(without := ended.but(ways=others)):
                ended = without  # the method that has failed stays only if there is no other
            return FactorFailed(_show_new_attempt(context, ended, problem))
        case _:
            assert_never(decided)


async def _stop(context: PageContext, step: PromptStep, *methods: str) -> None:
    """Cancel the open challenge if it has one of these methods."""
    if isinstance(step, AwaitPhone) and step.method in methods:
        with suppress(errors.WatchwordError):  # then it expires by itself
            await _sign_in(context, step).cancel(step.challenge_id)


async def _change_pin(context: PageContext, step: AskNewPin, form: Mapping[str, str]) -> NextStep:
    """Change the PIN. One form answers all the questions that other protocols ask one by one."""
    code = without_separators(form.get("code", ""))
    new_pin = without_separators(form.get("new_pin", ""))
    repeated = steps.UserAnswer(form.get("new_pin_again", ""))
    compared = next_step(steps.Ask(Stage.NEW_PIN_AGAIN, None, step.passcode, new_pin), repeated)
    if isinstance(compared, steps.Ask) and compared.problem is not None:
        return _show_new_attempt(context, step, PINS_DIFFER)
    if not new_pin or not code:
        return _show_new_attempt(context, step, said("Enter your new PIN twice, and the next code."))
    request_id = context.site.forms.request_id("pin", step.prompt.attempt.hex(), code, new_pin)
    if await _earlier_outcome(context.site, step.prompt, request_id) is None:
        decided = (
            await _sign_in(context, step, request_id).submit_step(steps.SendNewPin(step.passcode, code, new_pin))
        ).step
        if not isinstance(decided, steps.Accept):
            return _show_new_attempt(context, step, PIN_REFUSED if isinstance(decided, steps.Ask) else TRY_AGAIN)
        _keep_outcome(context.site, ACCEPTED.encode(), request_id)
    return _accept(context, step, step.method)


def _show_new_attempt(context: PageContext, step: PromptStep, problem: str = "") -> ShowStep:
    """Show a step as a new attempt."""
    is_wrong_code = problem in {TRY_AGAIN, USE_NEWEST_TEXT}
    rejected = step.prompt.rejected + is_wrong_code
    if is_wrong_code and rejected >= TOO_OFTEN_AFTER:
        problem = TOO_OFTEN
    return ShowStep(step.but(attempt=os.urandom(12), shown_s=context.now_s(), rejected=rejected), problem)


def _sign_in(
    context: PageContext, step: PromptStep, request_id: str | None = None, session: bytes = b""
) -> BrowserSignIn:
    return context.sign_in(step.question, request_id, session, frozenset(step.prompt.offered))


def _select_phone_methods(*methods: str) -> tuple[str, ...]:
    return tuple(each for each in methods if each in BY_PHONE)


def _keep_outcome(site: WebSite, outcome: bytes, request_id: str) -> None:
    """Store the outcome in the background. It is needed only once the cluster has forgotten the request id."""
    kept_id = site.forms.request_id("kept", request_id)

    async def keep() -> None:
        with suppress(errors.WatchwordError):  # then a form that is sent again after a minute counts as a failure
            await site.cluster.put_continuation(_owner_of(kept_id), outcome, seconds=VALID_S, request_id=kept_id)

    _keeping.add(task := asyncio.create_task(keep()))
    task.add_done_callback(_keeping.discard)


async def _earlier_outcome(site: WebSite, prompt: FactorPrompt, request_id: str) -> bytes | None:
    """Look up the stored outcome of the same form, for example if the user went back and submitted it again."""
    if site.now_s() < prompt.shown_s + REMEMBERED_S:
        return None  # the cluster still knows the request id
    kept_id = site.forms.request_id("kept", request_id)
    return await site.cluster.find_continuation(_owner_of(kept_id), kept_id)


def _owner_of(kept_id: str) -> str:
    """The name under which an outcome is stored: one of 256, for each of which the cluster keeps 8 records.

    So outcomes use none of a user's allowance and at most half of the service's, and displace no authorization code.
    """
    return f"outcomes-{kept_id[:2]}"
