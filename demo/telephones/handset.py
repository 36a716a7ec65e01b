"""A simulated phone that a person operates, on the demo page."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Literal

TYPED_MAX: Final = 24

Actions = asyncio.Queue[str | None]  # a key; an empty text to answer; None to hang up


class Handset:
    """What the phone displays, and the person's actions during a call. `state` is empty between calls."""

    def __init__(self) -> None:
        self.state: Literal["", "ringing", "answered"] = ""
        self.caller = ""
        self.typed = ""
        # The digit that the call asks for: None until it has said so, and empty if it asks for none.
        self.digit: str | None = None
        self.text = ""  # the last text message, until the next call
        self._actions = Actions()

    @contextmanager
    def call(self, caller: str) -> Iterator[Actions]:
        """Ring, and provide the person's actions. A new call takes the place of an earlier one."""
        self.state = "ringing"
        self.caller = caller
        self.typed = ""
        self.digit = None
        self.text = ""
        actions = self._actions = Actions()
        try:
            yield actions
        finally:
            if self._actions is actions:
                self.state = ""

    def press(self, key: str) -> None:
        """Press a key, or only answer if it is empty. A key also answers a ringing call."""
        if self.state and len(self.typed) < TYPED_MAX:
            self.state = "answered"
            self.typed += key
            self._actions.put_nowait(key)

    def hang_up(self) -> None:
        if self.state:
            self._actions.put_nowait(None)
