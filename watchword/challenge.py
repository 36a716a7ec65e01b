"""The state of a sign-in by call, text message or app approval."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from watchword.results import WithoutTruthValue
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import people_pb2 as people
from watchword.verification import name_of


@dataclass(frozen=True, slots=True)
class Challenge(WithoutTruthValue):
    """A sign-in by call, text message or app approval, as `Client.begin` and `Client.await_` return it.

    - `accepted`: grant access only if this is true.
    - `decision`: "ACCEPT"; "PENDING" (a call or an approval is in progress: call `await_`); "CHALLENGE" (ask for a code
      and pass it to `Client.verify`); or "REJECT". A decision that this client does not know is a REJECT.
    - `method`: "PHONE_CALL", "TEXT_MESSAGE", "APP" or "OATH_TOKEN" (a code from a token).
    - `where`: the last digits of the phone ("…4711"), or the name of the device.
    - `number`: a number to display, which the user enters on the phone. Often empty.
    - `until_ms`: when the challenge expires, Unix time in milliseconds.
    - `others`: the other available methods.
    - `attempt`: 2 while the backup phone rings; for text messages, the number sent with this code.
    - `advice` after a "REJECT": "OTHER_METHOD", "BEGIN_AGAIN", "ASK_PIN" or "TRY_AGAIN".
    - `reply`: the user may also reply to the text message with its code; `await_` then reports the acceptance.
    - `reason`, `tried`: empty for a client whose role may not see them.
    """

    accepted: bool
    decision: str
    challenge_id: str = ""
    method: str = ""
    where: str = ""
    number: str = ""
    until_ms: int = 0
    others: tuple[str, ...] = ()
    reason: str = ""
    advice: str = ""
    token_id: str = ""
    group: str = ""
    attempt: int = 0
    tried: tuple[challenges.Tried, ...] = ()
    further_groups: str = ""
    reply: bool = False

    @property
    def is_open(self) -> bool:
        """Whether the user can still be accepted."""
        return self.decision in {"PENDING", "CHALLENGE"}


def challenge_of(message: challenges.Challenge) -> Challenge:
    """Convert a message into a Challenge. An unknown decision becomes a rejection."""
    return Challenge(
        accepted=message.decision == authentication.DECISION_ACCEPT,
        decision=name_of(authentication.Decision, message.decision, "DECISION_") or "REJECT",
        challenge_id=message.challenge_id,
        method=_method_name(message.method),
        where=message.where,
        number=message.number,
        until_ms=message.until_ms,
        others=method_names(message.others),
        reason=name_of(authentication.Reason, message.reason, "REASON_"),
        advice=name_of(authentication.Advice, message.advice, "ADVICE_"),
        token_id=message.token_id,
        group=message.group,
        attempt=message.attempt,
        tried=tuple(message.tried),
        further_groups=message.further_groups,
        reply=message.reply,
    )


def method_names(values: Iterable[int]) -> tuple[str, ...]:
    """The names of those methods that this client knows."""
    return tuple(filter(None, map(_method_name, values)))


def _method_name(value: Any) -> str:
    return name_of(people.Method, value, "METHOD_")
