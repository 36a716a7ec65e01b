"""Orders one certificate by ACME (RFC 8555) with HTTP-01, in an unprivileged job of the agent.

HAProxy answers the challenge on any machine, so this only talks to the CA. It writes the `Issued` as a line of JSON.
certbot's library would add a second HTTP client and pyOpenSSL for these few requests.
"""

import asyncio
import json
import re
import sys
import time
from base64 import urlsafe_b64decode
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpx
import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from joserfc import jws
from joserfc.jwk import ECKey, OctKey
from joserfc.jws import FlattenedJSONSerialization

from agent.account_keys import account_key, encode_base64url
from agent.browser_certificates import Issued, issued_pem
from agent.machine.client_files import key_pem
from agent.program_files import CAUSE, PAUSE
from cluster.state.site.records import ISSUED_BYTES_MAX
from connectors.configuration import load_options, read_secret_bytes
from connectors.errors import ConfigurationError
from connectors.outgoing import ServerFailed, http_access, http_client, problem_of, retry_after_s
from frontends.site.schema import AcmeOptions

ORDER_S: Final = 180.0
POLL_S: Final = 1.0
POLL_S_MAX: Final = 30.0
NONCE_TRIES: Final = 10
ANSWER_BYTES_MAX: Final = 1 << 18
PAUSE_S_MAX: Final = 7 * 86_400  # the longest period of Let's Encrypt's rate limits
_REGISTRY: Final = jws.JWSRegistry(algorithms=["ES256", "HS256"], strict_check_header=False)  # ACME adds url and nonce


class AskedToWait(ServerFailed):
    """The CA has refused a request, and has said when to try again."""

    def __init__(self, problem: str, pause_s: float) -> None:
        super().__init__(problem)
        self.pause_s = round(min(pause_s, PAUSE_S_MAX))


class JobOptions(AcmeOptions, frozen=True, kw_only=True):
    host: str
    account: str


class Binding(NamedTuple):
    """The credentials that tie a new account to a customer of the CA (RFC 8555, section 7.3.4)."""

    key_id: str
    key: bytes

    def sign_account_key(self, url: str, jwk: dict[str, Any]) -> FlattenedJSONSerialization:
        return _sign({"alg": "HS256", "kid": self.key_id, "url": url}, jwk, OctKey.import_key(self.key))


def _sign(header: dict[str, Any], payload: dict[str, Any] | None, key: ECKey | OctKey) -> FlattenedJSONSerialization:
    """A JWS as ACME wants it. Without a payload, an empty text is signed."""
    body = "" if payload is None else json.dumps(payload)
    return jws.serialize_json({"protected": header}, body, key, registry=_REGISTRY)


class Account:
    """Sends signed requests. Its methods raise ServerFailed and httpx's errors."""

    def __init__(self, http: httpx.AsyncClient, key: ec.EllipticCurvePrivateKey, binding: Binding | None) -> None:
        self._http = http
        self._key = ECKey.import_key(key)
        self._binding = binding
        self._signer: dict[str, Any] = {"jwk": self._key.as_dict(private=False)}
        self._nonce = ""
        self.urls: dict[str, Any] = {}

    async def open(self, directory: str, email: str) -> None:
        """Create the account, or find the one that has this key."""
        self.urls = _check_response(await self._send("GET", directory)).json()
        self._signer = {"kid": (await self._register(self.urls["newAccount"], email)).headers["location"]}

    async def _register(self, url: str, email: str) -> httpx.Response:
        request: dict[str, Any] = {"contact": [f"mailto:{email}"]} if email else {}
        if self._binding or self.urls.get("meta", {}).get("externalAccountRequired"):
            with suppress(ServerFailed):  # some CAs accept a binding only once
                return await self.post(url, {"onlyReturnExisting": True})
            if self._binding is None:
                raise ServerFailed("it requires external account binding: set acme.eab_key_id and acme.eab_key")
            request["externalAccountBinding"] = self._binding.sign_account_key(url, self._key.as_dict(private=False))
        return await self.post(url, {"termsOfServiceAgreed": True, **request})

    async def post(self, url: str, payload: dict[str, Any] | None = None) -> httpx.Response:
        """Without a payload, this reads the resource. A CA may refuse any nonce, and then sends another."""
        for _ in range(NONCE_TRIES):
            if not self._nonce:
                await self._send("HEAD", self.urls["newNonce"])
            answer = await self._send("POST", url, self._sign_request(url, payload))
            if answer.status_code != 400 or b"urn:ietf:params:acme:error:badNonce" not in answer.content:
                break
        return _check_response(answer)

    async def wait_until_settled(self, url: str, *waiting: str) -> dict[str, Any]:
        """Read an order or an authorization until its status is none of `waiting`."""
        while True:
            answer = await self.post(url)
            found: dict[str, Any] = answer.json()
            if found["status"] == "invalid":
                errors = [each["error"] for each in (found, *found.get("challenges", ())) if each.get("error")]
                raise ServerFailed(f"validation has failed: {errors[0].get('detail') if errors else 'no reason given'}")
            if found["status"] not in waiting:
                return found
            await asyncio.sleep(min(max(POLL_S, retry_after_s(answer.headers, time.time())), POLL_S_MAX))

    def _sign_request(self, url: str, payload: dict[str, Any] | None) -> bytes:
        header = {"alg": "ES256", "nonce": self._nonce, "url": url, **self._signer}
        return json.dumps(_sign(header, payload, self._key)).encode()

    async def _send(self, method: str, url: str, content: bytes | None = None) -> httpx.Response:
        if not url.startswith("https://"):
            raise ServerFailed("it names a URL without TLS")
        headers = {"accept-encoding": "identity"} | ({"content-type": "application/jose+json"} if content else {})
        async with self._http.stream(method, url, content=content, headers=headers) as answer:
            body = b""
            async for part in answer.aiter_raw():
                if len(body := body + part) > ANSWER_BYTES_MAX:
                    raise ServerFailed("its answer is too large")
        self._nonce = answer.headers.get("replay-nonce", "")
        return httpx.Response(answer.status_code, headers=answer.headers, content=body)


def _check_response(answer: httpx.Response) -> httpx.Response:
    if answer.is_success:
        return answer
    is_problem = answer.headers.get("content-type", "").startswith("application/problem+json")
    problem = answer.json().get("detail", "") if is_problem else f"it answers with HTTP {answer.status_code}"
    pause_s = retry_after_s(answer.headers, time.time())
    raise AskedToWait(problem, pause_s) if pause_s else ServerFailed(problem)


async def _order(account: Account, options: JobOptions) -> Issued:
    await account.open(options.directory, options.email)
    created = await account.post(account.urls["newOrder"], {"identifiers": [{"type": "dns", "value": options.host}]})
    for url in created.json()["authorizations"]:
        authorization = await account.wait_until_settled(url)
        if authorization["status"] == "pending":
            challenges = [each for each in authorization["challenges"] if each["type"] == "http-01"]
            if not challenges:
                raise ServerFailed("it does not offer the challenge HTTP-01")
            if challenges[0]["status"] == "pending":
                await account.post(challenges[0]["url"], {})
            await account.wait_until_settled(url, "pending")
    order = await account.wait_until_settled(created.headers["location"], "pending")
    key = ec.generate_private_key(ec.SECP256R1())
    # Some CAs require the common name, which has at most 64 characters.
    subject = [x509.NameAttribute(x509.NameOID.COMMON_NAME, options.host)] if len(options.host) <= 64 else []
    request = x509.CertificateSigningRequestBuilder(x509.Name(subject))
    request = request.add_extension(x509.SubjectAlternativeName([x509.DNSName(options.host)]), critical=False)
    csr = request.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)
    await account.post(order["finalize"], {"csr": encode_base64url(csr)})
    order = await account.wait_until_settled(created.headers["location"], "ready", "processing")
    return Issued(options.directory, key_pem(key).decode(), (await account.post(order["certificate"])).text)


def _binding_of(options: JobOptions, base: Path) -> Binding | None:
    if options.eab_key is None:
        return None
    text = read_secret_bytes(options.eab_key, base, "acme.eab_key").rstrip(b"=")
    if not re.fullmatch(rb"[\w+/-]+", text) or len(text) % 4 == 1:
        raise ConfigurationError("acme.eab_key is not in Base64", advice="store the HMAC key as the CA shows it")
    return Binding(options.eab_key_id, urlsafe_b64decode(text + b"=="))


async def _value(file: Path) -> bytes:
    options = load_options(file, JobOptions, "docs/site.md")
    key = account_key(read_secret_bytes(options.account, file.parent, "account"))
    async with http_client(http_access(options, file.parent, "acme.")) as http, asyncio.timeout(ORDER_S):
        value = msgspec.json.encode(await _order(Account(http, key, _binding_of(options, file.parent)), options))
    if len(value) > ISSUED_BYTES_MAX or issued_pem(value, options.host, options.directory) is None:
        raise ServerFailed("its certificate is too large, or is not the one that was ordered")
    return value


def order(file: Path) -> int:
    """Returns the exit code."""
    try:
        line = asyncio.run(_value(file)).decode()
        code = 0
    except ConfigurationError as error:
        line = f"{CAUSE}{error}"
        code = 2
    except (ServerFailed, OSError, httpx.HTTPError) as error:
        if isinstance(error, AskedToWait):
            print(f"{PAUSE}{error.pause_s}", file=sys.stderr)
        line = f"{CAUSE}the ACME server: {' '.join(problem_of(error).split())}"
        code = 1
    except ValueError, LookupError, TypeError, AttributeError, httpx.InvalidURL:
        line = f"{CAUSE}the ACME server's answer is malformed: check the option directory"
        code = 1
    print(line, file=sys.stderr, flush=True)
    return code
