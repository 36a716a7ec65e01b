"""The second-factor page, which shows the steps of a sign-in in a browser.

The page's state is sealed into its form, so any web server can process it. A form may arrive twice, even at two
servers, if the browser repeats it or the user clicks twice. The cluster then sees one attempt, because the request id
is derived from the form. It forgets request ids after a minute, so acceptances are stored there for longer.

While a call or an approval request is open, the page polls by GET with its state in the URL, so any web server can
respond. A script does this; without scripts, the page reloads itself.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import assert_never

import msgspec
from msgspec.structs import asdict, replace
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from frontends.pins import without_separators
from frontends.sign_in import steps
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.questions import VALID_S, Answered, Question
from frontends.sign_in.sign_in import Outcome, Turn
from frontends.sign_in.steps import Stage, next_step
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.pages import leading_to
from frontends.web.passkeys import PasskeyDomain
from frontends.web.site import Site, sign_in_address
from watchword import errors
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import (
    ALL,
    APP,
    BY_PHONE,
    BYPASS,
    CALL,
    CODE,
    FALLBACKS,
    METHODS,
    PASSKEY,
    RECOVERY_CODE,
    TEXT,
)
from watchword.verification import Verification

REMEMBERED_S = 50  # the cluster remembers request ids for at least this time after the page was shown
ACCEPTED, PIN_DUE, BY = "accepted", "pin due", " by "  # an outcome is stored like "accepted by text"
WAIT_S = 8.0  # for the end of a challenge, in each poll; shorter than the timeouts of load balancers
PAUSE_S = 1.0
RINGING = 202  # tells the script that the page has not changed
RELOAD_CHARACTERS_MAX = 12_000  # for the URL; with a longer one, the user has to press the button
# A page shows a method, or the PIN before one, the field for a recovery code or a bypass, or the list of methods.
PIN, FALLBACK, LIST = "PIN", "FALLBACK", "LIST"
OPTIONS = (PASSKEY, APP, CODE, CALL, TEXT, FALLBACK)
FIRST = (CODE, PASSKEY, APP, CALL, TEXT)  # the first of these is shown if nothing else is known
# Nodes of release 0.1.0 report no method, but put these values in place of a token id.
BY_TOKEN_ID = {"recovery-code": RECOVERY_CODE, "bypass": BYPASS}

Explain = Callable[[Question, Request], Awaitable[Response | None]]

SAME = "same-origin"
ELSEWHERE = "web/pages/elsewhere.html"
TEMPLATES = {CALL: ELSEWHERE, APP: ELSEWHERE, PIN: "web/pages/pin.html"}

TRY_AGAIN = said("That code didn’t work. Wait for a new code and try again.")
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
NOT_ALLOWED = said("This application does not accept this method. Use another one, or contact your helpdesk.")
PINS_DIFFER = said("The PINs don’t match.")
PIN_REFUSED = said("This PIN isn’t allowed, or you’ve used it before. Choose a different PIN.")


class Phone(msgspec.Struct, frozen=True, array_like=True):
    """A page's state of calls, text messages and approval requests.

    - `method`: the method of the open challenge, or PIN if a PIN is needed before the method `pin_for`.
    - `ways`: the methods that the user may choose instead.
    - `turn`: increases when a challenge ends without acceptance, so that the next one gets a new session.
    - `reply`: the user may reply to the text message instead of typing its code.
    """

    method: str = ""
    challenge_id: str = ""
    where: str = ""
    number: str = ""
    attempt: int = 0
    ways: tuple[str, ...] = ()
    turn: int = 0
    reply: bool = False
    pin_for: str = ""


class _Page(msgspec.Struct, frozen=True, array_like=True):
    """The sealed state of one page.

    `attempt` is random. `passcode` is set if it was accepted and a new PIN is due; `method` is its method. `rejected`
    counts wrong codes. `passkeys` is true if the user may use one and the cluster has a domain for them.
    `offered` are the methods that the user has and may use here, as far as the page may know. `view` is shown unless a
    phone is in use.
    """

    question: Question
    until_s: int
    shown_s: int
    attempt: bytes
    passcode: str = ""
    phone: Phone = Phone()
    rejected: int = 0
    passkeys: bool = False
    method: str = CODE
    offered: tuple[str, ...] = tuple(sorted(ALL))
    view: str = CODE
    remember_s: int = 0

    def __repr__(self) -> str:
        return "_Page()"  # without names and passcodes


def expired(site: Site) -> Response:
    return site.pages.problem(410, said("This page has expired"), said("Go back to the application and sign in again."))


class SecondFactor:
    """Shows the page and processes its forms, which post to `action`. `purpose` keeps services' forms apart.

    `obstacle` returns the page to show instead after a rejection, if there is one.
    """

    def __init__(self, site: Site, purpose: str, action: str, obstacle: Explain) -> None:
        self._obstacle = obstacle
        self._site = site
        self._purpose = purpose
        self._action = action
        self._now_s = site.now_s
        self._passkey_domain = PasskeyDomain(site.sign_ins.passkey_options)
        self._keeping: set[asyncio.Task[None]] = set()

    async def possible(self, question: Question) -> frozenset[str]:
        """The question's methods that the page can offer, to a user who has them."""
        passkeys = {PASSKEY} if await self._offers_passkeys(question) else set()
        return frozenset({CODE, *FALLBACKS, *question.phone_methods, *passkeys}).intersection(question.methods)

    async def ask(
        self, question: Question, request: Request, choice: steps.Choose, last: str, notice: str = ""
    ) -> Response | Answered:
        """Return the first page, for the method that was used `last`, or else for the user's default method.

        If the same question has just been confirmed by phone, the result is returned at once.
        """
        now_s, offered = int(self._now_s()), choice.methods
        first = last if last in offered - FALLBACKS else next((each for each in FIRST if each in offered), FALLBACK)
        page = _Page(
            question,
            now_s + VALID_S,
            now_s,
            os.urandom(12),
            phone=Phone(ways=tuple(each for each in OPTIONS if each in offered & BY_PHONE)),
            passkeys=PASSKEY in offered,
            offered=tuple(sorted(offered)),
            view=LIST if first in BY_PHONE else first,
            remember_s=choice.requirement.remember_ms // 1000,
        )
        # The cluster knows the default method, but not which ones this application accepts.
        by_default = first != last and question.phones and choice.requirement.methods & BY_PHONE <= offered
        if by_default or first in BY_PHONE:
            try:
                return await self._reach(page, "" if by_default else first, "", request, notice)
            except errors.WatchwordError as error:
                self._site.log.warning("no_decision", why=error.reason)  # a code may still work
        return self._show(page, notice=notice)

    async def answer(self, request: Request) -> Response | Answered:
        """Process a posted form or a poll (GET). Returns the next page or the result.

        Raises:
            FormError: the body is not a form.
            HTTPException: the GET request is not a poll by this page.
        """
        if request.method != "POST":
            return await self._answer_script(request)
        form = await form_of(request)
        page = self._site.forms.open(self._purpose, form.get("page", ""), _Page)
        if page is None:
            return expired(self._site)
        if "not_me" in form or "cancel" in form:
            await self._stop(page, request, CALL, APP)
            return Answered(accepted=False, question=page.question, at_s=page.shown_s, given_up="cancel" in form)
        try:
            return await self._take(page, form, request)
        except errors.InvalidArgument:
            return self._again(page, TRY_AGAIN)  # too long, or with control characters
        except errors.WatchwordError as error:
            # With the same attempt: if the code was accepted after all, it is accepted again.
            self._site.log.warning("no_decision", why=error.reason)
            return self._show(page, PIN_UNCERTAIN if page.passcode else UNAVAILABLE, status=503)

    def _sign_in(
        self, page: _Page, request: Request, request_id: str | None = None, session: bytes = b""
    ) -> BrowserSignIn:
        turn, offered = Turn(lambda _: request_id, session), frozenset(page.offered)
        return self._site.sign_ins.of(page.question, sign_in_address(request), turn, offered)

    async def _answer_script(self, request: Request) -> Response | Answered:
        """Answer a poll for the challenge, or the script's request for passkey options."""
        form = request.query_params
        if request.headers.get("sec-fetch-site", SAME) != SAME:
            raise HTTPException(405)
        if "passkey" in form:
            return Response(await self._passkey_options() or "{}", media_type="application/json")
        if "page" not in form:
            raise HTTPException(405)
        page = self._site.forms.open(self._purpose, form["page"], _Page)
        return expired(self._site) if page is None else await self._wait(page, WAIT_S, request)

    async def _take(self, page: _Page, form: dict[str, str], request: Request) -> Response | Answered:
        """Process the user's choice of method, new PIN, passkey or code."""
        if way := form.get("way"):
            return await self._choose(page, way, form.get("pin", ""), request)
        if page.passcode:
            return await self._change_pin(page, form, request)
        if passkey := form.get("passkey"):
            return await self._verify(page, request, passkey=passkey)
        code = without_separators(form.get("other") or form.get("code", ""))
        if not code:
            return self._again(page, said("Enter your code."))
        if FALLBACKS.isdisjoint(page.question.methods) and any(map(str.isalpha, code)):
            return self._again(page, NOT_ALLOWED)  # the cluster would use up the recovery code or bypass
        return await self._verify(page, request, code=code)

    async def _verify(self, page: _Page, request: Request, *, code: str = "", passkey: str = "") -> Response | Answered:
        """Have the cluster verify a passcode or a passkey, unless the same form has been accepted before."""
        question, expected = page.question, PASSKEY if passkey else CODE
        request_id = self._site.forms.request_id(
            "passkey" if passkey else "verify", page.attempt.hex(), passkey or code
        )
        outcome = await self._earlier_outcome(page, request_id)
        proved_ms = 0 if outcome is None else page.shown_s * 1000
        if outcome is None:
            verify = steps.Verify(code, passkey=passkey)
            step, _, verification = await self._sign_in(page, request, request_id).take(verify)
            assert isinstance(verification, Verification)
            if isinstance(step, steps.Reject):
                problem = NOT_BY_PASSKEY if passkey else CHECK_ENTRY if page.view == FALLBACK else TRY_AGAIN
                return await self._failed(page, problem, request)
            method = verification.method or BY_TOKEN_ID.get(verification.token_id, expected)
            name = METHODS[method].name if method in METHODS else method
            outcome = f"{ACCEPTED if isinstance(step, steps.Accept) else PIN_DUE}{BY}{name}".encode()
            self._keep_outcome(outcome, request_id)
            if passkey and question.first is not None:
                first = replace(question.first, passkey_id=verification.token_id)
                page = replace(page, question=replace(question, first=first))
        state, _, name = outcome.decode().partition(BY)
        method = next((each for each, row in METHODS.items() if row.name == name), name or expected)
        if code and state == PIN_DUE and method in question.methods:
            return self._again(replace(page, passcode=code, method=method))
        return self._accept(page, method, proved_ms)

    def _accept(self, page: _Page, method: str, proved_ms: int = 0) -> Response | Answered:
        """End the question after the cluster's acceptance, unless the application doesn't allow the method."""
        if method not in page.question.methods:
            application = page.question.key or page.question.application
            self._site.log.warning("method_refused", application=application, method=method.lower())
            phone = Phone(ways=page.question.phone_methods, turn=page.phone.turn + 1)
            return self._again(replace(page, phone=phone, view=LIST), NOT_ALLOWED)
        return Answered(True, page.question, page.shown_s, method, remember_s=page.remember_s, proved_ms=proved_ms)

    async def _offers_passkeys(self, question: Question) -> bool:
        try:
            return question.passkeys and PASSKEY in question.methods and await self._passkey_domain.is_set()
        except errors.WatchwordError:
            return False

    async def _passkey_options(self) -> str:
        """Fetch the WebAuthn request options. Returns an empty string if the cluster has no domain or can't answer."""
        try:
            return await self._site.sign_ins.passkey_options()
        except errors.WatchwordError:
            return ""

    async def _choose(self, page: _Page, way: str, pin: str, request: Request) -> Response | Answered:
        """Process a button: the user chose another method, or says that the challenge is confirmed."""
        if way in BY_PHONE:
            if way not in page.question.phone_methods:
                return self._again(page, NOT_ALLOWED)
            return await self._reach(page, way, without_separators(pin), request)
        if way in OPTIONS or not page.phone.challenge_id:
            # an approval request stays open: a correct code ends it without counting it as ignored
            await self._stop(page, request, CALL)
            phone = Phone(ways=(page.phone.pin_for or page.phone.method, *page.phone.ways), turn=page.phone.turn)
            view = way if way in _options(page) else page.view
            return self._again(replace(page, phone=phone, view=view), is_chosen=view == way)
        return await self._wait(page, 0, request)

    async def _reach(
        self, page: _Page, method: str, pin: str, request: Request, notice: str = ""
    ) -> Response | Answered:
        """Start a call, a text message or an approval request. Without a method, the user's default one is used.

        A question that is asked twice has the same session, so the phone does not ring a second time.
        """
        question = page.question
        asked = question.context + (question.first.nonce if question.first else b"")
        session = self._site.forms.request_id("phone", self._purpose, question.user, asked.hex(), str(page.phone.turn))
        sign_in = self._sign_in(page, request, session=bytes.fromhex(session)[:SESSION_BYTES])
        outcome = await sign_in.take(steps.Begin(method, pin))
        challenge = outcome.challenge
        if challenge.is_open and challenge.method not in BY_PHONE:  # the default method needs no phone
            ways = tuple(each for each in challenge.others if each in BY_PHONE)
            view = PASSKEY if challenge.method == PASSKEY else page.view
            return self._show(replace(page, phone=Phone(ways=ways), view=view), notice=notice)
        return await self._go_on(page, outcome, CHECK_ENTRY if pin and method != CALL else NOT_REACHED, request)

    async def _wait(self, page: _Page, seconds: float, request: Request) -> Response | Answered:
        """Wait for the end of the open challenge."""
        phone = page.phone
        if phone.method not in {CALL, APP} and not phone.reply:
            return self._show(page)
        try:
            outcome = await self._sign_in(page, request).poll(phone.challenge_id, seconds, phone.attempt)
        except errors.WatchwordError as error:
            self._site.log.warning("no_decision", why=error.reason)
            await asyncio.sleep(PAUSE_S)  # the page asks again at once
            return self._show(page, status=RINGING)
        if outcome.challenge.is_open and outcome.challenge.attempt == phone.attempt:
            return self._show(page, status=RINGING)
        return await self._go_on(page, outcome, NOT_APPROVED if phone.method == APP else NOT_CONFIRMED, request)

    async def _go_on(self, page: _Page, outcome: Outcome, problem: str, request: Request) -> Response | Answered:
        """Continue according to the challenge's state. `problem` is shown if it ended without acceptance."""
        challenge = outcome.challenge
        ways = tuple(each for each in challenge.others if each in BY_PHONE)
        phone = Phone(
            method=challenge.method if challenge.method in BY_PHONE else "",
            challenge_id=challenge.challenge_id,
            where=challenge.where,
            number=challenge.number,
            attempt=challenge.attempt,
            ways=ways,
            turn=page.phone.turn,
            reply=challenge.reply,
        )
        match step := outcome.step:
            case steps.Accept():
                return self._accept(page, challenge.method)
            case steps.Ask(challenge=Challenge()):
                return self._show(replace(page, phone=phone))
            case steps.Ask(Stage.PIN):
                return self._again(replace(page, phone=Phone(PIN, ways=ways, turn=phone.turn, pin_for=step.method)))
            case steps.Ask() | steps.Tell() | steps.Reject():
                pass
            case _:
                assert_never(step)
        ended = replace(page, phone=Phone(ways=(phone.method, *ways), turn=phone.turn + 1), view=LIST)
        without = replace(ended, phone=replace(ended.phone, ways=ways))
        if challenge.advice == "OTHER_METHOD" and _options(without):
            ended = without  # the method that has failed stays only if there is no other
        return await self._failed(ended, problem, request)

    async def _failed(self, page: _Page, problem: str, request: Request) -> Response:
        """Show the page again after a rejection, unless the user may be told why trying again is pointless."""
        return await self._obstacle(page.question, request) or self._again(page, problem)

    async def _stop(self, page: _Page, request: Request, *methods: str) -> None:
        """Cancel the open challenge if it has one of these methods."""
        if page.phone.method in methods:
            with suppress(errors.WatchwordError):  # then it expires by itself
                await self._sign_in(page, request).cancel(page.phone.challenge_id)

    async def _change_pin(self, page: _Page, form: dict[str, str], request: Request) -> Response | Answered:
        """Change the PIN. One form answers all the questions that other protocols ask one by one."""
        code, new_pin = without_separators(form.get("code", "")), without_separators(form.get("new_pin", ""))
        repeated = steps.Entered(form.get("new_pin_again", ""))
        step = next_step(steps.Ask(Stage.NEW_PIN_AGAIN, None, page.passcode, new_pin), repeated)
        if isinstance(step, steps.Ask) and step.problem is not None:
            return self._again(page, PINS_DIFFER)
        if not new_pin or not code:
            return self._again(page, said("Enter your new PIN twice, and the next code."))
        request_id = self._site.forms.request_id("pin", page.attempt.hex(), code, new_pin)
        if await self._earlier_outcome(page, request_id) is not None:
            return self._accept(page, page.method)
        step = (await self._sign_in(page, request, request_id).take(steps.ChangePin(page.passcode, code, new_pin))).step
        if not isinstance(step, steps.Accept):
            return self._again(page, PIN_REFUSED if isinstance(step, steps.Ask) else TRY_AGAIN)
        self._keep_outcome(ACCEPTED.encode(), request_id)
        return self._accept(page, page.method)

    def _keep_outcome(self, outcome: bytes, request_id: str) -> None:
        """Store the outcome in the background. It is needed only once the cluster has forgotten the request id."""
        kept_id = self._site.forms.request_id("kept", request_id)

        async def keep() -> None:
            with suppress(errors.WatchwordError):  # then a form that is sent again after a minute counts as a failure
                await self._site.cluster.put_continuation(
                    _owner_of(kept_id), outcome, seconds=VALID_S, request_id=kept_id
                )

        keeping = asyncio.create_task(keep())
        self._keeping.add(keeping)  # the event loop keeps only weak references to tasks
        keeping.add_done_callback(self._keeping.discard)

    async def _earlier_outcome(self, page: _Page, request_id: str) -> bytes | None:
        """Look up the stored outcome of the same form, for example if the user went back and submitted it again."""
        if self._now_s() < page.shown_s + REMEMBERED_S:
            return None  # the cluster still knows the request id
        kept_id = self._site.forms.request_id("kept", request_id)
        return await self._site.cluster.find_continuation(_owner_of(kept_id), kept_id)

    def _again(self, page: _Page, problem: str = "", *, is_chosen: bool = False) -> Response:
        """Show the page again, as a new attempt. `is_chosen`: the user has just asked for its method."""
        now_s = int(self._now_s())
        rejected = page.rejected + (problem == TRY_AGAIN)
        if problem == TRY_AGAIN and rejected >= TOO_OFTEN_AFTER:
            problem = TOO_OFTEN
        page = replace(page, attempt=os.urandom(12), shown_s=now_s, rejected=rejected)
        return self._show(page, problem, is_chosen=is_chosen)

    def _show(
        self, page: _Page, problem: str = "", status: int = 200, notice: str = "", *, is_chosen: bool = False
    ) -> Response:
        left_s = min(max(1, page.until_s - int(self._now_s())), page.question.left_s(self._now_s()))
        sealed = self._site.forms.seal(self._purpose, page, left_s)
        reload = f"{self._action}?page={sealed}"
        view = page.phone.method or page.view
        return self._site.pages.answer(
            "web/pages/new-pin.html" if page.passcode else TEMPLATES.get(view, "web/pages/code.html"),
            status,
            form_action=leading_to(page.question.leads_to),
            action=self._action,
            page=sealed,
            reload=reload if len(reload) <= RELOAD_CHARACTERS_MAX else "",
            shown=page.question.shown,
            application=page.question.application,
            may_report=not page.question.without_password,
            phone=asdict(page.phone),
            view=view,
            is_chosen=is_chosen,
            options=[each for each in _options(page) if each != view or each == TEXT],
            problem=problem,
            notice=notice,
        )


def _owner_of(kept_id: str) -> str:
    """The name under which an outcome is stored: one of 256, for each of which the cluster keeps 8 records.

    So outcomes use none of a user's allowance and at most half of the service's, and displace no authorization code.
    """
    return f"outcomes-{kept_id[:2]}"


def _options(page: _Page) -> list[str]:
    """The methods that the user can choose now, in the order of the list."""
    offered = set(page.offered).intersection(page.question.methods)
    by_phone = offered & {page.phone.method, *page.phone.ways}
    usable = (offered - BY_PHONE) | by_phone | ({FALLBACK} if offered & FALLBACKS else set())
    return [each for each in OPTIONS if each in usable]
