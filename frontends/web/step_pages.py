"""Shows a step of a sign-in as a page, with the step sealed into its form, and opens the step when that returns."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from starlette.responses import Response

from frontends.sign_in.questions import VALID_S
from frontends.web.first_factor import WRONG
from frontends.web.form_pages import shown_time
from frontends.web.page_context import PageContext
from frontends.web.pages import form_action_for
from frontends.web.second_factor import options_of
from frontends.web.sign_in_steps import (
    AskCodeFirst,
    AskName,
    AskNewPassword,
    AskNewPin,
    AskPassword,
    AskPhonePin,
    AwaitPhone,
    FindSession,
    FirstFactorStep,
    OfferToRemember,
    PageStep,
    PromptStep,
    RulesStep,
    ShowStep,
    TellObstacle,
)
from watchword.methods import APP, CALL, CODE, TEXT

RELOAD_CHARACTERS_MAX: Final = 12_000  # for the URL; with a longer one, the user has to press the button
_PURPOSES: Final = {"first": "{} first factor", "step": "{} step", "page": "{}"}  # by the name of the sealed field


def unseal_step(context: PageContext, form: Mapping[str, str]) -> tuple[PageStep | None, str]:
    """A form's step and its sealed text. There is no step if the page has expired, or is none of ours."""
    field = next((each for each in _PURPOSES if each in form), "page")
    sealed = form.get(field, "")
    parts = context.site.forms.open(_PURPOSES[field].format(context.purpose), sealed, list[Any])
    try:
        match parts:
            case [question, [str() as name, *own]]:
                return msgspec.convert([name, question, *own], PageStep), sealed
    except msgspec.ValidationError:  # from a release with other steps
        pass
    return None, ""


def _seal_step(
    context: PageContext, field: str, step: FirstFactorStep | FindSession | RulesStep | PromptStep, seconds: int
) -> str:
    question, *own = msgspec.structs.astuple(step)
    parts = question, (type(step).__name__, *own)
    seconds = min(seconds, step.question.left_s(context.now_s()))
    return context.site.forms.seal(_PURPOSES[field].format(context.purpose), parts, seconds)


async def page_of(context: PageContext, show: ShowStep) -> Response:
    step = show.step
    question = show.step.question
    if isinstance(step, FirstFactorStep):
        template, values = await _first_factor(context, step, show)
    elif isinstance(step, FindSession):
        template = "onward"
        values = {"fields": {"step": _seal_step(context, "step", step, VALID_S)}}
    else:
        template, values = _rules(context, step) if isinstance(step, RulesStep) else _prompt(context, step, show)
    return context.site.pages.answer(
        f"web/pages/{template}.html",
        show.status,
        form_action=form_action_for(question.leads_to),
        action=context.action,
        application=question.application,
        shown=question.shown,
        problem=show.problem,
        **values,
    )


async def _first_factor(context: PageContext, step: FirstFactorStep, show: ShowStep) -> tuple[str, dict[str, Any]]:
    question = step.question
    now_s = context.now_s()
    seconds = step.shown_s + VALID_S - now_s if question.user else question.left_s(now_s)
    first = _seal_step(context, "first", step, seconds)
    if isinstance(step, AskCodeFirst | AskNewPassword):
        return "code-first" if isinstance(step, AskCodeFirst) else "new-password", {"first": first}
    has_passkeys = isinstance(step, AskName) and await context.passkey_domain.is_known_to_be_set()
    return "first-factor", {
        "first": first,
        "is_identified": isinstance(step, AskPassword),
        "by_code": isinstance(step, AskPassword) and step.by_code,
        "by_session": step.first.session is not None,
        "offers_code": show.problem == WRONG,
        "has_passkeys": has_passkeys,
        "autofill": has_passkeys and step.first.passwordless,
        "has_codes": CODE in question.methods,
    }


def _rules(context: PageContext, step: RulesStep) -> tuple[str, dict[str, Any]]:
    values = {"step": _seal_step(context, "step", step, max(1, step.until_s - context.now_s()))}
    if isinstance(step, TellObstacle):
        until = _round_up(step.locked_until_ms)
        return "obstacle", {**values, "obstacle": step.obstacle, "until": until}
    if isinstance(step, OfferToRemember):
        return "remember", {**values, "until": shown_time((context.now_s() + step.remember_s) * 1000)}
    return "onward", {"fields": values}


def _round_up(at_ms: int) -> Mapping[str, str]:
    """The end of a lock, to the minute."""
    return shown_time(at_ms + 59_999)


def _prompt(context: PageContext, step: PromptStep, show: ShowStep) -> tuple[str, dict[str, Any]]:
    page = _seal_step(context, "page", step, max(1, step.prompt.until_s - context.now_s()))
    template = "code"
    view = step.prompt.view
    phone = dict[str, object](reply=False)
    match step:
        case AskPhonePin():
            template = "pin"
            view = "PIN"
            phone = {"pin_for": step.method}
        case AwaitPhone():
            template = "elsewhere" if step.method in {CALL, APP} else "code"
            view = step.method or view
            phone = {"method": step.method, "where": step.where, "number": step.number, "reply": step.reply}
        case AskNewPin():
            template = "new-pin"
    reload = f"{context.action}?page={page}"
    return template, {
        "page": page,
        "reload": reload if len(reload) <= RELOAD_CHARACTERS_MAX else "",
        "may_report": not step.question.without_password,
        "phone": phone,
        "view": view,
        "is_chosen": show.is_chosen,
        "options": [each for each in options_of(step) if each != view or each == TEXT],
        "notice": show.notice,
        "locked_until": _round_up(step.prompt.locked_until_ms) if step.prompt.locked_until_ms else None,
    }
