"""The demo's sample applications: OpenID Connect clients, with pushed requests, PKCE and back-channel logout."""

import secrets
import ssl
from base64 import urlsafe_b64encode
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

import httpx
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet

from frontends.oidc.back_channel import EVENT

SCOPE: Final = "openid profile email"
WAITING_MAX: Final = 100
TIMEOUT_S: Final = 15.0


class Sample(NamedTuple):
    """`key` names the application in the site file, and its secret. Its pages are below `path`."""

    key: str
    name: str
    path: str

    @property
    def callback(self) -> str:
        return f"{self.path}/callback"

    @property
    def logout(self) -> str:
        return f"{self.path}/logout"

    @property
    def signed_out(self) -> str:
        return f"{self.path}/signed-out"

    @property
    def secret_file(self) -> str:
        return f"{self.key}-secret"


FIRST: Final = Sample("demo", "Sample application", "/application")
SAMPLES: Final = (FIRST, Sample("sample-wiki", "Sample wiki", "/wiki"))


class NotSignedIn(Exception):
    """The sign-in failed. The message is for the user."""


@dataclass(frozen=True, slots=True)
class _Begun:
    nonce: str
    verifier: str


class SampleApplication:
    """Signs users in at the provider `issuer`. `url` is the demo's own, and `folder` has the secret.

    `sessions` has the claims of the ID tokens, by the values of the application's cookies.
    """

    def __init__(self, sample: Sample, url: str, issuer: str, folder: Path, tls: ssl.SSLContext) -> None:
        self.sample = sample
        self._issuer = issuer
        self._tls = tls
        self._redirect_uri = url + sample.callback
        self._secret_file = folder / sample.secret_file
        self.sessions: dict[str, dict[str, Any]] = {}
        self._signed_out_uri = url + sample.signed_out
        self._id_tokens: dict[str, str] = {}  # by session
        self._waiting: dict[str, _Begun] = {}  # by state

    async def begin(self, user: str, *, in_full: bool) -> str:
        """Return the URL at which a user signs in. `in_full`: no session may replace that. Raises NotSignedIn."""
        state = secrets.token_urlsafe()
        begun = _Begun(secrets.token_urlsafe(), secrets.token_urlsafe())
        challenge = urlsafe_b64encode(sha256(begun.verifier.encode()).digest()).decode().rstrip("=")
        fields = {"response_type": "code", "scope": SCOPE, "redirect_uri": self._redirect_uri, "login_hint": user}
        fields |= {"state": state, "nonce": begun.nonce, "code_challenge": challenge, "code_challenge_method": "S256"}
        fields |= {"prompt": "login"} if in_full else {}
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        pushed = await self._fetch(provider["pushed_authorization_request_endpoint"], fields)
        self._waiting = dict([*self._waiting.items(), (state, begun)][-WAITING_MAX:])
        query = urlencode({"client_id": self.sample.key, "request_uri": pushed["request_uri"]})
        return f"{provider['authorization_endpoint']}?{query}"

    async def finish(self, state: str, code: str) -> str:
        """Exchange the code, and return the key of the new session. Raises NotSignedIn."""
        begun = self._waiting.pop(state, None)
        if begun is None:
            raise NotSignedIn("This sign-in has expired or was already completed.")
        if not code:
            raise NotSignedIn("Watchword did not confirm the sign-in.")
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        fields = {"grant_type": "authorization_code", "code": code, "redirect_uri": self._redirect_uri}
        tokens = await self._fetch(provider["token_endpoint"], fields | {"code_verifier": begun.verifier})
        claims = await self._verify_token(tokens["id_token"], nonce=begun.nonce)
        session = secrets.token_urlsafe()
        self.sessions = dict([*self.sessions.items(), (session, claims)][-WAITING_MAX:])
        self._id_tokens = {key: self._id_tokens.get(key, tokens["id_token"]) for key in self.sessions}
        return session

    async def sign_out(self, session: str) -> str:
        """End a session, and return the URL at which Watchword ends its own. Raises NotSignedIn."""
        if self.sessions.pop(session, None) is None:
            return self._signed_out_uri
        fields = {"id_token_hint": self._id_tokens.pop(session), "post_logout_redirect_uri": self._signed_out_uri}
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        return f"{provider['end_session_endpoint']}?{urlencode(fields)}"

    async def log_out(self, token: str) -> None:
        """End the sessions that a logout token names. Raises NotSignedIn."""
        claims = await self._verify_token(token)
        if EVENT not in claims.get("events", ()):
            raise NotSignedIn("This is no logout token.")
        named = "sid" if "sid" in claims else "sub"
        self.sessions = {key: each for key, each in self.sessions.items() if each.get(named) != claims[named]}

    async def _verify_token(self, token: str, **expected: str) -> dict[str, Any]:
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        keys = KeySet.import_key_set(await self._fetch(provider["jwks_uri"]))
        expected |= {"iss": self._issuer, "aud": self.sample.key}
        required: dict[str, Any] = {name: {"essential": True, "value": value} for name, value in expected.items()}
        try:
            claims = jwt.decode(token, keys, algorithms=["RS256"]).claims
            jwt.JWTClaimsRegistry(leeway=5, **required).validate(claims)
        except JoseError, ValueError:
            raise NotSignedIn("The token is not valid.") from None
        return claims

    async def _fetch(self, url: str, fields: dict[str, str] | None = None) -> Any:
        """Get JSON from the provider, or post a form with the client's secret. Raises NotSignedIn."""
        try:
            async with httpx.AsyncClient(verify=self._tls, trust_env=False, timeout=TIMEOUT_S) as http:
                if fields is None:
                    return (await http.get(url)).raise_for_status().json()
                secret = self._secret_file.read_text().strip()
                return (await http.post(url, data=fields, auth=(self.sample.key, secret))).raise_for_status().json()
        except httpx.HTTPError, OSError, ValueError:
            raise NotSignedIn("Watchword is unavailable or refused the request. Are most nodes running?") from None
