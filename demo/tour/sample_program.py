"""The demo's sample program, which signs a user in again and again, as your own program would.

It has only a program's certificate, and uses only the public client library. Failing over is the library's work.
"""

import asyncio
import secrets
import time
from collections import deque
from pathlib import Path
from typing import Final, NamedTuple

import pyotp

from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.profile import load_profile

USER: Final = "sample.customer"
INTERVAL_S: Final = 0.5
UNWATCHED_S: Final = 70.0  # a browser lets a hidden tab ask only once a minute
KEPT: Final = 400


class Measurement(NamedTuple):
    """`began_s` is a monotonic time. `failure` is empty if the user was accepted."""

    began_s: float
    seconds: float
    failure: str


class SampleProgram:
    """It rests while nobody has the demo's page open, so that it doesn't fill the audit trail."""

    def __init__(self) -> None:
        self.recent = deque[Measurement](maxlen=KEPT)
        self.succeeded = self.failed = 0
        self.is_paused = False
        self._watched_until_s = 0.0

    @property
    def is_wanted(self) -> bool:
        return not self.is_paused and time.monotonic() < self._watched_until_s

    def note_visitor(self) -> None:
        self._watched_until_s = time.monotonic() + UNWATCHED_S

    async def run(self, profile: Path, token: pyotp.HOTP) -> None:
        """Run until canceled. After an error, the same request is sent again, since it may have used up its code."""
        async with Client(load_profile(profile)) as client:
            counter, request_id, is_repeated = 0, secrets.token_hex(16), False
            while True:
                began_s = time.monotonic()
                if self.is_wanted:
                    try:
                        result = await client.verify(USER, token.at(counter), request_id=request_id)
                    except WatchwordError as error:
                        self._note(began_s, error.reason)
                        is_repeated = True
                    else:
                        self._note(began_s, "" if result.accepted else "REJECT")
                        counter += result.accepted or is_repeated
                        request_id, is_repeated = secrets.token_hex(16), False
                await asyncio.sleep(began_s + INTERVAL_S - time.monotonic())

    def _note(self, began_s: float, failure: str) -> None:
        self.recent.append(Measurement(began_s, time.monotonic() - began_s, failure))
        self.failed += bool(failure)
        self.succeeded += not failure
