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
UNWATCHED_S: Final = 5.0
KEPT: Final = 400


class Measurement(NamedTuple):
    """`began_s` is a monotonic time. `failure` is empty if the user was accepted."""

    began_s: float
    seconds: float
    failure: str


class SampleProgram:
    """The program pauses while its chart is hidden, so that its sign-ins don't crowd out the others."""

    def __init__(self) -> None:
        self.recent = deque[Measurement](maxlen=KEPT)
        self.succeeded = self.failed = 0
        self.is_paused = False
        self._watched_until_s = 0.0
        self._counter = 0
        self._request_id = secrets.token_hex(16)
        self._has_failed = False

    @property
    def is_wanted(self) -> bool:
        return not self.is_paused and time.monotonic() < self._watched_until_s

    def note_visitor(self) -> None:
        self._watched_until_s = time.monotonic() + UNWATCHED_S

    async def run(self, profile: Path, token: pyotp.HOTP) -> None:
        """Run until canceled. A call begins at each interval, even if earlier ones are still waiting."""
        async with Client(load_profile(profile)) as client, asyncio.TaskGroup() as calls:
            while True:
                if self.is_wanted:
                    calls.create_task(self._sign_in(client, token))
                await asyncio.sleep(INTERVAL_S)

    async def _sign_in(self, client: Client, token: pyotp.HOTP) -> None:
        """The same request is sent until it is answered, since it may have used up its code. Each error counts."""
        began_s = time.monotonic()
        request_id = self._request_id
        try:
            result = await client.verify(USER, token.at(self._counter), request_id=request_id)
        except WatchwordError as error:
            self._note(began_s, error.reason)
            self._has_failed |= request_id == self._request_id
            return
        self._note(began_s, "" if result.accepted else "REJECT")
        if request_id == self._request_id:
            self.succeeded += result.accepted
            self._counter += result.accepted or self._has_failed
            self._request_id = secrets.token_hex(16)
            self._has_failed = False

    def _note(self, began_s: float, failure: str) -> None:
        self.recent.append(Measurement(began_s, time.monotonic() - began_s, failure))
        self.failed += bool(failure)
