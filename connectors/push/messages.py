"""Sends messages to push services. A message only wakes the app, which then fetches the request from the cluster."""

import asyncio
import time
from collections import defaultdict
from collections.abc import Callable
from enum import Enum
from typing import Final
from urllib.parse import urlsplit

import http_ece
import httpx
from cryptography.hazmat.primitives.asymmetric import ec

from connectors.outgoing import HttpClientSettings, http_client, problem_of
from connectors.push.keys import PushKey
from connectors.push.options import Options
from watchword.v1.errands_pb2 import PushAddress
from watchword.v1.phones_pb2 import Route

CONTENT: Final = b"{}"  # Windows drops messages without content
ANSWER_BYTES_MAX: Final = 64 * 1024
KEPT_S: Final = 60.0  # how long an idle connection to a push service stays open
PAUSES_S: Final = (1.0, 4.0)  # before each retry
SHOWN_MAX: Final = 20  # push services in the status


class Fate(Enum):
    SENT = 1
    GONE = 2  # the phone's push subscription has changed or ended
    FAILED = 3


class Messages:
    """The client for all push services. `wall_s` gives the time for tokens, which they check against their clocks."""

    def __init__(
        self, options: Options, access: HttpClientSettings, *, wall_s: Callable[[], float] = time.time
    ) -> None:
        self._options = options
        self._wall_s = wall_s
        self._client = http_client(access, limits=httpx.Limits(max_keepalive_connections=100, keepalive_expiry=KEPT_S))
        # For each vendor's domain, so that a silent push service does not hold up the messages to the others.
        self._places: defaultdict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(options.at_once))
        self._errors: dict[str, str] = {}  # by the host of the push service; empty if it accepted the last message

    def routes(self) -> list[Route]:
        """Return the status of each push service, for operators."""
        return [Route(name=host, error=error) for host, error in sorted(self._errors.items())]

    async def send(self, key: PushKey, to: PushAddress, valid_s: float) -> Fate:
        """Send a message that the push service keeps for `valid_s` if the phone can't be reached."""
        service = urlsplit(to.address)
        if service.scheme != "https":
            return Fate.GONE
        try:
            body = http_ece.encrypt(
                CONTENT, private_key=ec.generate_private_key(ec.SECP256R1()), dh=to.p256dh, auth_secret=to.auth
            )
        except ValueError:  # no public key
            return Fate.GONE
        headers = {
            "Authorization": key.authorization(to.address, self._options.contact, self._wall_s()),
            "Content-Encoding": "aes128gcm",
            "Content-Type": "application/octet-stream",
            "TTL": str(max(1, int(valid_s))),
            "Urgency": "high",
        }
        for pause_s in (0.0, *PAUSES_S):
            await asyncio.sleep(pause_s)
            async with self._places[".".join(service.netloc.split(".")[-2:])]:
                fate, error = await self._post(to.address, headers, body)
            self._note(service.netloc, error)  # immediately, since the sign-in may end and cancel the retries
            if fate is not None:
                return fate
        return Fate.FAILED

    def _note(self, host: str, error: str) -> None:
        self._errors.pop(host, None)
        self._errors[host] = error
        if len(self._errors) > SHOWN_MAX:
            del self._errors[next(iter(self._errors))]

    async def _post(self, address: str, headers: dict[str, str], body: bytes) -> tuple[Fate | None, str]:
        """Send the message once. Returns the result (None if a retry may help) and the push service's error, if any."""
        try:
            async with self._client.stream("POST", address, headers=headers, content=body) as answer:
                read = 0
                async for part in answer.aiter_raw():  # to its end, so that the connection can be used again
                    if (read := read + len(part)) > ANSWER_BYTES_MAX:
                        break
        except httpx.InvalidURL:
            return Fate.GONE, ""
        except httpx.HTTPError as failure:
            return None, problem_of(failure)
        if answer.is_success:
            return Fate.SENT, ""
        if answer.status_code in {httpx.codes.NOT_FOUND, httpx.codes.GONE}:
            return Fate.GONE, ""
        is_temporary = answer.status_code == httpx.codes.TOO_MANY_REQUESTS or answer.is_server_error
        return None if is_temporary else Fate.FAILED, f"HTTP {answer.status_code}"

    async def close(self) -> None:
        await self._client.aclose()
