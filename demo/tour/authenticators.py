"""The authenticator apps of the demo users, for sign-ins that the demo makes on their behalf."""

import time
from pathlib import Path

import msgspec
import pyotp

from demo.tour.application import NotSignedIn
from demo.users import STEP_S
from watchword.client import Client
from watchword.v1.authentication_pb2 import REASON_ACCEPTED


class Authenticators:
    """Its methods raise NotSignedIn or WatchwordError."""

    def __init__(self, file: Path, client: Client) -> None:
        self._file = file
        self._client = client

    def load_app(self, user: str) -> pyotp.TOTP:
        apps = msgspec.json.decode(self._file.read_bytes(), type=dict[str, str]) if self._file.exists() else {}
        if user not in apps:
            raise NotSignedIn(f"The demo has no authenticator app of {user}. Delete its folder, and start it again.")
        return pyotp.TOTP(apps[user])

    async def unused_code(self, user: str) -> str:
        """Return the current code, or the next one if the user's sign-ins have used it."""
        used = 0
        for attempt in reversed((await self._client.get_user(user)).attempts):
            if attempt.reason == REASON_ACCEPTED:
                used = max(used + 1, attempt.at_ms // 1000 // STEP_S)
        current = int(time.time()) // STEP_S
        if used > current:
            raise NotSignedIn(f"Each code works only once. Wait {STEP_S} seconds for a new one.")
        return self.load_app(user).generate_otp(max(current, used + 1))
