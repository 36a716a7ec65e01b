"""The steps of the first factor at SAML and OpenID Connect, and the change of an expired password.

frontends/DESIGN.md says which proof each path rests on. Until a proof is given, every name gets the same pages.
"""

import os
from collections.abc import Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace
from starlette.responses import Response

from frontends.password.results import RefusedPassword
from frontends.pins import without_separators
from frontends.sign_in import finishing, passkeys, password_changes
from frontends.sign_in.questions import NAME_BYTES_MAX, FirstFactorKind, FirstFactorRecord, SignInQuestion, SignInResult
from frontends.web import around_factor, new_password
from frontends.web.languages import said
from frontends.web.new_password import NO_TRIES
from frontends.web.page_context import PageContext
from frontends.web.second_factor import CHECK_ENTRY, NOT_ALLOWED, NOT_BY_PASSKEY
from frontends.web.sign_in_steps import (
    AskCodeFirst,
    AskName,
    AskNewPassword,
    AskPassword,
    FactorAccepted,
    FirstFactorStep,
    NextStep,
    ShowStep,
)
from frontends.web.site import expired_page
from watchword.methods import PASSKEY
from watchword.names import is_visible, normalised_name
from watchword.password_change import PasswordChange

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
    finishing.OUTSIDE_HOURS: NOT_ENABLED,
    "user_unmatched": NOT_ENABLED,
    "passkey_not_sufficient": NOT_ALONE,
    "pin_not_sufficient": NOT_BY_PIN,
}


def start(context: PageContext, question: SignInQuestion, *, passwordless: bool) -> AskName:
    return _first_page(context, question, FirstFactorRecord(os.urandom(_NONCE_BYTES), passwordless))


def _first_page(context: PageContext, question: SignInQuestion, first: FirstFactorRecord) -> AskName:
    now_s = context.now_s()
    unproved = replace(question, user="", without_password=True, phones=False, passkeys=False, first=None)
    return AskName(unproved.with_arrival_time(now_s), FirstFactorRecord(first.nonce, first.passwordless), now_s)


def with_typed_name(step: FirstFactorStep, form: Mapping[str, str]) -> FirstFactorStep:
    """The step that a form continues. Until a proof has identified the user, that is the first page."""
    if step.question.user:
        return step
    shown = form["user"].strip()[: NAME_BYTES_MAX + 1] if "user" in form else step.question.shown
    return AskName(replace(step.question, shown=shown), step.first, step.shown_s)


async def take(context: PageContext, step: FirstFactorStep, form: Mapping[str, str]) -> NextStep:
    """Process a form. Raises NoDecision and WatchwordError."""
    question = step.question
    button = form.get("do")
    if button == "back":
        return SignInResult(False, question, step.shown_s)
    if isinstance(step, AskNewPassword):
        return await _change_password(context, step, form)
    if passkey := form.get("passkey"):
        return await _check_passkey(context, step, passkey)
    name = question.user or context.domains.full_name(question.shown)
    user = normalised_name(name)
    is_name = user and is_visible(user) and len(user.encode()) <= NAME_BYTES_MAX
    if not is_name or button == "password":
        return ShowStep(step, "" if is_name else NO_NAME)
    if button == "pin":
        return around_factor.start(context, await _with_first_factor(context, step, user, FirstFactorKind.PIN, ""))
    if button == "code" and isinstance(step, AskName):
        return await _check_code_first(
            context, step, name, without_separators(form.get("code") or form.get("other", ""))
        )
    return await _check_password(context, step, name, form.get("password", ""))


async def _check_password(context: PageContext, step: FirstFactorStep, name: str, password: str) -> NextStep:
    sign_in = context.sign_in(step.question)
    by_code = isinstance(step, AskPassword) and step.by_code
    found = await context.passwords.check(sign_in, name, password, step.question.shown, familiar=by_code)
    if isinstance(found, RefusedPassword):
        wrong = WRONG if not sign_in.user else NO_TRIES if found.because == "no_tries_left" else WRONG_PASSWORD
        return _refuse(context, step, found.because, NOT_ENABLED if found.is_barred else wrong)
    if found.expiry and not found.expiry.is_changeable:
        return _refuse(context, step, found.expiry.because, PASSWORD_EXPIRED)
    proof = FirstFactorKind.EXPIRED_PASSWORD if found.expiry else FirstFactorKind.PASSWORD
    step = replace(step, first=replace(step.first, password_ms=None if found.expiry else found.password_ms))
    question = await _with_first_factor(context, step, found.user, proof, found.directory_id, found.permanent_id)
    question = replace(question, without_password=False, phones=True, passkeys=True, asked_s=0)
    if isinstance(step, AskPassword) and step.method:
        return _accept(step, question)
    return around_factor.start(context, question)


async def _check_code_first(context: PageContext, step: AskName, name: str, passcode: str) -> ShowStep:
    """Ask for a code before the password, or verify it."""
    again = AskCodeFirst(step.question, step.first, context.now_s())
    if not passcode:
        return ShowStep(again)
    request_id = context.site.forms.request_id("code first", step.first.nonce.hex(), str(step.shown_s), name, passcode)
    if (found := await context.passwords.identify(context.sign_in(step.question, request_id), name, passcode)) is None:
        return ShowStep(again, CHECK_ENTRY)
    named = replace(step.question, user=found.user_id, shown=found.user_id)
    return ShowStep(AskPassword(named, step.first, again.shown_s, True, found.method, found.proved_ms))


async def _check_passkey(context: PageContext, step: FirstFactorStep, passkey: str) -> NextStep:
    request_id = context.site.forms.request_id("identify", step.first.nonce.hex(), str(step.shown_s), passkey)
    sign_in = context.sign_in(step.question, request_id)
    now_s = context.now_s()
    found = await passkeys.identify(sign_in, passkey, passwordless=step.first.passwordless)
    if found is None:
        return ShowStep(step, NOT_BY_PASSKEY)
    if found.refused:
        return _refuse(context, step, found.refused, _PROBLEMS[found.refused] if found.proved_ms else NOT_ALLOWED)
    named = replace(step.question, user=found.user, shown=found.user)
    first = replace(step.first, passkey_id=found.token_id, session=None)
    known = AskPassword(named, first, step.shown_s, False, PASSKEY if found.proved_ms else "", found.proved_ms)
    if found.is_enough:
        return _accept(
            known, await _with_first_factor(context, known, found.user, FirstFactorKind.PASSKEY, found.directory_id)
        )
    return ShowStep(replace(known, shown_s=now_s))


async def _with_first_factor(
    context: PageContext, step: FirstFactorStep, user: str, proof: FirstFactorKind, account: str, permanent_id: str = ""
) -> SignInQuestion:
    first = replace(step.first, proof=proof, directory_id=account)
    permanent_id = permanent_id or await context.site.sign_ins.permanent_id(user)
    return replace(step.question, user=user, permanent_id=permanent_id, first=first)


def _accept(step: AskPassword, question: SignInQuestion) -> FactorAccepted:
    session = step.first.session
    visit = step.first.nonce
    given_s = session.signed_in_s if session else 0
    return FactorAccepted(
        SignInResult(True, question, step.shown_s, step.method, given_s, visit, step.proved_ms, bool(session))
    )


async def ask_new_password(context: PageContext, result: SignInResult) -> ShowStep | Response:
    """Follow the second factor of a user whose password has expired."""
    question = result.question
    first = result.question.first
    now_s = context.now_s()
    assert first is not None, "only our own first factor finds an expired password"
    sign_in = context.sign_in(question)
    proof = await password_changes.proof_after(sign_in, first.directory_id, result.method, result.proved_ms)
    if proof is None:
        return expired_page(context.site)
    return ShowStep(AskNewPassword(question.with_arrival_time(now_s), first, now_s, proof, os.urandom(_NONCE_BYTES)))


async def _change_password(context: PageContext, step: AskNewPassword, form: Mapping[str, str]) -> NextStep:
    again = replace(step, shown_s=context.now_s(), attempt=os.urandom(_NONCE_BYTES))
    proof = step.proof
    entered = new_password.parse_new_password(
        form, partial(context.site.forms.request_id, "change", step.attempt.hex())
    )
    if entered is None:
        return ShowStep(again, new_password.DIFFERENT)
    sign_in = context.sign_in(step.question)
    outcome = await password_changes.change(sign_in, context.passwords.directories, proof, entered)
    if outcome in new_password.CORRECTABLE:
        return ShowStep(again, new_password.CORRECTABLE[outcome])
    if outcome is not PasswordChange.ACCEPTED:
        anew = _first_page(context, step.question, replace(step.first, nonce=again.attempt))
        return _refuse(context, anew, f"password_change_{outcome.name.lower()}", new_password.FINAL[outcome])
    question = replace(step.question, first=replace(step.first, proof=FirstFactorKind.PASSWORD))
    return SignInResult(True, question, step.shown_s, proof.method, proved_ms=proof.proved_ms)


def after_refusal(context: PageContext, question: SignInQuestion, cause: str) -> ShowStep | None:
    """The first page, if the cluster's final refusal concerns it. Only now may a user learn that a PIN isn't enough."""
    if question.first is None:
        return None
    anew = _first_page(context, question, question.first)
    if question.first.session and cause == finishing.ENDED:
        return ShowStep(anew)
    if cause not in {"no_directory", *_PROBLEMS}:
        return None
    return _refuse(context, anew, cause, _PROBLEMS[cause]) if cause in _PROBLEMS else unavailable(anew)


def unavailable(step: FirstFactorStep) -> ShowStep:
    return ShowStep(step, NO_ANSWER, 503)


def _refuse(context: PageContext, step: FirstFactorStep, why: str, problem: str) -> ShowStep:
    context.site.log.warning("sign_in_refused", why=why, application=step.question.key)
    return ShowStep(step, problem)
