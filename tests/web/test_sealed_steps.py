"""Each step that waits for the user comes back from its form, as this release, the last or the next one seals it."""

from types import SimpleNamespace
from typing import Any, get_args

import pytest
from msgspec.structs import replace

from frontends.sign_in.questions import FirstFactorKind, FirstFactorRecord, SignInQuestion
from frontends.web import released_steps, step_pages
from frontends.web import sign_in_steps as steps
from frontends.web.forms import FormSealer
from watchword.first_factor_calls import ChangeProof
from watchword.methods import APP, CALL, CODE, PASSKEY, TEXT

NOW_S = 1_000
FIRST = FirstFactorRecord(b"nonce", True, FirstFactorKind.EXPIRED_PASSWORD, "account", "passkey")
ANYONE = SignInQuestion("", "typed", "Wiki", b"context", asked_s=NOW_S, tab="tab")
ANNA = replace(ANYONE, user="anna", first=FIRST)
PROMPT = steps.FactorPrompt(1_300, 990, b"attempt", (APP, CODE, PASSKEY, TEXT), (APP,), "LIST", 60, turn=2, rejected=3)
ASK_NAME, OBSTACLE = steps.AskName(ANYONE, FIRST, 990), steps.TellObstacle(ANNA, 1_300, b"secret", "")
OFFER = steps.OfferToRemember(ANNA, 1_300, b"secret", CALL, 990, 990_123, remember_s=0)
RINGING = steps.AwaitPhone(ANNA, PROMPT, TEXT, "challenge", "…4711", "42", 1, reply=True)
FINDING = steps.FindSession(ANYONE, FIRST, steps.SessionTerms(60, ("anna",), is_passive=True))

# The field, the step, and what release 0.5.0 keeps of it if that is less.
CASES = [
    ("first", ASK_NAME, None),
    ("first", steps.AskCodeFirst(ANYONE, FIRST, 990), ASK_NAME),
    ("first", steps.AskPassword(ANNA, FIRST, 990, True, CODE, 990_123), None),
    ("first", steps.AskPassword(ANNA, FIRST, 990, True, "", 990_123), None),
    ("first", steps.AskPassword(ANNA, FIRST, 990, False, PASSKEY, 990_123), None),
    ("first", steps.AskPassword(ANNA, FIRST, 990, False, "", 0), None),
    ("first", steps.AskNewPassword(ANNA, FIRST, 990, ChangeProof("account", CODE, 990_123), b"attempt"), None),
    ("step", steps.FetchCookies(ANNA, 1_300, b"secret"), OBSTACLE),
    ("step", replace(OBSTACLE, obstacle="LOCKED", locked_until_ms=5), OBSTACLE),
    ("step", replace(OFFER, remember_s=60), OFFER),
    ("page", steps.AskFactor(ANNA, PROMPT), None),
    ("page", steps.AskPhonePin(ANNA, PROMPT, TEXT), None),
    ("page", RINGING, RINGING.but(ways=(TEXT, APP))),
    ("page", steps.AskNewPin(ANNA, PROMPT, "1234755224", TEXT), None),
]
RELEASED = {
    "first": ("oidc first factor", released_steps._ReleasedFirst),
    "step": ("oidc step", released_steps._ReleasedStep),
    "page": ("oidc", released_steps._ReleasedPage),
}
FORMS = FormSealer([b"a secret of enough bytes"], lambda: NOW_S)
CONTEXT = SimpleNamespace(site=SimpleNamespace(forms=FORMS), purpose="oidc", now_s=lambda: NOW_S)


def opened(field, sealed):
    return step_pages.unseal_step(CONTEXT, {field: sealed})[0]


def test_every_step_has_a_case():
    assert {type(step) for _, step, _ in CASES} | {type(FINDING)} == set(get_args(steps.PageStep))


@pytest.mark.parametrize(("field", "step", "as_released"), CASES)
def test_a_step_passes_between_releases(field, step, as_released):
    sealed, (purpose, kind) = step_pages._seal_step(CONTEXT, field, step, 60), RELEASED[field]
    assert opened(field, sealed) == step
    assert opened(field, FORMS.seal(purpose, FORMS.open(purpose, sealed, kind), 60)) == (as_released or step)
    question, *_, own = FORMS.open(purpose, sealed, list[Any])
    assert opened(field, FORMS.seal(purpose, (question, own), 60)) == step


def test_a_step_of_single_sign_on_opens_only_in_this_release():
    sealed = step_pages._seal_step(CONTEXT, "step", FINDING, 60)
    assert (opened("step", sealed), FORMS.open("oidc step", sealed, released_steps._ReleasedStep)) == (FINDING, None)


@pytest.mark.parametrize("field", RELEASED)
def test_an_unknown_step_expires_in_both_releases(field):
    purpose, kind = RELEASED[field]
    sealed = FORMS.seal(purpose, (ANNA, ("AskAnything", 1_300, b"secret")), 60)
    assert (opened(field, sealed), FORMS.open(purpose, sealed, kind)) == (None, None)
