"""What SMPP and HTTP share: a text message, the result of sending it, and retries while the provider throttles."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from enum import Enum
from typing import Final, Protocol

THROTTLED_PAUSE_S: Final = 0.5  # after the first throttled attempt
THROTTLED_PAUSE_S_MAX: Final = 1.0  # providers count texts per second


class Fate(Enum):
    ACCEPTED = "accepted"
    INVALID_NUMBER = "invalid number"
    REFUSED = "refused"  # the text was not sent, and others would fail too
    BAD_REQUEST = "bad request"  # the text was not sent, and the cause may be this number or the configuration
    THROTTLED = "throttled"  # the text was not sent, and may be tried again
    UNDELIVERABLE = "undeliverable"  # according to a receipt
    UNKNOWN = "unknown"  # the text may have been sent, so it is not sent again


@dataclass(frozen=True, slots=True)
class Text:
    """A text message. `reference` identifies it, and reveals nothing about the user. `sender` is a number or a name.

    `valid_s` is how long the network should try to deliver it, or 0 for the provider's default.
    """

    reference: str
    to: str = field(repr=False)
    text: str = field(repr=False)
    sender: str
    valid_s: int = 0


@dataclass(frozen=True, slots=True)
class Sending:
    """The result of sending a text. `why` may hold the provider's code, but never its words, which can name a user."""

    fate: Fate
    why: str = ""


class Provider(Protocol):
    """An account at a message center or an HTTP provider.

    `on_receipt(reference, sending)` is called if the network reports later that a text did not arrive.
    `on_reply(number, text)` is called for each incoming text, if `takes_replies`.
    """

    takes_replies: bool
    on_receipt: Callable[[str, Sending], None]
    on_reply: Callable[[str, str], None]

    @property
    def is_connected(self) -> bool | None:
        """Whether the provider has accepted our connection. None for providers without a lasting connection."""
        ...

    @property
    def problem(self) -> str:
        """What is wrong with the lasting connection, for operators; empty if nothing is."""
        ...

    def open(self) -> None:
        """Start to connect, and stay connected until `close`. It may be called again after that."""
        ...

    async def send(self, text: Text) -> Sending: ...

    async def close(self) -> None: ...


async def despite_throttling(attempt: Callable[[], Awaitable[Sending]], timeout_s: float) -> Sending:
    """Repeat an attempt for up to `timeout_s` while it is throttled. Other texts are not held up."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    pause_s = THROTTLED_PAUSE_S
    while (sending := await attempt()).fate is Fate.THROTTLED and loop.time() + pause_s < deadline:
        await asyncio.sleep(pause_s)
        pause_s = THROTTLED_PAUSE_S_MAX
    return sending
