"""The step function that all front ends share."""

from itertools import product

import pytest

from frontends.sign_in.steps import (
    Accept,
    Ask,
    BeginByPhone,
    Poll,
    Reject,
    RepeatReason,
    SendNewPin,
    Stage,
    Step,
    UserAnswer,
    VerifyFactor,
    next_step,
)
from watchword.challenge import Challenge
from watchword.methods import APP, CALL, TEXT
from watchword.verification import Verification

ACCEPTED, PIN_DUE = Verification(True, "", "", "t1"), Verification(True, "", "CHANGE_PIN", "t1")


def typed(text: str) -> UserAnswer:
    return UserAnswer(text, text)


def test_only_the_clusters_acceptance_of_the_same_kind_of_request_accepts() -> None:
    verify, change, approved = (
        VerifyFactor("755224"),
        SendNewPin("2468755224", "287082", "1357"),
        Challenge(True, "ACCEPT"),
    )
    taken = [*map(Ask, Stage), verify, change, BeginByPhone(CALL), Poll(), Reject()]
    results = [typed(""), typed("755224"), *RepeatReason, ACCEPTED, Verification(False, "", "CHANGE_PIN", ""), approved]
    results += [Challenge(False, decision) for decision in ("PENDING", "CHALLENGE", "REJECT")]
    accepting = [each for each in product(taken, results) if isinstance(next_step(*each), Accept)]
    assert accepting == [(verify, ACCEPTED), (change, ACCEPTED), (BeginByPhone(CALL), approved), (Poll(), approved)]


def test_a_pin_change_asks_again_until_two_entries_match() -> None:
    step, problems = next_step(VerifyFactor("2468 755224"), PIN_DUE), []
    for text in ("", "1357", "1358", "13 57", "1357"):
        step = next_step(step, typed(text))
        problems.append(step.problem)
    assert problems == [RepeatReason.PIN_REFUSED, None, RepeatReason.PINS_DIFFER, None, None]
    step = next_step(step, typed("287082"))
    assert (step.old_pin, step.code, step.new_pin, repr(step)) == ("2468", "287082", "1357", "SendNewPin()")
    assert next_step(VerifyFactor("2468755224", change_pin=False), PIN_DUE) == Accept(PIN_DUE)


@pytest.mark.parametrize(
    ("ringing", "entered", "following"),
    [
        (CALL, typed(""), Poll()),
        (CALL, typed("755224"), VerifyFactor("755224")),
        (CALL, UserAnswer(method=CALL), Poll()),
        (CALL, UserAnswer(method=APP), BeginByPhone(APP)),
        (TEXT, UserAnswer(method=TEXT), BeginByPhone(TEXT)),
    ],
)
def test_answers_while_a_challenge_is_open(ringing: str, entered: UserAnswer, following: Step) -> None:
    assert next_step(Ask(Stage.RINGING, method=ringing), entered) == following
