"""Access tokens, with which the connector logs in to the mail servers of Microsoft 365 and Google (XOAUTH2).

Sources: RFC 6749, sections 4.4 (client credentials), 6 (refresh tokens) and 5.2 (errors); RFC 7523, section 2.1 (a
service account's signed request).
"""

import asyncio
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

import httpx
import msgspec
from joserfc import jwt
from joserfc.jwk import RSAKey

from connectors.mail.errors import MailServerUnavailable
from connectors.outgoing import HttpClientSettings, http_client, problem_of

ANSWER_BYTES_MAX: Final = 64 * 1024
SPARE_S: Final = 300.0  # a token is renewed this long before it expires
SIGNED_FOR_S: Final = 3600  # the longest that Google allows
JWT_BEARER: Final = "urn:ietf:params:oauth:grant-type:jwt-bearer"
_TOKEN: Final = re.compile(r"[\x21-\x7e]+")
_ERROR: Final = re.compile(r"[a-z_]{1,40}")
_MICROSOFT_CODE: Final = re.compile(r"^AADSTS[0-9]{1,10}\b")
_ADVICE: Final = {
    "invalid_client": "correct server.oauth.client_id, or put a client secret there that has not expired",
    "unauthorized_client": "give this client the permission that docs/mail.md names, or correct server.oauth",
    "invalid_grant": "create the refresh token or the service account's key again, and check server.user",
    "invalid_scope": "correct server.oauth.scope",
    "invalid_request": "correct server.oauth.tenant",
}
# Microsoft's error codes for common mistakes.
_MICROSOFT_ADVICE: Final = {
    "AADSTS7000215": "the client secret is wrong: write its Value into the file, not its Secret ID",
    "AADSTS7000222": "the client secret has expired: create a new one",
    "AADSTS700016": "correct server.oauth.client_id (the Application ID, not the Object ID), or server.oauth.tenant",
    "AADSTS90002": "correct server.oauth.tenant",
}

Form = Mapping[str, str]


class ServiceAccount(msgspec.Struct, frozen=True):
    """The parts of a service account's key file that are used."""

    client_email: str
    private_key: str
    private_key_id: str = ""

    def form(self, url: str, scope: str, user: str, now_s: float) -> Form:
        """A signed request to act as this user."""
        claims = {"iss": self.client_email, "sub": user, "scope": scope, "aud": url}
        times = {"iat": int(now_s), "exp": int(now_s) + SIGNED_FOR_S}
        header = {"alg": "RS256", "typ": "JWT", "kid": self.private_key_id}
        return {
            "grant_type": JWT_BEARER,
            "assertion": jwt.encode(header, {**claims, **times}, RSAKey.import_key(self.private_key)),
        }


class _Answer(msgspec.Struct):
    """RFC 6749, sections 5.1 and 5.2."""

    access_token: str = ""
    expires_in: float = 0
    error: str = ""
    error_description: str = ""


@dataclass(slots=True)
class AccessTokens:
    """The current access token of one account. It is cached until shortly before it expires.

    `form` builds the token request for a given Unix time in seconds.
    """

    url: str
    form: Callable[[float], Form] = field(repr=False)
    access: HttpClientSettings
    monotonic: Callable[[], float] = time.monotonic
    _token: str = field(default="", repr=False)
    _until_s: float = 0.0
    _asking: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def current(self) -> str:
        """Raises MailServerUnavailable if the token server refuses, or does not answer."""
        async with self._asking:  # several connections need the same token
            if not self._token or self.monotonic() >= self._until_s:
                answer = await self._ask()
                self._token = answer.access_token
                self._until_s = self.monotonic() + max(answer.expires_in - SPARE_S, answer.expires_in / 2)
            return self._token

    def forget(self, token: str) -> None:
        """Discard a token that the mail server has refused."""
        if token == self._token:
            self._token = ""

    async def _ask(self) -> _Answer:
        server = f"the token server {httpx.URL(self.url).host}"
        form = await asyncio.to_thread(self.form, time.time())
        try:
            async with (
                http_client(self.access) as client,
                client.stream("POST", self.url, data=dict(form), headers={"Accept": "application/json"}) as response,
            ):
                data = b""
                async for part in response.aiter_bytes():
                    data += part
                    if len(data) > ANSWER_BYTES_MAX:
                        break
        except (httpx.HTTPError, OSError) as error:
            raise MailServerUnavailable(
                f"{server} does not answer ({problem_of(error)})",
                advice="let this machine reach it, or set server.oauth.proxy or HTTPS_PROXY",
            ) from None
        try:
            answer = msgspec.json.decode(data, type=_Answer, strict=False)
        except msgspec.DecodeError, UnicodeDecodeError:
            if not _is_busy(response.status_code):
                raise MailServerUnavailable(
                    f"{server} answers with something other than a token, such as a web page ({response.status_code})",
                    advice="let this machine's proxy or web filter pass the request, or correct server.oauth.token_url",
                ) from None
            answer = _Answer()
        if response.is_success and _TOKEN.fullmatch(answer.access_token):
            return answer
        raise _make_refusal_error(server, response.status_code, answer)


def _make_refusal_error(server: str, status: int, answer: _Answer) -> MailServerUnavailable:
    """Build the error from the OAuth error name and Microsoft's code. The description could name the account."""
    error = answer.error if _ERROR.fullmatch(answer.error) else ""
    number = _MICROSOFT_CODE.match(answer.error_description)
    what = ", ".join(filter(None, (str(status), error, number[0] if number else "")))
    otherwise = "it is not ready, and is asked again later" if _is_busy(status) else "correct server.oauth"
    advice = _MICROSOFT_ADVICE.get(number[0] if number else "") or _ADVICE.get(error, otherwise)
    if "iat and exp" in answer.error_description:  # Google's wording when the request's timestamps are wrong
        advice = "set this machine's clock"
    return MailServerUnavailable(f"{server} gives no access token ({what})", advice=advice)


def _is_busy(status: int) -> bool:
    return status == httpx.codes.TOO_MANY_REQUESTS or httpx.codes.is_server_error(status)
