"""Translates steps to and from the three formats that release 0.5.0 seals. Delete this module with the next release.

That release ignores what follows its last field, and this one reads only what follows it, if there is any. So a page
holds its question, then `fields_of` its step, and then the step itself.
"""

from typing import Any

from msgspec import Struct, convert

from frontends.sign_in.questions import ASKED_S, VALID_S, FirstFactorRecord, SignInQuestion
from frontends.web import sign_in_steps as new
from watchword.first_factor_calls import ChangeProof
from watchword.methods import ALL, CODE, PASSKEY

_PIN = "PIN"


class _ReleasedFirst(Struct, array_like=True):
    question: SignInQuestion
    first: FirstFactorRecord
    shown_s: int
    passkey_ms: int = 0
    code_ms: int = 0
    code_method: str = ""
    change: ChangeProof | None = None
    attempt: bytes = b""


class _ReleasedStep(Struct, array_like=True):
    question: SignInQuestion
    until_s: int
    secret: bytes
    method: str = ""
    at_s: int = 0
    proved_ms: int = 0


class _ReleasedPhone(Struct, array_like=True):
    method: str = ""
    challenge_id: str = ""
    where: str = ""
    number: str = ""
    attempt: int = 0
    ways: tuple[str, ...] = ()
    turn: int = 0
    reply: bool = False
    pin_for: str = ""


class _ReleasedPage(Struct, array_like=True):
    question: SignInQuestion
    until_s: int
    shown_s: int
    attempt: bytes
    passcode: str
    phone: _ReleasedPhone
    rejected: int = 0
    passkeys: bool = False
    method: str = CODE
    offered: tuple[str, ...] = tuple(sorted(ALL))
    view: str = CODE
    remember_s: int = 0


def fields_of(step: new.FirstFactorStep | new.FindSession | new.RulesStep | new.PromptStep) -> tuple[object, ...]:
    """The fields that release 0.5.0 expects after the question. It treats a page without them as expired."""
    match step:
        case new.AskName() | new.AskCodeFirst():
            return step.first, step.shown_s, 0, 0, "", None, b""
        case new.AskPassword():
            given = (0, step.proved_ms, step.method) if step.by_code else (step.proved_ms, 0, "")
            return step.first, step.shown_s, *given, None, b""
        case new.AskNewPassword():
            return step.first, step.shown_s, 0, 0, "", step.proof, step.attempt
        case new.FetchCookies() | new.TellObstacle():
            return step.until_s, step.secret, "", 0, 0
        case new.OfferToRemember():
            return step.until_s, step.secret, step.method, step.at_s, step.proved_ms
        case new.AskFactor() | new.AskPhonePin() | new.AwaitPhone() | new.AskNewPin():
            return _page_fields(step)
    return ()


def _page_fields(step: new.PromptStep) -> tuple[object, ...]:
    prompt = step.prompt
    phone = _ReleasedPhone(ways=prompt.ways, turn=prompt.turn)
    if isinstance(step, new.AskPhonePin):
        phone.method = _PIN
        phone.pin_for = step.method
    if isinstance(step, new.AwaitPhone):
        phone.method = step.method
        phone.challenge_id = step.challenge_id
        phone.attempt = step.attempt
        phone.where = step.where
        phone.number = step.number
        phone.reply = step.reply
    passcode, method = (step.passcode, step.method) if isinstance(step, new.AskNewPin) else ("", CODE)
    rest = prompt.rejected, PASSKEY in prompt.offered, method, prompt.offered, prompt.view, prompt.remember_s
    return prompt.until_s, prompt.shown_s, prompt.attempt, passcode, phone, *rest


def step_of(field: str, parts: list[Any], now_s: int) -> new.PageStep | None:
    """The step in a form's field, without what only its page showed. Raises ValidationError."""
    if field == "first":
        return _first_step(convert(parts, _ReleasedFirst))
    if field == "page":
        return _prompt_step(convert(parts, _ReleasedPage))
    old = convert(parts, _ReleasedStep)
    if old.until_s > now_s + ASKED_S + VALID_S:  # release 0.3.0 extended pages without limit
        return None
    shared = old.question.with_arrival_time(now_s), old.until_s, old.secret
    if old.method:
        return new.OfferToRemember(*shared, old.method, old.at_s, old.proved_ms, remember_s=0)
    return new.TellObstacle(*shared, obstacle="")


def _first_step(old: _ReleasedFirst) -> new.PageStep:
    shared = old.question, old.first, old.shown_s
    if old.change is not None:
        return new.AskNewPassword(*shared, old.change, old.attempt)
    if not old.question.user:
        return new.AskName(*shared)
    method = PASSKEY if old.passkey_ms else old.code_method
    return new.AskPassword(*shared, bool(old.code_ms), method, old.passkey_ms or old.code_ms)


def _prompt_step(old: _ReleasedPage) -> new.PageStep:
    phone = old.phone
    ways = (phone.method, *phone.ways) if phone.challenge_id else phone.ways
    prompt = new.FactorPrompt(
        old.until_s, old.shown_s, old.attempt, old.offered, ways, old.view, old.remember_s, phone.turn, old.rejected
    )
    if old.passcode:
        return new.AskNewPin(old.question, prompt, old.passcode, old.method)
    if phone.method == _PIN:
        return new.AskPhonePin(old.question, prompt, phone.pin_for)
    if phone.challenge_id:
        own = phone.method, phone.challenge_id, phone.where, phone.number, phone.attempt, phone.reply
        return new.AwaitPhone(old.question, prompt, *own)
    return new.AskFactor(old.question, prompt)
