"""The state machine of challenges: sign-ins by phone call, text message or approval in the Watchword app.

The backup phone is called if the user was not reached on the first phone. That includes a call that is answered without
any key press, as by voicemail. A user who answers and hangs up has declined, and the backup phone is not called.

A challenge also ends when it expires or when its connector loses its lease. `cluster.state.challenges.challenges`
detects both when the challenge is read; neither is stored.
"""

from collections.abc import Mapping
from enum import Flag, IntEnum, auto, unique
from typing import Final, NamedTuple

TRIES_MAX: Final = 3  # attempts to enter the PIN, the digit or the number


@unique
class State(IntEnum):
    """The state of a challenge. The numbers are stored."""

    CALLING = 1  # the first phone
    CALLING_BACKUP = 2
    TEXTED = 3
    NOTIFIED = 4  # waiting for approval in the Watchword app
    ACCEPTED = 5
    DENIED = 6  # the user declined
    REFUSED = 7  # the PIN, the digit or the number was wrong too often
    BLOCKED = 8  # the user reported fraud
    FAILED = 9  # the user was not reached
    CANCELLED = 10

    @property
    def is_open(self) -> bool:
        return self <= State.NOTIFIED


@unique
class Event(IntEnum):
    CONFIRMED = 1  # with #, with a code from a text message, or in the app; all requested input was correct
    MISTYPED = 2  # at least one attempt remains
    MISTYPED_LAST = 3
    DECLINED = 4
    FRAUD = 5
    MISSED = 6  # the user was not reached, and another phone remains
    MISSED_LAST = 7
    CANCELLED = 8
    UNABLE = 9  # no trunk or provider is available for the last phone, which is not the user's fault


class Effect(Flag):
    """The side effects of a state transition."""

    NONE = 0
    CLEAR = auto()  # resets the user's failure count
    FAILURE = auto()  # counts as a failed attempt if the PIN or the code from the text message was wrong
    PAUSE = auto()  # counts toward a temporary suspension of calls
    BLOCK = auto()  # all sign-ins of the user are refused
    JOB = auto()  # the connector has to call the other phone


class Step(NamedTuple):
    state: State
    effect: Effect = Effect.NONE


def _call_transitions(state: State) -> dict[tuple[State, Event], Step]:
    """Return the transitions that the calls to the first phone and to the backup phone have in common."""
    return {
        (state, Event.CONFIRMED): Step(State.ACCEPTED, Effect.CLEAR),
        (state, Event.MISTYPED): Step(state, Effect.FAILURE),
        (state, Event.MISTYPED_LAST): Step(State.REFUSED, Effect.FAILURE | Effect.PAUSE),
        (state, Event.DECLINED): Step(State.DENIED, Effect.PAUSE),
        (state, Event.FRAUD): Step(State.BLOCKED, Effect.BLOCK),
        (state, Event.MISSED_LAST): Step(State.FAILED, Effect.PAUSE),
        (state, Event.UNABLE): Step(State.FAILED),
        (state, Event.CANCELLED): Step(State.CANCELLED),
    }


# A pair that is not listed is an invalid transition: see `step`.
STEPS: Final[Mapping[tuple[State, Event], Step]] = {
    **_call_transitions(State.CALLING),
    (State.CALLING, Event.MISSED): Step(State.CALLING_BACKUP, Effect.JOB),
    **_call_transitions(State.CALLING_BACKUP),
    (State.TEXTED, Event.CONFIRMED): Step(State.ACCEPTED, Effect.CLEAR),
    (State.TEXTED, Event.MISTYPED): Step(State.TEXTED, Effect.FAILURE),
    (State.TEXTED, Event.MISTYPED_LAST): Step(State.REFUSED, Effect.FAILURE | Effect.PAUSE),
    (State.TEXTED, Event.MISSED_LAST): Step(State.FAILED),
    (State.TEXTED, Event.UNABLE): Step(State.FAILED),
    (State.TEXTED, Event.CANCELLED): Step(State.CANCELLED),
    (State.NOTIFIED, Event.CONFIRMED): Step(State.ACCEPTED, Effect.CLEAR),
    # The app shows the number that the user entered, so a wrong number is not treated as a typo.
    (State.NOTIFIED, Event.MISTYPED_LAST): Step(State.DENIED, Effect.PAUSE),
    (State.NOTIFIED, Event.DECLINED): Step(State.DENIED, Effect.PAUSE),
    (State.NOTIFIED, Event.FRAUD): Step(State.BLOCKED, Effect.BLOCK),
    (State.NOTIFIED, Event.MISSED_LAST): Step(State.FAILED),
    (State.NOTIFIED, Event.UNABLE): Step(State.FAILED),
    (State.NOTIFIED, Event.CANCELLED): Step(State.CANCELLED),
    # After declining in the app, the user is asked whether the sign-in was fraudulent.
    (State.DENIED, Event.FRAUD): Step(State.BLOCKED, Effect.BLOCK),
}


class Impossible(ValueError):
    """The event is not valid in this state."""


def step(state: State, event: Event) -> Step:
    """Return the next state and the side effects of an event. Raises Impossible."""
    next_step = STEPS.get((state, event))
    if next_step is None:
        raise Impossible(f"{event.name} is impossible in the state {state.name}")
    return next_step


@unique
class Outcome(IntEnum):
    """How a call, a text message or an approval ended. The numbers match those of the API."""

    PRESSED = 1
    NO_ACTION = 2
    VOICEMAIL = 3
    HUNG_UP = 4
    FRAUD = 5
    BUSY = 6
    TRITONE = 7
    NO_ANSWER = 8
    INVALID_NUMBER = 9
    NO_LINE = 10
    UNDELIVERABLE = 11
    REPLIED = 12
    APPROVED = 13
    DENIED = 14


_CALLS: Final = frozenset({State.CALLING, State.CALLING_BACKUP})
_TEXTS: Final = frozenset({State.TEXTED})
_APPS: Final = frozenset({State.NOTIFIED})
# In which states each outcome can be reported.
_STATES_BY_OUTCOME: Final[Mapping[Outcome, frozenset[State]]] = {
    Outcome.PRESSED: _CALLS,
    Outcome.NO_ACTION: _CALLS,
    Outcome.VOICEMAIL: _CALLS,
    Outcome.HUNG_UP: _CALLS,
    Outcome.FRAUD: _CALLS | _APPS | {State.DENIED},
    Outcome.BUSY: _CALLS,
    Outcome.TRITONE: _CALLS,
    Outcome.NO_ANSWER: _CALLS,
    Outcome.INVALID_NUMBER: _CALLS | _TEXTS,
    Outcome.NO_LINE: _CALLS | _TEXTS | _APPS,
    Outcome.UNDELIVERABLE: _TEXTS | _APPS,
    Outcome.REPLIED: _TEXTS,
    Outcome.APPROVED: _APPS,
    Outcome.DENIED: _APPS,
}
TYPED: Final = frozenset({Outcome.PRESSED, Outcome.REPLIED, Outcome.APPROVED})
_DECLINED: Final = frozenset({Outcome.HUNG_UP, Outcome.DENIED})


def event_of(state: State, outcome: Outcome, *, right: bool, tries: int, phones_left: bool) -> Event:
    """Translate a reported outcome into an event. Raises Impossible.

    `right`: all requested input was correct. `tries`: the number of earlier attempts. `phones_left`: a phone remains
    that has not been called yet.
    """
    if state not in _STATES_BY_OUTCOME[outcome]:
        raise Impossible(f"{outcome.name} is impossible in the state {state.name}")
    if outcome in TYPED:
        if right:
            return Event.CONFIRMED
        is_last = state is State.NOTIFIED or tries + 1 >= TRIES_MAX
        return Event.MISTYPED_LAST if is_last else Event.MISTYPED
    if outcome in _DECLINED:
        return Event.DECLINED
    if outcome is Outcome.FRAUD:
        return Event.FRAUD
    if state is State.CALLING and phones_left:
        return Event.MISSED
    return Event.UNABLE if outcome is Outcome.NO_LINE else Event.MISSED_LAST
