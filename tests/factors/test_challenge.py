"""The states of challenges: each state with each event, and the rules for the backup phone."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from factors.challenge import STEPS, TRIES_MAX, Effect, Event, Impossible, Outcome, State, event_of, step

OPEN = [state for state in State if state.is_open]


def walk(outcomes: list[Outcome], *, phones: int = 2, right: bool = True) -> list[State]:
    """The states of a call with these outcomes, until it is over."""
    state, states, tries = State.CALLING, [], 0
    for outcome in outcomes:
        event = event_of(state, outcome, right=right, tries=tries, phones_left=phones > 1 and state is State.CALLING)
        tries += outcome is Outcome.PRESSED
        state = step(state, event).state
        states.append(state)
    return states


@pytest.mark.parametrize(
    ("outcomes", "end"),
    [
        ([Outcome.PRESSED], State.ACCEPTED),
        ([Outcome.HUNG_UP], State.DENIED),
        ([Outcome.FRAUD], State.BLOCKED),
        *(
            ([missed, Outcome.PRESSED], State.ACCEPTED)
            for missed in (
                Outcome.NO_ACTION,
                Outcome.VOICEMAIL,
                Outcome.TRITONE,
                Outcome.BUSY,
                Outcome.INVALID_NUMBER,
                Outcome.NO_ANSWER,
                Outcome.NO_LINE,
            )
        ),
        ([Outcome.BUSY, Outcome.HUNG_UP], State.DENIED),
        ([Outcome.BUSY, Outcome.NO_ACTION], State.FAILED),
    ],
)
def test_the_rules_for_the_backup_phone(outcomes: list[Outcome], end: State) -> None:
    assert walk(outcomes)[-1] is end


def test_without_a_backup_phone_a_busy_phone_is_the_end() -> None:
    assert walk([Outcome.BUSY], phones=1) == [State.FAILED]


def test_three_wrong_pins_end_the_call() -> None:
    assert walk([Outcome.PRESSED] * TRIES_MAX, right=False) == [State.CALLING, State.CALLING, State.REFUSED]


@given(st.sampled_from(State), st.sampled_from(Event))
def test_every_state_with_every_event(state: State, event: Event) -> None:
    """Nothing leaves an end, every open state can be cancelled, and only a confirmation accepts."""
    if (state, event) not in STEPS:
        with pytest.raises(Impossible):
            step(state, event)
        assert event is not Event.CANCELLED or not state.is_open
        return
    after, effect = step(state, event)
    assert state.is_open or (state, event) == (State.DENIED, Event.FRAUD), "who declined may report fraud"
    assert (after is State.ACCEPTED) == (event is Event.CONFIRMED) == (Effect.CLEAR in effect)
    assert (after is State.BLOCKED) == (event is Event.FRAUD) == (Effect.BLOCK in effect)
    assert (Effect.JOB in effect) == (after is State.CALLING_BACKUP and state is State.CALLING)
    if event is Event.DECLINED:
        assert after is State.DENIED, "who says no has said no: nobody else is asked"


@given(st.sampled_from(State), st.sampled_from(Outcome), st.booleans(), st.integers(0, 3), st.booleans())
def test_every_report_is_a_step_or_impossible(
    state: State, outcome: Outcome, right: bool, tries: int, phones_left: bool
) -> None:
    try:
        event = event_of(state, outcome, right=right, tries=tries, phones_left=phones_left)
    except Impossible:
        return
    after = step(state, event).state
    assert after is not State.ACCEPTED or (right and outcome in {Outcome.PRESSED, Outcome.REPLIED, Outcome.APPROVED})


@given(st.lists(st.tuples(st.sampled_from(Outcome), st.booleans()), max_size=12), st.sampled_from(OPEN))
def test_a_challenge_ends(reports: list[tuple[Outcome, bool]], state: State) -> None:
    """At most two phones with three tries each: a sixth report finds it over."""
    taken = tries = 0
    for outcome, right in reports:
        try:
            event = event_of(state, outcome, right=right, tries=tries, phones_left=state is State.CALLING)
        except Impossible:
            continue
        before, state = state, step(state, event).state
        taken += 1
        tries = tries + 1 if state is before else 0
    assert taken <= 2 * TRIES_MAX
