"""The step function that all front ends share."""

from itertools import product

import pytest

from frontends.sign_in.steps import (
    Accept,
    Ask,
    Begin,
    ChangePin,
    Entered,
    Poll,
    Problem,
    Reject,
    Stage,
    Step,
    Verify,
    next_step,
)
from watchword.challenge import Challenge
from watchword.methods import APP, CALL, TEXT
from watchword.verification import Verification

ACCEPTED, PIN_DUE = Verification(True, "", "", "t1"), Verification(True, "", "CHANGE_PIN", "t1")


def typed(text: str) -> Entered:
    return Entered(text, text)


def test_only_the_clusters_acceptance_of_the_same_kind_of_request_accepts() -> None:
    verify, change, approved = Verify("755224"), ChangePin("2468755224", "287082", "1357"), Challenge(True, "ACCEPT")
    taken = [*map(Ask, Stage), verify, change, Begin(CALL), Poll(), Reject()]
    results = [typed(""), typed("755224"), *Problem, ACCEPTED, Verification(False, "", "CHANGE_PIN", ""), approved]
    results += [Challenge(False, decision) for decision in ("PENDING", "CHALLENGE", "REJECT")]
    accepting = [each for each in product(taken, results) if isinstance(next_step(*each), Accept)]
    assert accepting == [(verify, ACCEPTED), (change, ACCEPTED), (Begin(CALL), approved), (Poll(), approved)]


def test_a_pin_change_asks_again_until_two_entries_match() -> None:
    step, problems = next_step(Verify("2468 755224"), PIN_DUE), []
    for text in ("", "1357", "1358", "13 57", "1357"):
        step = next_step(step, typed(text))
        problems.append(step.problem)
    assert problems == [Problem.PIN_REFUSED, None, Problem.PINS_DIFFER, None, None]
    step = next_step(step, typed("287082"))
    assert (step.old_pin, step.code, step.new_pin, repr(step)) == ("2468", "287082", "1357", "ChangePin()")
    assert next_step(Verify("2468755224", change_pin=False), PIN_DUE) == Accept(PIN_DUE)


@pytest.mark.parametrize(
    ("ringing", "entered", "following"),
    [
        (CALL, typed(""), Poll()),
        (CALL, typed("755224"), Verify("755224")),
        (CALL, Entered(method=CALL), Poll()),
        (CALL, Entered(method=APP), Begin(APP)),
        (TEXT, Entered(method=TEXT), Begin(TEXT)),
    ],
)
def test_answers_while_a_challenge_is_open(ringing: str, entered: Entered, following: Step) -> None:
    assert next_step(Ask(Stage.RINGING, method=ringing), entered) == following
