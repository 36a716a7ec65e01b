"""The complete sign-in of SAML and OpenID Connect: the first factor, and then `SignInPage`.

frontends/DESIGN.md says which proof each path rests on. Until a proof is given, every name gets the same pages.
"""

import os
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from frontends.errors import NoDecision
from frontends.names import Domains
from frontends.password.options import LdapTables
from frontends.password.results import RefusedPassword
from frontends.pins import without_separators
from frontends.sign_in import finishing, passkeys, password_changes
from frontends.sign_in.passwords import PagePasswords
from frontends.sign_in.questions import VALID_S, Answered, FirstFactor, FirstProof, Question
from frontends.sign_in.sign_in import Turn
from frontends.web import new_password
from frontends.web.claims import Claims, Unmet, outcome_of
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.new_password import NO_TRIES
from frontends.web.pages import leading_to
from frontends.web.passkeys import PasskeyDomain
from frontends.web.second_factor import CHECK_ENTRY, NOT_ALLOWED, NOT_BY_PASSKEY, expired
from frontends.web.sign_in_page import Finish, SignInPage
from frontends.web.site import Site, sign_in_address
from watchword import errors
from watchword.first_factor_calls import ChangeProof
from watchword.methods import CODE, PASSKEY
from watchword.names import is_visible, normalised_name
from watchword.password_change import PasswordChange

NAME_BYTES_MAX: Final = 256
_NONCE_BYTES: Final = 16

WRONG: Final = said("Your user name or password is incorrect, or there were too many attempts.")
WRONG_PASSWORD: Final = said("Your password is incorrect.")
PASSWORD_EXPIRED: Final = said("Your password has expired. Change it on your work computer, or contact your helpdesk.")
NO_ANSWER: Final = said("Sign-in is temporarily unavailable. Try again in a minute.")
NOT_ENABLED: Final = said("Your account can’t be used to sign in. Contact your helpdesk.")
NOT_ALONE: Final = said("This passkey isn’t enough to sign in here. Contact your helpdesk.")
NOT_BY_PIN: Final = said("You can’t sign in here with a PIN and code. Use your password or a passkey.")
NO_NAME: Final = said("This isn’t a valid user name.")
_PROBLEMS: Final = {
    "account_disabled": NOT_ENABLED,
    "user_unmatched": NOT_ENABLED,
    "passkey_not_sufficient": NOT_ALONE,
    "pin_not_sufficient": NOT_BY_PIN,
}


class _Page(msgspec.Struct, frozen=True, array_like=True):
    """The sealed state of the first page. The question has a user once a passkey or a code has identified one.

    `passkey_ms` is the cluster's time of that passkey, if it counts as the second factor. After a code, `code_ms` is
    its time, and `code_method` is set if it counts. With `change`, the page asks for a new password, and `attempt` is
    random.
    """

    question: Question
    first: FirstFactor
    shown_s: int
    passkey_ms: int = 0
    code_ms: int = 0
    code_method: str = ""
    change: ChangeProof | None = None
    attempt: bytes = b""

    def __repr__(self) -> str:
        return "_Page()"  # without names


class SignInFlow:
    """Signs a user in from the start. The arguments are as for `SignInPage`. Raises ConfigurationError.

    `prompt` is for applications that want only a second factor.
    """

    def __init__(
        self, site: Site, purpose: str, action: str, finish: Finish, ldap: LdapTables, domains: Domains
    ) -> None:
        self._site = site
        self._purpose = f"{purpose} first factor"
        self._action = action
        self._finish = finish
        self._domains = domains
        self._passwords = PagePasswords(ldap, site.directory, site.sign_ins)
        self._passkey_domain = PasskeyDomain(site.sign_ins.passkey_options)
        self.prompt = SignInPage(site, purpose, action, self._after_second_factor)

    async def start(self, question: Question, _request: Request, *, passwordless: bool = False) -> Response:
        """Respond to the application's request. `question.shown` only fills in the field for the name."""
        return await self._show(self._first_page(question, FirstFactor(os.urandom(_NONCE_BYTES), passwordless)))

    async def answer(self, request: Request) -> Response:
        """Respond to any request to `action`. Raises FormError or HTTPException if it is not one of the pages'."""
        if request.method != "POST" or "first" not in (form := await form_of(request)):
            return await self.prompt.answer(request)
        page = self._site.forms.open(self._purpose, form["first"], _Page)
        if page is None:
            return expired(self._site)
        if "user" in form and not page.question.user:
            page = replace(page, question=replace(page.question, shown=form["user"].strip()[: NAME_BYTES_MAX + 1]))
        question = page.question
        try:
            async with self._site.admitted(request, question.key, question.shown, has_begun=bool(question.user)):
                return await self._take(page, form, request)
        except NoDecision as error:
            self._site.log.warning("no_directory", why=str(error))
        except errors.WatchwordError as error:
            self._site.log.warning("no_decision", why=error.reason)
        return await self._show(page, NO_ANSWER, 503)

    def _first_page(self, question: Question, first: FirstFactor) -> _Page:
        now_s = int(self._site.now_s())
        unproved = replace(question, user="", without_password=True, phones=False, passkeys=False, first=None)
        return _Page(unproved.dated(now_s), replace(first, passkey_id=""), now_s)

    async def _take(self, page: _Page, form: dict[str, str], request: Request) -> Response:
        if form.get("do") == "back":
            return await self._finish(request, Answered(False, page.question, page.shown_s, given_up=True))
        if page.change is not None:
            return await self._change_password(page, page.change, form, request)
        if passkey := form.get("passkey"):
            return await self._by_passkey(page, passkey, request)
        return await self._by_name(page, form, request)

    async def _by_name(self, page: _Page, form: dict[str, str], request: Request) -> Response:
        name = page.question.user or self._domains.full_name(page.question.shown)
        user = normalised_name(name)
        is_name = user and is_visible(user) and len(user.encode()) <= NAME_BYTES_MAX
        if not is_name or form.get("do") == "password":
            return await self._show(page, "" if is_name else NO_NAME)
        if form.get("do") == "pin":
            return await self.prompt.ask(await self._question(page, user, FirstProof.PIN, ""), request)
        if form.get("do") == "code" and not page.question.user:
            return await self._by_code(
                page, name, without_separators(form.get("code") or form.get("other", "")), request
            )
        return await self._by_password(page, name, form.get("password", ""), request)

    async def _by_password(self, page: _Page, name: str, password: str, request: Request) -> Response:
        sign_in = self._site.sign_ins.of(page.question, sign_in_address(request))
        found = await self._passwords.check(sign_in, name, password, page.question.shown, familiar=bool(page.code_ms))
        if isinstance(found, RefusedPassword):
            wrong = WRONG if not sign_in.user else NO_TRIES if found.because == "no_tries_left" else WRONG_PASSWORD
            return await self._refuse(page, found.because, NOT_ENABLED if found.is_barred else wrong)
        if found.expiry and not found.expiry.is_changeable:
            return await self._refuse(page, found.expiry.because, PASSWORD_EXPIRED)
        proof = FirstProof.EXPIRED_PASSWORD if found.expiry else FirstProof.PASSWORD
        question = await self._question(page, found.user, proof, found.directory_id, found.permanent_id)
        question = replace(question, without_password=False, phones=True, passkeys=True, asked_s=0)
        if page.passkey_ms or page.code_method:
            return await self._accept(page, question, request)
        return await self.prompt.ask(question, request)

    async def _by_code(self, page: _Page, name: str, passcode: str, request: Request) -> Response:
        """Ask for a code before the password, or verify it."""
        again = replace(page, shown_s=int(self._site.now_s()))
        if not passcode:
            return await self._show(again, asks_code=True)
        request_id = self._site.forms.request_id(
            "code first", page.first.nonce.hex(), str(page.shown_s), name, passcode
        )
        sign_in = self._site.sign_ins.of(page.question, sign_in_address(request), Turn(lambda _: request_id))
        if (found := await self._passwords.identify(sign_in, name, passcode)) is None:
            return await self._show(again, CHECK_ENTRY, asks_code=True)
        named = replace(page.question, user=found.user_id, shown=found.user_id)
        return await self._show(replace(again, question=named, code_ms=found.proved_ms, code_method=found.method))

    async def _by_passkey(self, page: _Page, passkey: str, request: Request) -> Response:
        request_id = self._site.forms.request_id("identify", page.first.nonce.hex(), str(page.shown_s), passkey)
        sign_in = self._site.sign_ins.of(page.question, sign_in_address(request), Turn(lambda _: request_id))
        now_s = self._site.now_s()
        found = await passkeys.identify(sign_in, passkey, passwordless=page.first.passwordless)
        if found is None:
            return await self._show(page, NOT_BY_PASSKEY)
        if found.refused:
            return await self._refuse(page, found.refused, _PROBLEMS[found.refused] if found.proved_ms else NOT_ALLOWED)
        named = replace(page.question, user=found.user, shown=found.user)
        first = replace(page.first, passkey_id=found.token_id)
        identified = _Page(named, first, page.shown_s, found.proved_ms)
        if found.is_enough:
            question = await self._question(identified, found.user, FirstProof.PASSKEY, found.directory_id)
            return await self._accept(identified, question, request)
        return await self._show(replace(identified, shown_s=int(now_s)))

    async def _question(
        self, page: _Page, user: str, proof: FirstProof, directory_id: str, permanent_id: str = ""
    ) -> Question:
        first = replace(page.first, proof=proof, directory_id=directory_id)
        permanent_id = permanent_id or await self._site.sign_ins.permanent_id(user)
        return replace(page.question, user=user, permanent_id=permanent_id, first=first)

    async def _accept(self, page: _Page, question: Question, request: Request) -> Response:
        method, proved_ms = (PASSKEY, page.passkey_ms) if page.passkey_ms else (page.code_method, page.code_ms)
        return await self.prompt.accept(
            Answered(True, question, page.shown_s, method, visit=page.first.nonce, proved_ms=proved_ms), request
        )

    async def _after_second_factor(self, request: Request, answered: Answered) -> Response:
        question, first, now_s = answered.question, answered.question.first, int(self._site.now_s())
        if first is None or not (answered.accepted and question.has_expired_password):
            return await self._finish(request, answered)
        sign_in = self._site.sign_ins.of(question, sign_in_address(request))
        proof = await password_changes.proof_after(sign_in, first.directory_id, answered.method, answered.proved_ms)
        if proof is None:
            return expired(self._site)
        page = _Page(question.dated(now_s), first, now_s, change=proof, attempt=os.urandom(_NONCE_BYTES))
        return await self._show(page)

    async def _change_password(
        self, page: _Page, proof: ChangeProof, form: dict[str, str], request: Request
    ) -> Response:
        again = replace(page, shown_s=int(self._site.now_s()), attempt=os.urandom(_NONCE_BYTES))
        entered = new_password.entered_in(form, partial(self._site.forms.request_id, "change", page.attempt.hex()))
        if entered is None:
            return await self._show(again, new_password.DIFFERENT)
        sign_in = self._site.sign_ins.of(page.question, sign_in_address(request))
        outcome = await password_changes.change(sign_in, self._passwords.directories, proof, entered)
        if outcome in new_password.CORRECTABLE:
            return await self._show(again, new_password.CORRECTABLE[outcome])
        start = self._first_page(page.question, replace(page.first, nonce=again.attempt))
        if outcome is not PasswordChange.ACCEPTED:
            return await self._refuse(start, f"password_change_{outcome.name.lower()}", new_password.FINAL[outcome])
        question = replace(page.question, first=replace(page.first, proof=FirstProof.PASSWORD))
        return await self._finish(
            request, Answered(True, question, page.shown_s, proof.method, proved_ms=proof.proved_ms)
        )

    async def conclude(self, request: Request, answered: Answered, terms: finishing.Terms) -> Claims | Unmet | Response:
        """Decide a sign-in for the service's `finish`. Only now may a user learn that a PIN is not enough."""
        site, question, directories = self._site, answered.question, self._passwords.directories
        found = await finishing.finish(
            site.sign_ins, sign_in_address(request), answered, terms, directories, site.now_s()
        )
        if question.first is not None and found.cause == "no_directory":
            return await self._show(self._first_page(question, question.first), NO_ANSWER, 503)
        if question.first is not None and found.cause in _PROBLEMS:
            return await self._refuse(self._first_page(question, question.first), found.cause, _PROBLEMS[found.cause])
        return outcome_of(site, question, found)

    async def _refuse(self, page: _Page, why: str, problem: str) -> Response:
        self._site.log.warning("sign_in_refused", why=why, application=page.question.key)
        return await self._show(page, problem)

    async def _show(self, page: _Page, problem: str = "", status: int = 200, *, asks_code: bool = False) -> Response:
        question, now_s = page.question, int(self._site.now_s())
        left_s = (
            min(question.left_s(now_s), page.shown_s + VALID_S - now_s) if question.user else question.left_s(now_s)
        )
        try:
            has_passkeys = not question.user and await self._passkey_domain.is_set()
        except errors.WatchwordError:
            has_passkeys = False
        template = "new-password" if page.change else "code-first" if asks_code else "first-factor"
        return self._site.pages.answer(
            f"web/pages/{template}.html",
            status,
            form_action=leading_to(question.leads_to),
            action=self._action,
            first=self._site.forms.seal(self._purpose, page, left_s),
            application=question.application,
            shown=question.shown,
            is_identified=bool(question.user),
            by_code=bool(page.code_ms),
            offers_code=problem == WRONG and self._site.sign_ins.is_upgraded,
            has_passkeys=has_passkeys,
            autofill=has_passkeys and page.first.passwordless,
            has_codes=CODE in question.methods,
            problem=problem,
        )
