"""Defines how simulated phones behave: by the last three digits of the number, or by the user for the Watchword app."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

PREFIX: Final = "+493023125"  # from a range that the German regulator reserves for films
BY_HAND: Final = "011"  # the ending of the demo's phone


@dataclass(frozen=True, slots=True)
class Behavior:
    """How a simulated phone responds to a call. `text` describes it.

    `refusal` is the SIP status that rejects the call, and `cause` its ITU-T Q.850 cause. `keys` are pressed after
    answering. `late_s` delays the server's first response. `extension` holds the keys that a switchboard expects after
    its `sound`; earlier keys are lost. With `in_band`, keys are sent as audio tones and the SDP offers no events.
    """

    text: str
    refusal: int = 0
    answers: bool = True
    keys: Iterable[str] = ""
    sound: str = ""  # a key of `sound.SOUNDS`
    is_early: bool = False  # play the sound as early media, before the call is answered
    extension: str = ""
    late_s: float = 0.0
    cause: int = 0
    rings_first: bool = False  # ring before rejecting the call
    ringing_tone: bool = False  # send a ringback tone as early media
    in_band: bool = False
    hangs_up_s: float | None = None  # the delay after answering, or after playing the sound
    listens: bool = False  # wait for the instruction, and press the digit that it names before the `keys`
    by_hand: bool = False  # a person answers it, if there is a `Handset`


BEHAVIORS: Final = {
    "001": Behavior("answers, approves", keys="#", listens=True),
    "002": Behavior("answers, hangs up", hangs_up_s=1.0),
    "003": Behavior("answers, says nothing"),
    "004": Behavior("voicemail: greeting, beep, hangs up after some seconds", sound="voicemail", hangs_up_s=4.0),
    "005": Behavior("busy", refusal=486),
    "006": Behavior("does not exist", refusal=404),
    "007": Behavior("tri-tones", sound="tritone", hangs_up_s=3.0),
    "008": Behavior("never answers", answers=False),
    "009": Behavior("answers, reports fraud", keys="0#1"),
    "010": Behavior("tri-tones before any answer", sound="tritone", is_early=True, refusal=404),
    BY_HAND: Behavior("rings on the demo page", answers=False, by_hand=True),
}

# Users who have the Watchword app.
YES = "app-yes"
NO = "app-no"
SILENT = "app-silent"
NOT_ME = "app-not-me"
USERS: Final = {
    YES: "approves in the app",
    NO: "declines",
    SILENT: "does not answer",
    NOT_ME: "reports fraud, and is then blocked",
}


def behavior_of(number: str) -> Behavior:
    """Look up a number's behavior by its last three digits. Unlisted numbers do not exist."""
    return BEHAVIORS.get(number[-3:], BEHAVIORS["006"])
