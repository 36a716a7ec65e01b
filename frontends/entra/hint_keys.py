"""Microsoft's public keys, which verify that Microsoft issued a hint."""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

import httpx
import msgspec
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey
from structlog.typing import FilteringBoundLogger

from connectors.outgoing import Failover, HttpClientSettings, ServerFailed, http_client, problem_of
from frontends.errors import ConfigurationError

KEPT_S = 86_400.0
RETRY_S = 60.0  # in the background, after a failure
# The minimum time between fetches for unknown keys, since anyone can send a hint with a made-up key ID.
PAUSE_S = 10.0
PAUSE_AFTER_FAILURE_S = 1.0
WAIT_S_MAX = 8.0  # how long a sign-in waits for a fetch; below load balancers' timeouts
DOCUMENT_BYTES_MAX = 1 << 20


class HintKeys(Protocol):
    """Looks up the key of a hint. If `problem` is not empty, it says why a genuine key may be missing."""

    problem: str

    async def find(self, key_id: str) -> RSAKey | None: ...

    async def keep_fresh(self) -> None: ...


class FileKeys:
    """The keys of a stand-in, in a file."""

    problem = ""

    def __init__(self, path: Path) -> None:
        try:
            self._keys = keys_of(msgspec.json.decode(path.read_bytes()))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise ConfigurationError(
                f"entra.stand_in.keys_file: {path} is no JSON Web Key Set; remove the table"
            ) from error

    async def find(self, key_id: str) -> RSAKey | None:
        return self._keys.get(key_id)

    async def keep_fresh(self) -> None:
        """The file is read only at the start."""


class MicrosoftKeys:
    """Fetches the keys at the start, once a day, and when a hint has an unknown one. Keeps the old ones if that fails.

    Sign-ins with an unknown key share one fetch. Those with a known key never wait.
    """

    def __init__(
        self,
        discovery: str,
        log: FilteringBoundLogger,
        access: HttpClientSettings | None = None,
        *,
        transport: httpx.AsyncBaseTransport | None = None,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._discovery = discovery
        self._server = Failover([discovery], "entra_keys")
        self._log = log
        self._access = access or HttpClientSettings()
        self._transport = transport
        self._monotonic = monotonic
        self._keys: dict[str, RSAKey] = {}
        self._fetching: asyncio.Task[None] | None = None
        self._asked_s = float("-inf")
        self.problem = ""

    async def find(self, key_id: str) -> RSAKey | None:
        if key_id in self._keys:
            return self._keys[key_id]
        pause_s = PAUSE_AFTER_FAILURE_S if self.problem else PAUSE_S
        if self._fetching is None and self._monotonic() - self._asked_s < pause_s:
            return None
        if self._fetching is None:
            self._asked_s = self._monotonic()
        done, _ = await asyncio.wait([self._shared_fetch()], timeout=WAIT_S_MAX)
        if not done:
            self.problem = "no answer yet"
        return self._keys.get(key_id)

    async def keep_fresh(self) -> None:
        while True:
            await self._shared_fetch()
            await asyncio.sleep(RETRY_S if self.problem else KEPT_S)

    def _shared_fetch(self) -> asyncio.Task[None]:
        self._fetching = self._fetching or asyncio.create_task(self._fetch())
        return self._fetching

    async def _fetch(self) -> None:
        try:
            async with http_client(self._access, transport=self._transport) as client:
                _, self._keys = await fetch_keys(client, self._discovery)
            self.problem = ""
            self._server.record_answer(self._discovery)
        except ServerFailed as error:
            self.problem = str(error)
            self._server.failed(self._discovery, self.problem)
            self._log.warning("hint_keys_unavailable", why=self.problem, url=self._discovery)
        finally:
            self._fetching = None


async def fetch_keys(client: httpx.AsyncClient, discovery: str) -> tuple[str, dict[str, RSAKey]]:
    """Read the issuer and the keys that a discovery document names. Raises ServerFailed."""
    try:
        document = await _json(client, discovery)
        keys = keys_of(await _json(client, document["jwks_uri"]))
    except httpx.HTTPError as error:
        raise ServerFailed(problem_of(error)) from error
    except (httpx.InvalidURL, ValueError, KeyError, TypeError, AttributeError) as error:
        raise ServerFailed("the answer is not the expected JSON document") from error
    if not keys:
        raise ServerFailed("the answer has no signing keys")
    return str(document.get("issuer")), keys


async def _json(client: httpx.AsyncClient, url: str) -> dict[str, Any]:
    if not url.startswith("https://"):
        raise ServerFailed("the keys are not served by HTTPS")
    async with client.stream("GET", url) as response:
        if not response.is_success:
            raise ServerFailed(f"HTTP status {response.status_code}")
        data = b""
        async for part in response.aiter_bytes():
            data += part
            if len(data) > DOCUMENT_BYTES_MAX:
                raise ServerFailed("the answer is too large")
    return msgspec.json.decode(data, type=dict[str, Any])


def keys_of(key_set: dict[str, Any]) -> dict[str, RSAKey]:
    """The RSA keys of a JSON Web Key Set, by their ids. Others are left out."""
    found = {}
    for key in key_set["keys"]:
        if key.get("kty") == "RSA" and key.get("use", "sig") == "sig" and "kid" in key:
            try:
                found[str(key["kid"])] = RSAKey.import_key({name: key[name] for name in ("kty", "n", "e")})
            except JoseError, ValueError:
                continue
    return found
