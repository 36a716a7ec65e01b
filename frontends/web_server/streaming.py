"""The web program's client of the cluster, which sends passcodes on a stream instead of making a call for each."""

import asyncio
from typing import Any

from watchword import errors
from watchword.client import Client
from watchword.coalesce import CoalescingVerifier
from watchword.credentials import Credentials
from watchword.verification import Verification


class StreamingClient(Client):
    """A client whose `verify` gives the same results, but costs the program and the nodes less processor time."""

    _verifier: CoalescingVerifier | None = None
    _closing: asyncio.Task[None] | None = None

    def use_credentials(self, credentials: Credentials) -> None:
        """Also begin a new stream, since the open one would keep the former certificate and its identity."""
        if credentials != self._pem and self._verifier is not None:
            self._closing, self._verifier = asyncio.create_task(self._verifier.close()), None
        super().use_credentials(credentials)

    async def verify(self, user_id: str, passcode: str = "", *, passkey: str = "", **fields: Any) -> Verification:
        # A stream carries neither passkeys nor the session or API key on whose behalf a call is made.
        if not passkey and not self._metadata:
            self._verifier = self._verifier or self.stream()
            try:
                return await self._verifier.verify(user_id, passcode, **fields)
            except errors.InvalidArgument as error:
                # A form that arrives twice has the same request id both times, and a stream takes only one of them at
                # a time. The cluster gives the single call the same response.
                if error.field != "request_id":
                    raise
        return await super().verify(user_id, passcode, passkey=passkey, **fields)
