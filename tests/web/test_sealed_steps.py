"""Each step that waits for the user comes back from its form, as this release, the last or the next one seals it."""

from types import SimpleNamespace
from typing import get_args

import pytest
from msgspec.structs import replace

from frontends.sign_in.questions import FirstFactorKind, FirstFactorRecord, SignInQuestion
from frontends.web import sign_in_steps as steps
from frontends.web import step_pages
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

CASES = [
    ("first", ASK_NAME),
    ("first", steps.AskCodeFirst(ANYONE, FIRST, 990)),
    ("first", steps.AskPassword(ANNA, FIRST, 990, True, CODE, 990_123)),
    ("first", steps.AskPassword(ANNA, FIRST, 990, True, "", 990_123)),
    ("first", steps.AskPassword(ANNA, FIRST, 990, False, PASSKEY, 990_123)),
    ("first", steps.AskPassword(ANNA, FIRST, 990, False, "", 0)),
    ("first", steps.AskNewPassword(ANNA, FIRST, 990, ChangeProof("account", CODE, 990_123), b"attempt")),
    ("step", steps.FetchCookies(ANNA, 1_300, b"secret")),
    ("step", replace(OBSTACLE, obstacle="LOCKED", locked_until_ms=5)),
    ("step", replace(OFFER, remember_s=60)),
    ("page", steps.AskFactor(ANNA, PROMPT)),
    ("page", steps.AskPhonePin(ANNA, PROMPT, TEXT)),
    ("page", RINGING),
    ("page", steps.AskNewPin(ANNA, PROMPT, "1234755224", TEXT)),
    ("step", FINDING),
]
PURPOSES = {"first": "oidc first factor", "step": "oidc step", "page": "oidc"}
FORMS = FormSealer([b"a secret of enough bytes"], lambda: NOW_S)
CONTEXT = SimpleNamespace(site=SimpleNamespace(forms=FORMS), purpose="oidc", now_s=lambda: NOW_S)


def opened(field, sealed):
    return step_pages.unseal_step(CONTEXT, {field: sealed})[0]


def test_every_step_has_a_case():
    assert {type(step) for _, step in CASES} == set(get_args(steps.PageStep))


@pytest.mark.parametrize(("field", "step"), CASES)
def test_a_step_comes_back_from_its_form(field, step):
    sealed = step_pages._seal_step(CONTEXT, field, step, 60)
    assert opened(field, sealed) == step


@pytest.mark.parametrize("field", PURPOSES)
def test_an_unknown_step_expires(field):
    assert opened(field, FORMS.seal(PURPOSES[field], (ANNA, ("AskAnything", 1_300, b"secret")), 60)) is None
